import { randomBytes } from 'node:crypto';
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { callsOf } from '../../../../src/commands/index.ts';
import { walkCommand } from '../../../../src/commands/rules/shell/command-walk.ts';
import type { SecretDecision } from '../../../../src/commands/rules/secrets/secret-files.ts';
import { stayForSecrets } from '../../../../src/commands/rules/secrets/undecided-secrets.ts';
import {
  EnvironmentFilter,
  type VariableNeeds,
} from '../../../../src/jobs/origin/sent-environment.ts';
import { variableUseOf } from '../../../../src/jobs/origin/variable-use.ts';
import { SmallFileReader } from '../../../../src/platform/files/small-file-reader.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import type { JobId, NodeId } from '../../../../src/util/ids.ts';
import { gitEnvironment, gitRunner } from '../../../fixtures/git-repositories.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';

type Texts = Readonly<Record<string, string>>;

interface Setting {
  readonly files?: Texts;
  readonly environment?: Texts;
  readonly login?: Texts;
  readonly decisions?: Readonly<Record<string, SecretDecision>>;
  readonly spec?: Partial<JobSpec>;
  readonly line?: string;
  /** What a skipped `.envrc` holds. */
  readonly skipped?: string;
  readonly ofPam?: readonly string[];
  readonly kinds?: VariableNeeds;
  readonly areSkipsCounted?: boolean;
}

const folder = temporaryFolders();
const KEY = { MAPS_KEY: 'hush' };
const USES_KEY = 'show(process.env.MAPS_KEY);';
const SEND_KEY = '`meshwork secrets send MAPS_KEY`';
const DATA = { DATA_DIR: '/var/somebody/data' };
const SKIP_DATA = '. `meshwork secrets skip DATA_DIR` lets commands run elsewhere without it';
const manyVariables = (count: number): Texts =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`A_${at}`, 'x']));

/** What a shell has after conda, nvm, direnv, VS Code and Claude Code have set it up. */
const FULL_SHELL = {
  HOME: '/var/ada',
  PATH: '/var/ada/.fly/bin:/var/ada/conda/envs/shop/bin:/usr/bin',
  TMPDIR: '/var/folders/T',
  XDG_CACHE_HOME: '/var/ada/.cache',
  SSH_AUTH_SOCK: '/var/ada/agent',
  EDITOR: '/var/ada/bin/code -w',
  ENV: '/var/ada/.shrc',
  CONDA_PREFIX: '/var/ada/conda/envs/shop',
  GDAL_DATA: '/var/ada/conda/envs/shop/share/gdal',
  CC: '/var/ada/conda/bin/cc',
  VIRTUAL_ENV: '/var/ada/venvs/shop',
  PYTHONPATH: '/var/ada/lib',
  PYTHONSTARTUP: '/var/ada/.vscode/pythonrc.py',
  NODE_OPTIONS: '--require /var/ada/.vscode/bootloader.js',
  NODE_EXTRA_CA_CERTS: '/var/ada/company.pem',
  NVM_DIR: '/var/ada/.nvm',
  DIRENV_FILE: '/var/ada/.envrc',
  FLYCTL_INSTALL: '/var/ada/.fly',
  ANDROID_HOME: '/var/ada/Android',
  KUBECONFIG: '/var/ada/.kube/config',
  GIT_ASKPASS: '/var/ada/.vscode/askpass.sh',
  CLAUDE_CODE_OAUTH_TOKEN: 'hush',
};

