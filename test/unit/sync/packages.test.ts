import { mkdirSync, realpathSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readInstall } from '../../../src/sync/packages/read-install.ts';
import {
  fixUpCommand,
  differencesOf,
  differencesText,
} from '../../../src/sync/rules/package-differences.ts';
import type { PrepareStep } from '../../../src/protocol/sync/tree-session.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

/** A text that begins with `->` is the target of a link. */
type Files = Readonly<Record<string, string>>;

const NPM: PrepareStep = {
  folder: '',
  run: 'npm ci',
  tool: 'npm',
  inputs: [],
  makes: ['node_modules'],
};
const PIP: PrepareStep = {
  folder: '',
  run: 'pip',
  tool: 'python3',
  inputs: ['requirements.txt'],
  makes: ['.venv'],
};
const ELF = '\x7fELF';

function rootWith(files: Files): string {
  const root = folder();
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    if (text.startsWith('->')) symlinkSync(text.slice(2), join(root, path));
    else writeTree(root, { [path]: text });
  }
  return root;
}

function read(files: Files, { step = NPM, npm = '10.0.0', isTree = false } = {}) {
  const tools = rootWith({
    'npm/package.json': `{"version":"${npm}"}`,
    'npm/bin/npm-cli.js': '',
    'bin/npm': '->../npm/bin/npm-cli.js',
  });
  const env = { PATH: join(tools, 'bin'), HOME: tools };
  return readInstall({ root: rootWith(files), shownRoot: '/project', isTree, step, env });
}

const differences = async (here: Files, there: Files, step = NPM): Promise<string> =>
  differencesText(
    differencesOf((await read(here, { step })).packages, (await read(there, { step })).packages),
  );

const pkg = (path: string, manifest: object = {}, files: Files = {}): Files => ({
  [`node_modules/${path}/package.json`]: JSON.stringify({ version: '1', ...manifest }),
  ...Object.fromEntries(
    Object.entries(files).map(([name, text]) => [`node_modules/${path}/${name}`, text]),
  ),
});
const SCRIPT = { scripts: { install: 'build' } };

describe('node_modules', () => {
  it.each<[string, Files, Files]>([
    [
      'another layout',
      { ...pkg('a'), ...pkg('a/node_modules/@s/b') },
      {
        ...pkg('@s/b'),
        ...pkg('.pnpm/a@1/node_modules/a'),
        'node_modules/a': '->.pnpm/a@1/node_modules/a',
      },
    ],
    [
      'packages of one platform, and what they need',
      { ...pkg('mac', { os: ['darwin'], dependencies: { b: '1' } }), ...pkg('b') },
      pkg('linux', { cpu: ['x64'] }),
    ],
    [
      'what npm installs for a package that it leaves out',
      {
        ...pkg('b'),
        'node_modules/.package-lock.json': '{"packages":{"node_modules/b":{"optional":true}}}',
      },
      {},
    ],
    [
      'caches',
      {
        ...pkg('a', {}, { '.DS_Store': '' }),
        'node_modules/.vite/x': '',
        'node_modules/.cache/x': '',
        'node_modules/.stamp': '',
      },
      pkg('a'),
    ],
    [
      'native builds',
      pkg('a', SCRIPT, { 'build/mac.node': ELF, 'build/gyp-mac-tool': '' }),
      pkg('a', SCRIPT, { 'build/linux.node': ELF }),
    ],
    [
      'a client with an engine for each platform',
      { 'node_modules/.prisma/mac': ELF, 'node_modules/.prisma/i.js': 'mac' },
      { 'node_modules/.prisma/linux': ELF },
    ],
    [
      'a link to the same folder of the project',
      { 'node_modules/a': '->../a' },
      { 'node_modules/a': '->/project/a' },
    ],
  ])('node_modules do not differ by %s', async (_, here, there) =>
    expect(await differences(here, there)).toBe(''),
  );

  it.each<[string, Files, Files]>([
    ['a 1 is missing here', {}, pkg('a')],
    ['a has other files there', pkg('a', {}, { 'i.js': '1' }), pkg('a', {}, { 'i.js': '2' })],
    [
      'a has other files there',
      { ...pkg('a'), ...pkg('b'), ...pkg('b/node_modules/a', {}, { x: '' }) },
      { ...pkg('a'), ...pkg('b') },
    ],
    ['mac is 1 here and 2 there', pkg('mac', { os: [] }), pkg('mac', { os: [], version: '2' })],
    [
      'a is a link out of the project here and 1 there',
      { 'node_modules/a': '->../../a' },
      pkg('a'),
    ],
    [
      'node_modules/@made/a has other files there',
      { 'node_modules/@made/a/i.js': '1' },
      { 'node_modules/@made/a/i.js': '2' },
    ],
    [
      'node_modules/a is generated here and missing there',
      { 'node_modules/a/package.json': '{broken' },
      {},
    ],
    [
      'the install script of a has left other files there',
      pkg('a', SCRIPT, { 'a.node': ELF }),
      pkg('a', SCRIPT),
    ],
  ])('node_modules differ: %s', async (text, here, there) =>
    expect(await differences(here, there)).toBe(text),
  );

  it('node_modules are read again where a file was rewritten in place', async () => {
    const root = rootWith(pkg('a', {}, { 'deep/i.js': '1' }));
    const request = { root, shownRoot: root, isTree: false, step: NPM, env: {} };
    const first = await readInstall(request);
    expect(await readInstall(request)).toEqual(first);
    writeTree(root, { 'node_modules/a/deep/i.js': '22' });
    expect((await readInstall(request)).print).not.toBe(first.print);
  });

  it('node_modules are not read through a link that leads out of a tree', async () => {
    const linked = { node_modules: `->${rootWith(pkg('a'))}/node_modules` };
    expect((await read(linked)).packages).toHaveLength(1);
    expect((await read(linked, { isTree: true })).packages).toEqual([]);
  });
});

