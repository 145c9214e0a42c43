import { afterEach, describe, expect, it, vi } from 'vitest';
import { KnownHere, type UnitResult } from '../../../src/split/suites/known-here.ts';
import type { Suite, TestCase, Unit } from '../../../src/split/suites/test-runner.ts';
import type { CallHistory } from '../../../src/split/suites/suite-history.ts';
import { DAY_MS } from '../../../src/util/units.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
const UNIT: Unit = { id: 'a.test.js' };
const SUITE: Suite = {
  noun: 'file',
  units: [UNIT],
  isParallel: false,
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

function knownIn(
  cwd: string,
  seen: CallHistory['seen_here'] = [],
  env: Record<string, string> = {},
): KnownHere {
  const history = { costs_ms: [], speeds: {}, failed: [], longest_ms: 0, seen_here: seen };
  const variables = Object.keys(env).map((name) => ({ name, decision: null }));
  const secrets = { root: cwd, notices: [], files: [{ path: '.env', decision: null }], variables };
  return new KnownHere({ program: [], args: [], cwd, env }, SUITE, history, secrets);
}

/** A project in which the unit has run here once, and skipped a test. */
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
    ['a skip', WITH_SKIP, 'skipped tests'],
    ['a file that does not load', resultOf([caseOf('', 'failed')]), 'could not run them'],
    ['no test at all', resultOf([]), 'found fewer tests'],
    [
      'fewer tests than are listed',
      resultOf([caseOf('one', 'passed')], { unit: { ...UNIT, tests: 2 } }),
      'found fewer tests',
    ],
    [
      'other files',
      resultOf([], { unit: { ...UNIT, makeup: 'a b' }, makeup: 'a' }),
      'found other tests',
    ],
  ])("another node's result is in doubt if it has %s", (_, result, why) => {
    expect(knownIn(temporaryFolder()).whyInDoubt(result)).toBe(why);
  });

  it.each([
    ['a failed test', resultOf([caseOf('one', 'failed')])],
    ['a skip by a filter', resultOf([caseOf('one', 'skipped', { isSkippedEverywhere: true })])],
    ['a skip that the listing has, too', { ...WITH_SKIP, unit: { ...UNIT, skips: ['two'] } }],
  ])("another node's result counts if it has %s", (_, result) => {
    expect(knownIn(temporaryFolder()).whyInDoubt(result)).toBeNull();
  });

  it("another node's result counts if the same test was skipped here, but not with fewer tests than ran here", () => {
    const { cwd, seen } = afterRunHere();
    expect(knownIn(cwd, seen).whyInDoubt(WITH_SKIP)).toBeNull();
    expect(knownIn(cwd, seen).whyInDoubt(resultOf([caseOf('one', 'passed')]))).toBe(
      'found fewer tests',
    );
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
    vi.useFakeTimers({ now: Date.now() + 2 * DAY_MS });
    expect(knownIn(cwd, seen).hasOutdatedSkips(UNIT)).toBe(true);
  });
});

it('a test file that names a withheld variable runs here from the start', () => {
  const { cwd } = afterRunHere();
  expect(knownIn(cwd, [], { SHOP_API_KEY: 'k' }).needsThisMachine(UNIT)).toBe(true);
  expect(knownIn(cwd, [], { OTHER_KEY: 'k' }).needsThisMachine(UNIT)).toBe(false);
});