/** A repository in which these files are committed. */
function projectWith(setting: Setting) {
  const { kinds = ['bundle', 'secret', 'setting', 'skipped file'] } = setting;
  const { files, environment = KEY, login, decisions = {}, spec, line = 'make' } = setting;
  const root = folder();
  const git = (...args: string[]): string => gitRunner(gitEnvironment(root))(root, ...args);
  const commit = (): void => {
    git('add', '-A');
    git('commit', '-qm', 'A change');
  };
  writeTree(root, { 'src/main.js': '', ...files });
  git('init', '-q');
  commit();
  writeTree(root, { '.git/info/exclude': '.envrc\n.dev.vars', '.envrc': setting.skipped ?? '' });
  const skipping = { root, otherWorkTrees: [], decisions: { '.envrc': 'skip' } } as const;

  const node = fakeNode({ self: () => 'here', hasThisPlatform: () => true });
  const filter = new EnvironmentFilter({
    ...node,
    login: {
      ...node.login,
      ofPam: setting.ofPam ?? [],
      env: { PATH: process.env['PATH'] ?? '', ...login },
    },
    projects: { placeOf: () => null },
    secrets: { variablesOf: () => decisions, skippingAround: () => [skipping] },
  });
  let jobs = 0;
  const variableUse = async () => {
    const { invocations } = walkCommand({ kind: 'line', line }, { env: {}, scripts: () => null });
    const calls = await callsOf(invocations, root, new SmallFileReader());
    return variableUseOf(calls, setting.areSkipsCounted === true);
  };
  const nextJob = () => ({
    job: `job${++jobs}` as JobId,
    spec: lineSpec(line, { cwd: root, ...spec }),
    environment,
    prepared: { isCheckOrBuild: true },
  });
  return {
    root,
    git,
    commit,
    write: (more: Texts): void => writeTree(root, more),
    whyStay: async (sent = root, more: Texts = {}) => {
      const job = { ...nextJob(), environment: { ...environment, ...more } };
      await filter.readSkippedFiles(job);
      const inUse = await filter.inUse(job, [sent], kinds, await variableUse());
      return inUse.length === 0 ? null : stayForSecrets('secret variable', sent, inUse).text;
    },
    listed: (toSkip: readonly string[] = []) =>
      filter.undecidedIn(root, { cwd: root, env: {} }, environment, toSkip),
    noticesOnNamedNode: async () => {
      const prepared = { isCheckOrBuild: true, variableUse: await variableUse() };
      const sent = filter.forNode('there' as NodeId, { ...nextJob(), prepared });
      await sent?.searchProject?.(false);
      return sent?.notices({ hasFailed: false });
    },
  };
}
type Project = ReturnType<typeof projectWith>;