describe("pnpm's store", () => {
  const stored = (name: string, version: string): Files =>
    pkg(`.pnpm/${name}@${version}/node_modules/${name}`, { version });
  const using = (version: string): Files => ({
    ...stored('a', version),
    'node_modules/a': `->.pnpm/a@${version}/node_modules/a`,
  });

  it('the version that an upgrade has left in .pnpm is no difference', async () => {
    expect(await differences({ ...using('2'), ...stored('a', '1') }, using('2'))).toBe('');
  });

  it('what is left in .pnpm does not hide that another version is in use', async () => {
    const both = { ...stored('a', '1'), ...stored('a', '2') };
    expect(await differences({ ...both, ...using('2') }, { ...both, ...using('1') })).toBe(
      'a is 2 here and 1 there',
    );
  });

  it('all in .pnpm counts that a package of the workspace reaches, also in a circle', async () => {
    const files = {
      ...stored('a', '1'),
      ...pkg('.pnpm/@s+b@1/node_modules/@s/b'),
      'app/node_modules/a': '->../../node_modules/.pnpm/a@1/node_modules/a',
      'node_modules/.pnpm/a@1/node_modules/@s/b': '->../../../@s+b@1/node_modules/@s/b',
      'node_modules/.pnpm/@s+b@1/node_modules/a': '->../../a@1/node_modules/a',
    };
    const step = { ...NPM, makes: ['node_modules', 'app/node_modules'] };
    const { packages } = await read(files, { step, isTree: true });
    expect(packages.map(({ name }) => name)).toEqual(['@s/b', 'a']);
  });

  it.each([
    { is_configured: true },
    { makes: ['node_modules', ...Array.from({ length: 255 }, (_, at) => `${at}/node_modules`)] },
  ])('all in .pnpm counts if a step may not name each member (%#)', async (fields) => {
    const { packages } = await read(stored('a', '1'), { step: { ...NPM, ...fields } });
    expect(packages).toHaveLength(1);
  });

  it('an entry of .pnpm that is a link out of a tree is not read', async () => {
    const files = {
      'node_modules/a': '->.pnpm/a@1/node_modules/a',
      'node_modules/.pnpm/a@1': `->${rootWith(pkg('a'))}`,
    };
    expect((await read(files, { isTree: true })).packages).toEqual([]);
  });
});

describe('install scripts', () => {
  const bare = { ...pkg('a', SCRIPT), ...pkg('b', SCRIPT) };
  const built = { ...bare, 'node_modules/a/a.node': ELF };
  const allowing = (allowScripts: object): Files => ({
    ...bare,
    'package.json': JSON.stringify({ allowScripts }),
  });

  it.each([
    { npm: '10.0.0', files: bare, line: 'npm ci' },
    {
      npm: '10.0.0',
      files: { ...bare, '.npmrc': 'ignore-scripts = true' },
      line: 'npm ci --ignore-scripts',
    },
    {
      npm: '11.19.0',
      files: allowing({ a: false }),
      line: 'npm ci --ignore-scripts && npm rebuild b',
    },
    {
      npm: '12.0.0',
      files: allowing({ 'a@1': true, 'b@2': true }),
      line: 'npm ci --ignore-scripts && npm rebuild a',
    },
    { npm: '12.0.0', files: { ...bare, '.npmrc': 'allow-scripts=a,b' }, line: 'npm ci' },
  ])('install scripts run there as npm $npm runs them here (%#)', async ({ npm, files, line }) => {
    expect((await read(files, { npm })).run).toBe(line);
  });

  it.each([
    { npmHere: '10.0.0', builtHere: 'a', npmThere: '12.0.0', rebuilt: 'a b' },
    { npmHere: '12.0.0', builtHere: 'a', npmThere: '12.0.0', rebuilt: 'a' },
    { npmHere: '10.0.0', builtHere: 'nothing', npmThere: '12.0.0', rebuilt: undefined },
    { npmHere: '10.0.0', builtHere: 'a', npmThere: '10.0.0', rebuilt: undefined },
  ])(
    'the packages to rebuild there are $rebuilt if npm $npmHere has built $builtHere here, and npm $npmThere nothing there',
    async ({ npmHere, builtHere, npmThere, rebuilt }) => {
      const here = await read(builtHere === 'a' ? built : bare, { npm: npmHere });
      const there = await read(bare, { npm: npmThere });
      const line = fixUpCommand(NPM, here.packages, there.packages);
      expect(line?.split('scripts ').at(-1)).toBe(rebuilt);
    },
  );
});

