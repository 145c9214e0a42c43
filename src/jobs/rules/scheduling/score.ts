import { MS_PER_SECOND, type NodeId } from '../../../util/index.ts';
import {
  committedSlots,
  freeSlots,
  hasSlotlessCapacity,
  usableMemoryIfShort,
  type Candidate,
} from './candidate.ts';
import type { JobHistory } from '../../../commands/rules/placement-request.ts';

/** Estimated finish time of a job on a node, and its parts. Names that end in S are seconds. */
export interface ScoreTerms {
  readonly finishS: number;
  /**
   * Slots that the job could have there now; may be negative. At most 0 if the job has to wait for
   * memory.
   */
  readonly slots: number;
  /** The memory that the job could have there, if that is too little; else null. */
  readonly usableMemoryBytes: number | null;
  readonly queueWaitS: number;
  readonly runS: number;
  /**
   * How many times longer the job takes under the load that the node has now than on the idle node;
   * at least 1.
   */
  readonly loadFactor: number;
  readonly syncS: number;
  readonly syncBytes: number | null;
  /** All round trips that the job waits for. */
  readonly rttS: number;
  /** How many times longer the job takes there than here, if both nodes are idle. */
  readonly slowness: number;
  readonly slownessSource: 'history' | 'cores';
}

/** What is expected of a job before it is known where it runs. */
export interface Expectation {
  /** The expected run time in seconds on this node, if it is idle. */
  readonly hereS: number;
  readonly source: 'history' | 'class';
  readonly coresHere: number;
  readonly slownessOf: (node: NodeId) => number | null;
  readonly bytesTo: ((node: NodeId) => number) | null;
  readonly memoryPeakBytes: number | undefined;
  readonly slotless?: true | undefined;
}

/**
 * Assumptions about commands without earlier runs: the time on one idle core, and how many cores
 * they can use.
 */
const PROFILES = {
  heavy: { durationS: 60, coresUsed: 4, parallelShare: 0.8 },
  other: { durationS: 10, coresUsed: 1, parallelShare: 0 },
  bound: { durationS: 10, coresUsed: 1, parallelShare: 0 },
  light: { durationS: 1, coresUsed: 1, parallelShare: 0 },
} as const;

/**
 * From this use of its processor on, threads wait for a node's cores, and only the load average
 * tells how many.
 */
const SATURATED_PERCENT = 90;
/**
 * A load average also counts threads that wait for a disk or are niced, so it is believed only up
 * to this.
 */
const THREADS_PER_CORE_MAX = 4;
const NO_OTHER_THREADS = 0;

/**
 * How fast files are read, compressed and written. A link's measured speed is used instead if it is
 * lower.
 */
const SYNC_BYTES_PER_S = 25e6;
/**
 * The round trips of a job without files, in a project that the node has, and with files to send.
 */
const ROUND_TRIPS = { noFiles: 2, unchanged: 3, edited: 4 };
/** The time to scan an unchanged tree on the executor, before and after the command. */
const SYNC_SCAN_S = 0.3;

export function expectationOf(
  jobClass: keyof typeof PROFILES,
  coresHere: number,
  history: JobHistory,
  bytesTo: Expectation['bytesTo'] = null,
  memoryPeakBytes?: number,
): Expectation {
  const { durationS, parallelShare } = PROFILES[jobClass];
  const hereS =
    history.durationS ?? durationS * timeShare(coresHere, NO_OTHER_THREADS, parallelShare);
  const source = history.durationS === null ? 'class' : 'history';
  return { hereS, source, coresHere, slownessOf: history.slownessOf, bytesTo, memoryPeakBytes };
}

/**
 * Estimates when a job would end on a node: queue wait + time on the idle node × load factor + sync
 * + round trips. The node's speed comes from earlier runs, or else from its number of cores. The
 * history divides each run's time by the load factor with which it was placed, so under the same
 * load the estimate is the time that the command took.
 */
export function scoreOf(
  jobClass: keyof typeof PROFILES,
  node: Candidate,
  expected: Expectation,
): ScoreTerms {
  const { coresUsed, parallelShare } = PROFILES[jobClass];
  const { cores } = node.facts;
  const idleShare = timeShare(cores, NO_OTHER_THREADS, parallelShare);
  const measuredSlowness = expected.slownessOf(node.id);
  const slowness =
    measuredSlowness ?? idleShare / timeShare(expected.coresHere, NO_OTHER_THREADS, parallelShare);
  const busyThreads = busyThreadsOf(node);
  const loadFactor = timeShare(cores, busyThreads, parallelShare) / idleShare;
  // Jobs that we are sending there are not in the node's load yet. They are assumed to be like this
  // one.
  const comingThreads = node.inFlight * Math.min(coresUsed, cores);
  const runS =
    (expected.hereS * slowness * timeShare(cores, busyThreads + comingThreads, parallelShare)) /
    idleShare;

  const usableMemoryBytes = usableMemoryIfShort(node, expected.memoryPeakBytes);
  const free =
    expected.slotless && hasSlotlessCapacity(node) ? Math.max(1, freeSlots(node)) : freeSlots(node);
  const slots = usableMemoryBytes === null ? free : Math.min(0, free);
  const slotsLacking = 1 - slots;
  const queueWaitS = slots > 0 ? 0 : (runS * slotsLacking) / Math.max(1, node.facts.slots);

  const syncBytes = node.isSelf || expected.bytesTo === null ? null : expected.bytesTo(node.id);
  const { rttMs = 0, bytesPerS = SYNC_BYTES_PER_S } = node;
  const rttS = (roundTripsFor(syncBytes) * rttMs) / MS_PER_SECOND;
  const syncS =
    syncBytes === null ? 0 : SYNC_SCAN_S + syncBytes / Math.min(bytesPerS, SYNC_BYTES_PER_S);

  const slownessSource = measuredSlowness === null ? 'cores' : 'history';
  const finishS = queueWaitS + runS + syncS + rttS;
  const terms = {
    queueWaitS,
    runS,
    loadFactor,
    syncS,
    syncBytes,
    rttS,
    slowness,
    slownessSource,
  } as const;
  return { finishS, slots, usableMemoryBytes, ...terms };
}

/**
 * How many threads want a core of the node. Its jobs are part of its measured load, so the two are
 * not added.
 */
function busyThreadsOf(node: Candidate): number {
  const { cores } = node.facts;
  const { cpu_percent: cpuPercent = 0, load_1m: loadAverage = 0 } = node.load ?? {};
  const jobs = committedSlots(node) - node.inFlight;
  if (cpuPercent >= SATURATED_PERCENT)
    return Math.min(Math.max(cores, jobs, loadAverage), THREADS_PER_CORE_MAX * cores);
  // A job that has just started is not measured yet.
  return Math.max((cores * cpuPercent) / 100, Math.min(jobs, cores));
}

/**
 * A job's time as a share of its time on one idle core. By Amdahl's law (1967), one part of it has
 * one thread, and the parallel part one for each core. If there are more threads than cores, the
 * system gives each the same time.
 */
function timeShare(cores: number, otherThreads: number, parallelShare: number): number {
  const timeWith = (threads: number): number =>
    Math.max(1, (threads + otherThreads) / cores) / threads;
  return (1 - parallelShare) * timeWith(1) + parallelShare * timeWith(Math.max(1, cores));
}

/** @param syncBytes null if no files are sent */
function roundTripsFor(syncBytes: number | null): number {
  if (syncBytes === null) return ROUND_TRIPS.noFiles;
  return syncBytes === 0 ? ROUND_TRIPS.unchanged : ROUND_TRIPS.edited;
}
