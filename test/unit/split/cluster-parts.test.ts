import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { refusalReport, type RunReport } from '../../../src/client/run-reports.ts';
import type { ExplainReport, NodeReport } from '../../../src/client/types.ts';
import { PartFiles } from '../../../src/split/suites/parts/part-files.ts';
import type { PartRequest, StartedPart } from '../../../src/split/suites/parts/part-jobs.ts';
import { PartOutput } from '../../../src/split/suites/parts/part-output.ts';
import { Parts } from '../../../src/split/suites/parts/parts.ts';
import { suiteNodesOf } from '../../../src/split/suites/planning/suite-nodes.ts';
import { reportOfCases, type Suite } from '../../../src/split/suites/test-runner.ts';
import { makeJobId } from '../../../src/util/index.ts';
import { planPassingSuite, suiteNodeOf } from '../../fixtures/planned-suite.ts';

const SILENT = { write: () => undefined, announce: () => undefined, showProgress: () => undefined };
const IDS = Array.from({ length: 16 }, (_, at) => `f${at}`);
const UNIT_MS = 5000;
const WHOLE_MS = IDS.length * UNIT_MS;
const NEVER = 100 * WHOLE_MS;

const USUAL = {
  cores: 4,
  slots: 4,
  takenPercent: 0,
  jobCpus: 2,
  workers: Infinity,
  mayShare: true,
  cpus: null as number | null,
  unitMs: UNIT_MS,
};

/** The places for parts that this machine with one core and a cluster give the suite. */
function nodesOf(situation: Partial<typeof USUAL> = {}) {
  const { cores, slots, takenPercent, jobCpus, workers, unitMs, ...terms } = {
    ...USUAL,
    ...situation,
  };
  const candidates = [
    { id: 'here', name: 'here', slowness: 1, terms: {} },
    { id: 'hpc', name: 'hpc', slowness: 1, terms: {}, cluster_job_cpus: jobCpus },
  ] as unknown as ExplainReport['candidates'];
  const nodes = [
    { id: 'here', cores: 1 },
    { id: 'hpc', cores, slots, cpu_percent: takenPercent },
  ] as NodeReport[];
  const { suite, history } = planPassingSuite(IDS, [suiteNodeOf('here')], {
    costs_ms: IDS.map((id) => [id, unitMs]),
  });
  return suiteNodesOf(
    { candidates },
    { nodes, local_node: 'here' },
    { ...terms, history, suite: { ...suite, workers } },
  );
}

it.each([
  { claim: 'each CPU gets a part', situation: {}, widths: [1, 1, 1, 1] },
  { claim: 'few slots get larger parts', situation: { slots: 2 }, widths: [2, 2] },
  { claim: 'no part outgrows a machine', situation: { slots: 1 }, widths: [2] },
  {
    claim: 'parts stay small while it is busy',
    situation: { slots: 2, takenPercent: 50 },
    widths: [1, 1],
  },
  {
    claim: 'a serial suite gets no idle workers',
    situation: { slots: 2, workers: 1 },
    widths: [1, 1],
  },
  { claim: '`--cpus` holds for each part', situation: { cpus: 2 }, widths: [2, 2] },
  {
    claim: "parts that can't share a tree take turns",
    situation: { mayShare: false },
    widths: [2],
  },
  { claim: 'a short suite pays for few starts', situation: { unitMs: 300 }, widths: [2, 2] },
])('on a cluster, $claim', ({ situation, widths }) => {
  const places = nodesOf(situation).filter(({ isCluster }) => isCluster);
  expect(places.map(({ width }) => width)).toEqual(widths);
});

interface Cluster {
  /** No part begins there before this time. */
  readonly roomAtMs: number;
  /** How long it takes until the submitter learns that a part has begun. */
  readonly newsMs?: number;
  /** The units that fail there. */
  readonly fails?: readonly string[];
  /** The user has ruled this machine out. */
  readonly isOnlyNode?: boolean;
}

