import { timeShare } from '../../../commands/rules/core-use.ts';
import type { JobHistory, WorkspaceTerms } from '../../../commands/rules/placement-request.ts';
import { MS_PER_SECOND, type NodeId } from '../../../util/index.ts';
import type { CommandClass } from '../../../settings/rules/command-pattern.ts';
import {
  freeSlots,
  hasSlotlessCapacity,
  usableMemoryIfShort,
  type Candidate,
} from './candidate.ts';
import { busyThreadsOf, meanThreadsOf } from './run-load.ts';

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
  /** The part of `syncBytes` that the node copies from another work tree, and that crosses no link. */
  readonly siblingBytes: number;
  /** All round trips that the job waits for. */
  readonly rttS: number;
  /** How many times longer the job takes there than here, if both nodes are idle. */
  readonly slowness: number;
  /** The same for one core of each. */
  readonly coreSlowness: number;
  /** `cores`: only the number and the measured speed of its cores have told that. */
  readonly slownessSource: 'history' | 'cores';
}

export interface Expectation {
  /** The expected run time in seconds on this node, if it is idle. */
  readonly hereS: number;
  readonly source: 'history' | 'class';
  readonly coresHere: number;
  readonly history: JobHistory;
  readonly bytesTo: ((node: NodeId) => number) | null;
  readonly siblingCopyOn?: WorkspaceTerms['siblingCopyOn'] | undefined;
  readonly memoryPeakBytes: number | undefined;
  readonly reservesMemory?: boolean;
  readonly slotless?: true | undefined;
}

/** The seconds that a command without earlier runs is assumed to take on one idle core. */
const GUESSED_S: Readonly<Record<CommandClass, number>> = {
  heavy: 60,
  other: 10,
  bound: 10,
  light: 1,
};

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
  jobClass: CommandClass,
  coresHere: number,
  history: JobHistory,
  bytesTo: Expectation['bytesTo'] = null,
  memoryPeakBytes?: number,
): Expectation {
  const { durationS, ofKind, coreUse } = history;
  const hereS = durationS ?? ofKind?.usualS ?? GUESSED_S[jobClass] * timeShare(coreUse, coresHere);
  const source = durationS === null ? 'class' : 'history';
  return { hereS, source, coresHere, history, bytesTo, memoryPeakBytes };
}

/**
 * Estimates when a job would end on a node: queue wait + time on the idle node × load factor + sync
 * + round trips. The time on the idle node follows from the speed of its cores, and from their
 * number as far as the command uses them.
 */
export function scoreOf(node: Candidate, expected: Expectation): ScoreTerms {
  const { coreUse, coreSlownessOf } = expected.history;
  const { cores } = node.facts;
  const ofCore = coreSlownessOf(node.id);
  const idleShare = timeShare(coreUse, cores);
  const slowness = (ofCore.factor * idleShare) / timeShare(coreUse, expected.coresHere);
  // Jobs that we are sending there are not in the node's load yet. They are assumed to be like this
  // one.
  const comingThreads = node.inFlight * meanThreadsOf({ coreUse, cores });
  const loadFactor = timeShare(coreUse, cores, busyThreadsOf(node) + comingThreads) / idleShare;
  const runS = expected.hereS * slowness * loadFactor;

  const usableMemoryBytes = usableMemoryIfShort(node, expected.memoryPeakBytes);
  const free =
    expected.slotless && hasSlotlessCapacity(node) ? Math.max(1, freeSlots(node)) : freeSlots(node);
  const slots = usableMemoryBytes === null ? free : Math.min(0, free);
  const slotsLacking = 1 - slots;
  const queueWaitS = slots > 0 ? 0 : (runS * slotsLacking) / Math.max(1, node.facts.slots);

  const syncBytes = node.isSelf || expected.bytesTo === null ? null : expected.bytesTo(node.id);
  const rttS = (roundTripsFor(syncBytes) * (node.rttMs ?? 0)) / MS_PER_SECOND;
  const { syncS, siblingBytes } = syncTermsOf(node, syncBytes, expected);

  const slownessSource = ofCore.isCorrected ? 'history' : 'cores';
  const finishS = queueWaitS + runS + syncS + rttS;
  const terms = {
    queueWaitS,
    runS,
    loadFactor,
    syncS,
    siblingBytes,
    syncBytes,
    rttS,
    slowness,
    coreSlowness: ofCore.factor,
    slownessSource,
  } as const;
  return { finishS, slots, usableMemoryBytes, ...terms };
}

function syncTermsOf(
  { id, bytesPerS = SYNC_BYTES_PER_S }: Candidate,
  syncBytes: number | null,
  { siblingCopyOn }: Expectation,
): Pick<ScoreTerms, 'syncS' | 'siblingBytes'> {
  if (syncBytes === null) return { syncS: 0, siblingBytes: 0 };

  const copy = siblingCopyOn?.(id);
  const siblingBytes = Math.min(copy?.bytes ?? 0, syncBytes);
  const copyS = copy === undefined ? 0 : siblingBytes / copy.bytesPerS;
  const sendS = (syncBytes - siblingBytes) / Math.min(bytesPerS, SYNC_BYTES_PER_S);
  return { syncS: SYNC_SCAN_S + sendS + copyS, siblingBytes };
}

/** @param syncBytes null if no files are sent */
function roundTripsFor(syncBytes: number | null): number {
  if (syncBytes === null) return ROUND_TRIPS.noFiles;
  return syncBytes === 0 ? ROUND_TRIPS.unchanged : ROUND_TRIPS.edited;
}
