import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { CLI, isAlive, PATIENT, startProgram, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { atTerminal } from '../fixtures/at-terminal.ts';
import { until } from '../fixtures/until.ts';
import { TypedLine } from '../fixtures/same-line.ts';
import { someOf } from '../fixtures/soak.ts';

let mesh: TestMesh;
let count = 0;
beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'peer'], {
    env: { desk: PATIENT, peer: PATIENT },
    upFlags: { peer: ['--slots', '2'] },
  });
});
afterEach(async () => {
  if (peer().pid === null) await peer().up();
  await mesh.linked();
});
afterAll(() => mesh.stop());

const desk = (): TestNode => mesh.node('desk');
const peer = (): TestNode => mesh.node('peer');
const project = (): string => new TypedLine(mesh, `project-${++count}`, { 'a.txt': 'a\n' }).root;
const numbers = (from: number, to: number): string[] =>
  Array.from({ length: to - from + 1 }, (_, at) => `${from + at}`);
const linesOf = (path: string): string[] =>
  existsSync(path) ? readFileSync(path, 'utf8').trim().split('\n') : [];

const STOPS: Readonly<Record<string, () => Promise<unknown>>> = {
  restart: async () => {
    const { pid } = peer();
    await peer().ask((api) => api.call('restart', {}));
    await until('the daemon is gone', () => pid === null || !isAlive(pid));
  },
  crash: () => peer().crash(),
  down: () => peer().down(),
};

it.each(someOf(Object.keys(STOPS), 1))(
  'items that come while their node is away after a %s wait for it',
  async (how) => {
    const running = desk().start(['map', '--on', 'peer', '--', 'echo {}'], {
      cwd: project(),
      input: 'pipe',
    });
    running.child.stdin?.write('1\n');
    await until('the first item is done', () => running.stdoutSoFar().length > 0);
    await STOPS[how]?.();
    running.child.stdin?.end(numbers(2, 5).join('\n'));
    await peer().up();
    const { code, stdout, stderr } = await running.done;
    // On a busy machine the node is away for so long that the wait is announced.
    const otherNotices = stderr.toString().replaceAll(/^meshwork: waits for peer\b.*\n/gm, '');
    expect({ code, stderr: otherNotices, stdout: stdout.toString() }).toEqual({
      code: 0,
      stderr: '',
      stdout: `${numbers(1, 5).join('\n')}\n`,
    });
  },
);

it('the rest of a map is refused if its node stays stopped after `down`', async () => {
  const running = desk().start(['map', '--on', 'peer', '--', 'echo {}'], {
    cwd: project(),
    input: 'pipe',
  });
  running.child.stdin?.write('1\n');
  await until('the first item is done', () => running.stdoutSoFar().length > 0);
  await peer().down();
  running.child.stdin?.end('2\n');
  const { stderr } = await running.done;
  expect(stderr.toString()).toContain('peer: is stopped (start meshwork there)');
});

it('a restart in the middle of a batch costs no item, and runs none twice', async () => {
  const cwd = project();
  const log = join(mesh.folder('restart'), 'log');
  const input = numbers(1, 40).join('\n');
  const running = desk().start(['map', '--on', 'peer', '--', `echo {} >> ${log}; : > {}.made`], {
    cwd,
    input,
  });
  await until('it is under way', () => linesOf(log).length >= 8);
  await STOPS['restart']?.();
  await peer().up();
  const { code, stderr } = await running.done;
  expect(code, stderr.toString()).toBe(0);
  expect(linesOf(log).sort()).toEqual(numbers(1, 40).sort());
  expect(readdirSync(cwd).filter((name) => name.endsWith('.made'))).toHaveLength(40);
});

