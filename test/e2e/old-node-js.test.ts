/** A project pins an older Node.js, which comes first in the PATH. meshwork runs on its own. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { copyPackage } from '../../src/client/program-folder.ts';
import { barePath } from '../fixtures/bare-machine.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { cleanEnv, CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { temporaryFolders, writeScript, writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

const folder = temporaryFolders();
const node20 = toolFolder('node-20');
const node22 = toolFolder('node-22');

let mesh: TestMesh;
let project: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], {
    facts: { desk: { cpu_percent: 99 }, tower: { cpu_percent: 1 } },
  });
  project = mesh.folder('app');
  writeTree(project, {
    Makefile: [
      'build:\n\t@echo "$$MESHWORK_HOME"\n',
      'test:\n\t@echo "$$NODE_OPTIONS"\n',
      'check:\n\t@echo "job $$MESHWORK_JOB_ID"\n',
    ].join(''),
    'setup.cjs': 'require("fs").appendFileSync(process.env.MARKS, process.argv[1] + "\\n");',
  });
  execFileSync('git', ['init', '-q'], { cwd: project });
});
afterAll(() => mesh.stop());

const variablesWith = (pinned: string | null, more: Record<string, string> = {}) => ({
  PATH: pinned === null ? barePath : `${pinned}:${barePath}`,
  MESHWORK_HOME: mesh.node('desk').home,
  CLI,
  ...more,
});

/** Runs a line of bash in the project, in which `$CLI` is meshwork. */
const typed = (line: string, variables: Record<string, string>, input = '') =>
  spawnSync('/bin/bash', ['-c', line], {
    cwd: project,
    env: cleanEnv(variables),
    input,
    encoding: 'utf8',
  });

const WITH_SHIMS = 'eval "$("$CLI" shims bash)"';
const callOfCodex = (): string =>
  JSON.stringify({ cwd: project, tool_name: 'Bash', tool_input: { command: 'make build' } });

describe.each([18, 20, 22, 24])('in a project that pins Node.js %i', (major) => {
  const pinned = toolFolder(`node-${major}`);

  describe.skipIf(pinned === null).each([
    { how: 'as a command', start: '"$CLI"' },
    { how: 'by that Node.js', start: 'node "$CLI"' },
  ])('meshwork is started $how', ({ how, start }) => {
    it(`under ${major}, started ${how}, a command gets its input and that version, and gives its exit code`, () => {
      const line = `${start} run --local -- 'cat; node -v; exit 3'`;
      expect(typed(line, variablesWith(pinned), 'typed\n')).toMatchObject({
        status: 3,
        stdout: expect.stringMatching(`^typed\nv${major}\\.`),
      });
    });

    it(`under ${major}, started ${how}, a command gets exported functions and names with a dot`, () => {
      const line = `greet() { echo "it's me"; }; export -f greet; env a.b=c ${start} run --local -- 'greet; printenv a.b'`;
      expect(typed(line, variablesWith(pinned)).stdout).toBe("it's me\nc\n");
    });

    it(`under ${major}, started ${how}, meshwork can write to a further descriptor`, () => {
      const log = join(folder(), 'log');
      typed(
        `${start} map --local --joblog /dev/fd/7 -- true ::: a 7>${log}`,
        variablesWith(pinned),
      );
      expect(readFileSync(log, 'utf8')).toContain('Exitval');
    });

    it(`under ${major}, started ${how}, a command can redirect to a descriptor of its caller`, () => {
      const line = `${start} run -- 'echo one >&3' 3>&1 >/dev/null`;
      expect(typed(line, variablesWith(pinned)).stdout).toBe('one\n');
    });
  });

  it.skipIf(pinned === null)(`under ${major}, a shim offloads a build`, () => {
    // A line that is known to be short would run locally, so each test has its own.
    const line = `${WITH_SHIMS}; make build SHIM=${major} </dev/null`;
    const { stdout } = typed(line, variablesWith(pinned));
    expect(stdout).toBe(`${mesh.node('tower').home}
`);
  });

  it.skipIf(pinned === null)(`under ${major}, \`cluster_bash\` offloads a build`, async () => {
    // The script drops the Node.js that the fixture puts before the program.
    const enter = ['/bin/sh', '-c', 'shift; exec "$@"', 'sh'];
    const session = await McpSession.start(
      mesh.node('desk').home,
      project,
      variablesWith(pinned),
      enter,
    );
    onTestFinished(() => session.close());
    const { document } = await session.call('cluster_bash', { command: `make build MCP=${major}` });
    expect(document).toMatchObject({ return_code: 0, executed_on: 'tower' });
  });

  it.skipIf(pinned === null)(`under ${major}, Codex's hook answers as it does under 26`, () => {
    const answerUnder = (node: string | null) => {
      const line = `'${join(dirname(CLI), 'codex-hook')}'`;
      const { status, stdout, stderr } = typed(line, variablesWith(node), callOfCodex());
      return { status, stdout, stderr };
    };
    expect(answerUnder(pinned)).toEqual({ ...answerUnder(null), status: 0, stderr: '' });
  });
});

