import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { lineChecksOf } from '../../../../src/commands/rules/line-checks.ts';
import { TrackStore } from '../../../../src/jobs/origin/history/track-store.ts';
import { commandIdOf } from '../../../../src/jobs/rules/history/command-key.ts';
import { PASSED_KEYS_MAX } from '../../../../src/jobs/rules/tries/track-record.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import type { Config } from '../../../../src/settings/config-schema.ts';
import { type NodeId, silentLogger } from '../../../../src/util/index.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';
import { trackedLine } from '../../../fixtures/tracked-lines.ts';

const folder = temporaryFolders();
const [DESK, TOWER, ATTIC] = ['desk', 'tower', 'attic'] as [NodeId, NodeId, NodeId];

const PLACE = { id: '/', root: '/', prefix: '' };

const commandOf = (line: string): Pick<JobSpec, 'cwd' | 'command'> => ({
  cwd: '/',
  command: { kind: 'line', line },
});
const CHECKS = [commandOf('make check'), commandOf('make lint')] as const;

type Setting = Config['jobs']['second_try'];

function storeIn(jobs: string, secondTry: Setting = true, others = [TOWER, ATTIC]): TrackStore {
  return new TrackStore({
    ...fakeNode({
      home: { jobs, config: join(jobs, 'config.toml') },
      config: { jobs: { second_try: secondTry } },
      log: silentLogger,
      self: () => DESK,
      mesh: () => ({ trust: { members: new Map([DESK, ...others].map((id) => [id, {}])) } }),
      link: () => ({}),
      hasThisPlatform: () => true,
      factsOfNode: () => ({ tools: {} }),
    }),
    history: { placeOf: () => PLACE },
    projects: { hashOfLockfiles: async () => '' },
  });
}

function withPasses(node: NodeId, checks: readonly (typeof CHECKS)[number][]): TrackStore {
  const store = storeIn(folder());
  for (const check of checks) store.notePass(check, node);
  store.close();
  return store;
}

it('checks form no group if no other node has passed all of them', () => {
  expect(withPasses(TOWER, CHECKS.slice(1)).nodesUnfitForGroup(CHECKS)).toBeNull();
});

it('a group of checks goes only to the nodes that have passed them all', () => {
  const unfit = withPasses(TOWER, CHECKS).nodesUnfitForGroup(CHECKS);
  expect([...(unfit?.keys() ?? [])]).toEqual([ATTIC]);
});

it('a forgotten node has no pass for the next daemon, and the others keep theirs', () => {
  const jobs = folder();
  const earlier = storeIn(jobs);
  for (const node of [TOWER, ATTIC]) earlier.notePass(CHECKS[0], node, 'lockfiles');
  earlier.forgetNodes([TOWER]);
  const passed = [TOWER, ATTIC].filter((node) =>
    storeIn(jobs).hasPassedOn(CHECKS[0], node, 'lockfiles'),
  );
  expect(passed).toEqual([ATTIC]);
});

it('the units of a split run meet other circumstances after a changed answer', async () => {
  const store = storeIn(folder(), true, ['a'.repeat(52) as NodeId]);
  const after = (answer: string) => store.circumstances(lineSpec('make check'), () => answer);
  expect(await after('send')).not.toEqual(await after('skip'));
});

it('a group without checks goes to any node', () => {
  expect(storeIn(folder()).nodesUnfitForGroup([])).toEqual(new Map());
});

it('passes that came in quick succession are all known to the next daemon', () => {
  const jobs = folder();
  const earlier = storeIn(jobs);
  for (const check of CHECKS) earlier.notePass(check, TOWER);
  earlier.close();
  expect(CHECKS.filter((check) => storeIn(jobs).hasPassedOn(check, TOWER))).toEqual(CHECKS);
});

it('a damaged track record counts as empty', () => {
  const jobs = folder();
  writeFileSync(join(jobs, 'track-record.json'), '{"passed": 7');
  expect(storeIn(jobs).hasPassedOn(CHECKS[0], TOWER)).toBe(false);
});

