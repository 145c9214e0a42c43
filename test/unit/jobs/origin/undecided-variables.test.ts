import { randomBytes } from 'node:crypto';
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  answerDecides,
  asSecret,
} from '../../../../src/commands/rules/environment/undecided-variables.ts';
import type { SecretDecision } from '../../../../src/commands/rules/secrets/secret-files.ts';
import { stayForSecrets } from '../../../../src/commands/rules/secrets/undecided-secrets.ts';
import { EnvironmentFilter } from '../../../../src/jobs/origin/sent-environment.ts';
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
  /** The standing answer for the only other node. */
  readonly answer?: SecretDecision;
}

const folder = temporaryFolders();
const THERE = 'there' as NodeId;
const KEY = { MAPS_KEY: 'hush' };
const SEND_KEY = '`meshwork secrets send MAPS_KEY`';
const ANSWER = '`meshwork secrets send --variables`';
const AGENTS_KEY = { ANTHROPIC_API_KEY: 'hush' };
const USES_KEY = 'show(process.env.ANTHROPIC_API_KEY);';
const SKIP_KEY = '`meshwork secrets skip ANTHROPIC_API_KEY`';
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

  const node = fakeNode({
    self: () => 'here',
    hasThisPlatform: () => true,
    nameIfKnown: () => 'tower',
    mesh: () => ({ trust: { members: new Map([[THERE, { node: THERE, roles: ['run'] }]]) } }),
  });
  const filter = new EnvironmentFilter({
    ...node,
    login: {
      ...node.login,
      ofPam: setting.ofPam ?? [],
      env: { PATH: process.env['PATH'] ?? '', ...login },
    },
    projects: { placeOf: () => null },
    secrets: {
      variablesOf: () => decisions,
      skippingAround: () => [skipping],
      answerFor: () => setting.answer,
    },
  });
  let jobs = 0;
  const nextJob = () => ({
    job: `job${++jobs}` as JobId,
    spec: lineSpec(line, { cwd: root, ...spec }),
    environment,
    prepared: { rerun: 'harmless' as const, mustLeave: true },
  });
  return {
    root,
    git,
    commit,
    write: (more: Texts): void => writeTree(root, more),
    whyStay: async (sent = root, more: Texts = {}) => {
      const job = { ...nextJob(), environment: { ...environment, ...more } };
      await filter.readSkippedFiles(job);
      const counting = await filter.withoutUnnamed(
        job,
        [sent],
        await filter.undecidedFor(job, [sent]),
      );
      const secrets = counting.filter((one) => !answerDecides(setting.answer, one)).map(asSecret);
      return secrets.length === 0 ? null : stayForSecrets('secret variable', sent, secrets).text;
    },
    listed: (toSkip: readonly string[] = []) =>
      filter.undecidedIn(root, { cwd: root, env: {} }, environment, toSkip),
    sent: async () => {
      const job = nextJob();
      await filter.readSkippedFiles(job);
      return filter.forNode(THERE, job);
    },
    noticesOnNamedNode: async (prepared = nextJob().prepared) => {
      const sent = filter.forNode(THERE, { ...nextJob(), prepared });
      await sent?.searchProject?.(false);
      return sent?.notices({ hasFailed: false });
    },
  };
}
type Project = ReturnType<typeof projectWith>;

