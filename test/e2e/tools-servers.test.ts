/**
 * Servers that run outside of a command's view, on a peer whose owner has other files at the paths
 * of the projects.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { type DockerStandIn, startDocker } from '../fixtures/docker-stand-in.ts';
import { CLI, isAlive, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { readTree, writeScript, writeTree } from '../fixtures/temporary-folder.ts';

type Files = Readonly<Record<string, string>>;

const sccache = toolFolder('sccache');
const home = folderOfRun('owner-');
const bin = join(home, 'bin');
const checkouts = join(home, 'checkouts');
const PATH = [bin, barePath, sccache].filter((one) => typeof one === 'string').join(':');
/**
 * The owner's servers lie in this home, so no client finds one of the machine that runs the tests.
 */
const OWNER = [
  `HOME=${home}`,
  `PATH=${PATH}`,
  `SCCACHE_SERVER_UDS=${home}/sccache.sock`,
  `DOCKER_HOST=unix://${home}/none.sock`,
];
let mesh: TestMesh;
let docker: DockerStandIn;
let projects = 0;

/**
 * Runs a program as the peer's owner, an ordinary account that has its own checkouts where the
 * projects lie.
 */
function asOwner(root: string): string[] {
  const steps = `mkdir -p ${root}/work ${checkouts}; mount --bind ${checkouts} ${root}/work
    exec unshare --user --map-user=1000 --map-group=1000 env "$@"`;
  return ['unshare', '--user', '--map-root-user', '--mount', 'sh', '-ec', steps, 'sh', ...OWNER];
}

function ownerRuns(line: string): string {
  const [program = '', ...words] = asOwner(mesh.root);
  return execFileSync(program, [...words, 'sh', '-ec', line], { encoding: 'utf8' });
}

beforeAll(async () => {
  // Like the real ones, these fail where the accounts are not those of the node: in a view, 1000
  // stands for 1000.
  for (const name of ['sudo', 'podman']) {
    const check =
      'read -r _ outer _ < /proc/self/uid_map; [ "$outer" = 0 ] || { echo "no accounts" >&2; exit 1; }';
    writeScript(join(bin, name), check, 'exec "$@"');
  }
  writeScript(join(bin, 'bazel'), 'echo "$@"');
  writeTree(home, { '.profile': `export ${OWNER.map((one) => `'${one}'`).join(' ')}\n` });
  const tools = {
    ...MACHINE_TOOLS,
    sccache: '0.11.0',
    docker: '27.0.0',
    'docker-compose': '2.0.0',
  };
  mesh = await TestMesh.start(['here', 'peer'], {
    launcherOf: (root) => ({ peer: asOwner(root) }),
    facts: { here: { tools, cpu_percent: 99 }, peer: { tools } },
  });
  docker = await startDocker(bin, { names: ['docker', 'docker-compose'], hides: mesh.folder('') });
  expect(await said(project({}), 'docker --version')).toBe('Docker version 27.0.0, build 0\n');
});
afterAll(async () => {
  await docker.stop();
  await mesh.stop();
});

function project(files: Files, name = `app${(projects += 1)}`): string {
  const root = mesh.folder(name);
  writeTree(root, { '.meshworkignore': '', 'in.txt': 'mine\n', ...files });
  return root;
}

async function run(
  cwd: string,
  line: string,
  flags: readonly string[] = ['--on', 'peer'],
): Promise<RunObject> {
  const ran = await mesh
    .node('here')
    .run(['run', '--json', ...flags, '--', line], { cwd, env: { PWD: cwd } });
  return JSON.parse(ran.stdout.toString()) as RunObject;
}

/**
 * Runs a line that must succeed on the peer.
 * @returns its stdout
 */
async function said(cwd: string, line: string, flags?: readonly string[]): Promise<string> {
  const ran = await run(cwd, line, flags);
  expect(ran, ran.stderr).toMatchObject({ executed_on: 'peer', return_code: 0 });
  return ran.stdout;
}