it('items that have ended before `down` come home whole, also to an origin that is slow', async () => {
  const cwd = project();
  const folder = mesh.folder('down');
  const line = `echo {} >> ${folder}/log; until [ -e ${folder}/gate ]; do sleep 0.05; done; echo {}; : > {}.made`;
  const running = desk().start(['map', '--on', 'peer', '--', line, ':::', '1', '2'], { cwd });
  await until('both run', () => linesOf(`${folder}/log`).length === 2);
  const ends = (): number =>
    linesOf(join(peer().home, 'audit.log')).filter((one) => one.includes('"end"')).length;
  const endsBefore = ends();
  const origin = desk().pid ?? Number.NaN;
  process.kill(origin, 'SIGSTOP');
  let down: Promise<string>;
  try {
    writeFileSync(`${folder}/gate`, '');
    await until('both have ended', () => ends() === endsBefore + 2);
    down = peer().down();
    await until('the runner is gone', () => !existsSync(join(peer().home, 'runner.sock')));
  } finally {
    process.kill(origin, 'SIGCONT');
  }
  await down;
  const { code, stdout, stderr } = await running.done;
  expect({ code, stdout: stdout.toString() }, stderr.toString()).toEqual({
    code: 0,
    stdout: '1\n2\n',
  });
  expect(readdirSync(cwd).filter((name) => name.endsWith('.made'))).toEqual(['1.made', '2.made']);
});

it.each(
  someOf(
    [
      ['run', ['run', '--on', 'peer', '--retry', '1', '--']],
      ['map', ['map', '--on', 'peer', '--retry', '1', '--']],
    ],
    1,
  ),
)('%s --retry runs a job again after `down` on its node', async (_, words) => {
  const cwd = project();
  const mark = join(mesh.folder(`retry-${count}`), 'mark');
  const line = `if [ ! -e ${mark} ]; then : > ${mark}; sleep 600; fi; echo again > made # {}`;
  const running = desk().start([...words, line], { cwd, input: words[0] === 'map' ? 'x' : '' });
  await until('it runs', () => existsSync(mark));
  await peer().down();
  await peer().up();
  const { code, stderr } = await running.done;
  expect({ code, stderr: stderr.toString() }).toEqual({
    code: 0,
    stderr: expect.stringContaining('as it went down; it was run again'),
  });
  expect(linesOf(join(cwd, 'made'))).toEqual(['again']);
});

it('with a full spool, later items that hold all slots let the first one run', async () => {
  const cwd = project();
  // More than the 16 MiB that the spool keeps in memory. Its file can't grow under `ulimit -f 0`.
  const bytes = 20_000_000;
  const line = '[ {} = 1 ] || { sleep 1; head -c $(cat size) /dev/zero; }; echo {}';
  const words = ['map', '--on', 'peer', '--', line, ':::', '1', '2', '3'];
  // From this run the history knows that the later items take longest, so they are started first.
  writeFileSync(join(cwd, 'size'), '1');
  await desk().must(words, { cwd });
  writeFileSync(join(cwd, 'size'), String(bytes));
  const withoutDisk = [
    '-c',
    'ulimit -f 0; exec "$@"',
    'sh',
    process.execPath,
    CLI,
    '--home',
    desk().home,
    ...words,
  ];
  const { code, stdout } = await startProgram('sh', withoutDisk, { cwd }).done;
  expect({ code, bytes: stdout.length, text: stdout.toString().replaceAll('\0', '') }).toEqual({
    code: 0,
    bytes: 2 * bytes + '1\n2\n3\n'.length,
    text: '1\n2\n3\n',
  });
});

it.each(['map', 'wait'])('`%s` at a terminal names the lock that it waits for', async (command) => {
  const cwd = project();
  const inBackground = async (line: string): Promise<string> => {
    const words = ['run', '--background', '--local', '--lock', 'gate', '--', line];
    return (await desk().must(words, { cwd })).trim();
  };
  const jobs = [await inBackground('sleep 600')];
  try {
    if (command === 'wait') jobs.unshift(await inBackground('sleep 601'));
    const args =
      command === 'wait' ? jobs.slice(0, 1) : ['--local', '--lock', 'gate', 'echo', ':::', '1'];
    const { shown } = await atTerminal(desk(), [command, ...args], [['gate', '\u0003']], { cwd });
    expect(shown).toMatch(/waits for .*gate/);
  } finally {
    for (const job of jobs) await desk().must(['cancel', job]);
  }
});
