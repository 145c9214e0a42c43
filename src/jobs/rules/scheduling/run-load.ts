// What the load of a node shows while a job runs there: how much other work has slowed the job, and
// how many cores it has used. The job's own processes are not asked, since Gradle, Bazel and docker
// compute outside of them.
import { type CoreUse, threadsOn, timeShare } from '../../../commands/rules/core-use.ts';
import { CORES_MAX } from '../../../protocol/mesh/facts.ts';
import { type Candidate, committedSlots } from './candidate.ts';

export interface RunLoad {
  readonly cores: number;
  /** What placement has assumed. */
  readonly coreUse: CoreUse;
  /** The threads of other work when the job was placed. */
  readonly threadsBefore: number;
  /** The part of `threadsBefore` that was not of this origin's jobs. */
  readonly foreignThreads: number;
  /**
   * No other job was seen on the node, so a rise of its load is this job's. Never true of a cluster,
   * whose load counts the CPUs that anyone has reserved.
   */
  readonly isAlone: boolean;
  readonly samples: number;
  /** These three cover all samples but the first few, which measure the time before the job. */
  readonly otherThreadsSum: number;
  readonly busyCoresSum: number;
  readonly busyCoresMax: number;
}

/**
 * From this use of its processor on, threads wait for a node's cores, and only the load average
 * tells how many.
 */
const SATURATED_SHARE = 0.9;
/**
 * A load average also counts threads that wait for a disk or are niced, so it is believed only up
 * to this.
 */
const THREADS_PER_CORE_MAX = 4;
/** With fewer samples or free cores, or a smaller rise, the load tells nothing of a job's cores. */
const SAMPLES_MIN = 6;
const FREE_CORES_MIN = 2;
const RISE_CORES_MIN = 0.5;
/** A report of the load may cover a time that is this long ago. */
const LOAD_LAG_MS = 3000;
const LAGGING_SAMPLES = 2;

const busyCoresOf = ({ facts, load }: Candidate): number =>
  (facts.cores * (load?.cpu_percent ?? 0)) / 100;

export const isSaturated = (node: Candidate): boolean =>
  busyCoresOf(node) >= SATURATED_SHARE * node.facts.cores;

/**
 * How many threads want a core of the node. Its jobs are part of its measured load, so the two are
 * not added.
 */
export function busyThreadsOf(node: Candidate): number {
  const { cores } = node.facts;
  const ofJobs = Math.max(committedSlots(node) - node.inFlight, node.ownThreads);
  // A job that has just started is not measured yet.
  if (!isSaturated(node)) return Math.max(busyCoresOf(node), Math.min(ofJobs, cores));
  return Math.min(Math.max(cores, ofJobs, node.load?.load_1m ?? 0), THREADS_PER_CORE_MAX * cores);
}

/** How many threads the job is expected to have on average. */
export const meanThreadsOf = ({ coreUse, cores }: Pick<RunLoad, 'coreUse' | 'cores'>): number =>
  Math.max(1, Math.round(1 / timeShare(coreUse, cores)));

export function loadBeforeRun(node: Candidate, coreUse: CoreUse): RunLoad {
  const threadsBefore = busyThreadsOf(node);
  return {
    cores: node.facts.cores,
    coreUse,
    threadsBefore,
    foreignThreads: Math.max(0, threadsBefore - node.ownThreads),
    isAlone: committedSlots(node) === 0 && node.load?.cluster === undefined,
    samples: 0,
    otherThreadsSum: 0,
    busyCoresSum: 0,
    busyCoresMax: 0,
  };
}

/** @param node as it is while the job runs there */
export function withSample(run: RunLoad, node: Candidate): RunLoad {
  const counted = {
    ...run,
    samples: run.samples + 1,
    isAlone: run.isAlone && (node.load?.jobs_running ?? 0) <= 1,
  };
  if (run.samples < LAGGING_SAMPLES) return counted;

  const busyCores = busyCoresOf(node);
  const assumed = run.foreignThreads + node.ownThreads - meanThreadsOf(run);
  const atLeast = busyThreadsOf(node) - threadsOn(run.cores, run.coreUse);
  const atMost = isSaturated(node) ? Infinity : busyCores;
  return {
    ...counted,
    otherThreadsSum: run.otherThreadsSum + Math.min(Math.max(assumed, atLeast, 0), atMost),
    busyCoresSum: run.busyCoresSum + busyCores,
    busyCoresMax: Math.max(run.busyCoresMax, busyCores),
  };
}

/** The mean number of threads beside the job's. */
function otherThreadsOf(run: RunLoad): number {
  const { cores } = run;
  const samples = run.samples - LAGGING_SAMPLES;
  const use = coreUseSeen(run) ?? run.coreUse;
  // A job that uses more cores than was assumed would count its own threads as other work.
  const isWider = threadsOn(cores, use) > threadsOn(cores, run.coreUse);
  return isWider || samples <= 0 ? run.threadsBefore : run.otherThreadsSum / samples;
}

/** How many times longer the job has taken than it would have on the idle node. */
export function loadFactorOf(run: RunLoad): number {
  const use = coreUseSeen(run) ?? run.coreUse;
  return timeShare(use, run.cores, otherThreadsOf(run)) / timeShare(use, run.cores);
}

export interface EndedRun {
  readonly load: RunLoad;
  readonly atMs: number;
}

/** The node without what its last measurement still shows of a job that has ended. */
export function withoutEndedRun(node: Candidate, ended: EndedRun | undefined): Candidate {
  if (ended === undefined || node.load === null || node.loadAtMs > ended.atMs + LOAD_LAG_MS)
    return node;
  const run = ended.load;
  const hasRaisedLoad = run.busyCoresMax - run.threadsBefore >= RISE_CORES_MIN;
  // The load of a short job shows only after its end.
  const mayShowLate = run.samples >= LAGGING_SAMPLES && run.samples <= 2 * LAGGING_SAMPLES;
  if (!hasRaisedLoad && !mayShowLate) return node;

  const threads = Math.max(otherThreadsOf(run), node.ownThreads);
  const cpuPercent = Math.min(node.load.cpu_percent, (100 * threads) / node.facts.cores);
  return { ...node, load: { ...node.load, cpu_percent: cpuPercent } };
}

/** Null if the load does not show it. */
export function coreUseSeen(run: RunLoad): CoreUse | null {
  const { cores, threadsBefore, samples, busyCoresMax, coreUse } = run;
  const peak = busyCoresMax - threadsBefore;
  const isTelling = cores - threadsBefore >= FREE_CORES_MIN && peak >= RISE_CORES_MIN;
  if (!run.isAlone || samples < SAMPLES_MIN || !isTelling) return null;

  const threads = Math.max(1, Math.round(peak));
  const mean = Math.min(
    threads,
    Math.max(1, run.busyCoresSum / (samples - LAGGING_SAMPLES) - threadsBefore),
  );
  const parallelShare = threads === 1 ? 0 : (1 - 1 / mean) / (1 - 1 / threads);
  // Many test runners leave one core free, however many there are.
  const hasFilledNode = threads > 1 && busyCoresMax >= SATURATED_SHARE * (cores - 1);
  if (!hasFilledNode) return { parallelShare, threadsMax: threads };
  // A job that has filled this node may fill a larger one, unless its words have set a limit.
  return {
    parallelShare,
    threadsMax: coreUse.threadsMax >= threads ? coreUse.threadsMax : CORES_MAX,
  };
}