describe('virtual environments', () => {
  const dist = (id: string, files: Files = {}): Files =>
    Object.fromEntries(
      Object.entries({ METADATA: '', ...files }).map(([name, text]) => [
        `.venv/lib/python3.11/site-packages/${id}.dist-info/${name}`,
        text,
      ]),
    );
  const editable = (path: string): Files => ({
    'direct_url.json': `{"url":"file://${path}","dir_info":{"editable": true}}`,
  });
  const listed = {
    'requirements.txt':
      'Mac.Only; sys_platform == "darwin"\nn==1; python_version < "3.9"\nn==2; python_version >= "3.9"',
  };

  it.each<[string, { here: Files; there: Files }]>([
    [
      'a package for one platform, and what it needs',
      {
        here: { ...dist('mac_only-1', { METADATA: 'Requires-Dist: b' }), ...dist('b-1') },
        there: {},
      },
    ],
    ['what a package needs on one platform only', { here: {}, there: dist('nope-1') }],
    ['a version that depends on that of Python', { here: dist('n-1'), there: dist('n-2') }],
    ['the build of a version', { here: dist('torch-2'), there: dist('torch-2+cpu') }],
    ['pip itself', { here: dist('pip-1'), there: {} }],
    [
      'the version of what is editable',
      { here: dist('app-1', editable('/project')), there: dist('app-2', editable('/project')) },
    ],
  ])('virtual environments do not differ by %s', async (_, { here, there }) => {
    const both = {
      ...listed,
      ...dist('a-1', { METADATA: 'Requires-Dist: nope; os_name == "nt"' }),
    };
    expect(await differences({ ...both, ...here }, { ...both, ...there }, PIP)).toBe('');
  });

  it("an editable install that names a tree's real path is a link into the project", async () => {
    const root = realpathSync(folder());
    writeTree(root, dist('app-1', editable(`${root}/app`)));
    const request = { root, shownRoot: '/project', isTree: true, step: PIP, env: {} };
    expect((await readInstall(request)).packages).toMatchObject([{ version: './app' }]);
  });

  it('virtual environments of pip are made like the one here, but get no package that the install there lacks', async () => {
    const here = {
      ...dist('a-1'),
      ...dist('private-1'),
      ...dist('app-1', editable('/project/app')),
      ...dist('far-1', editable('/far')),
    };
    const installedFromRequirements = { ...dist('a-2'), ...dist('new-1') };
    const line = fixUpCommand(
      PIP,
      (await read(here, { step: PIP })).packages,
      (await read(installedFromRequirements, { step: PIP })).packages,
    );
    expect(line).toMatch(/install --no-deps --editable=\.\/app a==1 && .* uninstall --yes new$/);
  });

  it('virtual environments of uv get the members of a workspace and the extras that are installed here', async () => {
    const lock = `[manifest]
members = ["app", "lib"]
[[package]]
name = "app"
source = { virtual = "." }
optional-dependencies = { old = [{ name = "a", version = "1.1" }], new = [{ name = "a", version = "1.10" }] }
[[package]]
name = "lib"
source = { editable = "lib" }
`;
    const step = { ...PIP, tool: 'uv', run: 'uv sync' };
    const here = { 'uv.lock': lock, ...dist('a-1.1'), ...dist('lib-1', editable('/project/lib')) };
    expect((await read(here, { step })).run).toBe('uv sync --all-packages --extra old');
  });

  it("a .venv of poetry that lacks the project's own package is made without it", async () => {
    const step = { ...PIP, tool: 'poetry', run: 'poetry install' };
    expect((await read(dist('a-1.1'), { step })).run).toBe('poetry install --no-root');
  });

  it('virtual environments of uv get a plain sync if the lockfile cannot be read', async () => {
    const step = { ...PIP, tool: 'uv', run: 'uv sync' };
    const here = {
      'uv.lock': '[broken',
      ...dist('a-1.1'),
      ...dist('lib-1', editable('/project/lib')),
    };
    expect((await read(here, { step })).run).toBe('uv sync');
  });
});