describe('what keeps a command here', () => {
  const files = { 'src/main.js': USES_KEY };

  it.each<Setting & { what: string; remedy: string }>([
    { what: 'a secret that a source names', files, remedy: SEND_KEY },
    {
      what: 'a URL with a password that a source names in small letters, as for pydantic',
      files: { 'config.py': 'database_url: str = "sqlite:///dev.db"' },
      environment: { DATABASE_URL: 'postgres://ada:hush@db.example.invalid/app' },
      line: 'pytest',
      areSkipsCounted: true,
      remedy: '`meshwork secrets send DATABASE_URL`',
    },
    {
      what: 'a secret of a script that the makefile calls while it is read',
      files: {
        Makefile: '$(shell scripts/genkey.sh)\napp: a.c\n\tcc -o app a.c\n',
        'scripts/genkey.sh': 'echo "$MAPS_KEY" > key.h',
      },
      remedy: SEND_KEY,
    },
    {
      what: 'a secret of a template that envsubst fills in',
      files: {
        Makefile: 'config.h: config.h.example\n\tenvsubst < config.h.example > config.h\n',
        'config.h.example': '#define KEY "${MAPS_KEY}"',
      },
      remedy: SEND_KEY,
    },
    {
      what: 'a secret of a template that its own script fills in',
      files: {
        Makefile: 'config.h:\n\tpython3 fill.py\n',
        'fill.py': 'print(os.path.expandvars(open("config.h.example").read()))',
        'config.h.example': '#define KEY "${MAPS_KEY}"',
      },
      remedy: SEND_KEY,
    },
    { what: 'a secret that its words name', line: 'make KEY=$MAPS_KEY', remedy: SEND_KEY },
    {
      what: 'a secret for a bundle, even if it only lints',
      environment: { VITE_MAPS_KEY: 'hush' },
      kinds: ['bundle'],
      remedy: '`meshwork secrets send VITE_MAPS_KEY`',
    },
    { what: 'a secret that the login sets, too', files, login: KEY, remedy: SEND_KEY },
    {
      what: 'a secret with small letters',
      line: 'echo $maps_key',
      environment: { maps_key: 'hush' },
      remedy: "`meshwork secrets send '$maps_key'`",
    },
    {
      what: 'a secret for a bundle, which only a dependency may name',
      environment: { VITE_OPENAI_API_KEY: 'hush' },
      remedy: '`meshwork secrets send VITE_OPENAI_API_KEY`',
    },
    {
      what: 'a variable for a bundle that names a place outside the project',
      environment: { VITE_BASE: '/var/www/shop' },
      remedy: '`meshwork secrets skip VITE_BASE`',
    },
    {
      what: "an agent's key that a source names, and is not told to send it",
      files: { 'vite.config.js': 'process.env.GEMINI_API_KEY' },
      environment: { GEMINI_API_KEY: 'hush' },
      remedy: '. `meshwork secrets skip GEMINI_API_KEY` lets commands run elsewhere without it',
    },
    {
      what: 'a path outside the project',
      line: 'make $DATA_DIR',
      environment: DATA,
      remedy: SKIP_DATA,
    },
    {
      what: 'such a path, which `secrets send` does not send',
      files: { 'src/main.js': 'process.env.DATA_DIR' },
      environment: DATA,
      decisions: { DATA_DIR: 'send' },
      remedy: SKIP_DATA,
    },
    {
      what: 'a secret that is such a path, and is not told to send it',
      files,
      environment: { MAPS_KEY: '/var/somebody/key.pem' },
      remedy: '. `meshwork secrets skip MAPS_KEY` lets commands run elsewhere without it',
    },
    {
      what: 'a secret and a path, about which one command decides',
      line: 'make $DATA_DIR $MAPS_KEY',
      environment: { ...KEY, ...DATA },
      remedy: '`meshwork secrets skip DATA_DIR MAPS_KEY`',
    },
    {
      what: 'the 4,097th variable',
      line: 'make $LAST',
      environment: { ...manyVariables(4096), LAST: 'x' },
      remedy: '`meshwork secrets skip LAST`',
    },
    {
      what: 'any secret if its sources cannot be searched',
      login: { PATH: '/no-such-folder' },
      remedy: `failed). ${SEND_KEY}`,
    },
  ])('a command stays here for $what', async ({ remedy, ...setting }) => {
    expect(await projectWith(setting).whyStay()).toContain(remedy);
  });

  it.each<Setting & { what: string }>([
    {
      what: 'a secret of a template that only git and another task name',
      files: {
        Makefile: 'app: a.c\n\tcc -o app a.c\nsetup:\n\tcp .env.example .env\n',
        'package.json': '{"scripts": {"setup": "cp .env.example .env"}}',
        '.gitignore': '!.env.example',
        '.env.example': 'MAPS_KEY=',
      },
    },
    { what: 'a secret that nothing names', files: { 'src/main.js': 'OTHER_MAPS_KEY' } },
    { what: 'a secret that a source names, if it only lints', files, kinds: ['bundle'] },
    { what: 'a secret that may be sent', files, decisions: { MAPS_KEY: 'send' } },
    { what: 'a secret that is to be left out', files, decisions: { MAPS_KEY: 'skip' } },
    { what: 'a secret that `--env` sends', files, spec: { env: KEY } },
    { what: 'a variable for a bundle that is sent', environment: { VITE_TITLE: 'Shop' } },
    {
      what: 'a secret that only prose and workflows name',
      files: { 'README.md': USES_KEY, '.github/workflows/ci.yml': USES_KEY },
    },
    { what: 'a path that nothing names', environment: DATA },
    {
      what: 'a path that is to be left out',
      line: 'make $DATA_DIR',
      environment: DATA,
      decisions: { DATA_DIR: 'skip' },
    },
    {
      what: 'the 257th variable',
      line: 'make $LAST',
      environment: { ...manyVariables(256), LAST: 'x' },
    },
    {
      what: 'a list of paths that loses only an entry',
      line: 'make $PLUGIN_PATH',
      environment: { PLUGIN_PATH: '/usr/lib/shop:/var/somebody/plugins' },
    },
    {
      what: 'the variables of its session, tools and environments, which a source names',
      files: { 'setup.sh': Object.keys(FULL_SHELL).join('\n') },
      environment: FULL_SHELL,
    },
    {
      what: "a tool's folder that a source names",
      files: { gradlew: '$JAVA_HOME/bin/java' },
      environment: { JAVA_HOME: '/var/somebody/java' },
    },
  ])('a command may leave with $what', async (setting) => {
    expect(await projectWith(setting).whyStay()).toBeNull();
  });

  it('a command may leave with a path in the project, which its shell has entered by a link', async () => {
    const { root, whyStay } = projectWith({ line: 'make $DATA_DIR' });
    const link = join(folder(), 'link');
    symlinkSync(root, link);
    expect(await whyStay(root, { PWD: link, DATA_DIR: join(link, 'data') })).toBeNull();
  });

  it('a command stays here for a variable of the session that was set to a place in the project', async () => {
    const { root, whyStay } = projectWith({ line: 'make $XDG_CONFIG_HOME' });
    expect(await whyStay(root, { XDG_CONFIG_HOME: join(root, 'config') })).toContain(
      '`meshwork secrets send XDG_CONFIG_HOME`',
    );
  });

  it('of the paths outside the project, only those that a source names are listed', async () => {
    const environment = { ...DATA, NOTES: '/var/somebody/notes' };
    const project = projectWith({ files: { 'src/main.js': 'process.env.DATA_DIR' }, environment });
    expect(await project.listed()).toMatchObject([{ name: 'DATA_DIR', why: 'place' }]);
  });

  it('the reason for which a command stays has both decisions about its variables', async () => {
    const environment = { VITE_A_TOKEN: 'hush', VITE_B_TOKEN: 'hush' };
    expect(await projectWith({ environment }).whyStay()).toMatch(
      /`meshwork secrets send VITE_A_TOKEN VITE_B_TOKEN` copies them .*, `meshwork secrets skip --all`/,
    );
  });
});

