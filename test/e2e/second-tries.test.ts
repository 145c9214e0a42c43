/**
 * A failure on another node counts only if that node has passed the command. `desk` is busy, so
 * whatever may leave runs on `tower` first.
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { spawn } from '@lydell/node-pty';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { STDOUT_WAIT_BYTES_MAX } from '../../src/jobs/rules/tries/first-try.ts';
import type { ExplainReport, RunObject } from '../../src/protocol/control-reports.ts';
import type { JobRecord } from '../../src/protocol/jobs/job-record.ts';
import type { StatsReport } from '../../src/protocol/jobs/stats-report.ts';
import { LONG_WORK_S } from '../../src/protocol/limits.ts';
import { MIB, sumOf } from '../../src/util/index.ts';
import { atTerminal } from '../fixtures/at-terminal.ts';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import {
  cleanEnv,
  CLI,
  isAlive,
  PATIENT,
  startProgram,
  TestMesh,
  type TestNode,
} from '../fixtures/nodes.ts';
import { ownPort } from '../fixtures/own-port.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

const TOWER = { cpu_percent: 1 };
/** These programs leave without having computed here first. */
const LISTED = { MESHWORK_CLASSES_HEAVY: 'node check.cjs,own-linter' };
const LEFT_OUT =
  "it failed on tower (exit 2) and passed here, which counts. tower does not get this command until its tools or the project's lockfiles change";
const ON_REPEAT =
  'it failed on tower; if you suspect that machine, rerun it unchanged: it runs locally if a slot is free';

let mesh: TestMesh;
let desk: TestNode;
let agent: McpSession;
let shims: string;
/** The user's PATH has programs that the login of `tower` lacks. */
let env: Record<string, string>;
let projects = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], {
    env: { desk: { ...PATIENT, ...LISTED } },
    facts: { desk: { cpu_percent: 99 }, tower: TOWER },
  });
  desk = mesh.node('desk');

  const bin = mesh.folder('bin');
  for (const name of ['own-linter', 'cargo-own-test', 'git-lfs']) {
    writeFileSync(join(bin, name), '#!/bin/sh\n');
    chmodSync(join(bin, name), 0o755);
  }
  env = { PATH: `${bin}:${barePath}` };
  shims = await desk.must(['shims', 'bash'], { env });
  agent = await McpSession.start(desk.home, mesh.folder('projects'));
});

afterAll(async () => {
  await agent.close();
  await mesh.stop();
});

/** What every `check.cjs` begins with. It says where it runs, and notes that outside of the project. */
const prelude = (notes: string): string => `
const fs = require('node:fs');
const { execFileSync, execSync } = require('node:child_process');
const node = /tower$/.test(process.env.MESHWORK_HOME ?? '') ? 'tower' : 'desk';
const notes = ${JSON.stringify(notes)};
const fail = () => process.exit(1);
const waitFor = (name) => { while (!fs.existsSync(notes + '/' + name)) execSync('sleep 0.05'); };
fs.appendFileSync(notes + '/ran', node + '\\n');
fs.writeSync(1, 'on ' + node + '\\n');
`;
const BUILDS = { Makefile: 'build:\n\t@node check.cjs\n' };
const FAILS_ON_TOWER = "if (node === 'tower') fail();";

/** A project whose `make check` runs this program, and then this line. */
function project(program: string, files: Readonly<Record<string, string>> = {}, line = 'true') {
  const cwd = mesh.folder(`projects/${++projects}`);
  const notes = mesh.folder(`notes/${projects}`);
  const Makefile = `check lint:\n\t@node check.cjs\n\t@${line}\n`;
  writeTree(cwd, { Makefile, 'check.cjs': prelude(notes) + program, ...files });
  execFileSync('git', ['init', '-q'], { cwd });

  const options = { cwd, env };
  const ran = (): string[] =>
    existsSync(join(notes, 'ran'))
      ? readFileSync(join(notes, 'ran'), 'utf8').trim().split('\n')
      : [];
  return {
    cwd,
    options,
    /** The nodes on which the program has begun, in their order. */
    ran,
    untilRan: (count: number) => until(`try ${count} has begun`, () => ran().length >= count),
    signal: (name: string): void => writeFileSync(join(notes, name), ''),
    takeBackSignal: (name: string): void => rmSync(join(notes, name)),
    hasNote: (name: string): boolean => existsSync(join(notes, name)),
    note: (name: string): string => readFileSync(join(notes, name), 'utf8'),
    text: (path: string): string => readFileSync(join(cwd, path), 'utf8'),
    run: async (...flags: string[]): Promise<RunObject> => {
      const { stdout } = await desk.run(['run', '--json', ...flags, '--', 'make check'], options);
      return JSON.parse(stdout.toString()) as RunObject;
    },
    /** Runs a line as an agent does. */
    call: async (command: string) => (await agent.call('cluster_bash', { command, cwd })).document,
    explain: () => desk.json(['explain', '--', 'make check'], options) as Promise<ExplainReport>,
  };
}
type Project = ReturnType<typeof project>;

const WAYS = {
  run: async ({ options }: Project) => {
    const { code, stdout } = await desk.run(['run', '--', 'make', 'check'], options);
    return { code, stdout: stdout.toString() };
  },
  'a shim': async ({ cwd }: Project) => {
    const options = { cwd, env: { ...env, MESHWORK_HOME: desk.home } };
    const { code, stdout } = await startProgram('bash', ['-c', `${shims}\nmake check`], options)
      .done;
    return { code, stdout: stdout.toString() };
  },
  cluster_bash: async ({ cwd }: Project) => {
    const { document } = await agent.call('cluster_bash', { command: 'make check', cwd });
    return { code: document['return_code'], stdout: document['stdout'] };
  },
};

/** Both nodes are one machine. So each has a folder that stands for what its user's home holds. */
function withFileOnlyHere(path: string, program: string): Project {
  const homes = mesh.folder(`homes/${projects}`);
  writeTree(homes, { [`desk/${path}`]: '' });
  return project(`const file = ${JSON.stringify(homes)} + '/' + node + '/${path}';\n${program}`);
}