const textOf = (root: string, name: string): string => readFileSync(join(root, name), 'latin1');

describe.skipIf(sccache === null)('sccache', () => {
  const sources = (word: string): Files => ({
    'a.c': `const char *word = "${word}";\n`,
    Makefile: 'a.o: a.c\n\tsccache gcc -c a.c -o a.o\n',
  });
  const SERVER = `for one in /proc/[0-9]*; do
    if [ $one/ns/mnt -ef /proc/$$/ns/mnt ] && grep -qx sccache $one/comm; then echo \${one##*/}; fi; done`;

  it("sccache builds the submitter's file, and leaves the owner's server and checkout alone", async () => {
    const root = project(sources('submitted'), 'both');
    writeTree(join(checkouts, 'both'), { ...sources('owned'), 'a.o': 'old' });
    ownerRuns('sccache --start-server');
    onTestFinished(() => void ownerRuns('sccache --stop-server'));
    await said(root, 'make', []);
    expect(textOf(root, 'a.o')).toContain('submitted');
    await said(root, 'sccache --stop-server');
    expect(readTree(join(checkouts, 'both'))).toEqual({ ...sources('owned'), 'a.o': 'old' });
    expect(ownerRuns('sccache --show-stats')).toMatch(/^Compile requests +0$/m);
  });

  it('sccache builds two projects at once', async () => {
    const roots = ['first', 'second'].map((word) => project(sources(word)));
    await Promise.all(roots.map((root) => said(root, 'make')));
    expect(roots.map((root) => /first|second/.exec(textOf(root, 'a.o'))?.[0])).toEqual([
      'first',
      'second',
    ]);
  });

  it('sccache is one server for compilers that start at once', async () => {
    const root = project(sources('many'));
    const line =
      'for n in 1 2 3 4 5 6 7 8; do sccache gcc -c a.c -o $n.o & done; wait; sccache --show-stats';
    expect(await said(root, line)).toMatch(/^Compile requests +8$/m);
  });

  it('sccache lives on between commands, also past a time limit, and ends with the tree', async () => {
    const root = project(sources('kept'));
    const first = await run(root, `make -s; ${SERVER}`);
    expect(first.notices.join()).not.toContain('left');
    expect(await run(root, 'sleep 60', ['--on', 'peer', '--timeout', '200ms'])).toMatchObject({
      return_code: 124,
    });
    expect(await said(root, SERVER)).toBe(first.stdout);
    expect(await said(root, 'rm a.o; make -s; sccache --show-stats')).toMatch(/^Cache hits +1$/m);
    await mesh.node('peer').must(['workspaces', 'rm']);
    await until('the server has ended', () => !isAlive(Number(first.stdout)));
  });
});

