import { afterEach, describe, expect, it, vi } from 'vitest';
import { KnownHere, type UnitResult } from '../../../src/split/suites/parts/known-here.ts';
import type { Suite, TestCase, Unit } from '../../../src/split/suites/test-runner.ts';
import type { CallHistory } from '../../../src/split/suites/call-history.ts';
import { DAY_MS } from '../../../src/util/units.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
const UNIT: Unit = { id: 'a.test.js' };
const SUITE: Suite = {
  noun: 'file',
  units: [UNIT],
  workers: 1,
  settings: '',
  partLine: () => '',
  read: () => ({ ran: new Map(), cases: [] }),
};

const caseOf = (
  name: string,
  status: TestCase['status'],
  more: Partial<TestCase> = {},
): TestCase => {
  return { unit: UNIT.id, file: UNIT.id, name, status, ms: 1, message: '', ...more };
};
const resultOf = (cases: readonly TestCase[], more: Partial<UnitResult> = {}): UnitResult => {
  return { unit: UNIT, cases, makeup: undefined, isCutShort: false, ...more };
};
const WITH_SKIP = resultOf([caseOf('one', 'passed'), caseOf('two', 'skipped')]);
const NO_HISTORY = { costs_ms: [], speeds: {}, failed: [], longest_ms: 0, seen_here: [] };

function knownIn(
  cwd: string,
  seen: CallHistory['seen_here'] = [],
  env: Record<string, string> = {},
): KnownHere {
  const history = { ...NO_HISTORY, seen_here: seen };
  const variables = Object.keys(env).map((name) => ({ name, decision: null }));
  const secrets = {
    root: cwd,
    notices: [],
    answers: [],
    files: [{ path: '.env', decision: null }],
    variables,
  };
  return new KnownHere({ program: [], args: [], cwd, env }, SUITE, history, secrets);
}

/** A project whose unit names SHOP_API_KEY. It has run here once, and skipped a test. */
function afterRunHere(): { cwd: string; seen: CallHistory['seen_here'] } {
  const cwd = temporaryFolder();
  writeTree(cwd, { [UNIT.id]: 'process.env.SHOP_API_KEY' });
  const known = knownIn(cwd);
  known.note(WITH_SKIP);
  return { cwd, seen: known.toStore([UNIT]) };
}

afterEach(() => void vi.useRealTimers());

describe("another node's result", () => {
  it.each([
    { has: 'a skip', result: WITH_SKIP, why: 'skipped tests' },
    {
      has: 'a file that does not load',
      result: resultOf([caseOf('', 'failed')]),
      why: 'could not run them',
    },
    { has: 'no test at all', result: resultOf([]), why: 'found fewer tests' },
    {
      has: 'fewer tests than are listed',
      result: resultOf([caseOf('one', 'passed')], { unit: { ...UNIT, tests: 2 } }),
      why: 'found fewer tests',
    },
    {
      has: 'other files',
      result: resultOf([], { unit: { ...UNIT, makeup: 'a b' }, makeup: 'a' }),
      why: 'found other tests',
    },
  ])("another node's result is in doubt if it has $has", ({ result, why }) => {
    expect(knownIn(temporaryFolder()).whyInDoubt(result)).toBe(why);
  });

  it.each([
    { has: 'a failed test', result: resultOf([caseOf('one', 'failed')]) },
    {
      has: 'a skip by a filter',
      result: resultOf([caseOf('one', 'skipped', { isSkippedEverywhere: true })]),
    },
    {
      has: 'a skip that the listing has, too',
      result: { ...WITH_SKIP, unit: { ...UNIT, skips: ['two'] } },
    },
  ])("another node's result counts if it has $has", ({ result }) => {
    expect(knownIn(temporaryFolder()).whyInDoubt(result)).toBeNull();
  });

  it("another node's result counts if the same test was skipped here", () => {
    const { cwd, seen } = afterRunHere();
    expect(knownIn(cwd, seen).whyInDoubt(WITH_SKIP)).toBeNull();
  });

  it("another node's result is in doubt if it has fewer tests than ran here", () => {
    const { cwd, seen } = afterRunHere();
    const withOneTest = resultOf([caseOf('one', 'passed')]);
    expect(knownIn(cwd, seen).whyInDoubt(withOneTest)).toBe('found fewer tests');
  });
});

describe('a skip that was seen here is no longer known', () => {
  it('a skip that was seen here is forgotten once a variable is set', () => {
    const { cwd, seen } = afterRunHere();
    expect(knownIn(cwd, seen, { OTHER_KEY: 'k' }).whyInDoubt(WITH_SKIP)).toBe('skipped tests');
  });

  it.each([UNIT.id, '.env'])(
    'a skip that was seen here is forgotten once %s has changed',
    (path) => {
      const { cwd, seen } = afterRunHere();
      writeTree(cwd, { [path]: 'new' });
      expect(knownIn(cwd, seen).hasOutdatedSkips(UNIT)).toBe(true);
    },
  );

  it('a skip that was seen here is forgotten after a day', () => {
    const { cwd, seen } = afterRunHere();
    vi.useFakeTimers({ now: Date.now() + DAY_MS + 60_000 });
    expect(knownIn(cwd, seen).hasOutdatedSkips(UNIT)).toBe(true);
  });
});

it('a test file that names a withheld variable runs here from the start', () => {
  const { cwd } = afterRunHere();
  expect(knownIn(cwd, [], { SHOP_API_KEY: 'k' }).needsThisMachine(UNIT)).toBe(true);
});

it.each([
  { decisions: ['send', 'send'], staysHere: false },
  { decisions: ['send', 'skip'], staysHere: true },
  { decisions: ['send', null], staysHere: true },
] as const)(
  'with the answers $decisions, a test file that names a secret stays here: $staysHere',
  ({ decisions, staysHere }) => {
    const { cwd } = afterRunHere();
    const known = new KnownHere({ program: [], args: [], cwd, env: {} }, SUITE, NO_HISTORY, {
      root: cwd,
      notices: [],
      files: [],
      variables: [{ name: 'SHOP_API_KEY', decision: null, by_answer: true }],
      answers: decisions.map((decision, at) => ({ node: `n${at}`, node_id: `${at}`, decision })),
    });
    expect(known.needsThisMachine(UNIT)).toBe(staysHere);
  },
);

it('a test file that names none of the withheld variables may run on any node', () => {
  const { cwd } = afterRunHere();
  expect(knownIn(cwd, [], { OTHER_KEY: 'k' }).needsThisMachine(UNIT)).toBe(false);
});