describe.skipIf(node20 === null)('where the noted Node.js is of no use', () => {
  /** A node's home with this note, in an account that has Node.js 26 only among Volta's versions. */
  function accountWith(noted: string) {
    const home = folder();
    writeTree(home, { 'node/node-js': `${noted}\n` });
    const ofVolta = join(home, '.volta/tools/image/node/26.0.0/bin/node');
    writeScript(ofVolta, `[ "$1" = --version ] || echo Volta; exec '${process.execPath}' "$@"`);
    // The machine's own Node.js 26 may lie in a folder of the system, so a copy searches without those.
    copyPackage(dirname(dirname(CLI)), join(home, 'package'));
    const finder = join(home, 'package/dist/find-node.sh');
    writeFileSync(
      finder,
      readFileSync(finder, 'utf8').replaceAll(/ (?=\/usr\/local\/|\/opt\/)/g, ' /gone'),
    );
    mkdirSync(join(home, 'bin'));
    symlinkSync('/bin/echo', join(home, 'bin/make'));
    const variables = {
      HOME: home,
      PATH: `${node20}:${home}/bin`,
      MESHWORK_HOME: join(home, 'node'),
      CLI: join(home, 'package/dist/cli.js'),
    };
    return { variables, withoutVolta: { ...variables, VOLTA_HOME: '/gone' } };
  }

  it.each([
    { what: 'is gone', noted: () => '/gone/node' },
    { what: 'has been replaced by an old version', noted: () => `${node20}/node` },
  ])("if the noted Node.js $what, one among Volta's is found", ({ noted }) => {
    expect(typed('"$CLI" --version', accountWith(noted()).variables).stdout).toMatch(/^Volta\n\d/);
  });

  it('the search finds one under the shell options that the caller exports', () => {
    // Bash is /bin/sh on Fedora and macOS.
    const line = '/usr/bin/env SHELLOPTS=errexit:noglob /bin/bash "${CLI%/*}/find-node.sh" "$CLI"';
    const ran = typed(line, accountWith('/gone/node').variables);
    expect(ran.stdout).toContain('/.volta/');
  });

  it('without any Node.js 26, meshwork says where it has looked', () => {
    expect(typed('"$CLI" status', accountWith('/gone/node').withoutVolta)).toMatchObject({
      status: 125,
      stderr: expect.stringMatching(
        /^meshwork: no Node\.js 26 or newer was found in the PATH.*Volta/,
      ),
    });
  });

  it('without any Node.js 26, the call of a shim runs the real program', () => {
    const line = 'node "$CLI" --home "$MESHWORK_HOME" run --auto --shim -- make all';
    expect(typed(line, accountWith('/gone/node').withoutVolta)).toMatchObject({
      status: 0,
      stdout: 'all\n',
    });
  });
});

