import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { cleanEnv, sleepWords, TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/**
 * Dependencies go to a node of this platform as they are installed. `peer` sees none of the folders
 * here.
 */
let mesh: TestMesh;
const [pnpm, uv, python] = ['pnpm', 'uv', 'python3'].map(toolFolder);
const PATH = [barePath, pnpm, uv, python].filter(Boolean).join(':');
const TOOLS = { ...MACHINE_TOOLS, ldd: '2.36', npm: '', pnpm: '', uv: '', python3: '' };
const BUSY = { cpu_percent: 99, load_1m: 64 };

beforeAll(async () => {
  mesh = await TestMesh.start(['origin', 'peer', 'musl'], {
    facts: {
      origin: { tools: TOOLS, ...BUSY },
      peer: { tools: TOOLS },
      musl: { tools: { ...TOOLS, ldd: '1.2.5' }, ...BUSY },
    },
    env: { origin: { PATH }, peer: { PATH }, musl: { PATH } },
    launcherOf: (root) => {
      const script = `mkdir -p ${root}/work; mount -t tmpfs tmpfs ${root}/work; exec "$@"`;
      return {
        peer: ['unshare', '--mount', '--propagation', 'private', 'sh', '-ec', script, 'sh'],
      };
    },
  });
});

afterAll(() => mesh.stop());

function here(cwd: string, line: string): string {
  const env = cleanEnv({ PATH, HOME: mesh.folder('home'), UV_OFFLINE: '1' });
  return execFileSync('bash', ['-ec', line], { cwd, env, encoding: 'utf8', stdio: 'pipe' });
}

/** In place of a node, this leaves the choice to meshwork. */
const ROUTED = null;

async function run(cwd: string, line: string, node: string | null = 'peer'): Promise<RunObject> {
  const words = ['run', '--json', ...(node === ROUTED ? [] : ['--on', node]), '--', line];
  return JSON.parse(
    (await mesh.node('origin').run(words, { cwd, env: { PATH } })).stdout.toString(),
  ) as RunObject;
}

/** Starts a job on `peer` that runs this line, and then goes on until the test ends. */
async function startServer(cwd: string, line: string): Promise<void> {
  const stop = new AbortController();
  const words = ['run', '--on', 'peer', '--', `${line}; echo serving; ${sleepWords()}`];
  const server = mesh.node('origin').start(words, { cwd, env: { PATH }, signal: stop.signal });
  onTestFinished(async () => {
    stop.abort();
    await server.done;
  });
  await until('the server runs', () => server.stdoutSoFar().includes('serving'));
}

const PRINTS = `node -p "require('dep')"`;
const ELF = '\u007FELF\u0002\u0001\u0001';
const json = (value: object): string => JSON.stringify(value);
const prepared = ({ notices }: RunObject): readonly string[] =>
  notices.filter((one) => one.includes('prepared'));

function project(name: string, files: Readonly<Record<string, string>>): string {
  const root = join(mesh.folder(name), 'app');
  mkdirSync(root);
  writeTree(root, { '.gitignore': 'node_modules\n*.log\n', ...files });
  here(root, 'git init -q');
  return root;
}

/**
 * A project whose package `dep` comes from a tarball. That stays here if its name is `here.tgz`.
 */
function installed(
  name: string,
  install: string,
  more: Record<string, string> = {},
  tarball = 'here.tgz',
): string {
  const root = project(name, {
    '.npmrc': 'offline=true\naudit=false\nfund=false\nupdate-notifier=false\n',
    'package.json': json({
      name,
      scripts: { test: PRINTS },
      dependencies: { dep: `file:${tarball}` },
    }),
    '.meshworkignore': 'here.tgz\n',
    '../package/package.json': json({ name: 'dep', version: '1.0.0' }),
    '../package/index.js': 'module.exports = "published";\n',
    '../package/notes.log': 'one\n',
    ...more,
  });
  here(root, `tar -czf ${tarball} -C .. package; ${install}`);
  return root;
}

it('a build on a node with another C library stays there, and a notice names that library', async () => {
  const root = project('build', { '.gitignore': 'out\n', program: ELF });
  const { notices } = await run(root, 'mkdir out; cp program out', 'musl');
  expect(existsSync(join(root, 'out'))).toBe(false);
  expect(notices.join()).toContain('out stays on musl, which has musl 1.2 instead of glibc 2.36');
});

it('a build of text files passes on such a node, beside a build folder that only the node has', async () => {
  const scripts = { build: 'echo bundled > bundle.js' };
  const files = { '.gitignore': 'out\n', program: ELF, 'package.json': json({ scripts }) };
  const root = project('mixed', files);
  await run(root, 'mkdir out; cp program out', 'musl');
  expect(await run(root, 'npm run build', 'musl')).toMatchObject({ success: true });
});

describe('node_modules', () => {
  const changedOnBothSides = sharedRun(async () => {
    const root = installed('npm', 'npm install', {
      '.npmrc': '//registry.invalid/:_authToken=${NPM_TOKEN}\naudit=false\noffline=true\n',
    });
    const first = await run(root, 'npm test', ROUTED);

    here(root, `echo 'module.exports = "patched";' >> node_modules/dep/index.js`);
    const generate =
      'mkdir node_modules/.gen; echo 1 > node_modules/.gen/a.js; echo 2 >> node_modules/dep/notes.log';
    const patched = await run(root, `${PRINTS}; ${generate}`);

    here(root, 'echo 3 > node_modules/.gen/a.js; rm -r node_modules/dep');
    const withoutPackage = await run(root, 'cat node_modules/.gen/a.js; ls node_modules');

    here(root, 'rm -r node_modules');
    const withoutFolder = await run(root, 'ls');
    return { first, patched, withoutPackage, withoutFolder };
  });

  it('node_modules goes to another node as it is', async () => {
    const { first } = await changedOnBothSides();
    expect(first).toMatchObject({
      executed_on: 'peer',
      stdout: expect.stringContaining('published'),
      notices: [],
    });
  });

  it('node_modules follows a patch here', async () => {
    const { patched } = await changedOnBothSides();
    expect(patched).toMatchObject({ stdout: 'patched\n', notices: [] });
  });

  it('what a generator writes into node_modules comes home', async () => {
    const { patched } = await changedOnBothSides();
    expect(patched.changes?.returned).toEqual([
      'node_modules/.gen/a.js',
      'node_modules/dep/notes.log',
    ]);
  });

  it('node_modules follows removals here', async () => {
    const { withoutPackage, withoutFolder } = await changedOnBothSides();
    // This is the edited file. `ls` has listed no package.
    expect(withoutPackage.stdout).toBe('3\n');
    expect(withoutFolder.stdout).not.toContain('node_modules');
  });

  const withOddNames = sharedRun(async () => {
    const inside = [
      '.env',
      'test/key.pem',
      '.turbo/a',
      'dist/a.js',
      'CMakeCache.txt',
      '.vscode/settings.json',
    ];
    const files = [...inside.map((path) => `dep/${path}`), '.env', '.vite/a', 'private/a'];
    const root = project('names', {
      '.meshworkignore': 'dist/\nnode_modules/private\n',
      ...Object.fromEntries(files.map((path) => [`node_modules/${path}`, 'x'])),
    });
    here(
      root,
      'mkdir node_modules/dep/node_gyp_bins; ln -s ~/python3 node_modules/dep/node_gyp_bins/python3',
    );
    const ran = await run(root, 'make -v > /dev/null; find node_modules -type f', ROUTED);
    const inPackage = inside.map((path) => `node_modules/dep/${path}`).sort();
    return { node: ran.executed_on, inPackage, foundThere: ran.stdout.trim().split('\n').sort() };
  });

  const isInPackage = (path: string): boolean => path.startsWith('node_modules/dep/');

  it('a package goes whole without a lockfile, whatever its files are called', async () => {
    const { node, inPackage, foundThere } = await withOddNames();
    expect(node).toBe('peer');
    expect(foundThere.filter(isInPackage)).toEqual(inPackage);
  });

  it('a secret, a cache and a folder of .meshworkignore at the top of node_modules stay here', async () => {
    const { foundThere } = await withOddNames();
    expect(foundThere.filter((path) => !isInPackage(path))).toEqual([]);
  });

  const installedAndRemovedThere = sharedRun(async () => {
    const root = project('many', { 'a.js': '' });
    const made = await run(
      root,
      'mkdir -p node_modules/a; for n in $(seq 300); do echo $n > node_modules/a/$n; done; echo 1 > z',
    );

    here(root, 'echo mine > node_modules/a/7');
    const removed = await run(root, 'find node_modules -delete');

    await mesh.node('origin').run(['undo'], { cwd: root });
    return { made, removed, afterUndo: readFileSync(join(root, 'node_modules/a/7'), 'utf8') };
  });

  it('node_modules comes home from an install there as one change', async () => {
    const { made } = await installedAndRemovedThere();
    expect(made).toMatchObject({ changes: { returned: ['node_modules', 'z'] }, notices: [] });
  });

  it('`undo` brings back a node_modules that a command has removed there', async () => {
    const { removed, afterUndo } = await installedAndRemovedThere();
    expect(removed.changes).toMatchObject({ deleted: ['node_modules'], held_back: [] });
    expect(afterUndo).toBe('mine\n');
  });

  const withLinkedPackage = sharedRun(async () => {
    const root = installed('link', 'npm install');
    await run(root, 'true');
    here(
      root,
      'export npm_config_prefix=$PWD/../prefix; (cd ../package; echo "module.exports = 7" > index.js; npm link); npm link dep',
    );
    return {
      stayed: await run(root, 'npm test', ROUTED),
      again: await run(root, 'npm test', ROUTED),
      failed: await run(root, 'npm test && false', ROUTED),
      named: await run(root, PRINTS),
    };
  });

  it('node_modules keeps a command here while a package is linked', async () => {
    const { stayed } = await withLinkedPackage();
    expect(stayed).toMatchObject({ executed_on: 'origin', stdout: expect.stringMatching(/\n7\n/) });
    expect(stayed.route).toMatch(/node_modules\/dep leads out of the project.*--sync/);
  });

  it('a linked package is told of once, even if a later command fails here', async () => {
    const { stayed, again, failed } = await withLinkedPackage();
    const told = [expect.stringMatching(/^ran here: node_modules\/dep leads out/)];
    expect(stayed.notices).toEqual(told);
    expect(again.notices).toEqual([]);
    expect(failed.notices).toEqual([]);
  });

  it('a command on a named node fails for want of a linked package, which a notice names', async () => {
    const { named } = await withLinkedPackage();
    expect(named).toMatchObject({
      return_code: 1,
      notices: [expect.stringContaining('node_modules/dep is not sent')],
    });
  });

  const withMachineCodeForAWhile = sharedRun(async () => {
    const root = installed('native', 'npm install', {}, 'dep.tgz');
    const before = await run(root, PRINTS, 'musl');

    writeTree(root, { 'node_modules/dep/addon.node': ELF });
    const onSameLibrary = await run(root, 'ls node_modules/dep');
    const onOtherLibrary = await run(root, 'ls node_modules/dep; touch node_modules/there', 'musl');

    here(root, 'rm node_modules/dep/addon.node');
    const after = await run(root, 'ls node_modules', 'musl');
    const hasComeHome = existsSync(join(root, 'node_modules/there'));
    return { before, onSameLibrary, onOtherLibrary, after, hasComeHome };
  });

  it('machine code in node_modules goes to a node with the same C library', async () => {
    expect((await withMachineCodeForAWhile()).onSameLibrary.stdout).toContain('addon.node');
  });

  it('a node with another C library installs its own node_modules only if the one here holds machine code', async () => {
    const { before, onOtherLibrary } = await withMachineCodeForAWhile();
    expect(prepared(before)).toEqual([]);
    expect(prepared(onOtherLibrary)).toHaveLength(1);
    expect(onOtherLibrary.stdout).not.toContain('addon.node');
  });

  it("what a command wrote into a node's own node_modules is held when the one from here replaces that", async () => {
    const { after, hasComeHome } = await withMachineCodeForAWhile();
    expect(after).toMatchObject({
      stdout: 'dep\n',
      notices: [expect.stringMatching(/node_modules\/there.*meshwork apply/)],
    });
    expect(hasComeHome).toBe(false);
  });

  const onOtherLibrary = sharedRun(async () => {
    const state = 'node_modules/.pnpm-workspace-state-v1.json';
    const ofFolder = 'printf \'{"%s": 1}\' "$(pwd -P)"';
    const root = installed(
      'compiles',
      `npm install; ${ofFolder} > ${state}`,
      { addon: ELF },
      'dep.tgz',
    );
    const compared = await run(root, `${ofFolder} | cmp - ${state}`, 'musl');
    const rebuilt = await run(root, 'npm rebuild && cp addon node_modules/dep/addon.node', 'musl');
    const hasComeHome = existsSync(join(root, 'node_modules/dep/addon.node'));
    return { compared, install: { code: rebuilt.return_code, hasComeHome } };
  });

  it("pnpm's state keeps the project's own path on a node with another C library", async () => {
    expect((await onOtherLibrary()).compared.return_code).toBe(0);
  });

  it('machine code that an install makes on a node with another C library does not come home', async () => {
    expect((await onOtherLibrary()).install).toEqual({ code: 0, hasComeHome: false });
  });

  it('a new install of npm reaches a node on which a server keeps a cache in the old one', async () => {
    const root = installed('beside', 'npm install');
    await startServer(root, 'mkdir -p node_modules/.vite; echo 1 > node_modules/.vite/deps');
    here(root, 'rm -rf node_modules');
    await run(root, 'true');
    here(root, 'npm install');
    expect((await run(root, PRINTS)).stdout).toBe('published\n');
  });

  it('an install of npm there comes home although a tool here has made a cache meanwhile', async () => {
    const root = installed('meanwhile', 'true', {}, 'dep.tgz');
    const waits = 'until [ -e go ]; do sleep 0.05; done';
    const install = run(root, `npm install; echo > begun.log; ${waits}`);
    await until('npm has ended there', () => existsSync(join(root, 'begun.log')));
    here(root, 'mkdir -p node_modules/.cache; echo 1 > node_modules/.cache/a; touch go');
    await install;
    expect(here(root, PRINTS)).toBe('published\n');
  });

  it.each(pnpm === null ? ['npm'] : ['npm', 'pnpm'])(
    'what a command installs with %s into a folder that stays there is not taken for its result',
    async (manager) => {
      const stays = { '.meshworkignore': 'node_modules\n' };
      const root = installed(`typed-${manager}`, `${manager} install`, stays, 'dep.tgz');
      const ran = await run(root, `${manager} install; echo 1 > node_modules/result`);
      expect(ran.changes?.left_there).toEqual([
        { path: 'node_modules/result', files: 1, bytes: 2 },
      ]);
    },
  );

  /** Hard links in `../package/store` stand for the store of pnpm. */
  const inPnpmWorkspace = sharedRun(async () => {
    const root = installed(
      'pnpm',
      'pnpm install --package-import-method hardlink; ln node_modules/dep/*.* ../package/store',
      {
        '../package/store/.keep': '',
        'pnpm-workspace.yaml': 'packages: [lib, web]\n',
        'lib/package.json': json({ name: 'lib', version: '1.0.0' }),
        'lib/index.js': 'module.exports = require("dep");\n',
        '.meshworkignore': '',
        'web/package.json': json({
          name: 'web',
          scripts: { test: `node -p "require('lib')"` },
          dependencies: { lib: 'workspace:*' },
        }),
      },
    );
    const stored = (): unknown[] =>
      ['index.js', 'notes.log', 'package.json'].map((name) => {
        const { size, mtimeMs, mode } = statSync(join(root, '../package/store', name));
        return { size, mtimeMs, mode };
      });
    const storedBefore = stored();
    const tested = await run(root, 'pnpm --filter web test', ROUTED);

    await run(
      root,
      'cd node_modules/dep; echo "module.exports = 8" > index.js; echo two >> notes.log; touch package.json',
    );
    const afterEdits = {
      printed: here(root, `${PRINTS}; cat node_modules/dep/notes.log`),
      stored: stored(),
    };

    const again = await run(root, 'pnpm install --frozen-lockfile');
    const reinstall = {
      code: again.return_code,
      hasOwnStore: existsSync(join(root, '.pnpm-store')),
    };
    return { storedBefore, tested, afterEdits, reinstall };
  });

  it.skipIf(pnpm === null)('node_modules of a pnpm workspace goes with its links', async () => {
    expect((await inPnpmWorkspace()).tested).toMatchObject({
      executed_on: 'peer',
      stdout: expect.stringContaining('published'),
      notices: [],
    });
  });

  it.skipIf(pnpm === null)(
    "edits of a package come home without a write into pnpm's store",
    async () => {
      const { storedBefore, afterEdits } = await inPnpmWorkspace();
      expect(afterEdits).toEqual({ printed: '8\none\ntwo\n', stored: storedBefore });
    },
  );

  it.skipIf(pnpm === null)(
    '`pnpm install` on another node leaves no store in the project',
    async () => {
      expect((await inPnpmWorkspace()).reinstall).toEqual({ code: 0, hasOwnStore: false });
    },
  );

  it.skipIf(pnpm === null).each([
    { dependencies: 'are sent', node: 'peer' },
    { dependencies: 'the node installs', node: 'musl' },
  ])(
    'a `file:` package of pnpm follows writes to its source, in dependencies that $dependencies',
    async ({ node }) => {
      const root = project(`pnpm-file-${node}`, {
        '.npmrc': 'offline=true\nupdate-notifier=false\n',
        'package.json': json({ name: 'app', dependencies: { dep: 'file:packages/dep' } }),
        'packages/dep/package.json': json({ name: 'dep', version: '1.0.0' }),
        'packages/dep/index.js': 'module.exports = "installed";\n',
        // Machine code keeps the dependencies from a node with another C library.
        'packages/dep/addon.node': ELF,
      });
      const write = (word: string): string =>
        `echo 'module.exports = "${word}";' > packages/dep/index.js`;
      here(root, 'pnpm install --package-import-method hardlink');
      expect((await run(root, PRINTS, node)).stdout).toBe('installed\n');

      here(root, write('edited here'));
      const edited = await run(root, `${PRINTS}; ${write('written there')}`, node);
      expect(edited).toMatchObject({ stdout: 'edited here\n', changes: { left_there: [] } });
      expect(prepared(edited)).toEqual([]);
      expect(here(root, `${PRINTS}; ${write('edited again')}; ${PRINTS}`)).toBe(
        'written there\nedited again\n',
      );
    },
  );
});

describe.skipIf(python === null)('a virtual environment', () => {
  const SITE = 'echo .venv/lib/*/site-packages';

  const withImportsFromOutside = sharedRun(async () => {
    const root = project('venv', {
      '.gitignore': '.venv\n',
      'src/own.py': 'WORD = "own"\n',
      '../lib/other.py': '',
    });
    here(root, `python3 -m venv --without-pip .venv; echo $PWD/src > $(${SITE})/own.pth`);
    const line = 'make -v > /dev/null; .venv/bin/python -B -c "import own; print(own.WORD)"';
    const before = await run(root, line, ROUTED);
    here(root, `realpath ../lib > $(${SITE})/other.pth`);
    return { before, routed: await run(root, line, ROUTED), named: await run(root, line) };
  });

  it('a virtual environment goes with what was installed by hand', async () => {
    const { before } = await withImportsFromOutside();
    expect(before).toMatchObject({ executed_on: 'peer', stdout: 'own\n', notices: [] });
  });

  it('a virtual environment that imports from outside the project keeps a command here', async () => {
    const { routed } = await withImportsFromOutside();
    expect(routed).toMatchObject({
      executed_on: 'origin',
      route: expect.stringContaining('other.pth'),
    });
  });

  it('a named node says that it lacks the folder from which a virtual environment imports', async () => {
    const { named } = await withImportsFromOutside();
    expect(named.notices).toEqual([expect.stringContaining('/venv/lib is not sent')]);
  });

  it('a virtual environment stays on the node where a command made it, and a notice says so once', async () => {
    const root = project('made', { '.gitignore': '.venv\n' });
    const made = await run(root, 'python3 -m venv --without-pip .venv');
    expect(made.notices).toEqual([expect.stringContaining('.venv is installed only on peer')]);
    expect(await run(root, '.venv/bin/python -V')).toMatchObject({ return_code: 0, notices: [] });
    expect(existsSync(join(root, '.venv'))).toBe(false);
  });

  it('a virtual environment is not sent to a node that lacks its interpreter', async () => {
    const root = project('interpreter', { '.gitignore': '.venv\n' });
    const real = realpathSync(here(root, 'python3 -c "import sys; print(sys.executable)"').trim());
    here(
      root,
      `python3 -m venv --without-pip .venv; ln -s '${real}' ../python3; ln -sf $(realpath ..)/python3 .venv/bin/python`,
    );
    expect((await run(root, 'true')).error).toMatchObject({
      message: expect.stringMatching(/\.venv runs on .*python3, which that node lacks/),
    });
    expect(await run(root, 'make -v', ROUTED)).toMatchObject({
      return_code: 0,
      executed_on: expect.not.stringMatching('peer'),
    });
  });

  const UV_PROJECT = {
    'pyproject.toml': `[project]
name = "app"
version = "1"
requires-python = ">=3.8"
[build-system]
requires = ["uv_build"]
build-backend = "uv_build"
[tool.uv]
offline = true
`,
    'src/app/__init__.py': 'WORD = "app"\n',
  };
  const IMPORTS = '.venv/bin/python -c "import app; print(app.WORD)"';

  it.skipIf(uv === null)(
    'the first environment that uv makes here reaches a node on which a job runs',
    async () => {
      const root = project('first', UV_PROJECT);
      await startServer(root, 'true');
      here(root, 'uv sync');
      expect(await run(root, IMPORTS)).toMatchObject({ return_code: 0, stdout: 'app\n' });
    },
  );

  it.skipIf(uv === null)(
    'an environment that uv has made there gives way to one from here, and nothing is held',
    async () => {
      const root = project('gives-way', UV_PROJECT);
      expect((await run(root, `uv sync; ${IMPORTS}`)).changes?.left_there).toEqual([]);
      here(root, 'uv sync; touch .venv/mine');
      expect(await run(root, 'ls .venv/mine')).toMatchObject({ return_code: 0, notices: [] });
    },
  );

  it.skipIf(uv === null).each(['here', 'there'])(
    'no side keeps the old version of a project that uv has installed anew %s',
    async (side) => {
      const root = project(`version-${side}`, UV_PROJECT);
      const lists = 'basename -a .venv/lib/*/site-packages/app-*';
      here(root, 'uv sync');
      await run(root, IMPORTS);

      here(root, `sed -i 's/^version = "1"/version = "2"/' pyproject.toml`);
      if (side === 'here') here(root, 'uv sync');
      else await run(root, 'uv run python -c pass');

      expect(await run(root, lists)).toMatchObject({ stdout: 'app-2.dist-info\n', notices: [] });
      expect(here(root, lists)).toBe('app-2.dist-info\n');
    },
  );

  const withExtraOfUv = sharedRun(async () => {
    const root = project('uv', {
      'pyproject.toml': `[project]
name = "app"
version = "1"
requires-python = ">=3.8"
optional-dependencies = { more = ["extra"] }
[build-system]
requires = ["uv_build"]
build-backend = "uv_build"
[tool.uv]
offline = true
sources = { extra = { path = "extra" } }
`,
      'src/app/__init__.py': '',
      'extra/pyproject.toml':
        '[project]\nname = "extra"\nversion = "1"\n[build-system]\nrequires = ["uv_build"]\nbuild-backend = "uv_build"\n',
      'extra/src/extra/__init__.py': 'WORD = "extra"\n',
    });
    here(root, 'uv sync --all-extras');
    const unchanged = await run(root, 'uv run python -B -c "import app, extra; print(extra.WORD)"');
    here(root, `echo '[project.scripts]\nsay = "sys:exit"' >> pyproject.toml`);
    return { unchanged, withNewScript: await run(root, 'uv run say') };
  });

  it.skipIf(uv === null)(
    'a virtual environment of uv goes with its extras, so that uv builds nothing there',
    async () => {
      expect((await withExtraOfUv()).unchanged).toMatchObject({
        stdout: 'extra\n',
        stderr: '',
        notices: [],
        changes: { returned: [] },
      });
    },
  );

  it.skipIf(uv === null)(
    'uv builds the project again on another node after an edit of pyproject.toml',
    async () => {
      expect((await withExtraOfUv()).withNewScript).toMatchObject({
        return_code: 0,
        stderr: expect.stringContaining('Built app'),
      });
    },
  );
});