describe('the file that names a secret', () => {
  const tests = { line: 'npx vitest run', areSkipsCounted: true };

  it.each([
    'src/maps.test.ts',
    'tests/helpers.py',
    'maps_test.go',
    'internal/testutil/maps.go',
    'src/MapsTest.java',
    'spec/support/maps.rb',
    'conftest.py',
    'vite.config.ts',
    'pyproject.toml',
    'build.rs',
  ])('keeps tests here if it is %s', async (path) => {
    expect(await projectWith({ ...tests, files: { [path]: USES_KEY } }).whyStay()).toContain(
      SEND_KEY,
    );
  });

  it.each([
    'src/maps.ts',
    'src/latest.go',
    'compose.yaml',
    'scripts/release.sh',
    '.npmrc',
    '.env.example',
  ])('lets tests leave without a notice if it is %s', async (path) => {
    const project = projectWith({ ...tests, files: { [path]: USES_KEY } });
    expect(await project.whyStay()).toBeNull();
    expect(await project.noticesOnNamedNode()).toEqual([]);
  });

  it.each<Setting & { what: string }>([
    { what: 'has inline tests', ...tests, files: { 'src/maps.rs': `${USES_KEY}\n#[cfg(test)]` } },
    {
      what: 'is a script of the line',
      line: 'node scripts/maps.js',
      files: { 'scripts/maps.js': USES_KEY },
    },
    {
      what: 'is a script that CMake calls',
      files: { 'scripts/stamp.sh': USES_KEY, 'CMakeLists.txt': 'COMMAND scripts/stamp.sh' },
    },
    {
      what: 'is a script that a bundler imports',
      files: { 'scripts/maps.js': USES_KEY, 'vite.config.js': "import './scripts/maps';" },
    },
    { what: 'is a template that a build fills in', files: { 'config.h.template': USES_KEY } },
    { what: 'is a makefile that only has a default', files: { Makefile: 'MAPS_KEY ?= none' } },
    { what: 'is a makefile that adds to it', files: { Makefile: 'MAPS_KEY := $(MAPS_KEY)-a' } },
    {
      what: 'is a makefile that asks for it',
      files: { Makefile: 'ifndef MAPS_KEY\nMAPS_KEY = a\nendif' },
    },
    {
      what: 'is a makefile that sets it only under a condition',
      files: { Makefile: 'ifdef CI\nMAPS_KEY = a\nendif\napp:\n\tcc $(MAPS_KEY)' },
    },
    {
      what: 'has it in a prerequisite',
      files: { Makefile: 'app: keys\nkeys:\n\techo $(MAPS_KEY) > k\n' },
    },
    {
      what: 'has it behind a computed name',
      files: { Makefile: 'all: $(basename $(wildcard *.c))\napp: app.c\n\tcc $(MAPS_KEY) $<\n' },
    },
    {
      what: 'has it behind a computed name, whose sources are in a variable',
      files: { Makefile: 'all: $(basename $(wildcard *.c))\napp: $(OBJ)\n\tcc $(MAPS_KEY) $^\n' },
    },
    {
      what: 'is a makefile that includes another value only under a condition',
      files: {
        Makefile: 'ifdef CI\ninclude ci.mk\nendif\nall:\n\tcc $(MAPS_KEY)\n',
        'ci.mk': 'MAPS_KEY = dummy\n',
      },
    },
    {
      what: 'is a script of npm, which a build of another tool may start',
      line: 'cargo build',
      files: { 'package.json': '{"scripts": {"stamp": "echo $MAPS_KEY > key.txt"}}' },
    },
    {
      what: 'is a script that such a script of npm calls',
      line: 'cargo build',
      files: {
        'package.json': '{"scripts": {"build": "node scripts/set-env.js"}}',
        'scripts/set-env.js': USES_KEY,
      },
    },
    {
      what: 'is a script that a loop calls',
      files: {
        Makefile: 'all:\n\tfor s in scripts/*.sh; do sh $$s; done\n',
        'scripts/genkey.sh': USES_KEY,
      },
    },
    {
      what: 'is a script that is imported by its folder',
      files: { 'scripts/env/index.js': USES_KEY, 'build.js': "require('./scripts/env');" },
    },
    {
      what: 'is named like a release, and is imported without its extension',
      files: { 'scripts/release.js': USES_KEY, 'build.js': "require('./scripts/release');" },
    },
    {
      what: 'is named like a release, and is imported by its neighbour',
      files: { 'tools/upload.ts': USES_KEY, 'tools/bundle.ts': "import './upload';" },
    },
    {
      what: 'is named like a release, and is imported by Python',
      files: { 'tools/release.py': USES_KEY, 'tools/stamp.py': 'from release import KEY' },
    },
  ])('keeps a command here if it $what', async (setting) => {
    expect(await projectWith(setting).whyStay()).toContain(SEND_KEY);
  });

  it.each(['lineNumber', 'column'])('is found if the repository sets grep.%s', async (option) => {
    const { git, whyStay } = projectWith({ files: { 'src/maps.c': USES_KEY } });
    git('config', `grep.${option}`, 'true');
    expect(await whyStay()).toContain(SEND_KEY);
  });

  it.each<Setting & { what: string }>([
    {
      what: 'a makefile that sets it',
      files: { Makefile: 'MAPS_KEY = a\napp:\n\tcc $(MAPS_KEY)' },
    },
    {
      what: 'a release script',
      files: { 'scripts/release.js': USES_KEY, 'src/main.js': 'release()' },
    },
    { what: 'a template', files: { '.env.example': USES_KEY } },
  ])('lets a build leave if it is $what', async (setting) => {
    expect(await projectWith(setting).whyStay()).toBeNull();
  });
});