const SUITE = await trackedLine('pytest', { cwd: '/' });
const PART = await trackedLine('pytest -k adds', { cwd: '/' });
const WITH_VARIABLE = await trackedLine('pytest -k adds', { cwd: '/', env: { SLOW: '1' } });

function withPassedSuite(secondTry: Setting = true): TrackStore {
  const store = storeIn(folder(), secondTry);
  store.notePass(SUITE, TOWER, 'lockfiles');
  store.close();
  return store;
}

it('a node that has passed a suite is trusted with its parts', () => {
  expect(withPassedSuite().hasPassedChecksOn(PART, TOWER, 'lockfiles')).toBe(true);
});

it.each([
  { when: 'on another node', part: PART, node: ATTIC, lockfiles: 'lockfiles' },
  { when: 'with other lockfiles', part: PART, node: TOWER, lockfiles: 'changed' },
  {
    when: 'with --env',
    part: WITH_VARIABLE,
    node: TOWER,
    lockfiles: 'lockfiles',
  },
])('the pass of a suite says nothing of a part $when', ({ part, node, lockfiles }) => {
  expect(withPassedSuite().hasPassedChecksOn(part, node, lockfiles)).toBe(false);
});

it('with second_try = "exact", no node is trusted with a part', () => {
  expect(withPassedSuite('exact').hasPassedChecksOn(PART, TOWER, 'lockfiles')).toBe(false);
});

it('a suite loses its own pass when its node has failed a part wrongly', () => {
  const store = withPassedSuite();
  store.noteWrongFailure(PART, TOWER, 'lockfiles');
  expect(store.hasPassedOn(SUITE, TOWER, 'lockfiles')).toBe(false);
});

it('a node that has failed a suite wrongly is no longer trusted with its parts', () => {
  const store = withPassedSuite();
  store.noteWrongFailure(SUITE, TOWER, 'lockfiles');
  expect(store.hasPassedChecksOn(PART, TOWER, 'lockfiles')).toBe(false);
});

it.each([
  { use: 'passes', step: (store: TrackStore) => store.notePass(PART, TOWER, 'lockfiles') },
  {
    use: 'is trusted',
    step: (store: TrackStore) => store.hasPassedChecksOn(PART, TOWER, 'lockfiles'),
  },
])('a part that $use keeps the pass of its suite from being pushed out', ({ step }) => {
  const store = withPassedSuite();
  for (let count = 0; count < PASSED_KEYS_MAX; count++) {
    store.notePass(commandOf(`make check-${count}`), TOWER);
    if (count === PASSED_KEYS_MAX / 2) step(store);
  }
  store.close();
  expect(store.hasPassedChecksOn(SUITE, TOWER, 'lockfiles')).toBe(true);
});

function afterSuiteWasSent(...runs: string[][]): string {
  const jobs = folder();
  const store = storeIn(jobs);
  for (const names of runs) store.notePass(SUITE, TOWER, '', names);
  store.notePass(SUITE, ATTIC, '', ['RUN_E2E']);
  store.close();
  return jobs;
}

it("the next daemon knows which variables a node's last pass of the suite was not sent", () => {
  const store = storeIn(afterSuiteWasSent([], ['EDITOR']));
  expect(store.variablesNewToChecks(PART, TOWER, '', ['EDITOR', 'RUN_E2E'])).toEqual(['RUN_E2E']);
});

it('a variable that only shapes the output is not new, as `CI=1` behind a shim', () => {
  const store = storeIn(afterSuiteWasSent([]));
  expect(store.variablesNewToChecks(PART, TOWER, '', ['CI', 'NO_COLOR'])).toEqual([]);
});

it('the track record holds no name of a variable', () => {
  const text = readFileSync(join(afterSuiteWasSent(['EDITOR']), 'track-record.json'), 'utf8');
  expect(text).not.toContain('EDITOR');
});