describe('where the Node.js of the shims exists, but no longer starts', () => {
  /** Makes the shims on a Node.js, notes it, and breaks it, as an upgrade of a library may. */
  function shellCodeOfBrokenShims(): string {
    const node = join(folder(), 'node');
    writeScript(node, `exec '${process.execPath}' "$@"`);
    writeFileSync(`${node}.cjs`, `process.execPath = ${JSON.stringify(node)};`);
    const { stdout } = typed(`'${node}' -r '${node}.cjs' "$CLI" shims bash`, variablesWith(null));

    writeTree(mesh.node('desk').home, { 'node-js': `${node}\n` });
    writeScript(node, 'echo "error while loading shared libraries" >&2; exit 127');
    return stdout;
  }

  it('after `restart` on another Node.js, the shims of an open shell run a build as a job', () => {
    const variables = variablesWith(dirname(process.execPath), { SHIMS: shellCodeOfBrokenShims() });
    const line = 'eval "$SHIMS"; "$CLI" restart >&2 && make check </dev/null';
    expect(typed(line, variables)).toMatchObject({
      status: 0,
      stdout: expect.stringMatching(/^job \w+/),
    });
  });
});

describe('with variables that steer Node.js', () => {
  const OPTIONS = ['--inspect=127.0.0.1:0', '--experimental-transform-types'];

  describe.each([
    { way: 'a shim', line: 'make test </dev/null' },
    { way: '`run`', line: '"$CLI" run --local -- make test' },
    { way: 'a split run', line: '"$CLI" run --split -- make test' },
  ])('through $way', ({ way, line }) => {
    it.each(OPTIONS)(`through ${way}, %s reaches the command, and not meshwork`, (option) => {
      const ran = typed(
        `${WITH_SHIMS}; export NODE_OPTIONS=${option}; ${line}`,
        variablesWith(null),
      );
      expect(ran).toMatchObject({
        status: 0,
        stdout: expect.stringContaining(option),
        stderr: expect.not.stringContaining('Debugger'),
      });
    });

    it(`through ${way}, meshwork runs no preload and writes no coverage`, () => {
      const marks = folder();
      const variables = `MARKS=${marks}/preload NODE_OPTIONS='-r ./setup.cjs' NODE_V8_COVERAGE=${marks}/coverage`;
      typed(`${WITH_SHIMS}; export ${variables}; ${line}`, variablesWith(null));
      expect(['preload', 'coverage'].filter((name) => existsSync(join(marks, name)))).toEqual([]);
    });
  });

  it('`restart` with a preload of the project leaves a daemon that runs commands', () => {
    const marks = join(folder(), 'marks');
    const variables = variablesWith(null, { MARKS: marks, NODE_OPTIONS: '-r ./setup.cjs' });
    const ran = typed('"$CLI" restart >&2 && "$CLI" run --local -- echo ran', variables);
    expect({ stdout: ran.stdout, hasPreloaded: existsSync(marks) }).toEqual({
      stdout: 'ran\n',
      hasPreloaded: false,
    });
  });
});

it.skipIf(node22 === null)(
  'a daemon that Node.js 22 starts, as a service of 2.0.0 may, runs on 26 in the same process',
  async () => {
    const single = await TestMesh.start(['solo']);
    onTestFinished(() => single.stop());
    const solo = single.node('solo');
    await solo.down();
    const words = [
      '--max-semi-space-size=1',
      CLI,
      '--home',
      solo.home,
      'up',
      '--foreground',
      ...solo.upFlags,
    ];
    const { child } = startProgram(`${node22}/node`, words);
    const status = await until('the daemon answers', () => solo.status().catch(() => null));

    const commandLine = execFileSync('ps', ['-o', 'args=', '-p', String(child.pid)], {
      encoding: 'utf8',
    });
    expect({ pid: status.daemon_pid, commandLine }).toEqual({
      pid: child.pid,
      commandLine: expect.stringContaining(`${process.execPath} --max-semi-space-size=1 `),
    });
  },
);
