/**
 * Whoever waits is told for what, and how to leave. Every way in meets every bad moment. `desk` is
 * busy, so meshwork chooses `tower` for a check.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { DEFAULT_TIMEOUTS } from '../../src/protocol/timings.ts';
import { CHECK_MAY_LEAVE, HeldCheck } from '../fixtures/held-check.ts';
import { sleepWords, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';
import { CTRL_C, type Typist, type Waiter, WaysIn } from '../fixtures/ways-in.ts';

const CTRL_P_CTRL_Q = '\x10\x11';
const KNOWN_CLIENT = 'claude-code';
const UNKNOWN_CLIENT = 'some-new-editor';

const WAYS = {
  terminal: (user, cwd) => user.typed('meshwork run -- make check', cwd),
  pipe: (user, cwd) => user.piped('meshwork run -- make check', cwd),
  shim: (user, cwd) => user.typed('eval "$(meshwork shims bash)"; make check', cwd),
  hook: (user, cwd) => user.hooked('make check', cwd),
  'named node': (user, cwd) => user.typed('meshwork run --on tower -- make check', cwd),
  'raw terminal': (user, cwd) => user.typed('meshwork run --tty -- make check', cwd),
  map: (user, cwd) => user.typed("echo check | meshwork map -- 'make {}'", cwd),
  'known client': (user, cwd) => user.calledPatiently(KNOWN_CLIENT, 'make check', cwd),
  'unknown client': (user, cwd) => user.calledBriefly(UNKNOWN_CLIENT, 'make check', cwd),
} satisfies Record<string, (user: WaysIn, cwd: string) => Waiter | Promise<Waiter>>;
type Way = keyof typeof WAYS;

const RUNS: Way[] = ['terminal', 'pipe', 'shim', 'hook'];
const CLIENTS: Way[] = ['known client', 'unknown client'];
const SHELL_LINES: Way[] = [...RUNS, 'map'];
const ALL: Way[] = [...SHELL_LINES, ...CLIENTS];

const FULL = 'all slots are taken';
const BEFORE = 'tower sleeps before the check';
const DURING = 'tower falls asleep during the check';
const AT_END = 'tower falls asleep at the end of the check';
type Moment = typeof FULL | typeof BEFORE | typeof DURING | typeof AT_END;

const NO_SLOT = /waits for a slot: \d+\w\w of \d+/;
const SILENT = /tower is unreachable \(silent for \d+ /;
const WILL_RUN_HERE = /if it stays so, the command runs again locally in/;
const RAN_AGAIN = /its run on tower was lost, so it ran again locally/;
const BACK = /tower is back/;
const MAY_STILL_RUN = /the command may still run there/;
const HAS_ENDED = /the command has ended there/;
const STOPPED_WAITING = /do not start it again/;
const APPLY = /`meshwork apply \w+/;
const ON_TOWER = /passed on tower/;
const ON_DESK = /passed on desk/;

type Row = readonly [
  moment: Moment,
  act: 'waits' | 'presses Enter' | 'interrupts',
  ways: readonly Way[],
  /** A client that cancels gets none. */
  code: number | null,
  ranOn: readonly string[],
  /** Whose changes are in the project once tower is back and has run another command in it. */
  changedBy: 'desk' | 'tower' | 'nobody' | 'not asserted',
  told: readonly RegExp[],
];