/** Runs the suite on a virtual clock. */
async function play(cluster: Cluster) {
  const { roomAtMs, newsMs = 0, fails = [], isOnlyNode } = cluster;
  const beganMs = performance.now();
  const begunUnits: string[] = [];
  const jobs = new Map<string, { hasBegun: boolean; cancel: () => void }>();
  const { error: _, ...blank } = refusalReport(new Error('none'), '/');

  const start = ({ what, text, spec }: PartRequest): StartedPart => {
    const output = new PartOutput(null);
    output.onEvent({ kind: 'accepted', job: what });
    output.onEvent({ kind: 'state', state: 'running', node: null, detail: '' });
    const ids = text.split(' ');
    const isThere = spec.cwd === 'hpc';
    const failed = isThere ? ids.filter((id) => fails.includes(id)) : [];
    vi.spyOn(output, 'files', 'get').mockReturnValue({
      ...output.files,
      report: () => failed.join(),
    });

    const ended = new Promise<RunReport>((end) => {
      const job = {
        hasBegun: false,
        cancel: () => (clearTimeout(waiting), end({ ...blank, reason: 'cancelled' })),
      };
      const begin = (): void => {
        job.hasBegun = true;
        begunUnits.push(...ids);
        setTimeout(() => void output.onStdout(Buffer.from(output.delimiter)), isThere ? newsMs : 0);
        const ms = ids.length * UNIT_MS;
        setTimeout(
          () => end({ ...blank, reason: 'exited', return_code: failed.length, duration_ms: ms }),
          ms,
        );
      };
      const waiting = setTimeout(begin, isThere ? beganMs + roomAtMs - performance.now() : 0);
      jobs.set(what, job);
    });
    return { output, ended };
  };
  const call = vi.fn().mockImplementation(async (method: string, { job }: { job: string }) => {
    if (method === 'cancel') return jobs.get(job)?.cancel();
    return { has_begun: jobs.get(job)?.hasBegun };
  });

  const nodes = nodesOf({ workers: 1 }).filter(({ isHere }) => !isHere || isOnlyNode !== true);
  const planned = planPassingSuite(IDS, nodes, {
    costs_ms: IDS.map((id) => [id, UNIT_MS]),
  });
  const read: Suite['read'] = (files, ids) => {
    const failed = files.report().split(',');
    const { cases } = planned.suite.read(files, ids);
    return reportOfCases(
      cases.map((one) => (failed.includes(one.unit) ? { ...one, status: 'failed' } : one)),
    );
  };
  const parts = new Parts({
    ...planned,
    suite: { ...planned.suite, partLine: (ids) => ids.join(' '), read },
    api: { call },
    jobs: { start, stop: () => Promise.resolve() },
    // A job's folder stands for its node.
    specOn: ({ name }) => ({ cwd: name }),
    streams: SILENT,
    files: null,
    mayRunInPlace: true,
    isIndependent: false,
  });

  const running = parts
    .run()
    .then((outcome) => ({ ...outcome, share: (performance.now() - beganMs) / WHOLE_MS }));
  await vi.advanceTimersByTimeAsync(2 * WHOLE_MS);
  return { ...(await running), begunUnits };
}

describe('a split run beside a cluster', () => {
  beforeEach(
    () => void vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout'] }),
  );
  afterEach(() => void vi.useRealTimers());

  it.each([
    { state: 'is idle', cluster: { roomAtMs: 0 }, shareMax: 0.27 },
    { state: 'has room after 30 s', cluster: { roomAtMs: 30_000 }, shareMax: 0.65 },
    { state: 'stays full', cluster: { roomAtMs: NEVER }, shareMax: 1.02 },
  ])(
    'a suite takes at most $shareMax of its time beside a cluster that $state',
    async ({ cluster, shareMax }) => {
      expect((await play(cluster)).share).toBeLessThanOrEqual(shareMax);
    },
  );

  it.each([10, 20, 30, 40, 50, 60, 70])(
    'each unit runs once if the cluster has room after %i s, and tells that late',
    async (seconds) => {
      const { begunUnits, counted } = await play({ roomAtMs: seconds * 1000 - 2000, newsMs: 4000 });

      const judged = counted.cases.map(({ unit }) => unit);
      expect({ begun: begunUnits.sort(), judged: judged.sort() }).toEqual({
        begun: IDS.toSorted(),
        judged: IDS.toSorted(),
      });
    },
  );

  it('one notice counts the units of all parts that have left the queue', async () => {
    expect((await play({ roomAtMs: NEVER })).notices).toEqual([
      'hpc dropped out, so its 8 units ran elsewhere: it was not ready in time',
    ]);
  });

  it('a failure beside other parts in the same tree does not count', async () => {
    const { counted } = await play({ roomAtMs: 0, fails: IDS });
    expect(counted.cases.map(({ status }) => status)).toEqual(IDS.map(() => 'passed'));
  });

  it('such a failure is no verdict either if this machine is ruled out', async () => {
    const { end } = await play({ roomAtMs: 0, fails: ['f3'], isOnlyNode: true });
    expect(end).toEqual({ kind: 'no verdict', why: expect.stringContaining('beside other parts') });
  });
});

it.each([
  { parts: 'two parts that share a tree', shared: [true, true], kind: 'shared tree' },
  { parts: 'a part here and the only one in a tree', shared: [false, true], kind: undefined },
])('a file that $parts have changed gives the dependence $kind', async ({ shared, kind }) => {
  const call = vi.fn().mockResolvedValue({ root: '/', clash: null, changedPath: 'out/a' });
  const files = await PartFiles.watch({ call }, '/', {} as never);
  const job = makeJobId(0, new Uint8Array(16));

  const parts = shared.map((isShared) => ({
    job,
    isShared,
    isRepeated: false,
    teardown: undefined,
  }));

  expect((await files?.findDependence(parts))?.kind).toBe(kind);
});
