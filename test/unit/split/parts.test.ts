import { afterEach, expect, it, vi } from 'vitest';
import { refusalReport, type RunReport } from '../../../src/client/run-reports.ts';
import type { PartRequest, StartedPart } from '../../../src/split/suites/parts/part-jobs.ts';
import { PartOutput } from '../../../src/split/suites/parts/part-output.ts';
import { Parts } from '../../../src/split/suites/parts/parts.ts';
import { reportOfCases } from '../../../src/split/suites/test-runner.ts';
import { planPassingSuite, suiteNodeOf } from '../../fixtures/planned-suite.ts';
import { thorough } from '../../fixtures/soak.ts';

const SILENT = { write: () => undefined, announce: () => undefined, showProgress: () => undefined };
const WAIT_MS = 60_000;

function passedRun(): RunReport {
  const { error: _, ...run } = refusalReport(new Error('none'), '/');
  return { ...run, reason: 'exited', return_code: 0, duration_ms: 1000 };
}

/** Jobs that pass. Those of `slowNode` wait WAIT_MS for a slot, or until they are cancelled. */
function imitatedJobs(slowNode: string | null) {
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

  const cancel = async (method: string, { job }: { job: string }) =>
    method === 'cancel' ? cancellers.get(job)?.() : { has_begun: false };
  return {
    api: { call: vi.fn().mockImplementation(cancel) },
    jobs: { start, stop: () => Promise.resolve() },
    // A job's folder stands for its node.
    specOn: ({ name }: { readonly name: string }) => ({ cwd: name }),
  };
}

/** @returns how the parts have ended, and the unit and node of each result in their order */
async function runOnTwoNodes(ids: readonly string[], { slowNode }: { slowNode: string | null }) {
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout'] });
  const parts = new Parts({
    ...planPassingSuite(ids, [suiteNodeOf('here'), suiteNodeOf('there')]),
    ...imitatedJobs(slowNode),
    streams: SILENT,
    files: null,
    isIndependent: false,
    mayRunInPlace: true,
  });

  const running = parts.run();
  await vi.advanceTimersByTimeAsync(2 * WAIT_MS);
  const { end, counted } = await running;

  return {
    end: end.kind,
    units: counted.cases.map(({ unit }) => unit),
    nodes: counted.cases.map(({ node }) => node),
  };
}

afterEach(() => void vi.useRealTimers());

it("a part that waits long for another node's slot runs here instead", async () => {
  expect(await runOnTwoNodes(['a', 'b'], { slowNode: 'there' })).toMatchObject({
    end: 'judged',
    nodes: ['here', 'here'],
  });
});

it('a part that waits long for its slot here, as behind other packages, does not make its call run whole', async () => {
  expect(await runOnTwoNodes(['a', 'b'], { slowNode: 'here' })).toMatchObject({
    end: 'judged',
    nodes: ['there', 'here'],
  });
});

/** @returns what the parts print if the one of the other node fails, and then the one here is lost */
async function printedWhenDroppingOut(mayRunInPlace: boolean): Promise<string> {
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout'] });
  const planned = planPassingSuite(['a', 'b'], [suiteNodeOf('here'), suiteNodeOf('there')]);
  const failed = { name: 't', status: 'failed', ms: 1, message: '' } as const;
  const start = ({ spec }: PartRequest): StartedPart => {
    const output = new PartOutput(null);
    if (spec.cwd === 'here') {
      const lost: RunReport = { ...passedRun(), reason: 'lost', return_code: null };
      return { output, ended: new Promise((resolve) => setTimeout(resolve, WAIT_MS, lost)) };
    }
    void output.add('stdout', Buffer.from('a test has failed'));
    return { output, ended: Promise.resolve({ ...passedRun(), return_code: 1 }) };
  };

  let printed = '';
  const running = new Parts({
    ...planned,
    ...imitatedJobs(null),
    suite: {
      ...planned.suite,
      read: (_, ids) => reportOfCases(ids.map((unit) => ({ ...failed, unit, file: unit }))),
    },
    jobs: { start, stop: () => Promise.resolve() },
    streams: { ...SILENT, write: (_, bytes) => void (printed += Buffer.from(bytes).toString()) },
    files: null,
    isIndependent: false,
    mayRunInPlace,
  }).run();
  await vi.advanceTimersByTimeAsync(2 * WAIT_MS);
  await running;
  return printed;
}

it('if this node drops out, the parts leave it to the whole run to print the failures', async () => {
  expect(await printedWhenDroppingOut(true)).toBe('');
});

it('if this node drops out and no whole run can follow, the parts print their failures', async () => {
  expect(await printedWhenDroppingOut(false)).toBe('a test has failed');
});

it.runIf(thorough)(
  'each of 5,000 files with the same name is planned into exactly one part',
  async () => {
    const ids = Array.from({ length: 5000 }, (_, at) => `packages/p${at}/index.test.ts`);
    const { end, units } = await runOnTwoNodes(ids, { slowNode: null });
    expect({ end, units: units.toSorted() }).toEqual({ end: 'judged', units: ids.toSorted() });
  },
);
