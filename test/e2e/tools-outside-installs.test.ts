/**
 * poetry and Yarn keep what they install in the user's home, so a node makes its own, as it does for
 * a project with its own line. Each node has a home of its own, at another depth, and all packages
 * lie in the project.
 */
import { mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { startProgram, TestMesh } from '../fixtures/nodes.ts';
import { writeWheel } from '../fixtures/package-registry.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

const poetry = toolFolder('poetry');
const yarn = toolFolder('yarn-4');
const scratch = realpathSync(mkdtempSync(join(tmpdir(), 'mwo-')));
const PATH = [yarn, barePath, poetry].filter((folder) => folder !== null).join(':');
const loginOf = (home: string) => ({ HOME: join(scratch, home), SHELL: '/bin/sh', PATH });
const HERE = loginOf('ada');
const THERE = loginOf('staff/builder');
/** The login of the node's user activates this environment. */
const ACTIVE = join(THERE.HOME, 'active');
const INSTALLS_MS_MAX = 300_000;
let mesh: TestMesh;

beforeAll(async () => {
  writeTree(HERE.HOME, { '.profile': `export PATH='${PATH}'\n` });
  writeTree(THERE.HOME, { '.profile': `export PATH='${PATH}' VIRTUAL_ENV='${ACTIVE}'\n` });
  const tools = { ...MACHINE_TOOLS, poetry: '2.0.0', yarn: '4.0.0' };
  mesh = await TestMesh.start(['origin', 'peer'], {
    facts: { origin: { tools, cpu_percent: 99 }, peer: { tools } },
    env: { origin: HERE, peer: THERE },
  });
});

afterAll(async () => {
  await mesh.stop();
  rmSync(scratch, { recursive: true });
});

async function runAs(env: typeof HERE, cwd: string, line: string): Promise<string> {
  const options = { cwd, env, timeoutMs: INSTALLS_MS_MAX };
  const ran = await startProgram('sh', ['-ec', line], options).done;
  if (ran.code !== 0) throw new Error(`${line}: ${ran.stdout}${ran.stderr}`);
  return ran.stdout.toString();
}

const here = (cwd: string, line: string): Promise<string> => runAs(HERE, cwd, line);

const COMMIT = 'git add -A; git -c user.name=a -c user.email=a@b commit -qm next';

async function run(cwd: string, line: string) {
  const options = { cwd, env: HERE, timeoutMs: INSTALLS_MS_MAX };
  const ran = await mesh.node('origin').run(['run', '--json', '--', line], options);
  const answer = JSON.parse(ran.stdout.toString()) as { readonly notices: readonly string[] };
  return {
    ...answer,
    hasInstalled: answer.notices.some((notice) => notice.includes('prepared there')),
  };
}

const passedThere = (stdout: string) => ({ executed_on: 'peer', return_code: 0, stdout });

describe.skipIf(poetry === null)('poetry', { timeout: INSTALLS_MS_MAX }, () => {
  const manifest = (version: string): string => `[tool.poetry]
name = "app"
version = "1.0"
[tool.poetry.dependencies]
python = "*"
dep = { path = "wheels/dep-${version}-py3-none-any.whl" }
[tool.poetry.group.more]
optional = true
[tool.poetry.group.more.dependencies]
extra = { path = "wheels/extra-1.0-py3-none-any.whl" }
`;
  const TEST = 'poetry run python -B test.py';

  /** That user has an older state of the project at the same path, and wants no `.venv` in it. */
  const INSTALL_OF_NODES_USER = `poetry config virtualenvs.in-project false
poetry install --no-root
poetry run python -m venv --without-pip '${ACTIVE}'`;

  const installsAndRuns = sharedRun(async () => {
    const root = mesh.folder('poetry');
    writeTree(root, {
      'pyproject.toml': manifest('0.9'),
      'test.py': 'import dep; print(dep.version)\n',
      Makefile: `test:\n\t@${TEST}\nlint:\n\t@echo clean\n`,
    });
    for (const [name, version] of [
      ['dep', '0.9'],
      ['dep', '1.0'],
      ['dep', '2.0'],
      ['extra', '1.0'],
    ] as const)
      writeWheel(join(root, 'wheels'), scratch, name, version);
    // The project is no package, so only `--no-root` installs it.
    await runAs(THERE, root, INSTALL_OF_NODES_USER);
    writeTree(root, { 'pyproject.toml': manifest('1.0') });
    await here(root, `git init -q; rm poetry.lock; poetry install --no-root; ${COMMIT}`);

    const withoutPoetry = await run(root, 'make lint');
    const first = await run(root, TEST);
    const later = { withoutPoetry: await run(root, 'make lint'), test: await run(root, TEST) };

    writeTree(root, { 'pyproject.toml': manifest('2.0') });
    await here(root, `rm poetry.lock; poetry install --no-root; ${COMMIT}`);
    const withNewLockfile = await run(root, 'make test');
    const changesHere = await here(root, 'git status --short --ignored');

    writeTree(root, { 'src/app/__init__.py': 'print("imported")\n' });
    await here(root, 'poetry install');
    const ownPackage = await run(root, 'poetry run python -B -c "import app"');

    await here(root, 'poetry install --with more');
    const withOptionalGroup = await run(root, TEST);
    const ofNodesUser = await runAs(THERE, THERE.HOME, 'find . -name dep.py -exec cat {} +');
    return {
      ofNodesUser,
      withoutPoetry,
      first,
      later,
      withNewLockfile,
      changesHere,
      ownPackage,
      withOptionalGroup,
    };
  });

  it('a node makes no environment of poetry for a command that does not call poetry', async () => {
    const { withoutPoetry } = await installsAndRuns();
    expect(withoutPoetry).toMatchObject({ ...passedThere('clean\n'), hasInstalled: false });
  });

  it('a node makes the environment that poetry keeps in its cache here, once for each lockfile', async () => {
    const { first, later, withNewLockfile } = await installsAndRuns();
    expect(first).toMatchObject({ ...passedThere('1.0\n'), hasInstalled: true });
    expect(later.withoutPoetry).toMatchObject({ ...passedThere('clean\n'), notices: [] });
    expect(later.test).toMatchObject({ ...passedThere('1.0\n'), notices: [] });
    expect(withNewLockfile).toMatchObject({ ...passedThere('2.0\n'), hasInstalled: true });
  });

  it("a node's install leaves alone the environments that its own user has, in poetry's cache and active", async () => {
    const { ofNodesUser } = await installsAndRuns();
    expect(ofNodesUser).toBe("version = '0.9'\n");
  });

  it("nothing of a node's environment of poetry comes home", async () => {
    const { changesHere } = await installsAndRuns();
    expect(changesHere).toBe('');
  });

  it("a node's environment of poetry has the project's own package if the one here has it", async () => {
    const { ownPackage } = await installsAndRuns();
    expect(ownPackage).toMatchObject(passedThere('imported\n'));
  });

  // A test that needs its package would be skipped there.
  it('an optional group of poetry that is installed here keeps a command here', async () => {
    const { withOptionalGroup } = await installsAndRuns();
    expect(withOptionalGroup).toMatchObject({
      executed_on: 'origin',
      route: expect.stringContaining('extra 1.0 is missing there'),
    });
  });
});

describe("the project's own `[prepare] run`", { timeout: INSTALLS_MS_MAX }, () => {
  async function runIn(name: string, prepare: string, files: Record<string, string>, line: string) {
    const root = mesh.folder(name);
    writeWheel(join(root, 'wheels'), scratch, 'dep', '1.0');
    writeTree(root, { '.meshwork.toml': `[prepare]\nrun = "${prepare}"\n`, ...files });
    await here(root, `git init -q; ${prepare}`);
    const words = ['run', '--json', '--on', 'peer', '--', line];
    const options = { cwd: root, env: HERE, timeoutMs: INSTALLS_MS_MAX };
    return JSON.parse((await mesh.node('origin').run(words, options)).stdout.toString());
  }

  it.skipIf(toolFolder('composer') === null)('fills the vendor-dir of composer.json', async () => {
    const files = {
      '.gitignore': 'lib\n',
      'composer.json': JSON.stringify({
        config: { 'vendor-dir': 'lib/vendor' },
        repositories: [{ 'packagist.org': false }],
      }),
    };
    const line = 'composer dump-autoload -n >&2 && ls -d lib/vendor/autoload.php vendor';
    expect(await runIn('composer', 'composer install -nq', files, line)).toMatchObject({
      stdout: 'lib/vendor/autoload.php\n',
      notices: expect.arrayContaining([expect.stringContaining('prepared there')]),
    });
  });

  it('fills two virtual environments', async () => {
    const environments = ['a/.venv', 'b/.venv'];
    const prepare = environments
      .map((folder) => `python3 -m venv ${folder} && ${folder}/bin/pip install -q wheels/*.whl`)
      .join(' && ');
    const line = environments.map((folder) => `${folder}/bin/python -c 'import dep'`).join(' && ');
    const files = { '.gitignore': '.venv\n', 'a/requirements.txt': '', 'b/requirements.txt': '' };
    expect(await runIn('two-environments', prepare, files, line)).toMatchObject({ return_code: 0 });
  });
});

describe.skipIf(yarn === null)("Yarn's Plug'n'Play", { timeout: INSTALLS_MS_MAX }, () => {
  const dependencyOn = (version: string) => ({
    [`dep${version}/package.json`]: JSON.stringify({ name: 'dep', version: `${version}.0.0` }),
    [`dep${version}/index.js`]: `module.exports = ${version};`,
    'package.json': JSON.stringify({
      name: 'app',
      scripts: { test: `node -p "require('dep')"` },
      dependencies: { dep: `file:./dep${version}` },
    }),
  });
  /** Both homes are on one disk, where the node would find the cache of the origin. */
  const HIDE_CACHE = 'rm -r "$HOME/.yarn/berry/cache"';
  const INSTALL = `yarn install --no-immutable; ${COMMIT}`;

  async function project(name: string, settings: string): Promise<string> {
    const root = mesh.folder(name);
    writeTree(root, {
      ...dependencyOn('1'),
      'yarn.lock': '',
      '.yarnrc.yml': `enableTelemetry: false\nenableNetwork: false\n${settings}`,
      '.gitignore': '.yarn/*\n',
    });
    await here(root, `git init -q; ${INSTALL}`);
    return root;
  }

  it('a node installs its own .pnp.cjs in place of a tracked one that leads to the global cache, once for each lockfile', async () => {
    const root = await project('global', '');
    await here(root, HIDE_CACHE);
    const first = await run(root, 'yarn test');
    expect(first).toMatchObject({ ...passedThere('1\n'), hasInstalled: true });
    expect(await run(root, 'yarn test')).toMatchObject({ ...passedThere('1\n'), notices: [] });

    writeTree(root, dependencyOn('2'));
    await here(root, `${INSTALL}; ${HIDE_CACHE}`);
    const second = await run(root, 'yarn test');
    expect(second).toMatchObject({ ...passedThere('2\n'), hasInstalled: true });
    expect(await here(root, 'git status --short')).toBe('');
    // The file here still leads into the home of this machine's user.
    expect(readFileSync(join(root, '.pnp.cjs'), 'utf8')).toContain('/ada/');
  });

  it('a tracked .pnp.cjs goes as it is with an ignored cache in the project', async () => {
    const root = await project('ignored', 'enableGlobalCache: false\n');

    const ran = await run(root, 'yarn test');
    expect(ran).toMatchObject({ ...passedThere('1\n'), hasInstalled: false });
  });

  it("with node_modules in its place, either side can install after the other, without Yarn's state", async () => {
    const root = await project('linked', 'nodeLinker: node-modules\n');
    await here(root, 'echo node_modules >> .gitignore');
    writeTree(root, dependencyOn('2'));
    const words = ['run', '--on', 'peer', '--', 'yarn install --no-immutable'];
    await mesh.node('origin').run(words, { cwd: root, env: HERE });
    expect(await here(root, 'yarn test')).toBe('2\n');

    writeTree(root, dependencyOn('3'));
    await here(root, INSTALL);
    expect(await run(root, 'yarn test')).toMatchObject(passedThere('3\n'));
  });

  it("a node's own .pnp.cjs does not come home when the project has moved its cache to and fro", async () => {
    const root = await project('moved', 'enableGlobalCache: false\n');
    await run(root, 'yarn test');

    for (const isGlobal of [true, false]) {
      const move = `rm -rf .yarn/cache; yarn config set enableGlobalCache ${isGlobal}`;
      await here(root, `${move}; ${INSTALL}; ${isGlobal ? HIDE_CACHE : ''}`);
      expect(await run(root, 'yarn test'), move).toMatchObject(passedThere('1\n'));
      expect(await here(root, 'git status --short'), move).toBe('');
    }
  });
});
