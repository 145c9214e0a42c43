// Which projects are yet to be sent ahead, and to which node. A copy stays here until it has
// arrived or failed, so one that has given way needs no further command to go on.
import {
  HOUR_MS,
  MS_PER_SECOND,
  type NodeId,
  RecentMap,
  type Result,
} from '../../../util/index.ts';
import { nowMs } from '../../../platform/machine-loop.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { LeaseKey } from '../../rules/sync-events.ts';
import type { JobProject } from '../job-project.ts';
import { TREES_MAX } from '../round-records.ts';

/** After a failure, a node gets no try of the project for this long. Each further one multiplies it. */
export const FIRST_WAIT_MS = 60 * MS_PER_SECOND;
export const WAIT_FACTOR = 4;
/** After this long, the task for which a copy was wanted is likely to be over. */
export const WANTED_MS_MAX = HOUR_MS;
const WANTED_MAX = 16;

export interface CopyLease {
  readonly key: LeaseKey;
  readonly release: () => void;
}

/** A node that is likely to get the project's next command. */
export interface CopyTarget {
  readonly node: NodeId;
  readonly name: string;
  /** The error says why the node grants none. */
  readonly requestLease: (signal: AbortSignal) => Promise<Result<CopyLease, string>>;
}

export interface WantedCopy extends CopyTarget {
  /** The command whose files are sent. */
  readonly spec: JobSpec;
  readonly scanned: JobProject;
  /** By the monotonic clock. */
  readonly wantedAtMs: number;
}

/** When a project may be sent to a node again, by the monotonic clock. */
interface Wait {
  readonly lastsMs: number;
  readonly untilMs: number;
}

export class WantedCopies {
  /** By the project's key, since a project is sent to one node. */
  readonly #wanted = new RecentMap<string, WantedCopy>(WANTED_MAX);
  readonly #waits = new RecentMap<string, Wait>(TREES_MAX);

  /** Adds the first of these copies of one project that need not wait after a failure, if any. */
  addOneOf(copies: readonly WantedCopy[]): void {
    const copy = copies.find((one) => !this.#hasToWait(one));
    if (copy !== undefined) this.#wanted.set(copy.scanned.project.key, copy);
  }

  /** The copies that are still wanted, the oldest first. */
  current(): WantedCopy[] {
    for (const copy of this.#wanted.values())
      if (this.#hasToWait(copy) || nowMs() - copy.wantedAtMs >= WANTED_MS_MAX) this.#remove(copy);
    return [...this.#wanted.values()];
  }

  noteArrived(copy: WantedCopy): void {
    this.#remove(copy);
    this.#waits.delete(waitKeyOf(copy));
  }

  noteFailed(copy: WantedCopy): void {
    this.#remove(copy);
    const earlier = this.#waits.get(waitKeyOf(copy));
    const lastsMs = earlier === undefined ? FIRST_WAIT_MS : earlier.lastsMs * WAIT_FACTOR;
    this.#waits.set(waitKeyOf(copy), { lastsMs, untilMs: nowMs() + lastsMs });
  }

  /** A copy that has replaced this one meanwhile stays, since the project may have more files now. */
  #remove(copy: WantedCopy): void {
    const { key } = copy.scanned.project;
    if (this.#wanted.get(key) === copy) this.#wanted.delete(key);
  }

  #hasToWait(copy: WantedCopy): boolean {
    return (this.#waits.get(waitKeyOf(copy))?.untilMs ?? 0) > nowMs();
  }
}

const waitKeyOf = ({ scanned, node }: WantedCopy): string => `${scanned.project.key} ${node}`;