it("an agent's key is listed, since it may keep a command here", async () => {
  const environment = { ANTHROPIC_API_KEY: 'hush' };
  expect(await projectWith({ environment }).listed()).toMatchObject([
    { name: 'ANTHROPIC_API_KEY' },
  ]);
});

const DRAWN = randomBytes(12).toString('hex');

describe('a variable that a skipped file sets', () => {
  const skipped = 'export SHOP=$(pass show shop)';
  const whyStayWith = (value: string): Promise<string | null> => {
    const { root, whyStay } = projectWith({ skipped });
    return whyStay(root, { SHOP: value.replaceAll('ROOT', root).replace('DRAWN', DRAWN) });
  };

  it.each([
    'DRAWN',
    'DRAWN/'.padEnd(5000, 'x'),
    'https://errors.example.org/7',
    'postgres://app:DRAWN@localhost/app',
    'ROOT/deploy.sh --as DRAWN',
    'ROOT/src:DRAWN',
    'sqlite+pysqlcipher://:DRAWN@/app.db',
    'file:app.db?_key=DRAWN',
  ])(
    'keeps a command here with the value number %#, although no source names it',
    async (value) => {
      expect(await whyStayWith(value)).toContain('`meshwork secrets skip SHOP`');
    },
  );

  it.each([
    'ROOT/src',
    'ROOT/not/yet/made',
    'ROOT/src:',
    'ROOT/src:/usr/lib/shop:/var/somebody/lib',
    './build/out',
    'src/main.js',
    'http://localhost:3000/api',
    '/var/somebody/not-sent-anyway',
    'shorter',
    'sqlite::memory:',
    'sqlite:///app.db',
    'file:./dev.db?connection_limit=1',
  ])('needs no decision with the value %s', async (value) => {
    expect(await whyStayWith(value)).toBeNull();
  });

  it('needs no decision as a path in the project, which the shell has entered by a link', async () => {
    const { root, whyStay } = projectWith({ skipped });
    const link = join(folder(), 'link');
    symlinkSync(root, link);
    expect(await whyStay(root, { PWD: link, SHOP: join(link, 'src') })).toBeNull();
  });

  it('is not listed if it is not sent anyway', async () => {
    const login = { https_proxy: 'http://proxy.example.org:3128' };
    const environment = { ...login, SSH_AUTH_SOCK: '/run/agent.sock', ...DATA };
    const all = Object.keys(environment).map((name) => `export ${name}=x`);
    expect(await projectWith({ login, environment, skipped: all.join('\n') }).listed()).toEqual([]);
  });

  it('is listed before its file is skipped, if the caller asks what would follow', async () => {
    const project = projectWith({ environment: { SHOP: DRAWN } });
    project.write({ '.dev.vars': 'SHOP=older-value' });
    expect(await project.listed()).toEqual([]);
    expect(await project.listed(['.dev.vars'])).toMatchObject([
      { name: 'SHOP', why: 'skipped file' },
    ]);
  });

  it('counts in a skipped folder only if its file is a secret, by its name or by what it holds', async () => {
    const project = projectWith({ environment: { SHOP: DRAWN, REGION: 'eu-central-1' } });
    project.write({
      'config/.dev.vars': `SHOP=older-value\nSHOP_TOKEN=1a2${DRAWN}`,
      'config/shop.yml': 'REGION: eu-west-1',
    });
    expect(await project.listed(['config/'])).toMatchObject([{ name: 'SHOP' }]);
  });
});

