import { expect, it } from 'vitest';
import { coreUseOfClass, ONE_CORE } from '../../../../../src/commands/rules/core-use.ts';
import {
  coreUseSeen,
  loadBeforeRun,
  loadFactorOf,
  meanThreadsOf,
  withoutEndedRun,
  withSample,
} from '../../../../../src/jobs/rules/scheduling/run-load.ts';
import { CORES_MAX } from '../../../../../src/protocol/mesh/facts.ts';
import { candidate } from './nodes.ts';

const CORES = 8;

const nodeWith = (busyCores: number, jobs: number) =>
  candidate('a', {
    facts: { cores: CORES },
    load: {
      cpu_percent: (100 * Math.min(CORES, busyCores)) / CORES,
      load_1m: busyCores,
      jobs_running: jobs,
    },
  });

/** @param busyCores before the run, and then in each of its seconds */
function runWith(
  [before = 0, ...during]: number[],
  { jobs = 1, guess = coreUseOfClass('heavy') } = {},
) {
  const start = loadBeforeRun(nodeWith(before, 0), guess);
  return during.reduce(
    (run, busy) => withSample(run, { ...nodeWith(busy, jobs), ownThreads: meanThreadsOf(run) }),
    start,
  );
}

it.each([
  { run: 'has one thread', busy: [0, 0, 0, 1, 1, 1, 1], threads: 1 },
  { run: 'has one thread beside other work', busy: [3, 3, 3, 4, 4, 4, 4], threads: 1 },
  { run: 'has four threads', busy: [0, 0, 1, 4, 4, 4, 4], threads: 4 },
  { run: 'fills the node', busy: [0, 0, 1, 8, 8, 8, 8], threads: CORES_MAX },
  { run: 'leaves one core free, as jest does', busy: [0, 0, 1, 7, 7, 7, 7], threads: CORES_MAX },
  { run: 'is too short', busy: [0, 8, 8], threads: undefined },
  { run: 'does not raise the load', busy: [2, 2, 2, 2, 2, 2, 2], threads: undefined },
  { run: 'finds the node full', busy: [7, 7, 8, 8, 8, 8, 8], threads: undefined },
])('the load of a run that $run shows $threads threads', ({ busy, threads }) => {
  expect(coreUseSeen(runWith(busy))?.threadsMax).toBe(threads);
});

it('the load shows nothing of a run beside another job', () => {
  expect(coreUseSeen(runWith([0, 0, 1, 8, 8, 8, 8], { jobs: 2 }))).toBeNull();
});

it('the load of a cluster, which counts reserved CPUs, shows nothing of a run', () => {
  const start = loadBeforeRun(candidate('a', { load: { cluster: '', cpu_percent: 0 } }), ONE_CORE);
  const busy = candidate('a', { load: { cluster: '', cpu_percent: 50, jobs_running: 1 } });
  const run = Array.from({ length: 8 }, () => busy).reduce(withSample, start);
  expect(coreUseSeen(run)).toBeNull();
});

it('a run is not slowed by its own threads, although it was taken for one of a single thread', () => {
  expect(loadFactorOf(runWith([0, 0, 1, 8, 8, 8, 8], { guess: ONE_CORE }))).toBe(1);
});

it('a run is slowed by the jobs that have come after it', () => {
  expect(loadFactorOf(runWith([0, 0, 1, 16, 16, 16, 16], { guess: ONE_CORE, jobs: 3 }))).toBe(2);
});

it.each([
  { report: 'comes just after it', loadAtMs: 1000, percent: 25 },
  { report: 'comes later', loadAtMs: 5000, percent: 100 },
])('after a run, a report that $report counts as $percent % of CPU', ({ loadAtMs, percent }) => {
  const ended = { load: runWith([2, 2, 3, 8, 8, 8, 8]), atMs: 0 };
  expect(withoutEndedRun({ ...nodeWith(8, 0), loadAtMs }, ended).load?.cpu_percent).toBe(percent);
});