// prettier-ignore
const TABLE: readonly Row[] = [
  [FULL,   'waits',      ALL,                   0,    ['tower'],         'tower',        [NO_SLOT, ON_TOWER]],
  [FULL,   'interrupts', SHELL_LINES,           130,  [],                'nobody',       [NO_SLOT]],
  [FULL,   'interrupts', CLIENTS,               null, [],                'nobody',       [NO_SLOT]],

  [BEFORE, 'waits',      ALL,                   0,    ['desk'],          'desk',         [ON_DESK]],
  [BEFORE, 'interrupts', SHELL_LINES,           130,  ['desk'],          'desk',         []],
  [BEFORE, 'interrupts', CLIENTS,               null, ['desk'],          'desk',         []],

  [DURING, 'waits',      [...RUNS, ...CLIENTS], 0,    ['tower', 'desk'], 'desk',         [SILENT, WILL_RUN_HERE, RAN_AGAIN, ON_DESK]],
  [DURING, 'presses Enter', ['raw terminal'],   0,    ['tower', 'desk'], 'desk',         [SILENT, WILL_RUN_HERE, RAN_AGAIN, ON_DESK]],
  [DURING, 'waits',      ['map', 'named node'], 0,    ['tower'],         'tower',        [SILENT, BACK, ON_TOWER]],
  [DURING, 'interrupts', SHELL_LINES,           130,  ['tower'],         'nobody',       [SILENT, MAY_STILL_RUN, APPLY]],
  [DURING, 'interrupts', ['known client'],      null, ['tower'],         'nobody',       [SILENT]],
  [DURING, 'interrupts', ['unknown client'],    null, ['tower'],         'nobody',       [SILENT, MAY_STILL_RUN, APPLY]],

  [AT_END, 'waits',      RUNS,                  125,  ['tower'],         'tower',        [SILENT, HAS_ENDED, ON_TOWER, APPLY]],
  [AT_END, 'waits',      ['map'],               1,    ['tower'],         'tower',        [SILENT, HAS_ENDED, ON_TOWER, APPLY]],
  [AT_END, 'waits',      ['known client'],      0,    ['tower'],         'tower',        [SILENT, HAS_ENDED, ON_TOWER, APPLY]],
  [AT_END, 'interrupts', SHELL_LINES,           130,  ['tower'],         'not asserted', [SILENT, HAS_ENDED, APPLY]],
  [AT_END, 'interrupts', ['known client'],      null, ['tower'],         'not asserted', [SILENT, HAS_ENDED]],
  // This client has stopped waiting, so the output that shows skipped tests is still on tower.
  [AT_END, 'waits',      ['unknown client'],    0,    ['tower', 'desk'], 'desk',         [SILENT, WILL_RUN_HERE, RAN_AGAIN, ON_DESK]],
  [AT_END, 'interrupts', ['unknown client'],    null, ['tower'],         'nobody',       [SILENT, MAY_STILL_RUN, APPLY]],
];

const CASES = TABLE.flatMap(([moment, act, ways, code, ranOn, changedBy, told]) =>
  ways.map((way) => ({
    title: `if ${moment}, a caller by ${way} who ${act} gets what the table says`,
    moment,
    act,
    way,
    told,
    outcome: {
      code,
      ranOn,
      ...(changedBy !== 'not asserted' && { changedBy }),
      waitedForTower: told.includes(BACK),
      isRunning: false,
    },
  })),
);
type Case = (typeof CASES)[number];

/** A case that is under way. */
type Played = Case & { readonly check: HeldCheck; readonly waiter: Waiter };

/**
 * No wait for a lost link ends by its limit within a test: not this one, and not the 12 hours of
 * `jobs.terminal_reconnect_s`. So a check that runs again has waited for neither.
 */
const ENDLESS_PATIENCE = { MESHWORK_JOBS_RECONNECT_S: '3600' };
/** A check is waited for as long as it has run, and the first one runs until the last has begun. */
const STEP_MS_MAX = 120_000;

interface Scene {
  readonly mesh: TestMesh;
  readonly desk: TestNode;
  readonly tower: TestNode;
  readonly user: WaysIn;
}

async function sceneWith(slots: number): Promise<Scene> {
  const flags = ['--slots', String(slots)];
  const mesh = await TestMesh.start(['desk', 'tower'], {
    env: { desk: { ...ENDLESS_PATIENCE, ...CHECK_MAY_LEAVE }, tower: ENDLESS_PATIENCE },
    facts: { desk: { cpu_percent: 99 }, tower: { cores: slots } },
    upFlags: { desk: flags, tower: flags },
  });
  const desk = mesh.node('desk');
  const tower = mesh.node('tower');
  const user = new WaysIn(mesh, desk, mesh.folder('projects'));
  onTestFinished(async () => {
    for (const node of mesh.nodes) wake(node);
    await user.close();
    await mesh.stop();
  });
  return { mesh, desk, tower, user };
}

function begin({ mesh, user }: Scene, ...moments: Moment[]): Promise<Played[]> {
  const cases = CASES.filter(({ moment }) => moments.includes(moment));
  return Promise.all(
    cases.map(async (one) => {
      const check = new HeldCheck(mesh);
      return { ...one, check, waiter: await WAYS[one.way](user, check.cwd) };
    }),
  );
}