describe('a URL with a password', () => {
  const url = `https://me:${DRAWN}@packages.example.org/simple`;
  const environment = { PIP_INDEX_URL: url };
  const proxy = { environment: { https_proxy: url }, login: { https_proxy: url } };
  const SEND_URL = '`meshwork secrets send PIP_INDEX_URL`';

  const line = 'python3 -m pip install -e .';

  it.each<Setting & { name: string; where: string }>([
    { name: 'PIP_INDEX_URL', where: 'for pip', line },
    { name: 'PIP_INDEX_URL', where: 'for a recipe with pip', files: { Makefile: `a:\n\t${line}` } },
    { name: 'UV_INDEX_URL', where: 'for uv', line: 'uv run pytest' },
    {
      name: 'DATABASE_URL',
      where: 'with Rails',
      line: 'rspec',
      files: { 'config/database.yml': '' },
    },
    { name: 'DATABASE_URL', where: 'with Django', line: 'pytest', files: { 'manage.py': '' } },
    {
      name: 'DATABASE_URL',
      where: 'with Django in a folder',
      line: 'pytest',
      files: { 'src/manage.py': 'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "app.settings")' },
    },
    {
      name: 'APP_DB_URL',
      where: 'with any field of pydantic',
      line: 'pytest',
      files: { 'config.py': 'class Settings(BaseSettings):\n  env_prefix = "APP_"\n  db_url = ""' },
    },
    {
      name: 'APP_DATABASE_URL',
      where: 'with a prefix of pydantic',
      line: 'pytest',
      files: {
        'config.py': 'class Settings(BaseSettings):\n  env_prefix = "APP_"\n  database_url = ""',
      },
    },
    {
      name: 'DATABASE_URL',
      where: 'with Prisma',
      files: { 'db/schema.prisma': 'env("DATABASE_URL")' },
    },
    { name: 'https_proxy', where: 'for any tool' },
  ])('in $name keeps a command here unnamed $where', async ({ name, ...setting }) => {
    expect(await projectWith({ ...setting, environment: { [name]: url } }).whyStay()).toContain(
      name,
    );
  });

  it('neither keeps a command here nor gets a notice, if no source names it and no tool reads it', async () => {
    const project = projectWith({ environment: { ...environment, DATABASE_URL: url } });
    expect(await project.whyStay()).toBeNull();
    expect(await project.noticesOnNamedNode()).toEqual([]);
  });

  it('is listed with that cause', async () => {
    expect(await projectWith({ environment }).listed()).toMatchObject([
      { name: 'PIP_INDEX_URL', why: 'password in url' },
    ]);
  });

  it('is named to a command on a named node', async () => {
    expect(await projectWith({ environment, line }).noticesOnNamedNode()).toEqual([
      expect.stringContaining(SEND_URL),
    ]);
  });

  it.each<Setting & { what: string }>([
    { what: 'that may be sent', environment, decisions: { PIP_INDEX_URL: 'send' } },
    { what: 'that `--env` sends', environment, spec: { env: environment } },
    { what: 'for a bundle', environment: { VITE_API: url } },
    { what: "that is a login's proxy", ...proxy },
    { what: 'that is the proxy of /etc/environment', ...proxy, ofPam: ['https_proxy'] },
  ])('needs no decision as one $what', async (setting) => {
    expect(await projectWith(setting).whyStay()).toBeNull();
  });
});

