import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { startProgram, TestMesh } from '../fixtures/nodes.ts';
import { OTHER_ARCH } from '../fixtures/other-platform.ts';
import { REGISTRY_TOKEN, startRegistry, writeWheel } from '../fixtures/package-registry.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/**
 * Nodes of another platform make dependencies anew. What they get is what is installed here, or the
 * user is told.
 */
const uv = toolFolder('uv');
const pnpm = toolFolder('pnpm');
const bun = toolFolder('bun');
const deno = toolFolder('deno');
const npm12 = toolFolder('npm-12');
const scratch = realpathSync(mkdtempSync(join(tmpdir(), 'mwr-')));
const PATH = [barePath, uv, pnpm, bun, deno].filter((folder) => folder !== null).join(':');
const WITH_NPM_12 = { PATH: `${npm12}:${PATH}` };
const HERE = { PATH, HOME: join(scratch, 'origin') };
let mesh: TestMesh;
let registry: Awaited<ReturnType<typeof startRegistry>>;

const building = (name: string) => ({
  manifest: { name, version: '1.0.0', scripts: { install: 'echo yes > built.txt' } },
});

beforeAll(async () => {
  registry = await startRegistry(join(scratch, 'registry'), [
    { manifest: { name: 'dep', version: '1.0.0' } },
    { manifest: { name: 'dep', version: '2.0.0' } },
    { manifest: { name: 'spare', version: '1.0.0' } },
    { manifest: { name: 'private-dep', version: '1.0.0' } },
    { manifest: { name: 'private-dep', version: '2.0.0' } },
    { manifest: { name: 'for-aix', version: '1.0.0', os: ['aix'], dependencies: { spare: '1' } } },
    {
      manifest: { name: 'tool', version: '1.0.0', bin: 'cli.js', dependencies: { dep: '1' } },
      files: { 'cli.js': "#!/usr/bin/env node\nconsole.log(require('dep'));\n" },
    },
    building('native'),
    building('unasked'),
  ]);
  const tools = { ...MACHINE_TOOLS, uv: '1.0.0', pnpm: '1.0.0', bun: '1.0.0', deno: '1.0.0' };
  const homeOf = (name: string, path: string): Record<string, string> => {
    writeTree(join(scratch, name), { '.profile': `export PATH='${path}'\n` });
    return { HOME: join(scratch, name), SHELL: '/bin/sh', PATH: path };
  };
  mesh = await TestMesh.start(['origin', 'peer', 'strict', 'twin'], {
    facts: {
      origin: { tools, cpu_percent: 99, labels: { usual: 'yes' } },
      peer: { tools, arch: OTHER_ARCH, labels: { usual: 'yes' } },
      strict: { tools, arch: OTHER_ARCH },
      twin: { tools, cpu_percent: 1 },
    },
    env: {
      origin: homeOf('origin', PATH),
      peer: homeOf('peer', PATH),
      twin: homeOf('twin', PATH),
      strict: homeOf('strict', WITH_NPM_12.PATH),
    },
  });
});

afterAll(async () => {
  await mesh.stop();
  registry.close();
  rmSync(scratch, { recursive: true });
});

type Env = Readonly<Record<string, string>>;

async function here(cwd: string, line: string, env: Env = {}): Promise<void> {
  const ran = await startProgram('sh', ['-c', line], { cwd, env: { ...HERE, ...env } }).done;
  if (ran.code !== 0) throw new Error(`${line}: ${ran.stdout}${ran.stderr}`);
}

interface Answer {
  readonly notices: readonly string[];
  readonly stdout: string;
  readonly executed_on: string | null;
  readonly route: string;
  readonly error?: { readonly message: string };
}

const ANYWHERE = ['--os', 'any', '--need', 'label:usual=yes'];
const ON_PEER = ['--on', 'peer'];

async function run(cwd: string, line: string, flags = ANYWHERE, env: Env = {}): Promise<Answer> {
  const ran = await mesh.node('origin').run(['run', '--json', ...flags, '--', line], { cwd, env });
  return JSON.parse(ran.stdout.toString()) as Answer;
}

const there = (stdout: string) => ({ executed_on: 'peer', stdout });
const told = ({ notices }: Answer): string => notices.join('\n');
const printing = (name: string): string => `node -p "require('${name}')"`;

async function project(name: string, files: Env, line: string, env: Env = {}): Promise<string> {
  const root = mesh.folder(name);
  writeTree(root, { '.gitignore': 'node_modules\n.venv\n', ...files });
  await here(root, `git init -q && ${line}`, env);
  return root;
}