/** Goes on after the deadline, too, so that only the tests of the cases that hang fail. */
async function untilEach<T>(items: readonly T[], isReady: (item: T) => boolean): Promise<void> {
  const endMs = performance.now() + STEP_MS_MAX;
  const isOver = (): boolean => items.every(isReady) || performance.now() > endMs;
  await until('the step is over', isOver, Number.POSITIVE_INFINITY);
}

const hasBegun = ({ check }: Played): boolean => check.ranOn().length > 0;
const hasLeft = ({ waiter }: Played): boolean => waiter.code() !== undefined;
const waits = ({ act }: Played): boolean => act === 'waits';
const interrupts = ({ act }: Played): boolean => act === 'interrupts';
const waitsForTower = ({ outcome }: Played): boolean => outcome.waitedForTower;

async function interrupt(played: readonly Played[]): Promise<void> {
  for (const { waiter } of played) waiter.interrupt();
  await untilEach(played, hasLeft);
}

/** @param stillWaiting those who had not left when tower woke */
const seenOf = (played: readonly Played[], stillWaiting: readonly Played[] = []) =>
  played.map((one) => ({
    title: one.title,
    said: one.waiter.said(),
    outcome: {
      code: one.waiter.code(),
      ranOn: one.check.ranOn(),
      changedBy: one.check.changedBy() ?? 'nobody',
      waitedForTower: stillWaiting.includes(one),
      isRunning: one.check.isRunning(),
    },
  }));

const full = sharedRun(async () => {
  const scene = await sceneWith(1);
  const { mesh, desk, user } = scene;
  const cwd = mesh.folder('projects');
  const start = async (node: string): Promise<string> => {
    const words = ['run', '--background', '--no-sync', '--on', node, '--', sleepWords()];
    return (await desk.must(words, { cwd })).trim();
  };
  const [towersJob] = await Promise.all([start('tower'), start('desk')]);

  const played = await begin(scene, FULL);
  const wait = user.typed(`meshwork wait ${await start('desk')}`, cwd);
  const waiters = [wait, ...played.map(({ waiter }) => waiter)];
  await untilEach(waiters, (waiter) => NO_SLOT.test(waiter.said()));
  const lightCalls = await Promise.all([
    user.call(KNOWN_CLIENT, 'cluster_bash', { command: 'ls', cwd: new HeldCheck(mesh).cwd }),
    user.call(UNKNOWN_CLIENT, 'offload_to', { node_id: 'tower', command: 'uname', cwd: '~' }),
  ]);
  await interrupt(played.filter(interrupts));

  for (const { check } of played) check.letEndOn('tower');
  await desk.must(['cancel', towersJob]);
  await untilEach(played, hasLeft);
  return { seen: seenOf(played), saidByWait: wait.said(), lightCalls };
});

/** To its peers, a daemon that stands still is a machine that sleeps. */
const putToSleep = ({ pid }: TestNode): void => void process.kill(Number(pid), 'SIGSTOP');
const wake = ({ pid }: TestNode): void => void process.kill(Number(pid), 'SIGCONT');

const endsAuditedAt = ({ home }: TestNode): number =>
  readFileSync(join(home, 'audit.log'), 'utf8').split('"event":"end"').length - 1;

/**
 * Lets checks end on tower, which then falls asleep before their changes have come. desk stands
 * still meanwhile, so that it hears of their ends only when it is too late to fetch anything.
 */
async function endAndFallAsleep({ desk, tower }: Scene, played: readonly Played[]): Promise<void> {
  const endCount = endsAuditedAt(tower) + played.length;
  putToSleep(desk);
  for (const { check } of played) check.letEndOn('tower');
  await until('they have ended', () => endsAuditedAt(tower) >= endCount);
  // By its answer, tower has sent the ends that it has noted.
  await tower.status();
  putToSleep(tower);
  wake(desk);
}

/** Opens a shell and a program on tower, and types a line into each. */
async function typeAtTower({ mesh, user }: Scene) {
  const shell = user.typed('meshwork shell', new HeldCheck(mesh).cwd);
  const reads = 'echo ready$?; read line; echo "read $line"; read line';
  const program = user.typed(`meshwork run --on tower -- '${reads}'`, new HeldCheck(mesh).cwd);
  await untilShown(shell, /opening a shell on tower/);
  shell.press('echo $((6 * 7)) is the answer\n');
  await untilShown(shell, /42 is the answer/);
  await untilShown(program, /ready0/);
  program.press('keys\n');
  await untilShown(program, /read keys/);
  return { shell, program };
}