it('the advice on undecided secrets writes their names as a shell needs them', () => {
  const files = ['sp dir/.env', '-x.key'].map(
    (name) => ({ name, why: '', choice: 'either' }) as const,
  );
  expect(stayForSecrets('secret file', '/p', files).text).toContain(
    "secrets send 'sp dir/.env' ./-x.key`",
  );
});

describe('after an earlier search', () => {
  it.each<{ how: string; change: (project: Project) => void }>([
    { how: 'an edit', change: ({ write }) => write({ 'src/main.js': USES_KEY }) },
    { how: 'an untracked file', change: ({ write }) => write({ 'new/[id].js': USES_KEY }) },
    {
      how: 'a commit',
      change: ({ write, commit }) => {
        write({ 'src/main.js': USES_KEY });
        commit();
      },
    },
    {
      how: 'a repository inside the project',
      change: ({ write, git }) => {
        git('init', '-q', 'inner');
        write({ 'inner/main.js': USES_KEY });
      },
    },
  ])('the next command stays here once $how names a secret', async ({ change }) => {
    const project = projectWith({});
    expect(await project.whyStay()).toBeNull();
    change(project);
    expect(await project.whyStay()).toContain(SEND_KEY);
  });

  it('the next command stays here once an edit that had removed a name is taken back', async () => {
    const project = projectWith({ files: { 'src/main.js': USES_KEY } });
    project.write({ 'src/main.js': '' });
    expect(await project.whyStay()).toBeNull();
    project.git('checkout', '.');
    expect(await project.whyStay()).toContain(SEND_KEY);
  });

  it('the next command stays here once a folder that a repository around it ignores names a secret', async () => {
    const project = projectWith({ files: { '.gitignore': 'inner', 'inner/main.js': '' } });
    const inner = join(project.root, 'inner');
    expect(await project.whyStay(inner)).toBeNull();
    project.write({ 'inner/main.js': USES_KEY });
    expect(await project.whyStay(inner)).toContain(SEND_KEY);
  });

  it('the next command may leave if only prose has begun to name a secret', async () => {
    const project = projectWith({});
    await project.whyStay();
    project.write({ 'docs/keys/maps.md': USES_KEY });
    expect(await project.whyStay()).toBeNull();
  });

  it('the next command may leave once the source that named a secret is gone', async () => {
    const project = projectWith({ files: { 'maps/key.js': USES_KEY } });
    expect(await project.whyStay()).toContain(SEND_KEY);
    rmSync(join(project.root, 'maps'), { recursive: true });
    expect(await project.whyStay()).toBeNull();
  });

  it('each command on a named node is told of a secret, from the edit on that names it', async () => {
    const project = projectWith({});
    expect(await project.noticesOnNamedNode()).toEqual([]);
    project.write({ 'src/main.js': USES_KEY });
    const told = [expect.stringContaining(SEND_KEY)];
    expect(await project.noticesOnNamedNode()).toEqual(told);
    expect(await project.noticesOnNamedNode()).toEqual(told);
  });
});