/** Both nodes have one localhost. So `tower` tries a port on which nothing listens. */
async function withServerOnlyHere(): Promise<Project> {
  const server = createServer((socket) => socket.end()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const ports = { desk: (server.address() as AddressInfo).port, tower: await ownPort() };
  return project(
    `require('node:net').connect(${JSON.stringify(ports)}[node], '127.0.0.1').resume();`,
  );
}

describe('what only this machine has', () => {
  it.each<{ lack: string; way: keyof typeof WAYS; make: () => Project | Promise<Project> }>([
    { lack: 'a linter', way: 'a shim', make: () => project('', {}, 'own-linter') },
    {
      lack: 'a subcommand of cargo',
      way: 'run',
      make: () => project("execFileSync('cargo-own-test');"),
    },
    {
      lack: 'a browser in ~/.cache',
      way: 'cluster_bash',
      make: () => withFileOnlyHere('.cache/browser', 'fs.accessSync(file);'),
    },
    { lack: 'a server at its default port', way: 'cluster_bash', make: withServerOnlyHere },
    { lack: 'git-lfs', way: 'run', make: () => project("execFileSync('git-lfs', ['stand-in']);") },
    {
      lack: 'a library, and crashes',
      way: 'a shim',
      make: () =>
        withFileOnlyHere(
          'lib.so',
          "if (!fs.existsSync(file)) process.kill(process.pid, 'SIGKILL');",
        ),
    },
    {
      lack: 'a skipped secret',
      way: 'run',
      make: async () => {
        const made = project("if (!process.env['OWN_API' + '_TOKEN']) fail();");
        await desk.must(['secrets', 'skip', 'OWN_API_TOKEN'], made.options);
        return { ...made, options: { ...made.options, env: { ...env, OWN_API_TOKEN: 'hush' } } };
      },
    },
  ])('a check whose node lacks $lack ends through $way as it does here', async ({ way, make }) => {
    const made = await make();
    expect(await WAYS[way](made)).toEqual({ code: 0, stdout: 'on desk\n' });
    expect(made.ran()).toEqual(['tower', 'desk']);
  });

  it('a build with an undecided secret stays here, and says so, until that is sent', async () => {
    const { cwd } = project('console.log(process.env.MAPS_KEY);', BUILDS);
    const options = { cwd, env: { ...env, MESHWORK_HOME: desk.home, MAPS_KEY: 'hush' } };
    const throughShim = () => startProgram('bash', ['-c', `${shims}\nmake build`], options).done;

    const undecided = await throughShim();
    expect(undecided.stdout.toString()).toBe('on desk\nhush\n');
    expect(undecided.stderr.toString()).toContain('ran here: nobody has decided about MAPS_KEY');

    await desk.must(['secrets', 'send', 'MAPS_KEY'], options);
    expect((await throughShim()).stdout.toString()).toBe('on tower\nhush\n');
  });

  it.each([
    { decision: 'send', stdout: 'on tower\ntrue hush\n' },
    { decision: 'skip', stdout: 'on tower\nfalse undefined\n' },
  ])('`secrets $decision` holds in a work tree that is added later', async (row) => {
    const program = "console.log(String(fs.existsSync('.env')), `${process.env.MAPS_KEY}`);";
    const { cwd, options } = project(program, { ...BUILDS, '.gitignore': '.env\n', '.env': 'A=1' });
    await desk.must(['secrets', row.decision, '.env', 'MAPS_KEY'], options);

    const add =
      'git add . && git -c user.name=a -c user.email=a@b commit -qm a && git worktree add';
    execFileSync('sh', ['-c', `${add} -q "$0" && cp .env "$0"`, `${cwd}-new`], { cwd });
    const inNew = { cwd: `${cwd}-new`, env: { ...env, MAPS_KEY: 'hush' } };
    const { stdout } = await desk.run(['run', '--auto', '--', 'make build'], inNew);
    expect(stdout.toString()).toBe(row.stdout);
  });
});

describe('what is learned', () => {
  it('a node that has failed a check wrongly is left out, also after a restart, until a lockfile, its tools or `unmark` end that', async () => {
    const made = project(FAILS_ON_TOWER, { 'Cargo.lock': 'one\n' });
    const chosen = async () => (await made.explain()).would_run_on;
    expect(await made.run()).toMatchObject({
      notices: [LEFT_OUT],
      return_code: 0,
      executed_on: 'desk',
      attempts: 2,
      stdout: 'on desk\n',
      stderr: '',
    });

    await desk.must(['restart']);
    await mesh.linked();
    expect(await made.run()).toMatchObject({ notices: [], executed_on: 'desk', attempts: 1 });
    const why = (await made.explain()).rejected[0]?.reasons[0]?.text ?? '';
    expect(why).toMatch(
      /^did not give this command the result that it has here, and is skipped until/,
    );
    expect(readFileSync(join(desk.home, 'jobs/track-record.json'), 'utf8')).not.toContain(
      'make check',
    );

    writeFileSync(join(made.cwd, 'Cargo.lock'), 'two\n');
    expect(await chosen(), 'with another lockfile').toBe('tower');
    writeFileSync(join(made.cwd, 'Cargo.lock'), 'one\n');

    mesh.node('tower').setFacts({ ...TOWER, tools: { ...MACHINE_TOOLS, ruff: '1.0.0' } });
    await until('tower is asked with its new tool', async () => (await chosen()) === 'tower');
    mesh.node('tower').setFacts(TOWER);
    await until('tower is left out again', async () => (await chosen()) === 'desk');

    await desk.must(['unmark', /(?<=unmark )\w+/.exec(why)?.[0] ?? '']);
    expect(await chosen(), 'after unmark').toBe('tower');
  });

  const redThenGreenThenRed = sharedRun(async () => {
    const made = project("if (fs.readFileSync('state', 'utf8') === 'red') fail();", {
      state: 'red',
    });
    const firstRed = await made.run();
    await made.call('make check | tail');
    await made.run();
    const nodesWhileRed = made.ran();

    writeTree(made.cwd, { edited: '' });
    const secondRed = await made.run();

    writeFileSync(join(made.cwd, 'state'), 'green');
    const firstGreen = await made.run();
    const secondGreen = await made.run();

    writeFileSync(join(made.cwd, 'state'), 'red');
    const redAgain = await made.run();
    return { firstRed, nodesWhileRed, secondRed, firstGreen, secondGreen, redAgain };
  });

  it('a check that fails here too stays here until an edit', async () => {
    const { firstRed, nodesWhileRed } = await redThenGreenThenRed();
    expect(firstRed).toMatchObject({
      return_code: 2,
      notices: ['it failed on tower (exit 2) and then here too, so this is the local result'],
    });
    expect(nodesWhileRed).toEqual(['tower', 'desk', 'desk', 'desk']);
  });

  it('a check that fails on both machines again after an edit stays here until it has passed', async () => {
    const { secondRed, firstGreen, secondGreen } = await redThenGreenThenRed();
    expect(secondRed).toMatchObject({
      attempts: 2,
      notices: [expect.stringContaining('It runs locally until it passes')],
    });
    expect(firstGreen).toMatchObject({ return_code: 0, executed_on: 'desk' });
    expect(secondGreen).toMatchObject({ return_code: 0, stdout: 'on tower\n' });
  });

  it('the green run after a fix earns the node its trust', async () => {
    const made = project("if (!fs.existsSync('fixed') || fs.existsSync('red')) fail();");
    await made.call('make check');
    for (const edit of ['fixed', 'red']) {
      writeTree(made.cwd, { [edit]: '' });
      await made.call('make check');
    }
    expect(made.ran()).toEqual(['tower', 'desk', 'tower', 'tower']);
  });

  it('a pass outlives a change of a lockfile whose dependencies are sent from here', async () => {
    const lockOf = (version: string) => ({
      'package-lock.json': JSON.stringify({ version, lockfileVersion: 3, packages: {} }),
    });
    const made = project("if (fs.existsSync('red')) fail();", {
      ...lockOf('1.0.0'),
      'package.json': '{}',
      '.gitignore': 'node_modules\n',
      'node_modules/sums/index.js': '',
    });
    await made.call('make check');
    writeTree(made.cwd, { ...lockOf('2.0.0'), red: '' });
    await made.call('make check');
    expect(made.ran()).toEqual(['tower', 'tower']);
  });

  it('a session is told of init once for all work trees, if the long checks of a new project fail twice', async () => {
    const made = project(`setTimeout(fail, node === 'desk' ? ${LONG_WORK_S * 1000} : 0);`);
    const told = expect.arrayContaining([
      expect.stringMatching(/meshwork init.*propose it to your user/),
    ]);
    expect(await made.call('make check')).toMatchObject({ notices: told });

    const cwd = `${made.cwd}-linked`;
    const commit = 'git add -A && git -c user.name=a -c user.email=a@b commit -qm start';
    execFileSync('sh', ['-c', `${commit} && git worktree add -q '${cwd}'`], { cwd: made.cwd });
    const inWorkTree = await agent.call('cluster_bash', { command: 'make lint', cwd });
    expect(inWorkTree.document).not.toMatchObject({ notices: told });
    expect(made.ran()).toEqual(['tower', 'desk', 'tower', 'desk']);
  });

  it('a build that has changed nothing earns its node no trust', async () => {
    const made = project("if (node === 'tower' && fs.existsSync('edited')) fail();", BUILDS);
    await made.call('make build');
    writeTree(made.cwd, { edited: '' });
    await made.call('make build');
    expect(made.ran()).toEqual(['tower', 'tower', 'desk']);
  });

  it('a build that has made an ignored file earns its node trust', async () => {
    const program = "if (fs.existsSync('app')) fail(); fs.writeFileSync('app', '');";
    const made = project(program, { ...BUILDS, '.gitignore': 'app\n' });
    await made.call('make build');
    await made.call('make build');
    expect(made.ran()).toEqual(['tower', 'tower']);
  });

  it('a check gets no second try if it fails on a node where it has passed', async () => {
    const { redAgain } = await redThenGreenThenRed();
    expect(redAgain).toMatchObject({ return_code: 2, executed_on: 'tower', attempts: 1 });
  });

  it.each([
    { lockfile: 'api/Gemfile.lock', ignored: '' },
    { lockfile: 'Gemfile.lock', ignored: 'Gemfile.lock' },
    { lockfile: '.pre-commit-config.yaml', ignored: '' },
  ])('a node gets a first try again after a change of $lockfile', async ({ lockfile, ignored }) => {
    const lacksGem = `node === 'tower' && fs.readFileSync('${lockfile}', 'utf8') === 'two'`;
    const made = project(`if (${lacksGem}) fail();`, { [lockfile]: 'one', '.gitignore': ignored });
    await made.call('make check');
    writeTree(made.cwd, { [lockfile]: 'two' });
    await made.call('make check');
    expect(made.ran()).toEqual(['tower', 'tower', 'desk']);
  });
});

it('a check that fails with the same output on both machines earns no trust', async () => {
  // These lines push the one that names the node far from the end.
  const made = project("fs.writeSync(1, 'a wrong sum\\n'.repeat(20)); fail();");
  await made.call('make check');
  writeTree(made.cwd, { edited: '' });
  await made.call('make check');
  expect(made.ran()).toEqual(['tower', 'desk', 'tower', 'desk']);
});

describe('a repeat of a check whose failure has counted', () => {
  const PYTEST = { 'bin/pytest': '#!/bin/sh\nexec node check.cjs\n' };
  const CHECKS_AND_BUILDS = 'check:\n\t@node check.cjs\nbuild:\n\t@true\n';
  /** The note `fixed` stands for a fix in the home of the desk. */
  const NEEDS_FIX = `const isFixed = node === 'desk' && fs.existsSync(notes + '/fixed');
if (fs.existsSync('red') && !isFixed) fail();`;

  /** The line has passed on tower, and then an edit has made it red. */
  async function afterRedEdit(line = 'make check'): Promise<Project> {
    const made = project(NEEDS_FIX, { ...PYTEST, Makefile: CHECKS_AND_BUILDS });
    chmodSync(join(made.cwd, 'bin/pytest'), 0o755);
    await made.call(line);
    writeTree(made.cwd, { red: '' });
    return made;
  }

  async function afterCountedFailure(): Promise<Project> {
    const made = await afterRedEdit();
    await made.call('make check');
    return made;
  }

  const auto = ({ options }: Project, line: string) =>
    desk.run(['run', '--auto', '--', line], options);

  it.each(Object.entries(WAYS))('a repeat by %s runs here', async (_, way) => {
    const made = await afterRedEdit();
    await way(made);
    made.signal('fixed');
    expect(await way(made)).toEqual({ code: 0, stdout: 'on desk\n' });
  });

  it('a repeat by `run --auto` runs here, whatever filters follow it', async () => {
    const made = await afterRedEdit();
    await auto(made, 'make check 2>&1 | tail -3');
    await auto(made, 'make check | grep on');
    expect(made.ran()).toEqual(['tower', 'tower', 'desk']);
  });

  it('`explain` tells that a repeat would run here', async () => {
    const made = await afterCountedFailure();
    expect((await made.explain()).route).toMatch(
      /^Runs locally: it has failed on tower, and no file has changed since/,
    );
  });

  it('a repeat does not wait for a slot here', async () => {
    const made = await afterCountedFailure();
    const busy = project("waitFor('go');");
    const slots = [1, 2, 3, 4];
    const builds = slots.map(() => busy.run('--local'));
    try {
      await busy.untilRan(slots.length);
      expect((await made.explain()).route).toMatch(/^Runs on tower/);
      expect(await made.run()).toMatchObject({ executed_on: 'tower' });
    } finally {
      busy.signal('go');
      await Promise.all(builds);
    }
  });

  it('a failure is good for one repeat, so that a fix on the node is seen', async () => {
    const made = await afterCountedFailure();
    await made.call('make check');
    await made.call('make check');
    expect(made.ran()).toEqual(['tower', 'tower', 'desk', 'tower']);
  });

  it('a repeat that fails says that it ran here', async () => {
    const { stderr } = await auto(await afterCountedFailure(), 'make check 2>&1 | tail -3');
    expect(stderr.toString()).toContain('it ran here, since it had failed on tower');
  });

  it('a check without a variable that the failed one was sent is a repeat', async () => {
    const made = await afterRedEdit();
    const words = ['run', '--auto', '--', 'make check'];
    await desk.run(words, { cwd: made.cwd, env: { ...env, RUN_E2E: '1' } });
    await desk.run(words, made.options);
    expect(made.ran()).toEqual(['tower', 'tower', 'desk']);
  });

  it('a check is no repeat if a source was edited while the failed one ran', async () => {
    const made = project("if (fs.existsSync('red')) { waitFor('edited'); fail(); }");
    await made.call('make check');
    writeTree(made.cwd, { red: '' });
    const failing = made.call('make check');
    await made.untilRan(2);
    writeTree(made.cwd, { fix: '' });
    made.signal('edited');
    await failing;
    await made.call('make check');
    expect(made.ran()).toEqual(['tower', 'tower', 'tower']);
  });

  it('a check is a repeat although a build has run since the failed one', async () => {
    const made = await afterCountedFailure();
    await made.call('make build');
    expect(await made.run()).toMatchObject({ executed_on: 'desk' });
  });

  it('an untracked log that is rewritten before the repeat is no edit', async () => {
    const made = await afterCountedFailure();
    writeTree(made.cwd, { 'out.log': '' });
    expect(await made.call('make check')).toMatchObject({ executed_on: 'desk' });
  });

  it('a repeat that passes gives the node a first try again, and does not leave it out', async () => {
    const made = await afterCountedFailure();
    made.signal('fixed');
    await made.call('make check');
    await made.call('make check');
    expect(made.ran()).toEqual(['tower', 'tower', 'desk', 'tower', 'desk']);
  });

  it.each(['bin/pytest -q', 'bin/pytest -k other'])(
    'after the repeat of a part has passed, `%s` gets a second try',
    async (line) => {
      const made = await afterRedEdit('bin/pytest -q');
      made.signal('fixed');
      await made.call('bin/pytest tests/test_new.py');
      await made.call('bin/pytest tests/test_new.py');
      expect(await made.call(line)).toMatchObject({ return_code: 0, attempts: 2 });
    },
  );

  it('a repeat with --no-return does not run here', async () => {
    const made = await afterCountedFailure();
    expect(await made.run('--no-return')).toMatchObject({ executed_on: 'tower' });
  });

  it('a repeat as an item of a batch does not run here', async () => {
    const made = await afterCountedFailure();
    await agent.call('parallel_execute', { commands: ['make check'], cwd: made.cwd });
    expect(made.ran()).toEqual(['tower', 'tower', 'tower']);
  });

  it.each(['make check', 'make check 2>&1 | tail -3'])(
    'cluster_bash tells of the repeat after a failure of `%s`',
    async (line) => {
      expect(await (await afterRedEdit()).call(line)).toMatchObject({ notices: [ON_REPEAT] });
    },
  );

  it('`run --auto` tells of the repeat in one sentence, also behind a pipe', async () => {
    const { stderr } = await auto(await afterRedEdit(), 'make check 2>&1 | tail -3');
    expect(stderr.toString()).toBe(`meshwork: ${ON_REPEAT}\n`);
  });

  async function afterGreenBuild(): Promise<Project> {
    const program = "if (fs.existsSync('app')) fail(); fs.writeFileSync('app', '');";
    const made = project(program, { ...BUILDS, '.gitignore': 'app\n' });
    await made.call('make build');
    return made;
  }

  it('a repeat of a build does not run here', async () => {
    const made = await afterGreenBuild();
    await made.call('make build');
    await made.call('make build');
    expect(made.ran()).toEqual(['tower', 'tower', 'tower']);
  });

  it('cluster_bash says how a build that has failed runs here', async () => {
    expect(await (await afterGreenBuild()).call('make build')).toMatchObject({
      notices: ['this ran on tower; auto_route false runs it here'],
    });
  });

  it('`run --auto` says how a build that has failed runs here', async () => {
    const { stderr } = await auto(await afterGreenBuild(), 'make build');
    expect(stderr.toString()).toContain(
      'this ran on tower; `MESHWORK=off make build` runs it here',
    );
  });

  it('a failure with --no-return tells of no repeat', async () => {
    expect((await (await afterRedEdit()).run('--no-return')).notices).not.toContain(ON_REPEAT);
  });
});

describe('a part of a line that a node has passed', () => {
  const PART = 'bin/pytest tests/test_new.py -x';
  const RED = "if (fs.existsSync('red')) fail();";

  /** The suite has passed on tower, and then the file `red` was added. */
  async function afterGreenSuite(program: string): Promise<Project> {
    const made = project(program, { 'bin/pytest': '#!/bin/sh\nexec node check.cjs\n' });
    chmodSync(join(made.cwd, 'bin/pytest'), 0o755);
    await made.call('bin/pytest -q 2>&1 | tail');
    writeTree(made.cwd, { red: '' });
    return made;
  }

  it('a red part runs once, and one line says where it ran and how to run it here', async () => {
    const { call } = await afterGreenSuite(RED);
    expect(await call(PART)).toMatchObject({
      return_code: 1,
      stdout: 'on tower\n',
      notices: [ON_REPEAT],
    });
  });

  it('a red part runs once, however its runner is reached', async () => {
    const made = await afterGreenSuite(RED);
    writeTree(made.cwd, { Makefile: 'test:\n\t@./bin/pytest -ra\n' });
    await made.call('CI=1 nice make -j2 test');
    expect(made.ran()).toEqual(['tower', 'tower']);
  });

  it('a red part of `run --auto` says only once how to run it here', async () => {
    const { options } = await afterGreenSuite(RED);
    const { stderr } = await desk.run(['run', '--auto', '--', PART], options);
    expect(stderr.toString()).toBe(`meshwork: ${ON_REPEAT}\n`);
  });

  it.each([
    { lack: 'a program', fails: "execFileSync('own-converter')" },
    { lack: 'a server', fails: "{ console.log('Connection refused'); fail(); }" },
  ])('a part whose output says that its node lacks $lack runs here again', async ({ fails }) => {
    const made = await afterGreenSuite(`if (node === 'tower' && fs.existsSync('red')) ${fails}`);
    const { code, stdout } = await desk.run(['run', '--', PART], made.options);
    expect({ code, stdout: stdout.toString() }).toEqual({ code: 0, stdout: 'on desk\n' });
  });

  it('a part whose module is missing on both machines is offloaded again once that is written', async () => {
    const missing = `{ console.log("No module named 'calc'"); fail(); }`;
    const made = await afterGreenSuite(
      `if (fs.existsSync('red') && !fs.existsSync('calc.py')) ${missing}`,
    );
    await made.call(PART);
    writeTree(made.cwd, { 'calc.py': '' });
    await made.call(PART);
    expect(made.ran()).toEqual(['tower', 'tower', 'desk', 'tower']);
  });

  it('a part that goes on in the background gets its second try, since its output is not read', async () => {
    const refused = "waitFor('go'); console.log('Connection refused'); fail();";
    const made = await afterGreenSuite(
      `if (node === 'tower' && fs.existsSync('red')) { ${refused} }`,
    );
    const left = await agent.call('cluster_bash', { command: PART, cwd: made.cwd, wait_s: 2 });
    made.signal('go');
    const ended = await desk.run(['wait', String(left.document['job_id'])], made.options);
    expect(ended.code).toBe(0);
  });

  it('a part that then passes here ends the trust for all parts of the line', async () => {
    const made = await afterGreenSuite(`if (node === 'tower') ${RED}`);
    await made.call(PART);
    await desk.must(['run', '--local', '--', PART], made.options);
    expect(await made.call('bin/pytest test_old.py')).toMatchObject({
      return_code: 0,
      attempts: 2,
    });
  });

  it.each([
    { name: 'RUN_E2E', ran: ['tower', 'tower', 'desk'] },
    { name: 'UNREAD', ran: ['tower', 'tower'] },
  ])('a red part with the new variable $name runs on $ran', async ({ name, ran }) => {
    const made = await afterGreenSuite(`process.env.RUN_E2E; ${RED}`);
    await desk.run(['run', '--auto', '--', PART], { cwd: made.cwd, env: { ...env, [name]: '1' } });
    expect(made.ran()).toEqual(ran);
  });

  it('with "if_lacking" too, a red part with a new variable gets its second try', async () => {
    await restartWith('[jobs]\nsecond_try = "if_lacking"\n');
    onTestFinished(() => restartWith(''));
    const made = await afterGreenSuite(`process.env.RUN_E2E; ${RED}`);
    await desk.run(['run', '--', PART], { cwd: made.cwd, env: { ...env, RUN_E2E: '1' } });
    expect(made.ran()).toEqual(['tower', 'tower', 'desk']);
  });

  it('a red part runs once with a variable that its suite was sent, too', async () => {
    const made = await afterGreenSuite('process.env.RUN_E2E;');
    const options = { cwd: made.cwd, env: { ...env, RUN_E2E: '1' } };
    await desk.must(['run', '--', 'bin/pytest'], options);
    writeTree(made.cwd, { 'check.cjs': made.text('check.cjs') + RED });
    await desk.run(['run', '--', PART], options);
    expect(made.ran()).toEqual(['tower', 'tower', 'tower']);
  });

  it('a part that is an item of `map` gets its second try', async () => {
    const made = await afterGreenSuite(RED);
    await desk.run(['map', '--', 'bin/pytest', '{}', ':::', 'test_a.py'], made.options);
    expect(made.ran()).toEqual(['tower', 'tower', 'desk']);
  });
});

describe('a line that hides the exit code of its check', () => {
  const failedOnTowerOnly = sharedRun(async () => {
    const made = project(FAILS_ON_TOWER);
    const first = await made.call('make check 2>&1 | tail -30');
    await made.call('make check; echo $?');
    return { first, ran: made.ran() };
  });

  it('a piped check that fails only on its node ends as it does here', async () => {
    const { first } = await failedOnTowerOnly();
    expect(first).toMatchObject({ return_code: 0, stdout: 'on desk\n', notices: [LEFT_OUT] });
  });

  it('a node that has failed a piped check wrongly is left out for its other forms', async () => {
    expect((await failedOnTowerOnly()).ran).toEqual(['tower', 'desk', 'desk']);
  });

  it("the node's audit log has a piped check as it was typed", async () => {
    await failedOnTowerOnly();
    const log = readFileSync(join(mesh.node('tower').home, 'audit.log'), 'utf8');
    expect(log).toContain('"make check 2>&1 | tail -30"');
  });

  it('a check that passes earns its node trust, although its line fails', async () => {
    const made = project("if (fs.existsSync('red')) fail();");
    await made.call('make check | grep FAIL');
    writeTree(made.cwd, { red: '' });
    await made.call('make check 2>&1 | tail -50');
    expect(made.ran()).toEqual(['tower', 'tower']);
  });
});

describe('a time limit', () => {
  /** A stand-in for timeout(1), which macOS lacks. It sets no limit, and ends with this code. */
  function withTimeout(program: string, code: string): Project {
    const made = project(program);
    const text = `#!/usr/bin/env node
const [name, ...words] = process.argv.slice(5);
const { status } = require('node:child_process').spawnSync(name, words, { stdio: 'inherit' });
process.exit(${code});`;
    writeFileSync(join(made.cwd, 'timeout'), text, { mode: 0o755 });
    return made;
  }

  it('a check that timeout(1) ends runs once', async () => {
    const made = withTimeout('', '124');
    const line = './timeout -k 1 600 make check';
    expect(await made.call(line)).toMatchObject({ return_code: 124, executed_on: 'tower' });
  });

  it('meshwork ends a second try when the limit of timeout(1) is used up', async () => {
    const made = withTimeout(`${FAILS_ON_TOWER} waitFor('never');`, 'status');
    expect(await made.call('./timeout -k 1 5 make check')).toMatchObject({
      reason: 'timeout',
      attempts: 2,
    });
  });
});

describe('the changes of a failed try', () => {
  it("the second try finds the project without the sources, products and commits of the first, but with the user's edit", async () => {
    const program = `
if (node === 'tower') {
  fs.mkdirSync('out');
  for (const file of ['a.txt', 'new.txt', 'out/stamp']) fs.writeFileSync(file, 'of tower');
  execSync('git add a.txt && git -c user.name=t -c user.email=t@example.com commit -qm tower');
  fs.appendFileSync('run.log', 'of tower\\n');
  waitFor('go');
  fail();
}
console.log(fs.readdirSync('.').sort().join(' '), execSync('git log --all --oneline').length);`;
    const made = project(program, { '.gitignore': 'out\n', 'a.txt': 'mine', 'b.txt': 'old' });
    const running = made.run();
    await until('the log has come home', () => existsSync(join(made.cwd, 'run.log')));
    writeFileSync(join(made.cwd, 'b.txt'), 'edited');
    made.signal('go');

    const run = await running;
    expect(run).toMatchObject({
      notices: [LEFT_OUT],
      // The 0 is the length of git's log.
      stdout: 'on desk\n.git .gitignore Makefile a.txt b.txt check.cjs 0\n',
      changes: { returned: [], held_back: [] },
    });
    expect(made.text('a.txt')).toBe('mine');
    expect(made.text('b.txt')).toBe('edited');

    await desk.must(['apply', run.job_id, 'new.txt'], made.options);
    expect(made.text('new.txt')).toBe('of tower');
  });

  it("a failed try that has shared its tree takes back no other job's edit, and says so", async () => {
    const other = "require('node:fs').writeFileSync('other.txt', 'of another job');";
    const made = project(`waitFor('go'); ${FAILS_ON_TOWER}`, { 'other.cjs': other });
    const running = made.run();
    await made.untilRan(1);
    await desk.must(['run', '--on', 'tower', '--', 'node other.cjs'], made.options);
    made.signal('go');

    expect((await running).notices).toEqual([
      expect.stringMatching(/meanwhile remain.*other\.txt$/),
    ]);
    expect(made.text('other.txt')).toBe('of another job');
  });

  /** Has `make check` fail on tower with half a target, while another job makes a file there. */
  async function failBesideOtherJob({ gitignore = '' } = {}) {
    const noteTime = "fs.writeFileSync(notes + '/time', String(fs.statSync('other').mtimeMs));";
    const made = project(`waitFor('go'); if (node === 'desk') ${noteTime} fail();`, {
      Makefile: 'check: report\nreport: check.cjs\n\t@node check.cjs > report\n',
      '.gitignore': gitignore,
    });
    const running = made.run();
    await made.untilRan(1);
    await desk.must(['run', '--on', 'tower', '--', 'echo made > other'], made.options);
    made.signal('go');
    return { made, result: await running };
  }

  it.each([
    { what: 'an ignored', gitignore: 'report\n' },
    { what: 'a new', gitignore: '' },
  ])('$what target that a failed try has left does not let the second try pass', async (row) => {
    const { made, result } = await failBesideOtherJob(row);
    expect({ code: result.return_code, ran: made.ran() }).toEqual({
      code: 2,
      ran: ['tower', 'desk'],
    });
  });

  it("another job's file is dated back only while the second try runs", async () => {
    const { made } = await failBesideOtherJob();
    const timeOf = (name: string): number => statSync(join(made.cwd, name)).mtimeMs;
    const projectMadeMs = timeOf('Makefile');

    expect(Number(made.note('time')), 'during the second try').toBeLessThan(projectMadeMs);
    await expect.poll(() => timeOf('other')).toBeGreaterThanOrEqual(projectMadeMs);
  });
});

describe('a build whose products lose', () => {
  const BUILDS_OUT = `const text = fs.readFileSync('source');
if (node === 'tower') waitFor('go');
fs.mkdirSync('out', { recursive: true });
fs.writeFileSync('out/app', 'built from ' + text);`;

  it('a build whose products lose runs here again, also after a pass on its node, and is not held against that node', async () => {
    const made = project(BUILDS_OUT, {
      ...BUILDS,
      '.gitignore': 'out\n',
      source: 'first',
    });
    const build = (): Promise<unknown> => desk.json(['run', '--', 'make build'], made.options);
    made.signal('go');
    await build();

    made.takeBackSignal('go');
    writeTree(made.cwd, { source: 'second' });
    const building = build();
    await made.untilRan(2);
    writeTree(made.cwd, { source: 'third', 'out/app': 'from a watcher' });
    made.signal('go');

    expect(await building).toMatchObject({ success: true, attempts: 2, stdout: 'on desk\n' });
    expect(made.text('out/app')).toBe('built from third');
    expect(await build()).toMatchObject({ executed_on: 'tower' });
  });

  it('a bundle whose machine code does not fit here is built here again, and from then on at once', async () => {
    const made = project(
      "fs.mkdirSync('out', { recursive: true }); fs.writeFileSync('out/addon', '\\x7fELF' + node);",
      {
        'package.json': JSON.stringify({ scripts: { build: 'node bundle.cjs' } }),
        'bundle.cjs': "require('./check.cjs');",
        '.gitignore': 'out\n',
      },
    );
    const line = ['--', 'npm run build'];
    const explain = async () => JSON.stringify(await desk.json(['explain', ...line], made.options));
    // `status` shows no versions, so a further tool tells that the new facts have arrived.
    const hasOtherLibrary = async () =>
      (await desk.must(['status', '--json'])).includes('tool:zig');
    mesh.node('tower').setFacts({ ...TOWER, tools: { ...MACHINE_TOOLS, ldd: '2.99', zig: '1.0' } });
    onTestFinished(async () => {
      mesh.node('tower').setFacts(TOWER);
      await until('tower has its own library again', async () => !(await hasOtherLibrary()));
    });
    await until('tower has another C library', hasOtherLibrary);

    expect(await desk.json(['run', ...line], made.options)).toMatchObject({ attempts: 2 });
    expect(made.text('out/addon')).toBe('\x7fELFdesk');
    expect(await explain()).toContain('so what it builds could not be used here');
  });
});

describe('a command whose changes are held', () => {
  const TEXTS = { 'CLAUDE.md': 'old', 'notes.txt': 'old' };
  const FORMATS = "for (const file of ['CLAUDE.md', 'notes.txt']) fs.appendFileSync(file, '!');";

  const RUN_IT_AGAIN = /^some of what it changed on tower was held.* runs locally.*: run it again/;

  function tracking(program: string, files: Readonly<Record<string, string>> = {}): Project {
    const made = project(program, { ...TEXTS, ...files });
    execFileSync('git', ['add', '.'], { cwd: made.cwd });
    return made;
  }

  const formattedUnasked = sharedRun(async () => {
    const made = tracking(FORMATS);
    const first = await desk.run(['run', '--auto', '--', 'make lint'], made.options);
    const texts = Object.keys(TEXTS).map(made.text);
    await made.call('make lint 2>&1 | tail');
    return { first, texts, ran: made.ran() };
  });

  it('a check that left unasked, and whose changes are held, makes them here, once', async () => {
    expect((await formattedUnasked()).texts).toEqual(['old!', 'old!']);
  });

  it('a first try whose changes are held gives a pipe only the stdout of the run here', async () => {
    expect((await formattedUnasked()).first.stdout.toString()).toBe('on desk\n');
  });

  it('a check whose changes were held stays here, also in another form', async () => {
    expect((await formattedUnasked()).ran).toEqual(['tower', 'desk', 'desk']);
  });

  it('held changes bring a silent check a second try also on a node that has passed it', async () => {
    const made = tracking(`if (fs.existsSync('edited')) { ${FORMATS} }`);
    await made.call('make lint > /dev/null');
    writeTree(made.cwd, { edited: '' });
    expect(await made.call('make lint > /dev/null')).toMatchObject({
      return_code: 0,
      executed_on: 'desk',
      notices: [expect.stringMatching(/^some of what it changed on tower was held.* runs locally/)],
    });
  });

  it('a check whose stdout was delivered prints it once, and says to run it again', async () => {
    const made = tracking(`if (fs.existsSync('edited')) { ${FORMATS} }`);
    await made.call('make lint');
    writeTree(made.cwd, { edited: '' });
    const { stdout, stderr } = await desk.run(['run', '--auto', '--', 'make lint'], made.options);
    expect(stdout.toString()).toBe('on tower\n');
    expect(stderr.toString()).toContain('runs locally from now on: run it again');
  });

  it('a build whose products were delivered counts once, fails, and says to run it again', async () => {
    const counts = `fs.appendFileSync('number', 'I'); ${FORMATS}`;
    const made = tracking(counts, { ...BUILDS, '.gitignore': 'number' });
    const { notices, success } = await made.call('make build');
    expect(success).toBe(false);
    expect(made.text('number')).toBe('I');
    expect(notices).toContainEqual(expect.stringMatching(RUN_IT_AGAIN));
  });

  it('a build that `run` has sent, and whose change is held, makes it here', async () => {
    const made = tracking(FORMATS, BUILDS);
    await desk.must(['run', '--', 'make build'], made.options);
    expect(Object.keys(TEXTS).map(made.text)).toEqual(['old!', 'old!']);
  });

  it('`wait` exits with 125 for a held change of a tracked file, until that is applied', async () => {
    const made = tracking(FORMATS, { 'bump.cjs': "require('./check.cjs');" });
    const words = ['run', '--background', '--on', 'tower', '--', 'node bump.cjs'];
    const job = (await desk.must(words, made.options)).trim();
    const { code, stderr } = await desk.run(['wait', job]);
    expect(code).toBe(125);
    expect(stderr.toString().match(/`meshwork apply \w+/g)).toHaveLength(1);

    await desk.must(['apply', job], made.options);
    expect((await desk.run(['wait', job])).code).toBe(0);
  });

  it('`map` tells only once of the held change that fails an item', async () => {
    const words = ['map', '--on', 'tower', 'node bump.cjs {}', ':::', 'a'];
    const made = tracking(FORMATS, { 'bump.cjs': "require('./check.cjs');" });
    const { stderr } = await desk.run(words, made.options);
    expect(stderr.toString().match(/: a: .*held back.*/g)).toEqual([
      expect.stringContaining('[incomplete]'),
    ]);
  });

  it("no item of a `map` fails for another's held change", async () => {
    const bumps = `require('./check.cjs'); if (process.argv[2] === 'bumps') { ${FORMATS} }`;
    const made = tracking('', { 'bump.cjs': `const fs = require('node:fs'); ${bumps}` });
    const words = ['map', '--on', 'tower', 'node bump.cjs {}', ':::', 'a', 'bumps', 'b', 'c'];
    expect((await desk.run(words, made.options)).code).toBeLessThanOrEqual(1);
  });

  it('a build whose version of a source loses runs once, and exits with 125', async () => {
    const generates = `fs.writeFileSync('notes.txt', 'generated');
fs.writeFileSync(notes + '/edit-here', ''); waitFor('go');`;
    const made = tracking(generates, BUILDS);
    const building = desk.run(['run', '--auto', '--', 'make build'], made.options);
    await until('it has generated', () => made.hasNote('edit-here'));
    writeTree(made.cwd, { 'notes.txt': 'edited' });
    made.signal('go');
    const { code, stderr } = await building;
    expect({ code, ran: made.ran() }).toEqual({ code: 125, ran: ['tower'] });
    expect(stderr.toString()).toMatch(/apply \w+ notes\.txt/);
  });

  it('a formatter changes a CLAUDE.md that is not yet added to git', async () => {
    const made = project(FORMATS, TEXTS);
    await made.call('make lint');
    expect(made.text('CLAUDE.md')).toBe('old!');
  });

  it('a build beside a formatter neither runs again nor stays here', async () => {
    const formats = `if (process.argv[2] === 'formats') { ${FORMATS} } else waitFor('go');`;
    const made = tracking(formats, BUILDS);
    const build = made.call('make build');
    await made.untilRan(1);
    await desk.run(['run', '--on', 'tower', '--', 'node check.cjs formats'], made.options);
    made.signal('go');
    await build;
    await made.call('make build');
    expect(made.ran()).toEqual(['tower', 'tower', 'tower']);
  });

  it('a build that unpacks sources with a .vscode neither runs again nor stays here', async () => {
    const unpacks = "execSync('mkdir -p lib/.vscode && echo {} > lib/.vscode/tasks.json');";
    const made = tracking(unpacks, BUILDS);
    const first = await made.call('make build');
    await made.call('make build');
    expect(first).toMatchObject({ changes: { held_back: ['lib/.vscode/tasks.json'] } });
    expect(made.ran()).toEqual(['tower', 'tower']);
  });

  it('a line with held changes that may not run twice runs once, and then stays here', async () => {
    const made = tracking(FORMATS);
    const first = await made.call('make lint >> log.txt');
    await made.call('make lint >> log.txt');
    expect(first).toMatchObject({ changes: { held_back: ['CLAUDE.md'] } });
    expect(made.ran()).toEqual(['tower', 'desk']);
  });

  it('held changes keep no command on a machine that cannot run it', async () => {
    const other = await TestMesh.start(['desk', 'tower'], {
      env: { desk: LISTED },
      upFlags: { desk: ['--slots', '0'] },
    });
    onTestFinished(() => other.stop());

    const made = tracking(FORMATS);
    for (let run = 0; run < 2; run++)
      await other.node('desk').run(['run', '--auto', '--', 'make lint'], made.options);
    expect(made.ran()).toEqual(['tower', 'tower']);
  });

  it('held changes neither repeat nor keep a check that `run` has sent', async () => {
    const made = tracking(FORMATS);
    await made.run();
    await made.run();
    expect(made.ran()).toEqual(['tower', 'tower']);
  });

  it('a check does not run again if its changes are held since the branch is another', async () => {
    const made = project("waitFor('go'); fs.appendFileSync('notes.txt', '!');", TEXTS);
    const commit = 'git add . && git -c user.name=a -c user.email=a@b commit -qm a';
    execFileSync('sh', ['-c', commit], { cwd: made.cwd });
    const call = made.call('make lint');
    await made.untilRan(1);
    execFileSync('sh', ['-c', `git switch -qc other && touch b && ${commit}`], { cwd: made.cwd });
    made.signal('go');
    expect(await call).toMatchObject({
      executed_on: 'tower',
      changes: { held_back: ['notes.txt'] },
    });
  });
});

describe('a check that is lost while a machine sleeps', () => {
  const HASTE = { ...LISTED, MESHWORK_JOBS_RECONNECT_S: '5' };
  const FIXES = "fs.appendFileSync('notes.txt', '!'); fs.appendFileSync('report', '!');";
  let sleepy: TestMesh;

  beforeAll(async () => {
    sleepy = await TestMesh.start(['desk', 'tower'], {
      env: { desk: HASTE, tower: HASTE },
      facts: { desk: { cpu_percent: 99 }, tower: TOWER },
    });
  });
  afterAll(() => sleepy.stop());

  /** Runs a command that hangs on `tower`, and stops one daemon until the other has given it up. */
  async function sleepDuring(sleeper: 'desk' | 'tower', words: readonly string[]) {
    const hangs = `fs.writeFileSync(notes + '/pid', String(process.pid)); waitFor('go');`;
    const program = `${FIXES} console.log(fs.readFileSync(0, 'utf8')); if (node === 'tower') { ${hangs} }`;
    const Makefile = 'check build:\n\t@node check.cjs\n';
    const made = project(program, { Makefile, 'notes.txt': 'old', '.gitignore': 'report' });
    const options = { ...made.options, input: 'the input' };
    const running = sleepy.node('desk').start(['run', '--json', ...words], options);
    await until('it hangs on tower', () => made.hasNote('pid') && made.note('pid') !== '');

    const hasEndedThere = (): boolean => !isAlive(Number(made.note('pid')));
    const daemon = Number(sleepy.node(sleeper).pid);
    process.kill(daemon, 'SIGSTOP');
    try {
      await (sleeper === 'tower' ? running.done : until('tower has ended it', hasEndedThere));
    } finally {
      process.kill(daemon, 'SIGCONT');
    }
    const result = JSON.parse((await running.done).stdout.toString()) as RunObject;
    await until('tower has ended it', hasEndedThere);
    await sleepy.linked();
    return { made, result };
  }

  describe.each(['desk', 'tower'] as const)('if %s sleeps', (sleeper) => {
    const lost = sharedRun(async () => {
      const { made, result } = await sleepDuring(sleeper, ['--auto', '--', 'make check']);
      await sleepy.node('desk').must(['run', '--on', 'tower', '--', 'true'], made.options);
      const explained = await sleepy
        .node('desk')
        .json(['explain', '--auto', '--', 'make check'], made.options);
      return { result, explained, texts: ['notes.txt', 'report'].map(made.text) };
    });

    it('a lost check that left unasked runs here again with its input, and says so', async () => {
      expect((await lost()).result).toMatchObject({
        return_code: 0,
        executed_on: 'desk',
        stdout: 'on desk\nthe input\n',
        notices: [expect.stringMatching(/^its run on tower was lost, so it ran again locally/)],
      });
    });

    it('the changes of a lost check never join those of its second try', async () => {
      expect((await lost()).texts).toEqual(['old!', '!']);
    });

    it('the journal notes a loss where release 1.5.0 passes over unknown fields', async () => {
      await lost();
      const journal = readFileSync(join(sleepy.node('desk').home, 'jobs/origin.journal'), 'utf8');
      expect(journal).toMatch(/"outcome":\{[^}]*"mishap":"lost"/);
    });

    it('the node on which a check was lost is not left out', async () => {
      expect((await lost()).explained).toMatchObject({ would_run_on: 'tower' });
    });
  });

  it('a build that is lost keeps its unknown outcome', async () => {
    const { result } = await sleepDuring('tower', ['--auto', '--', 'make build']);
    expect(result).toMatchObject({ reason: 'unknown', attempts: 1 });
  });
});

describe('what never runs twice', () => {
  it.each([
    { what: 'on a named node', words: ['--on', 'tower', '--', 'make check'] },
    { what: 'that is no check or build', words: ['--', 'node -r ./check.cjs -e 0'] },
    { what: 'that has taken much input', words: ['--', 'make check'], input: 'x'.repeat(4 * MIB) },
    { what: 'whose changes are not wanted', words: ['--no-return', '--', 'make check'] },
  ])('a command $what fails where it ran', async ({ words, input }) => {
    const made = project('fs.readFileSync(0); fail();');
    const ran = await desk.run(['run', ...words], { ...made.options, input: input ?? '' });
    expect({ stdout: ran.stdout.toString(), ran: made.ran() }).toEqual({
      stdout: 'on tower\n',
      ran: ['tower'],
    });
  });

  it('a first try that is cancelled gives its stdout, and is the only one', async () => {
    const made = project("waitFor('never');");
    const running = desk.start(['run', '--', 'make check'], made.options);
    await made.untilRan(1);
    running.child.kill('SIGTERM');
    expect((await running.done).stdout.toString()).toBe('on tower\n');
    expect(made.ran()).toEqual(['tower']);
  });
});

describe('who sees which try', () => {
  it('a terminal shows both tries, with a line between them', async () => {
    const { cwd } = project(FAILS_ON_TOWER);
    const words = [CLI, '--home', desk.home, 'run', '--', 'make check'];
    const terminal = spawn(process.execPath, words, { cwd, env: cleanEnv(env), cols: 200 });
    let shown = '';
    terminal.onData((text) => (shown += text));
    await until('the notice is shown', () => shown.includes('does not get'));
    expect(shown).toMatch(/on tower\r\n[^]*so it runs again locally[^]*on desk\r\n/);
  });

  it('stdout that exceeds the bound flows before the verdict, and the second try follows it', async () => {
    const flood = `process.stdout.write('x'.repeat(${STDOUT_WAIT_BYTES_MAX}), () => { waitFor('go'); fail(); });`;
    const made = project(`if (node === 'tower') ${flood}`);
    const running = desk.start(['run', '--', 'make check'], made.options);
    await until('stdout flows', () => running.stdoutSoFar().length > 0);
    made.signal('go');

    const { code, stdout, stderr } = await running.done;
    expect({ code, stdout: stdout.toString().replace(/x+/, (all) => `${all.length}`) }).toEqual({
      code: 0,
      stdout: `on tower\n${STDOUT_WAIT_BYTES_MAX}on desk\n`,
    });
    expect(stderr.toString()).toContain('only what follows counts');
  });

  it('input that the first try has got, as from a hook of git, goes to the second too', async () => {
    const made = project(`${FAILS_ON_TOWER} fs.writeSync(1, execSync('cat', { stdio: [0] }));`);
    const ran = await desk.run(['run', '--', 'make check'], { ...made.options, input: 'refs' });
    expect(ran.stdout.toString()).toBe('on desk\nrefs');
  });

  it('input that comes only after the first try goes to the second', async () => {
    const made = project(`${FAILS_ON_TOWER} fs.writeSync(1, execSync('cat', { stdio: [0] }));`);
    const running = desk.start(['run', '--', 'make check'], { ...made.options, input: 'pipe' });
    await made.untilRan(2);
    running.child.stdin?.end('late');
    expect((await running.done).stdout.toString()).toBe('on desk\nlate');
  });

  it('`map` prints the stdout of only the tries that count', async () => {
    const { options } = project(FAILS_ON_TOWER);
    const printed = await desk.must(['map', '--', 'make', '{}', ':::', 'check', 'lint'], options);
    expect(printed).toBe('on desk\non desk\n');
  });

  it('a call that stops waiting, `job_output` and `logs` give the stdout of only the try that counts', async () => {
    const made = project(`waitFor('go'); ${FAILS_ON_TOWER}`);
    const call = async (name: string, args: object) =>
      (await agent.call(name, { ...args })).document;
    const left = await call('cluster_bash', { command: 'make check', cwd: made.cwd, wait_s: 2 });
    const job_id = String(left['job_id']);
    await made.untilRan(1);
    const followed = desk.start(['logs', '-f', job_id]);

    expect(left['stdout']).toBe('');
    expect(await desk.must(['logs', job_id])).toBe('');
    expect(await call('job_output', { job_id, wait_s: 0 })).toMatchObject({
      output: '',
      notices: [expect.stringContaining('its stdout is held back')],
    });

    made.signal('go');
    expect((await followed.done).stdout.toString()).toBe('on desk\n');
    expect(await call('job_output', { job_id, until: 'end' })).toMatchObject({
      output: 'on desk\n',
      return_code: 0,
    });
  });
});

async function restartWith(settings: string): Promise<void> {
  writeFileSync(join(desk.home, 'config.toml'), settings);
  await desk.must(['restart']);
  await mesh.linked();
}

it('`doctor` advises "if_lacking" once ten second tries have only confirmed a failure', async () => {
  const { call, options } = project('fail();');
  for (let count = 0; count < 10; count++) await call(`make check N=${count}`);
  const { stdout } = await desk.run(['doctor', '--json'], options);
  expect(stdout.toString()).toMatch(/only confirmed a failure, and took .*browser.*if_lacking/s);
});

describe('second_try = "if_lacking"', () => {
  // The answer to the offer of `setup` holds without a restart.
  beforeAll(async () => {
    await desk.must(['secrets', 'skip', '--variables']);
    await atTerminal(desk, ['setup', 'gemini'], [['[y/N]', 'y\r']]);
  });
  afterAll(() => restartWith(''));

  it('with "if_lacking", a check that is red twice and then green never runs here', async () => {
    const made = project("if (!fs.existsSync('green')) fail();");
    await made.call('make check');
    writeTree(made.cwd, { edited: '' });
    await made.call('make check 2>&1 | tail');
    writeTree(made.cwd, { green: '' });
    await made.call('make check');
    expect(made.ran()).toEqual(['tower', 'tower', 'tower']);
  });

  it('with "if_lacking", a repeat that passes leaves the node out', async () => {
    const made = project(FAILS_ON_TOWER);
    for (let run = 0; run < 3; run++) await made.call('make check');
    expect(made.ran()).toEqual(['tower', 'desk', 'desk']);
  });

  it('with "if_lacking", one line says where a red check ran', async () => {
    expect(await project('fail();').call('make check')).toMatchObject({
      notices: [ON_REPEAT],
    });
  });

  it('with "if_lacking", a check whose program is missing there ends green', async () => {
    const made = project("execSync('own-linter');");
    expect(await made.run()).toMatchObject({ return_code: 0, attempts: 2 });
  });

  it('with "if_lacking", a build gets its second try', async () => {
    const made = project(FAILS_ON_TOWER, BUILDS);
    expect(await made.call('make build')).toMatchObject({ return_code: 0, attempts: 2 });
  });
});

describe('restarts and settings', () => {
  it('a job gets one second try, although its origin restarts during both tries', async () => {
    const made = project(`waitFor(node); ${FAILS_ON_TOWER}`);
    const running = desk.start(['run', '--', 'make check'], made.options);
    for (const [at, node] of ['tower', 'desk'].entries()) {
      await made.untilRan(at + 1);
      await desk.must(['restart']);
      made.signal(node);
    }

    const { code, stdout, stderr } = await running.done;
    expect({ code, stdout: stdout.toString(), ran: made.ran() }).toEqual({
      code: 0,
      stdout: 'on desk\n',
      ran: ['tower', 'desk'],
    });
    expect(stderr.toString()).toContain('tower does not get');
    await mesh.linked();
  });

  it('with jobs.second_try off, a failure counts wherever it happens', async () => {
    await restartWith('[jobs]\nsecond_try = false\n');
    onTestFinished(() => restartWith(''));
    expect(await project(FAILS_ON_TOWER).run()).toMatchObject({
      return_code: 2,
      executed_on: 'tower',
    });
  });
});

describe('`stats` and `jobs`', () => {
  /** Two checks are offloaded, one is sent here, and a red one in a linked work tree runs twice. */
  const day = sharedRun(async () => {
    const made = project("if (fs.existsSync('red')) fail();");
    const git = (line: string) =>
      execFileSync('sh', ['-c', line], { cwd: made.cwd, stdio: 'pipe' });
    const workTree = `${made.cwd}-linked`;
    git('git add -A && git -c user.name=a -c user.email=a@b commit -qm start');
    git(`git worktree add -q '${workTree}'`);
    // With the recipe of `make check`, it would be a check that tower has passed.
    writeTree(workTree, { red: '', Makefile: 'lint:\n\t@node check.cjs --lint\n' });

    await made.run();
    await made.run();
    await made.run('--local');
    await desk.run(['run', '--local', '--', 'ls'], made.options);
    await desk.run(['run', '--auto', '--', 'make lint | tail'], { cwd: workTree, env });
    return made;
  });

  it('the figures of `stats` equal a count of `jobs --all --json`', async () => {
    const { cwd, options } = await day();
    const { jobs } = (await desk.json(['jobs', '--all'])) as { jobs: JobRecord[] };
    const checks = jobs.filter(
      ({ project: top, command }) =>
        [cwd, `${cwd}-linked`].includes(top ?? '') && command.startsWith('make'),
    );
    const offloaded = checks.filter((job) => job.executed_on === 'tower');
    const twice = checks.filter((job) => job.attempts === 2);
    const timeOf = (some: JobRecord[]): number => sumOf(some, (job) => job.duration_ms);

    expect([checks.length, offloaded.length, twice.length]).toEqual([4, 2, 1]);
    expect(await desk.json(['stats'], options)).toMatchObject({
      commands: checks.length,
      offloaded: offloaded.length,
      local: checks.length - offloaded.length,
      ran_twice: twice.length,
      offloaded_ms: timeOf(offloaded),
      second_tries_ms: timeOf(twice),
      confirming_tries: { commands: 1 },
    });
  });

  it('`stats` names what kept commands here', async () => {
    const { causes } = (await desk.json(['stats'], (await day()).options)) as StatsReport;
    expect(causes.map(({ code }) => code).toSorted()).toEqual(['asked', 'second_try']);
  });

  it('`stats` says which period it covers, and what it does not count', async () => {
    expect(await desk.must(['stats', '--since', '30d'], (await day()).options)).toMatch(
      /^4 heavy commands in .* since .*tower +2 .*without a job/s,
    );
  });

  it('`stats` refuses a period that it cannot read', async () => {
    const { code, stderr } = await desk.run(['stats', '--since', 'monday']);
    expect({ code, stderr: stderr.toString() }).toMatchObject({
      code: 125,
      stderr: expect.stringContaining('"monday" is not a period'),
    });
  });

  it('`jobs` shows the failed check and the second try of a line that ends in `tail`', async () => {
    await day();
    expect(await desk.must(['jobs'])).toMatch(
      /exit 0 \(check failed\) +desk \(second try\) .* make lint \| tail/,
    );
  });
});