/** Starts a check on tower that notes the signals which it gets. */
async function noteSignalsOnTower({ mesh, user }: Scene) {
  const path = join(mesh.folder('notes'), 'signals');
  writeFileSync(path, '');
  const traps = ['INT', 'TERM'].map((name) => `trap 'echo ${name} >> "${path}"' ${name}`);
  const { cwd } = new HeldCheck(mesh);
  writeFileSync(join(cwd, 'traps.sh'), [...traps, 'echo ready', sleepWords()].join('\n'));
  writeFileSync(join(cwd, 'Makefile'), 'check:\n\t@bash traps.sh\n');
  const typist = user.typed('meshwork run --on tower -- make check', cwd);
  await untilShown(typist, /ready/);
  return { typist, signals: (): string => readFileSync(path, 'utf8') };
}

const untilShown = (waiter: Waiter, words: RegExp): Promise<boolean> =>
  until(`${words} is shown`, () => words.test(waiter.said()), STEP_MS_MAX);

/** Presses Ctrl-C, and later the keys that leave. */
async function leaveBy(keys: string, typist: Typist, meanwhile: Promise<unknown>) {
  typist.interrupt();
  await meanwhile;
  const codeAfterCtrlC = typist.code();
  typist.press(keys);
  await untilEach([typist], () => typist.code() !== undefined);
  return { said: typist.said(), codeAfterCtrlC, code: typist.code() };
}

/** All ways and moments share one sleep of tower. */
const asleep = sharedRun(async () => {
  const scene = await sceneWith(CASES.length);
  const { mesh, desk, tower, user } = scene;
  const { shell, program } = await typeAtTower(scene);
  const trapping = await noteSignalsOnTower(scene);
  const sent = await begin(scene, DURING, AT_END);
  await untilEach(sent, hasBegun);
  for (const { waiter } of sent.filter(({ way }) => way === 'unknown client'))
    await untilShown(waiter, STOPPED_WAITING);
  for (const { check } of sent) check.letEndOn('desk');

  await endAndFallAsleep(
    scene,
    sent.filter(({ moment }) => moment === AT_END),
  );
  for (const { waiter } of sent.filter(({ act }) => act === 'presses Enter')) {
    await untilShown(waiter, SILENT);
    (waiter as Typist).press('\r');
  }
  // A node counts as dead only after more silence than Ctrl-C needs to give it up at once.
  await desk.sees('tower as dead', ({ nodes }) => nodes.some(({ state }) => state === 'dead'));
  const warned = sent.filter((one) => interrupts(one) && one.told.includes(SILENT));
  await untilEach(warned, ({ waiter }) => SILENT.test(waiter.said()));
  trapping.typist.interrupt();
  await interrupt(sent.filter(interrupts));

  const late = await begin(scene, BEFORE);
  for (const { check } of late.filter(waits)) check.letEndOn('desk');
  await untilEach(late, hasBegun);
  await interrupt(late.filter(interrupts));

  const played = [...sent, ...late];
  const allHaveLeft = untilEach(played, (one) => hasLeft(one) || waitsForTower(one));
  const [inShell, inProgram] = await Promise.all([
    leaveBy(CTRL_P_CTRL_Q, shell, allHaveLeft),
    leaveBy(CTRL_C.repeat(3), program, allHaveLeft),
  ]);
  const { document: status } = await user.call(UNKNOWN_CLIENT, 'cluster_status', {});
  const stillWaiting = played.filter((one) => !hasLeft(one));

  // The other checks are no longer wanted on tower, which has to end them itself.
  for (const { check } of sent.filter(waitsForTower)) check.letEndOn('tower');
  wake(tower);
  await mesh.linked();
  await untilEach(played, (one) => hasLeft(one) && !one.check.isRunning());
  await untilEach([trapping], ({ signals }) => signals() !== '');
  // Whatever is not held comes home with the next command there.
  const words = ['run', '--on', 'tower', '--', 'true'];
  await Promise.all(sent.map(({ check: { cwd } }) => desk.must(words, { cwd })));
  const signals = trapping.signals();
  return { seen: seenOf(played, stillWaiting), status, inShell, inProgram, signals };
});