it.each([
  { setting: 'if_lacking', node: ATTIC, isTrusted: true },
  { setting: 'if_lacking', node: TOWER, isTrusted: false },
  { setting: true, node: ATTIC, isTrusted: false },
] as const)(
  'with second_try = $setting, and a pass of tower with other lockfiles, $node is trusted: $isTrusted',
  ({ setting, node, isTrusted }) => {
    expect(withPassedSuite(setting).trustsWithoutPass(SUITE, node)).toBe(isTrusted);
  },
);

it.each([
  { atStart: true, now: '"if_lacking"', isTrusted: true },
  { atStart: true, now: '"if_lackin', isTrusted: false },
  { atStart: 'exact', now: '"if_lacking"', isTrusted: false },
] as const)(
  'a daemon that began with second_try = $atStart, and now finds $now, trusts without a pass: $isTrusted',
  ({ atStart, now, isTrusted }) => {
    const home = folder();
    const store = storeIn(home, atStart);
    writeFileSync(join(home, 'config.toml'), `[jobs]\nsecond_try = ${now}\n`);
    expect(store.trustsWithoutPass(SUITE, ATTIC)).toBe(isTrusted);
  },
);

const CHECK = lineSpec('make check', { cwd: '/' });
const CRAMPED = 'b'.repeat(52) as NodeId;

function afterFailureOnFullDisk(): TrackStore {
  const jobs = folder();
  const earlier = storeIn(jobs);
  earlier.notePass(CHECK, CRAMPED);
  earlier.noteFailureOnFullDisk(CHECK, CRAMPED, '');
  earlier.close();
  return storeIn(jobs);
}

it.each([{ nearlyFull: [CRAMPED] }, { nearlyFull: [] }])(
  'a node that has failed on a nearly full disk is left out only while that lasts: $nearlyFull',
  async ({ nearlyFull }) => {
    const leftOut = await afterFailureOnFullDisk().leftOutNodes(CHECK, nearlyFull);
    expect([...leftOut.keys()]).toEqual(nearlyFull);
  },
);

it('a failure on a nearly full disk voids no pass', () => {
  expect(afterFailureOnFullDisk().hasPassedOn(CHECK, CRAMPED)).toBe(true);
});

it('a failure on a nearly full disk is forgotten once the node passes the command', async () => {
  const store = afterFailureOnFullDisk();
  store.notePass(CHECK, CRAMPED);
  store.close();
  expect(await store.leftOutNodes(CHECK, [CRAMPED])).toEqual(new Map());
});

function unfitFor(store: TrackStore, text: string): NodeId[] {
  return [...store.nodesUnfitForFirstTry(lineChecksOf(commandOf(text).command)).keys()];
}

it.each([
  { line: 'make check', unfit: [] },
  { line: 'make check | tail', unfit: [] },
  { line: "sh -c 'make check | tail'", unfit: [TOWER, ATTIC] },
])('$line gets no first try where its code would be lost: $unfit', ({ line, unfit }) => {
  expect(unfitFor(storeIn(folder()), line)).toEqual(unfit);
});

const MOCK = commandOf('make mock');
const MOCK_ID = commandIdOf(PLACE, MOCK.command);
const WHY = 'it leaves processes running, which end on tower';

/** The folder `jobs` as 1.2.0 leaves it, with one mark and one pass. */
function leftByEarlierRelease(): string {
  const jobs = folder();
  const passed = [[commandIdOf(PLACE, CHECKS[0].command), [TOWER]]];
  const record = { passed, left_out: [], failing: [] };
  writeFileSync(join(jobs, 'track-record.json'), JSON.stringify(record));
  writeFileSync(join(jobs, 'marks.json'), JSON.stringify({ [MOCK_ID]: WHY }));
  return jobs;
}

it('a mark keeps its command here although it passes, also after a restart', () => {
  const jobs = folder();
  const earlier = storeIn(jobs);
  earlier.mark(MOCK, WHY);
  earlier.notePass(MOCK, TOWER);
  earlier.close();
  expect(storeIn(jobs).whyHere(MOCK)?.text).toContain(WHY);
});

