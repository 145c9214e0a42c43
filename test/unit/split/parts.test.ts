import { afterEach, expect, it, vi } from 'vitest';
import { refusalReport, type RunReport } from '../../../src/client/run-reports.ts';
import { KnownHere } from '../../../src/split/suites/known-here.ts';
import type { Node } from '../../../src/split/suites/lanes.ts';
import {
  PartOutput,
  type PartRequest,
  type StartedPart,
} from '../../../src/split/suites/part-jobs.ts';
import { Parts } from '../../../src/split/suites/parts.ts';
import { planOf } from '../../../src/split/suites/plan.ts';
import { reportOfCases, type Suite } from '../../../src/split/suites/test-runner.ts';
import { UnitTries } from '../../../src/split/suites/unit-tries.ts';
import { thorough } from '../../fixtures/soak.ts';

const HISTORY = { costs_ms: [], speeds: {}, failed: [], longest_ms: 0, seen_here: [] };
const CALL = { program: [], args: [], cwd: '/', env: {} };
const STREAMS = {
  write: () => undefined,
  announce: () => undefined,
  showProgress: () => undefined,
};
const WAIT_MS = 60_000;

const nodeOf = (name: string): Node => {
  const ready = {
    width: 1,
    expected: 1,
    isSpeedMeasured: false,
    readyMs: 0,
    lackedBuilds: [],
    part: null,
    done: [],
  };
  return { id: name, name, isHere: name === 'here', ...ready };
};

const suiteOf = (ids: readonly string[]): Suite => ({
  noun: 'unit',
  units: ids.map((id) => ({ id })),
  isParallel: false,
  settings: '',
  partLine: () => '',
  read: (_, given) =>
    reportOfCases(
      given.map((unit) => ({ unit, file: unit, name: 't', status: 'passed', ms: 1, message: '' })),
    ),
});

function passedRun(): RunReport {
  const { error: _, ...run } = refusalReport(new Error('none'), '/');
  return { ...run, reason: 'exited', return_code: 0, duration_ms: 1000 };
}

/**
 * Runs a suite on two nodes whose parts pass. Those of `slowNode` wait WAIT_MS for a slot, or until
 * they are cancelled.
 */
async function runOnTwoNodes(suite: Suite, slowNode: string | null) {
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout'] });
  const cancellers = new Map<string, () => void>();
  const start = ({ what, spec }: PartRequest): StartedPart => {
    const output = new PartOutput(null);
    output.job = what;
    const ended = new Promise<RunReport>((resolve) => {
      setTimeout(() => resolve(passedRun()), spec.cwd === slowNode ? WAIT_MS : 0);
      cancellers.set(what, () => resolve({ ...passedRun(), reason: 'cancelled' }));
    });
    return { output, ended };
  };
  const call = vi
    .fn()
    .mockImplementation(async (_, { job }: { job: string }) => cancellers.get(job)?.());
  const known = new KnownHere(CALL, suite, HISTORY, null);
  const tries = new UnitTries(undefined, null);
  const nodes = [nodeOf('here'), nodeOf('there')];
  const plan = planOf({
    suite,
    cwd: '/',
    nodes,
    history: HISTORY,
    known,
    tries,
    listingMs: 0,
    holdsLock: false,
    route: '',
  });
  const jobs = { start, stop: () => Promise.resolve() };
  const specOn = ({ name }: Node) => ({ cwd: name });
  const parts = new Parts({
    api: { call },
    jobs,
    suite,
    plan,
    known,
    tries,
    streams: STREAMS,
    files: null,
    isIndependent: false,
    specOn,
  });
  const ended = parts.run();
  await vi.advanceTimersByTimeAsync(2 * WAIT_MS);
  return { end: await ended, parts };
}

afterEach(() => void vi.useRealTimers());

it("a part that waits long for another node's slot runs here instead", async () => {
  const { end, parts } = await runOnTwoNodes(suiteOf(['a', 'b']), 'there');
  expect([end.kind, parts.cases.map(({ node }) => node)]).toEqual(['judged', ['here', 'here']]);
});

it('a part that waits long for its slot here, as behind other packages, does not make its call run whole', async () => {
  const { end, parts } = await runOnTwoNodes(suiteOf(['a', 'b']), 'here');
  expect([end.kind, parts.cases.map(({ node }) => node)]).toEqual(['judged', ['there', 'here']]);
});

it.runIf(thorough)(
  'each of 5,000 files with the same name is planned into exactly one part',
  async () => {
    const ids = Array.from({ length: 5000 }, (_, at) => `packages/p${at}/index.test.ts`);
    const { end, parts } = await runOnTwoNodes(suiteOf(ids), null);
    expect([end.kind, parts.cases.map(({ unit }) => unit).toSorted()]).toEqual([
      'judged',
      ids.toSorted(),
    ]);
  },
);
