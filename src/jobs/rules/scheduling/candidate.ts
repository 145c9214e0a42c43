import type { NodeId } from '../../../util/index.ts';
import type { Facts, Load } from '../../../protocol/mesh/facts.ts';
import { type Reason, SLOTLESS_MAX } from '../../../protocol/jobs/jobs.ts';
import type { LinkSpeed } from '../../../mesh/rules/link-meter.ts';

/** A node as it is known now. Placement gets one for every node, this one included. */
export interface NodeView extends LinkSpeed {
  readonly id: NodeId;
  readonly name: string;
  readonly isSelf: boolean;
  readonly facts: Facts;
  /** Null until the node's first load report. Until then the node is not a candidate. */
  readonly load: Load | null;
  /** When `load` was received, on this node's monotonic clock; for this node itself: now. */
  readonly loadAtMs: number;
  readonly state: 'alive' | 'suspect' | 'dead' | 'left';
  /** Whether a link for jobs is up; always true for this node itself. */
  readonly reachable: boolean;
  /**
   * Since when all its known addresses have refused connections, which means that its daemon is
   * down. Else absent.
   */
  readonly refusedSinceMs?: number;
  /** The node's daemon closed the last link because it was told to stop. */
  readonly stopped?: true;
  /** It was told so by `down`, and not by a signal, as at a reboot. */
  readonly isDownOnRequest?: boolean;
  /** The node's daemon closed the last link to make way for another, which is not overdue yet. */
  readonly restarting?: true;
  /**
   * Set if the node has another protocol: which of the two to upgrade, as a phrase to follow its
   * name.
   */
  readonly mismatch?: string;
  /**
   * Set if its identity, or this node's, is on two machines, so that a job could go to the wrong
   * one: the reason, as a phrase to follow its name.
   */
  readonly barred?: string;
  /** Whether commands on that node see a project at the same path as on this node. */
  readonly ownPaths: boolean;
  /** Whether the roles allow this node to submit jobs, and that node to run them. */
  readonly acceptsOurs: boolean;
  readonly mayUndrain?: true;
}

/**
 * A member of which this node has no record: it has been silent since this node started, or its
 * record has expired.
 */
export type UnseenMember = Pick<NodeView, 'id' | 'name' | 'mismatch' | 'barred'>;

export interface Candidate extends NodeView {
  /**
   * How many slot requests of this origin to the node are unanswered. The node's load can't show
   * them yet.
   */
  readonly inFlight: number;
  /** The threads that this origin's jobs on the node are expected to have. */
  readonly ownThreads: number;
}

export interface Rejection {
  readonly id: NodeId;
  readonly name: string;
  readonly reasons: readonly Reason[];
  /** Whether `--os any` alone would make the node a candidate. */
  readonly fitsWithAnyOs: boolean;
  /**
   * Whether the rejection is temporary: the node is only silent, out of reach or short of memory.
   */
  readonly isTemporary: boolean;
  /**
   * Present if `drain` is the only lasting obstacle, so that the node may take the job after
   * `undrain`.
   */
  readonly drained?: true;
}

export const isDrained = ({ isSelf, load }: NodeView): boolean =>
  !isSelf && load?.draining === true;

/** Slots taken as far as we know: running, leased, and our own reservations under way. */
export function committedSlots(node: Candidate): number {
  if (node.load === null) return node.inFlight;
  const { jobs_running: running, jobs_slotless: slotless = 0, slots_free: free } = node.load;
  return Math.max(running - slotless, node.facts.slots - free) + node.inFlight;
}

/** Whether the node would now accept one more job that needs no slot, as far as we know. */
export const hasSlotlessCapacity = ({ load, inFlight }: Candidate): boolean =>
  load?.jobs_slotless !== undefined && load.jobs_slotless + inFlight < SLOTLESS_MAX;

/**
 * The memory that the node has left for another command, if less than `neededBytes`; null if enough
 * or unknown.
 */
export function usableMemoryIfShort({ load }: Candidate, neededBytes = 0): number | null {
  const usableBytes = load?.memory_room_bytes;
  return usableBytes === undefined || usableBytes >= neededBytes ? null : usableBytes;
}

/** Free slots as far as we know; negative if we have requested more slots than are free. */
export function freeSlots(node: Candidate): number {
  return node.load === null ? 0 : Math.min(node.load.slots_free, node.facts.slots) - node.inFlight;
}