describe('what keeps a command here', () => {
  const files = { 'src/main.js': 'show(process.env.MAPS_KEY);' };

  it.each<Setting & { what: string; remedy: string }>([
    { what: 'a secret that nothing names', remedy: ANSWER },
    {
      what: 'a URL with a password that nothing names',
      environment: { DATABASE_URL: 'postgres://ada:hush@db.example.invalid/app' },
      remedy: ANSWER,
    },
    { what: 'a secret that the login sets, too', login: KEY, remedy: ANSWER },
    {
      what: 'a secret with small letters, for a skipped file',
      environment: { maps_key: 'hush-hush' },
      skipped: 'maps_key=1',
      remedy: "`meshwork secrets send '$maps_key'`",
    },
    {
      what: 'a secret that a skipped file sets, after a standing `send`',
      environment: { MAPS_KEY: 'hush-hush' },
      skipped: 'MAPS_KEY=1',
      answer: 'send',
      remedy: SEND_KEY,
    },
    {
      what: "a bundler's secret, after a standing `skip`",
      environment: { REACT_APP_MAPS_KEY: 'hush' },
      answer: 'skip',
      remedy: '`meshwork secrets send REACT_APP_MAPS_KEY`',
    },
    {
      what: "an agent's key that a source names, after a standing `send`",
      files: { 'src/main.js': USES_KEY },
      environment: AGENTS_KEY,
      answer: 'send',
      remedy: SKIP_KEY,
    },
    {
      what: 'a path outside the project that a source names, after a standing `skip`',
      files: { 'src/main.js': 'process.env.DATA_DIR' },
      environment: DATA,
      answer: 'skip',
      remedy: SKIP_DATA,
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
      what: 'a secret and a path, and is told how to decide each',
      line: 'make $DATA_DIR $MAPS_KEY',
      environment: { ...KEY, ...DATA },
      remedy: `\`meshwork secrets skip DATA_DIR\` lets commands run elsewhere without DATA_DIR. For all projects, ${ANSWER}`,
    },
    {
      what: 'the 4,097th variable',
      line: 'make $LAST',
      environment: { ...manyVariables(4096), LAST: 'x' },
      remedy: '`meshwork secrets skip LAST`',
    },
    {
      what: "an agent's key if its sources cannot be searched",
      environment: AGENTS_KEY,
      login: { PATH: '/no-such-folder' },
      remedy: SKIP_KEY,
    },
  ])('a command stays here for $what', async ({ remedy, ...setting }) => {
    expect(await projectWith(setting).whyStay()).toContain(remedy);
  });

  it.each<Setting & { what: string }>([
    { what: 'a secret after a standing `send`', files, answer: 'send' },
    { what: 'a secret after a standing `skip`', files, answer: 'skip' },
    {
      what: "a bundler's secret after a standing `send`",
      environment: { VITE_MAPS_KEY: 'hush' },
      answer: 'send',
    },
    { what: "an agent's key that nothing names", environment: AGENTS_KEY },
    {
      what: 'a secret path that nothing names',
      environment: { MAPS_KEY: '/var/somebody/key.pem' },
    },
    { what: 'a secret that may be sent', files, decisions: { MAPS_KEY: 'send' } },
    { what: 'a secret that is to be left out', files, decisions: { MAPS_KEY: 'skip' } },
    { what: 'a secret that `--env` sends', files, spec: { env: KEY } },
    { what: 'a variable for a bundle that is sent', environment: { VITE_TITLE: 'Shop' } },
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
    const { root, whyStay } = projectWith({ line: 'make $DATA_DIR', environment: {} });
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

describe('what a node is sent', () => {
  const environment = {
    ...KEY,
    ...AGENTS_KEY,
    CLAUDE_CODE_OAUTH_TOKEN: 'hush',
    A_KEY: '/var/somebody/a',
  };

  it.each<Setting & { when: string; names: string[] }>([
    { when: 'without an answer', names: [] },
    { when: 'after a standing `skip`', answer: 'skip', names: [] },
    { when: 'after a standing `send`', answer: 'send', names: ['MAPS_KEY'] },
    {
      when: "after a standing `send` and the project's `skip`",
      answer: 'send',
      decisions: { MAPS_KEY: 'skip' },
      names: [],
    },
    {
      when: "after a standing `skip` and the project's `send`",
      answer: 'skip',
      decisions: { MAPS_KEY: 'send' },
      names: ['MAPS_KEY'],
    },
    {
      when: 'after a standing `send` if a skipped file sets it',
      answer: 'send',
      environment: { MAPS_KEY: 'hush-hush' },
      skipped: 'MAPS_KEY=1',
      names: [],
    },
    {
      when: 'after a standing `send` if a skipped file sets a short one',
      answer: 'send',
      environment: { DB_PASSWORD: 'hush' },
      skipped: 'DB_PASSWORD=hush',
      names: [],
    },
    {
      when: "after a standing `send` if a skipped file sets a bundler's",
      answer: 'send',
      environment: { VITE_MAPS_KEY: 'hush-hush', VITE_DB: 'postgres://ada:hush@db/app' },
      skipped: 'VITE_MAPS_KEY=1\nVITE_DB=1',
      names: [],
    },
  ])('a node gets the secrets $names $when', async ({ names, ...setting }) => {
    expect(await projectWith({ environment, ...setting }).sent()).toMatchObject({
      names,
      secretNames: names,
    });
  });

  it('a secret counts as withheld after a standing `skip`, so that a failure which prints it is tried here', async () => {
    const sent = await projectWith({ answer: 'skip' }).sent();
    expect(sent?.withheld?.()).toEqual(['MAPS_KEY']);
  });

  it('each check on a named node without an answer is told the names and both answers', async () => {
    const project = projectWith({});
    const told = [
      expect.stringMatching(/MAPS_KEY.*send --variables --to tower.*skip --variables --to tower/),
    ];
    expect(await project.noticesOnNamedNode()).toEqual(told);
    expect(await project.noticesOnNamedNode()).toEqual(told);
  });

  it('only the first linter on a node without an answer is told so', async () => {
    const project = projectWith({});
    const linter = { rerun: 'harmless', mustLeave: false } as const;
    expect(await project.noticesOnNamedNode(linter)).toHaveLength(1);
    expect(await project.noticesOnNamedNode(linter)).toEqual([]);
  });

  it('a command gets no notice about secrets after a standing `skip`', async () => {
    expect(await projectWith({ answer: 'skip' }).noticesOnNamedNode()).toEqual([]);
  });

  it('a secret that the standing answers cover is not listed as undecided', async () => {
    expect(await projectWith({ answer: 'skip' }).listed()).toEqual([]);
  });
});

describe("the source that names an agent's key", () => {
  const whyStayWith = (files: Texts) => projectWith({ environment: AGENTS_KEY, files }).whyStay();

  it.each(['src/main.js', 'scripts/release.sh', '.env.example', 'README.md'])(
    'keeps a command here if it is %s',
    async (path) => {
      expect(await whyStayWith({ [path]: USES_KEY })).toContain(SKIP_KEY);
    },
  );

  it.each([
    { what: 'only has a default', text: 'KEY ?= none' },
    { what: 'adds to it', text: 'KEY := $(KEY)-a' },
    { what: 'asks for it', text: 'ifndef KEY\nKEY = a\nendif' },
    { what: 'sets it only under a condition', text: 'ifdef CI\nKEY = a\nendif\napp:\n\tcc $(KEY)' },
  ])('keeps a command here if it is a makefile that $what', async ({ text }) => {
    const Makefile = text.replaceAll('KEY', 'ANTHROPIC_API_KEY');
    expect(await whyStayWith({ Makefile })).toContain(SKIP_KEY);
  });

  it('lets a command leave if it is a makefile that sets the variable itself', async () => {
    const Makefile = 'ANTHROPIC_API_KEY = a\napp:\n\tcc $(ANTHROPIC_API_KEY)';
    expect(await whyStayWith({ Makefile })).toBeNull();
  });

  it.each(['lineNumber', 'column'])('is found if the repository sets grep.%s', async (option) => {
    const files = { 'src/maps.c': USES_KEY };
    const { git, whyStay } = projectWith({ environment: AGENTS_KEY, files });
    git('config', `grep.${option}`, 'true');
    expect(await whyStay()).toContain(SKIP_KEY);
  });

  it('makes the key one to decide about', async () => {
    const project = projectWith({ environment: AGENTS_KEY });
    expect(await project.listed()).toEqual([]);
    project.write({ 'src/main.js': USES_KEY });
    expect(await project.listed()).toMatchObject([{ name: 'ANTHROPIC_API_KEY' }]);
  });
});

const DRAWN = randomBytes(12).toString('hex');

describe('a variable that a skipped file sets', () => {
  const skipped = 'export SHOP=$(pass show shop)';
  const whyStayWith = (value: string): Promise<string | null> => {
    const { root, whyStay } = projectWith({ skipped, answer: 'skip' });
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
    const { root, whyStay } = projectWith({ skipped, answer: 'skip' });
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
    const project = projectWith({ environment: { SHOP: 'corner-shop' } });
    project.write({ '.dev.vars': 'SHOP=older-value' });
    expect(await project.listed()).toEqual([]);
    expect(await project.listed(['.dev.vars'])).toMatchObject([
      { name: 'SHOP', why: 'skipped file' },
    ]);
  });

  it('counts in a skipped folder only if its file is a secret, by its name or by what it holds', async () => {
    const project = projectWith({ environment: { SHOP: 'corner-shop', REGION: 'eu-central-1' } });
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
  it('is listed with that cause', async () => {
    expect(await projectWith({ environment }).listed()).toMatchObject([
      { name: 'PIP_INDEX_URL', why: 'value' },
    ]);
  });

  it('is named to a command on a named node', async () => {
    expect(await projectWith({ environment }).noticesOnNamedNode()).toEqual([
      expect.stringContaining('`meshwork secrets send PIP_INDEX_URL`'),
    ]);
  });

  it.each<Setting & { what: string }>([
    { what: 'that may be sent', environment, decisions: { PIP_INDEX_URL: 'send' } },
    { what: 'that `--env` sends', environment, spec: { env: environment } },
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
  const environment = AGENTS_KEY;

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
  ])('the next command stays here once $how names the key of an agent', async ({ change }) => {
    const project = projectWith({ environment });
    expect(await project.whyStay()).toBeNull();
    change(project);
    expect(await project.whyStay()).toContain(SKIP_KEY);
  });

  it('the next command stays here once an edit that had removed a name is taken back', async () => {
    const project = projectWith({ environment, files: { 'src/main.js': USES_KEY } });
    project.write({ 'src/main.js': '' });
    expect(await project.whyStay()).toBeNull();
    project.git('checkout', '.');
    expect(await project.whyStay()).toContain(SKIP_KEY);
  });

  it('the next command stays here once a folder that a repository around it ignores names the key of an agent', async () => {
    const project = projectWith({
      environment,
      files: { '.gitignore': 'inner', 'inner/main.js': '' },
    });
    const inner = join(project.root, 'inner');
    expect(await project.whyStay(inner)).toBeNull();
    project.write({ 'inner/main.js': USES_KEY });
    expect(await project.whyStay(inner)).toContain(SKIP_KEY);
  });

  it('the next command may leave once the source that named the key of an agent is gone', async () => {
    const project = projectWith({ environment, files: { 'maps/key.js': USES_KEY } });
    expect(await project.whyStay()).toContain(SKIP_KEY);
    rmSync(join(project.root, 'maps'), { recursive: true });
    expect(await project.whyStay()).toBeNull();
  });
});