it.each(CASES.map((one) => [one.title, one] as const))('%s', async (title, wanted) => {
  const { seen } = await (wanted.moment === FULL ? full() : asleep());
  const one = seen.find((other) => other.title === title);
  expect(one).toMatchObject({ outcome: wanted.outcome });
  for (const words of wanted.told) expect(one?.said).toMatch(words);
});

it('`wait` at a terminal says that its job waits for a slot', async () => {
  expect((await full()).saidByWait).toMatch(NO_SLOT);
});

it('a light command of `cluster_bash` or `offload_to` runs although all slots are taken', async () => {
  expect((await full()).lightCalls).toMatchObject([
    { document: { return_code: 0, executed_on: 'desk' } },
    { document: { return_code: 0, executed_on: 'tower' } },
  ]);
});

it('in a shell on a sleeping node Ctrl-C stays a key, and the keys that are named leave', async () => {
  expect((await asleep()).inShell).toEqual({
    said: expect.stringMatching(/tower is unreachable.*Ctrl-P Ctrl-Q leaves it running/),
    codeAfterCtrlC: undefined,
    code: 0,
  });
});

it('in a program on a sleeping node that has got keys, only the keys that are named leave', async () => {
  expect((await asleep()).inProgram).toEqual({
    said: expect.stringMatching(/tower is unreachable.*three quick Ctrl-C cancel/),
    codeAfterCtrlC: undefined,
    code: 130,
  });
});

it('after Ctrl-C at a sleeping node, a check gets one SIGINT when the node is back', async () => {
  expect((await asleep()).signals).toBe('INT\n');
});

/** Commands that are no checks get Ctrl-C in a short stall of tower. Only the last is left. */
const stalled = sharedRun(async () => {
  const { mesh, tower, user } = await sceneWith(5);
  const start = (savesForS: number, pipe: string) => {
    const { cwd } = new HeldCheck(mesh);
    const trap = `trap 'sleep ${savesForS}; echo saved$?; exit 3' INT`;
    writeFileSync(join(cwd, 'saves.sh'), [trap, 'echo ready', sleepWords()].join('\n'));
    return user.typed(`meshwork run --on tower -- bash saves.sh ${pipe}`, cwd);
  };
  const beyondGraceS = DEFAULT_TIMEOUTS.stopGraceMs / 1000 + 1;
  const atTerminal = start(beyondGraceS, '');
  const withPipe = start(1, "2>&1 | (trap '' INT; cat)");
  const leaving = start(1, '< /dev/null');
  const withoutReader = start(1, '> >(cat)');
  const typists = [atTerminal, withPipe, leaving, withoutReader];
  for (const typist of typists) await untilShown(typist, /ready/);

  putToSleep(tower);
  for (const typist of typists) await untilShown(typist, SILENT);
  for (const typist of typists) typist.interrupt();
  // A terminal merges signals that come at once.
  await until('the presses have left', () => {
    if (!MAY_STILL_RUN.test(leaving.said())) leaving.interrupt();
    return leaving.code() !== undefined;
  });
  wake(tower);
  await untilEach(typists, (typist) => typist.code() !== undefined);
  const seen = (typist: Typist) => ({ said: typist.said(), code: typist.code() });
  return {
    atTerminal: seen(atTerminal),
    withPipe: seen(withPipe),
    leaving: seen(leaving),
    withoutReader: seen(withoutReader),
  };
});

it.each(['atTerminal', 'withPipe'] as const)(
  'Ctrl-C reaches a command that is no check once its node is back (%s)',
  async (way) => {
    expect((await stalled())[way].said).toMatch(/three quick Ctrl-C cancel.*is back.*saved0/s);
  },
);

it('the exit code of such a command at a terminal is its own', async () => {
  expect((await stalled()).atTerminal.code).toBe(3);
});

it('such a command ends by Ctrl-C and not by a broken pipe, if that has ended its reader', async () => {
  expect((await stalled()).withoutReader.code).toBe(130);
});

it('quick presses of Ctrl-C leave such a command that has pipes', async () => {
  expect((await stalled()).leaving.code).toBe(130);
});

it('`cluster_status` shows a sleeping node as unreachable, without a load', async () => {
  expect((await asleep()).status['nodes']).toContainEqual(
    expect.objectContaining({ name: 'tower', status: 'unreachable', cpu_percent: null }),
  );
});
