import { MS_PER_SECOND, type NodeId } from '../../../util/index.ts';
import { committedSlots, freeSlots, hasSlotlessCapacity, usableMemoryIfShort, type Candidate } from './candidate.ts';
import type { JobHistory } from '../../../commands/rules/placement-request.ts';

/** Estimated finish time of a job on a node, and its parts. Names that end in S are seconds. */
export interface ScoreTerms {
  readonly finishS: number;
  /** Slots that the job could have there now; may be negative. At most 0 if the job has to wait for memory. */
  readonly slots: number;
  readonly usableMemoryBytes: number | null;
  readonly queueWaitS: number;
  readonly runS: number;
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

/** Assumptions about commands without earlier runs: the time on one idle core, and how many cores they can use. */
const PROFILES = {
  heavy: { durationS: 60, coresUsed: 4, parallelShare: 0.8 },
  other: { durationS: 10, coresUsed: 1, parallelShare: 0 },
  bound: { durationS: 10, coresUsed: 1, parallelShare: 0 },
  light: { durationS: 1, coresUsed: 1, parallelShare: 0 },
} as const;

/** Even on a fully busy node, the OS scheduler gives a new process some CPU time: at least this share is assumed. */
const IDLE_SHARE_MIN = 0.02;

/** How fast files are read, compressed and written. A link's measured speed is used instead if it is lower. */
const SYNC_BYTES_PER_S = 25e6;
/** The round trips of a job without files, in a project that the node has, and with files to send. */
const ROUND_TRIPS = { noFiles: 2, unchanged: 3, edited: 4 };
/** The time to scan an unchanged tree on the executor, before and after the command. */
const SYNC_SCAN_S = 0.3;

export function expectationOf(
  jobClass: keyof typeof PROFILES,
  coresHere: number,
  known: JobHistory,
  bytesTo: Expectation['bytesTo'] = null,
  memoryPeakBytes?: number,
): Expectation {
  const { durationS, parallelShare } = PROFILES[jobClass];
  const hereS = known.durationS ?? durationS / speedup(coresHere, parallelShare);
  const source = known.durationS === null ? 'class' : 'history';
  return { hereS, source, coresHere, slownessOf: known.slownessOf, bytesTo, memoryPeakBytes };
}

/**
 * Estimates when a job would end on a node: queue wait + duration / (speed × idle share) + sync + round trips. Each job
 * that the node has, or that we are sending it, takes its share of the idle cores. The speed comes from earlier runs,
 * or else from the number of cores by Amdahl's law (1967).
 */
export function scoreOf(jobClass: keyof typeof PROFILES, node: Candidate, expected: Expectation): ScoreTerms {
  const { coresUsed, parallelShare } = PROFILES[jobClass];
  const cores = node.facts.cores;
  const idleShare = Math.max(IDLE_SHARE_MIN, 1 - (node.load?.cpu_percent ?? 0) / 100);
  const contention = 1 + committedSlots(node) * Math.min(1, coresUsed / cores);
  const idleCores = (cores * idleShare) / contention;
  const known = expected.slownessOf(node.id);
  const slowness = known ?? speedup(expected.coresHere, parallelShare) / speedup(cores, parallelShare);
  const idleS = expected.hereS * slowness;
  const runS = (idleS * speedup(cores, parallelShare)) / speedup(idleCores, parallelShare);
  const usableMemoryBytes = usableMemoryIfShort(node, expected.memoryPeakBytes);
  const free = expected.slotless && hasSlotlessCapacity(node) ? Math.max(1, freeSlots(node)) : freeSlots(node);
  const slots = usableMemoryBytes === null ? free : Math.min(0, free);
  const queueWaitS = slots > 0 ? 0 : (idleS * (1 - slots)) / Math.max(1, node.facts.slots);
  const syncBytes = node.isSelf || expected.bytesTo === null ? null : expected.bytesTo(node.id);
  const { rttMs = 0, bytesPerS = SYNC_BYTES_PER_S } = node;
  const trips = ROUND_TRIPS[syncBytes === null ? 'noFiles' : syncBytes === 0 ? 'unchanged' : 'edited'];
  const rttS = (trips * rttMs) / MS_PER_SECOND;
  const syncS = syncBytes === null ? 0 : SYNC_SCAN_S + syncBytes / Math.min(bytesPerS, SYNC_BYTES_PER_S);
  const slownessSource = known === null ? 'cores' : 'history';
  const finishS = queueWaitS + runS + syncS + rttS;
  const terms = { queueWaitS, runS, syncS, syncBytes, rttS, slowness, slownessSource } as const;
  return { finishS, slots, usableMemoryBytes, ...terms };
}

/** The speed relative to one core. With less than one core the job gets just that part of it. */
function speedup(cores: number, parallelShare: number): number {
  return cores < 1 ? cores : 1 / (1 - parallelShare + parallelShare / cores);
}