const ofNode = (manifest: object, settings = ''): Env => ({
  'package.json': JSON.stringify({ name: 'app', version: '1.0.0', ...manifest }),
  '.npmrc': `registry=${registry.url}\naudit=false\nfund=false\nupdate-notifier=false\n${settings}`,
});

describe('npm', () => {
  it('the recipe for npm installs again with a patch that was edited and applied here, and not before', async () => {
    const scripts = { postinstall: 'cp patches/dep.patch node_modules/dep/index.js' };
    const files = {
      ...ofNode({ dependencies: { dep: '1' }, scripts }),
      'patches/dep.patch': 'module.exports = 1',
    };
    const root = await project('patched', files, 'npm install');
    expect(await run(root, printing('dep'))).toMatchObject(there('1\n'));
    writeTree(root, { 'patches/dep.patch': 'module.exports = 2' });
    expect(await run(root, printing('dep'))).toMatchObject({ ...there('1\n'), notices: [] });
    await here(root, 'npm ci');
    expect(await run(root, printing('dep'))).toMatchObject(there('2\n'));
  });

  const withGeneratedClient = sharedRun(async () => {
    const log = join(scratch, 'installs');
    const scripts = { postinstall: `echo "$HOME" >> ${log}` };
    const root = await project(
      'generated',
      ofNode({ dependencies: { dep: '1' }, scripts }),
      'npm install',
    );
    const generate =
      'mkdir -p node_modules/.client && echo "module.exports = 7" > node_modules/.client/index.js';
    await here(root, generate);

    const first = await run(root, printing('.client'));
    const explained = await mesh
      .node('origin')
      .must(['explain', ...ANYWHERE, '--', 'perl -e 0'], { cwd: root });
    const second = await run(root, printing('.client'));

    const named = await run(root, generate, ON_PEER);
    const onceGeneratedThere = await run(root, printing('.client'));
    return {
      first,
      explained,
      second,
      named,
      onceGeneratedThere,
      installs: readFileSync(log, 'utf8'),
    };
  });

  const CLIENT_IS_MISSING = 'node_modules/.client is generated here and missing there';

  it('the recipe for npm keeps commands here that would miss what was generated here', async () => {
    const { first, explained, second } = await withGeneratedClient();
    const stays = {
      executed_on: 'origin',
      stdout: '7\n',
      route: expect.stringContaining(CLIENT_IS_MISSING),
    };
    expect(first).toMatchObject(stays);
    expect(explained).toContain(CLIENT_IS_MISSING);
    expect(second).toMatchObject(stays);
  });

  it('a named node says what its dependencies lack', async () => {
    const { named } = await withGeneratedClient();
    expect(told(named)).toContain(CLIENT_IS_MISSING);
  });

  it('a notice says that a command has changed the dependencies of its node', async () => {
    const { named } = await withGeneratedClient();
    expect(told(named)).toContain(
      'the command changed dependencies on peer (node_modules/.client)',
    );
  });

  it('the recipe for npm lets commands go once the same was generated there', async () => {
    const { onceGeneratedThere } = await withGeneratedClient();
    expect(onceGeneratedThere).toMatchObject({ ...there('7\n'), notices: [] });
  });

  it('the recipe for npm does not install again for what was generated here', async () => {
    const { installs } = await withGeneratedClient();
    // Each install has noted its HOME, which is named like its node.
    expect(installs.match(/peer/g)).toHaveLength(1);
  });

  const withOtherPackagesHere = sharedRun(async () => {
    const manifest = { dependencies: { dep: '*' }, optionalDependencies: { 'for-aix': '1' } };
    const files = {
      ...ofNode(manifest),
      'own/package.json': '{"name":"dep","version":"2.0.0"}',
      'own/index.js': '',
    };
    const root = await project('versions', files, 'npm install --os aix');
    expect(existsSync(join(root, 'node_modules/spare'))).toBe(true);
    const withOtherPlatform = await run(root, printing('dep'));

    await here(root, 'npm install --no-save dep@1');
    const withOtherVersion = {
      first: await run(root, 'perl -e 0', ON_PEER),
      again: await run(root, 'perl -e 0', ON_PEER),
      failed: await run(root, 'perl -e "exit 1"', ON_PEER),
    };

    await here(root, 'rm -r node_modules/dep && ln -s ../own node_modules/dep');
    return { withOtherPlatform, withOtherVersion, withLink: await run(root, 'perl -e 0') };
  });

  it('the recipe for npm lets a command go although only this machine has an optional package for one platform', async () => {
    const { withOtherPlatform } = await withOtherPackagesHere();
    expect(withOtherPlatform).toMatchObject(there('dep-2.0.0\n'));
  });

  it('the recipe for npm says once how versions differ, and again when a command fails', async () => {
    const { first, again, failed } = (await withOtherPackagesHere()).withOtherVersion;
    const notice = /dep is 1\.0\.0 here and 2\.0\.0 there.*from the lockfile.*--local/;
    expect(told(first)).toMatch(notice);
    expect(told(again)).toBe('');
    expect(told(failed)).toMatch(notice);
  });

  it('the recipe for npm keeps a command here if a package is a link only here', async () => {
    const { withLink } = await withOtherPackagesHere();
    const route = expect.stringContaining('dep is a link to ./own here and 2.0.0 there');
    expect(withLink).toMatchObject({ executed_on: 'origin', route });
  });

  it('the recipe for npm brings nothing home that an install writes over sources, and the command finds these as they are here', async () => {
    const manifest = {
      dependencies: { dep: '1' },
      scripts: { postinstall: 'echo made > a.txt; rm -f b.txt; sleep 1' },
    };
    const edit = 'echo mine | tee a.txt b.txt node_modules/dep/index.js node_modules/own.js';
    const root = await project(
      'forced',
      ofNode(manifest),
      `npm install && ${edit} && git add -f node_modules/[do]*`,
    );
    const files = ['a.txt', 'b.txt', 'node_modules/dep/index.js', 'node_modules/own.js'];
    const line = `cat ${files.join(' ')}`;
    const answers = [
      await run(root, line, [...ON_PEER, '--clean']),
      ...(await Promise.all([run(root, line, [...ON_PEER, '--live']), run(root, line, ON_PEER)])),
    ];
    for (const answer of answers) expect(answer).toMatchObject(there('mine\n'.repeat(4)));
    for (const file of files) expect(readFileSync(join(root, file), 'utf8')).toBe('mine\n');

    // What the command itself writes to such a file does come home.
    await run(root, 'echo theirs > node_modules/own.js', [...ON_PEER, '--clean']);
    expect(readFileSync(join(root, 'node_modules/own.js'), 'utf8')).toBe('theirs\n');
  });

  it('the recipe for npm names the variable that a failed install did not get, and works with it', async () => {
    const settings = `${registry.url.slice('http:'.length)}:_authToken=\${DEPLOY_KEY}\n`;
    const env = { DEPLOY_KEY: REGISTRY_TOKEN, ANOTHER_SECRET: 'not for npm' };
    const root = await project(
      'token',
      ofNode({ dependencies: { 'private-dep': '1' } }, settings),
      'npm install',
      env,
    );
    const { error } = await run(root, 'perl -e 0', ON_PEER, env);
    expect(error?.message).toMatch(
      /DEPLOY_KEY was not sent: `meshwork secrets send DEPLOY_KEY.*`--env DEPLOY_KEY`.*E401/s,
    );
    await mesh.node('origin').must(['secrets', 'send', 'DEPLOY_KEY'], { cwd: root, env });
    expect(await run(root, printing('private-dep'), ON_PEER, env)).toMatchObject(
      there('private-dep-1.0.0\n'),
    );
  });

  const withRefusedInstall = sharedRun(async () => {
    const settings = `${registry.url.slice('http:'.length)}:_authToken=\${DEPLOY_KEY}\n`;
    const env = { DEPLOY_KEY: REGISTRY_TOKEN };
    // npm's cache on the node must not have the package yet.
    const files = ofNode({ dependencies: { 'private-dep': '2' } }, settings);
    const root = await project('refused', files, 'npm install', env);
    const origin = mesh.node('origin');
    await origin.must(['secrets', 'skip', 'DEPLOY_KEY'], { cwd: root, env });
    const line = printing('private-dep');

    const first = await run(root, line, ANYWHERE, env);
    const explained = await origin.must(['explain', ...ANYWHERE, '--', line], { cwd: root, env });
    const second = await run(root, line, ANYWHERE, env);
    const named = await run(root, line, ON_PEER, env);
    const onlyThere = await run(root, line, ['--arch', OTHER_ARCH, ...ANYWHERE], env);

    await origin.must(['secrets', 'send', 'DEPLOY_KEY'], { cwd: root, env });
    const onceSent = await run(root, line, ANYWHERE, env);
    return { first, explained, second, named, onlyThere, onceSent };
  });

  it('a command that runs here since `npm ci` has failed there says so, with the secret that was not sent', async () => {
    const { first } = await withRefusedInstall();
    expect(first.executed_on).toBe('origin');
    expect(told(first)).toMatch(/peer could not .*`npm ci` failed .*DEPLOY_KEY was not sent/);
  });

  it('the next command does not wait for an install that has just failed', async () => {
    const { second } = await withRefusedInstall();
    expect(second.executed_on).toBe('origin');
    expect(told(second)).not.toContain('npm ci');
  });

  it('`explain` names an install that has just failed', async () => {
    const { explained } = await withRefusedInstall();
    expect(explained).toContain('`npm ci` failed');
  });

  it.each(['named', 'onlyThere'] as const)(
    'a command that can use no other node tries a failed install again (%s)',
    async (command) => {
      const { error } = (await withRefusedInstall())[command];
      expect(error?.message).toContain('E401');
    },
  );

  it('a command that fails with its install gets no notice beside the error', async () => {
    const { onlyThere } = await withRefusedInstall();
    expect(told(onlyThere)).not.toContain('could not install');
  });

  it('commands go to a node again once the secret that its install lacked is sent', async () => {
    const { onceSent } = await withRefusedInstall();
    expect(onceSent).toMatchObject(there('private-dep-2.0.0\n'));
  });
});

describe.skipIf(npm12 === null)('install scripts', () => {
  const dependencies = { native: '1', unasked: '1' };
  const builtOn = async (root: string, node: string, env: Env = {}): Promise<string> => {
    const answer = await run(root, 'ls node_modules/*/built.txt own.txt', ['--on', node], env);
    expect(answer.executed_on).toBe(node);
    expect(told(answer)).not.toContain('differ');
    return answer.stdout;
  };

  it('install scripts that ran here also run under npm 12, and others do not', async () => {
    const root = await project('scripts', ofNode({ dependencies }), 'npm install --ignore-scripts');
    expect(await builtOn(root, 'strict')).toBe('');
    await here(root, 'npm rebuild');
    expect(await builtOn(root, 'strict')).toBe(
      'node_modules/native/built.txt\nnode_modules/unasked/built.txt\n',
    );
  });

  it('install scripts that npm 12 skipped here do not run under an older npm', async () => {
    const manifest = {
      dependencies,
      allowScripts: { native: true },
      scripts: { postinstall: 'touch own.txt' },
    };
    const root = await project(
      'approved',
      ofNode(manifest),
      'npm install && rm own.txt',
      WITH_NPM_12,
    );
    expect(await builtOn(root, 'peer', WITH_NPM_12)).toBe(
      'node_modules/native/built.txt\nown.txt\n',
    );
  });
});

describe.skipIf(pnpm === null)('pnpm', () => {
  const withEditedPackage = sharedRun(async () => {
    const files = {
      ...ofNode({ dependencies: { native: '1', own: 'file:./own' } }),
      'own/package.json': '{"name":"own","version":"1.0.0"}',
      'own/index.js': 'module.exports = 1',
    };
    const install = 'pnpm install --config.dangerously-allow-all-builds=true';
    const root = await project('pnpm', files, install);
    const line = `cat node_modules/native/built.txt && ${printing('own')}`;
    const first = await run(root, line);
    writeTree(root, { 'own/index.js': 'module.exports = 2' });
    await here(root, `rm -r node_modules && ${install}`);
    return { first, afterEdit: await run(root, line) };
  });

  it("a node's install by pnpm runs the scripts that ran here", async () => {
    expect((await withEditedPackage()).first).toMatchObject(there('yes\n1\n'));
  });

  it("a node's install by pnpm follows an edit of a `file:` package that was installed here", async () => {
    expect((await withEditedPackage()).afterEdit).toMatchObject(there('yes\n2\n'));
  });
});

describe.each([
  {
    manager: 'pnpm',
    isLacking: pnpm === null,
    settings: { 'pnpm-workspace.yaml': 'enableGlobalVirtualStore: true\n' },
  },
  {
    manager: 'bun',
    isLacking: bun === null,
    settings: { 'bunfig.toml': '[install]\nlinker = "isolated"\nglobalStore = true\n' },
  },
])('the global store of $manager', ({ manager, isLacking, settings }) => {
  const LINE = 'node_modules/.bin/tool';
  const linkedToStore = sharedRun(async () => {
    const files = { ...ofNode({ dependencies: { tool: '1' } }), ...settings };
    const root = await project(`store-of-${manager}`, files, `${manager} install`);
    const first = await run(root, LINE, []);
    await here(root, 'ln -s ../.. node_modules/linked');
    return { first, withOtherLink: await run(root, LINE, []) };
  });

  it.skipIf(isLacking)(`a node installs what lies in the store of ${manager} here`, async () => {
    const { first } = await linkedToStore();
    expect(first).toMatchObject({ executed_on: 'twin', stdout: 'dep-1.0.0\n' });
  });

  it.skipIf(isLacking)(
    `a link beside those to the store of ${manager} keeps a command`,
    async () => {
      const { route } = (await linkedToStore()).withOtherLink;
      expect(route).toContain('node_modules/linked leads out of the project');
    },
  );
});

it.skipIf(deno === null)('a node of another platform installs by `deno.lock`', async () => {
  const root = await project('deno', ofNode({ dependencies: { tool: '1' } }), 'deno install');
  expect(await run(root, printing('tool'))).toMatchObject(there('tool-1.0.0\n'));
});

describe('Python', () => {
  const withWheels = (name: string, wheels: readonly string[]): void =>
    wheels.forEach((wheel) =>
      writeWheel(join(mesh.folder(name), 'wheels'), scratch, wheel.slice(0, -2), wheel.slice(-1)),
    );
  const LIST = 'echo .venv/lib/*/site-packages/[a-z]*.py | xargs -n1 basename | xargs';

  const installsOfUv = sharedRun(async () => {
    withWheels('uv', ['fast 1', 'lint 1', 'checks 1', 'adhoc 1', 'windows 1']);
    const toml = `[project]
name = "app"
version = "1"
requires-python = ">=3.8"
dependencies = ["windows; sys_platform == 'win32'"]
optional-dependencies = { fast = ["fast"] }
[dependency-groups]
dev = ["checks"]
lint = ["lint"]
[tool.uv]
no-index = true
find-links = ["wheels"]
`;
    const root = await project('uv', { 'pyproject.toml': toml }, 'uv sync --all-extras');
    const withExtras = await run(root, LIST);
    await here(root, 'uv sync --only-group lint');
    const withOneGroup = await run(root, LIST);
    await here(root, 'uv sync --all-extras && uv pip install windows');
    const withOtherPlatform = await run(root, LIST);
    await here(root, 'uv pip install adhoc');
    return {
      withExtras,
      withOneGroup,
      withOtherPlatform,
      withUndeclared: await run(root, 'perl -e 0'),
    };
  });

  it.skipIf(uv === null)(
    'a prepared environment of Python has the extras and groups of uv that are installed here',
    async () => {
      const { withExtras, withOneGroup } = await installsOfUv();
      expect(withExtras).toMatchObject(there('checks.py fast.py\n'));
      expect(withOneGroup).toMatchObject(there('lint.py\n'));
    },
  );

  it.skipIf(uv === null)(
    'a command goes although only this machine has a package that uv installs for Windows alone',
    async () => {
      expect((await installsOfUv()).withOtherPlatform).toMatchObject(there('checks.py fast.py\n'));
    },
  );

  it.skipIf(uv === null)(
    'a package that is installed here but not declared to uv keeps a command here',
    async () => {
      const route = expect.stringContaining('adhoc 1 is missing there');
      expect((await installsOfUv()).withUndeclared).toMatchObject({ executed_on: 'origin', route });
    },
  );

  it('a prepared environment of Python has the versions here of requirements that are not pinned', async () => {
    withWheels('pip', ['loose 1', 'loose 2']);
    const env = { PIP_NO_INDEX: '1', PIP_FIND_LINKS: 'wheels' };
    // pip would only unpack this wheel, and takes seconds to install itself. The peer does use it.
    const unpack = 'python3 -m zipfile -e wheels/loose-1-*.whl .venv/lib/*/site-packages';
    const install = `python3 -m venv --without-pip .venv && ${unpack}`;
    const root = await project('pip', { 'requirements.txt': 'loose\n' }, install, env);
    const line = '.venv/bin/python -c "import loose; print(loose.version)"';
    expect(await run(root, line, ANYWHERE, env)).toMatchObject(there('1\n'));
  });
});