it('a node keeps bazel, turbo and Gradle from servers outside, but leaves the NX_DAEMON that the submitter gives', async () => {
  const root = project({
    Makefile:
      'all:\n\t@bazel build //:a; bazel --version; echo $$NX_DAEMON $$TURBO_DAEMON $$GRADLE_OPTS\n',
  });
  const flags = ['--on', 'peer', '--env', 'NX_DAEMON=true', '--env', 'GRADLE_OPTS=-Xmx1g'];
  const [bazelBuild, bazelVersion, variables = ''] = (await said(root, 'make', flags)).split('\n');
  const [nxDaemon, turboDaemon, ...gradleOptions] = variables.split(' ');
  expect({
    bazelBuild,
    bazelVersion,
    nxDaemon,
    turboDaemon,
    gradleOptions: gradleOptions.join(' '),
  }).toEqual({
    bazelBuild: expect.stringMatching(
      `^--output_user_root=${mesh.node('peer').home}/\\S+ build //:a$`,
    ),
    bazelVersion: '--version',
    nxDaemon: 'true',
    turboDaemon: 'false',
    gradleOptions: expect.stringMatching(/^-Xmx1g -Dorg\.gradle\.daemon\.registry\.base=\//),
  });
});

it('a node puts no stand-in in the place of a tool that it lacks', async () => {
  const root = project({});
  expect(await said(root, 'command -v nerdctl || :')).toBe('');
});

it.each([
  { version: '2.5.4', value: 'false', which: 'has a daemon' },
  { version: '2.11.0', value: '', which: 'has none, and would warn' },
])(
  'TURBO_DAEMON is $value on a node for turbo $version, which $which',
  async ({ version, value }) => {
    const root = project({ 'node_modules/turbo/package.json': JSON.stringify({ version }) });
    expect(
      await said(root, 'echo $TURBO_DAEMON', ['--on', 'peer', '--include', 'node_modules']),
    ).toBe(`${value}\n`);
  },
);

it("a node gives no notice of a view's variables to a command that is submitted in it", async () => {
  const ran = await run(project({}), `node '${CLI}' run --on here -- true`);
  expect({ code: ran.return_code, stderr: ran.stderr }).toEqual({
    code: 0,
    stderr: expect.not.stringContaining('variables'),
  });
});

describe('a container', () => {
  const COPY = 'alpine cp /src/in.txt /src/out.txt';
  const compose = (volume: string): string =>
    JSON.stringify({
      services: { a: { image: 'alpine', volumes: [volume], command: COPY.split(' ').slice(1) } },
    });

  it.each<[string, Files]>([
    [`docker run --rm -v "$PWD":/src ${COPY}`, {}],
    [`docker run --mount type=bind,source="$(pwd)",target=/src ${COPY}`, {}],
    ['make', { Makefile: `all:\n\tdocker run -itv $(CURDIR):/src:rw ${COPY}\n` }],
    [
      'npm run -s it',
      { 'package.json': JSON.stringify({ scripts: { it: `docker run --volume=.:/src ${COPY}` } }) },
    ],
    ['sh ci/run.sh', { 'ci/run.sh': `cd ci; docker run -v "$PWD/..":/src ${COPY}` }],
    ['sh own.sh', { 'own.sh': `PATH=${bin}:$PATH; docker run -v "$PWD":/src ${COPY}` }],
    [
      'node a.js',
      {
        'a.js': `require('child_process').execSync('docker run -v "' + __dirname + '":/src ${COPY}')`,
      },
    ],
    ['docker compose up', { 'compose.yaml': compose('.:/src') }],
    ['SRC=$PWD docker-compose -f "$PWD/ci/a.yaml" run a', { 'ci/a.yaml': compose('${SRC}:/src') }],
  ])('a container sees the project, and what it writes comes home: %s', async (line, files) => {
    const name = `with blank ${(projects += 1)}`;
    // The makefile does not quote its path.
    const root = project(files, line === 'make' ? name.replaceAll(' ', '-') : name);
    await said(root, line);
    expect(textOf(root, 'out.txt')).toBe('mine\n');
  });

  it('a container is not started from a compose file that spells out the path, which would be the checkout of the owner', async () => {
    const root = project({});
    writeTree(root, {
      'compose.yaml': compose(`${root}:/src`).replace('"volumes"', '\n"volumes"'),
    });
    const ran = await run(root, 'docker compose up');
    expect({ code: ran.return_code, stderr: ran.stderr }).toEqual({
      code: 125,
      stderr: expect.stringContaining('compose.yaml spells out'),
    });
  });

  it("a container has the project's own path where the command gives it that", async () => {
    const root = project({});
    const line =
      'pwd; docker run -v "$PWD:$PWD" -w "$PWD" -e "AT=$PWD" alpine sh -c "pwd; echo \\$AT; cat $PWD/in.txt"';
    expect(await said(root, line)).toBe(`${root}\n${root}\n${root}\nmine\n`);
  });

  it('a container sees a project that was entered through a link', async () => {
    const root = project({});
    const link = join(mesh.folder('links'), 'way');
    symlinkSync(root, link);

    expect(await said(link, 'docker run -v "$PWD/in.txt":/in alpine cat /in')).toBe('mine\n');
  });

  it('a container does not get the project for a folder that only begins like it', async () => {
    const root = project({});
    mkdirSync(`${root}-more`);
    const beside = await run(root, `docker run --mount "src=$PWD-more,dst=/src" ${COPY}`);
    expect(beside.stderr).toContain(`does not exist: ${root}-more`);
  });
});

describe('a program that needs other accounts', () => {
  const COPY = 'cp "$PWD/in.txt" out.txt';
  const MAKEFILE = `ENGINE ?= env\nall: a\na:\n\t@$(ENGINE) cp in.txt out.txt; pwd\nother:\n\tsudo true\n`;

  it.each<[string, Files]>([
    [`sudo ${COPY}`, {}],
    ['make ENGINE=podman', { Makefile: MAKEFILE }],
    ['make', { Makefile: MAKEFILE.replace('env', '$(shell command -v podman || echo docker)') }],
    ['npm run -s it', { 'package.json': '{"scripts":{"it":"sh a.sh"}}', 'a.sh': `sudo ${COPY}` }],
  ])(
    'a program that needs other accounts runs without the view, and a notice says so: %s',
    async (line, files) => {
      const root = project(files);
      const ran = await run(root, line);
      expect({ code: ran.return_code, notices: ran.notices.join() }).toEqual({
        code: 0,
        notices: expect.stringContaining('does not work in the view'),
      });
      expect(textOf(root, 'out.txt')).toBe('mine\n');
    },
  );

  it('a program that needs other accounts does not take the view from other goals of its makefile', async () => {
    const root = project({ Makefile: MAKEFILE });
    expect(await said(root, 'make', [])).toBe(`${root}\n`);
  });

  it('`run` explains a program that needs other accounts where nothing told of it, with a remedy that works', async () => {
    const root = project({ 'a.js': `require('child_process').execSync('sudo ${COPY}')` });
    expect(await run(root, 'node a.js')).toMatchObject({
      return_code: 1,
      stderr: expect.stringContaining('--need tool:sudo'),
    });
    await said(root, 'node a.js', ['--on', 'peer', '--need', 'tool:sudo']);
  });

  it('`shell` explains a program that needs other accounts, with a remedy that works', async () => {
    const root = project({});
    const inShell = (...flags: string[]) =>
      mesh.node('here').run(['shell', 'peer', ...flags], { cwd: root, input: `sudo ${COPY}\n` });
    expect((await inShell()).stderr.toString()).toContain('shell the option --need tool:sudo');
    expect((await inShell('--need', 'tool:sudo')).code).toBe(0);
  });
});

// Like a real client, this waits for its server. One that is not yet a server when the command
// ends would be ended. The word `A-server.jar` makes it pass for the server of bazel.
const START_SERVER = `setsid -f sh -c 'echo $$; exec >/dev/null; while sleep 1; do :; done' A-server.jar 2>/dev/null | head -n 1`;

it('meshwork ends a server with the node', async () => {
  const first = Number(await said(project({}), START_SERVER));
  expect(isAlive(first)).toBe(true);
  await mesh.node('peer').down();
  await until('the server has ended', () => !isAlive(first));
  await mesh.node('peer').up();
  await mesh.linked();
});

it('meshwork keeps a server as long as a command that outlives the daemon', async () => {
  const root = project({});
  const server = Number(await said(root, START_SERVER));
  const go = join(home, 'go');
  const line = `echo begun; until [ -e ${go} ]; do sleep 0.1; done; kill -0 ${server}`;
  const running = mesh.node('here').start(['run', '--on', 'peer', '--', line], { cwd: root });
  await until('the command has begun', () => running.stdoutSoFar().length > 0);
  await mesh.node('peer').must(['restart']);
  writeTree(home, { go: '' });
  const { code, stderr } = await running.done;
  expect(code, stderr.toString()).toBe(0);
  await until('the server of the old view has ended', () => !isAlive(server));
});