it('the marks and passes of 1.2.0 still hold once the record has been written anew', () => {
  const jobs = leftByEarlierRelease();
  storeIn(jobs).noteFailureHere(CHECKS[1]);
  const later = storeIn(jobs);
  expect(later.whyHere(MOCK)?.text).toContain(WHY);
  expect(later.hasPassedOn(CHECKS[0], TOWER)).toBe(true);
});

it('a mark of 1.2.0 does not come back after `unmark` and a restart', () => {
  const jobs = leftByEarlierRelease();
  storeIn(jobs).unmark(MOCK_ID);
  expect(storeIn(jobs).whyHere(MOCK)).toBeNull();
});

it('`unmark` refuses an id that keeps no command from any node', () => {
  expect(() => storeIn(folder()).unmark(MOCK_ID)).toThrow('there is no such mark');
});

const buildOn = (node: NodeId) => ({ kind: 'build', node, name: node }) as const;
const testedIn = (key: string) => [{ key, signs: [], since_ms: 1 }];
const placesOfStates = (store: TrackStore): string[] =>
  store.statesElsewhere('/').map(({ key, node }) => `${key} on ${node}`);

it.each([
  { later: 'a build here', node: DESK, left: null, places: [] },
  { later: 'a build there without ctest', node: TOWER, left: [], places: [] },
  { later: 'such a build on a third node', node: ATTIC, left: [], places: ['dev on tower'] },
  {
    later: 'its like on a third node',
    node: ATTIC,
    left: testedIn('dev'),
    places: ['dev on attic'],
  },
])('a tested build on tower, and then $later, leave $places', ({ node, left, places }) => {
  const store = storeIn(folder());
  store.noteStates('/', buildOn(TOWER), testedIn('dev'));
  store.noteStates('/', buildOn(node), left);
  store.close();
  expect(placesOfStates(store)).toEqual(places);
});

it('the node with the newest build is still known after a restart', () => {
  const jobs = folder();
  const store = storeIn(jobs);
  store.noteStates('/', buildOn('a'.repeat(52) as NodeId), testedIn('dev'));
  store.close();
  expect(storeIn(jobs).statesElsewhere('/')).toEqual([expect.objectContaining({ key: 'dev' })]);
});

/** The record of 1.8.0 after a pass of `CHECK`, and a failure of `SUITE` that was the same here. */
function storeAfter180(): TrackStore {
  const jobs = folder();
  const idOf = (spec: Parameters<TrackStore['idOf']>[0]): string => storeIn(jobs).idOf(spec);
  const record = {
    passed: [[idOf(CHECK), [TOWER]]],
    left_out: [],
    failing: [],
    marks: [],
    sent: [],
    alike_failures: [[`${idOf(SUITE)} ${TOWER}`, { variables: [], secrets: [] }]],
  };
  writeFileSync(join(jobs, 'track-record.json'), JSON.stringify(record));
  return storeIn(jobs);
}

it('a record of 1.8.0 with an alike failure keeps its passes', () => {
  expect(storeAfter180().hasPassedOn(CHECK, TOWER)).toBe(true);
});

it('an alike failure of 1.8.0 earns its node no trust', () => {
  const store = storeAfter180();
  expect(store.hasPassedOn(SUITE, TOWER)).toBe(false);
  expect(store.hasPassedChecksOn(SUITE, TOWER)).toBe(false);
  expect(store.trustsWithoutPass(SUITE, TOWER)).toBe(false);
});

function afterPassedRepeatOfPart(): string {
  const jobs = folder();
  const store = storeIn(jobs);
  store.notePass(SUITE, TOWER);
  store.endTrust(PART, TOWER);
  store.close();
  return jobs;
}

it('the next daemon knows that a suite has lost its trust by the repeat of a part', () => {
  expect(storeIn(afterPassedRepeatOfPart()).hasPassedOn(SUITE, TOWER)).toBe(false);
});

it('a suite that has lost its trust by a repeat earns it again by a pass', () => {
  const store = storeIn(afterPassedRepeatOfPart());
  store.notePass(SUITE, TOWER);
  store.close();
  expect(store.hasPassedOn(SUITE, TOWER)).toBe(true);
});
