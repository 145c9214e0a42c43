// A job that submits another job waits for it. If both needed a slot, a full node would deadlock.
// So a parent lends its slot, cpus and memory to one nested job at a time.
import {
  type AttemptKey,
  attemptKey,
  attemptName,
  formatSize,
  type JobId,
  type NodeId,
  sumOf,
} from '../../../util/index.ts';
import type { Facts } from '../../../protocol/mesh/facts.ts';
import { NESTING_MAX } from '../../../protocol/jobs/job-spec.ts';
import type { JobReserve } from '../../../protocol/jobs/jobs.ts';
import type { AttemptOf, AttemptTable, GrantHolder } from './attempt-table.ts';
import type { Grant } from './executor-state.ts';
import type { MemoryUse } from './available-memory.ts';

interface Resources {
  readonly cpus: number;
  readonly memoryBytes: number;
}

const NOTHING: Resources = { cpus: 0, memoryBytes: 0 };

export const ownsSlot = ({ lender, slotless }: Grant): boolean =>
  lender === null && slotless !== true;

/**
 * Counts taken slots, cpus and memory. A nested job counts only with what it needs beyond its
 * parent's reservation.
 */
export class Reservations {
  readonly #table: AttemptTable;

  constructor(table: AttemptTable) {
    this.#table = table;
  }

  get slotsTaken(): number {
    return this.#table.grantHolders().filter(({ grant }) => ownsSlot(grant)).length;
  }

  get slotlessTaken(): number {
    return this.#table.grantHolders().filter(({ grant }) => grant.slotless).length;
  }

  slotsTakenByOthers(self: NodeId): number {
    return this.#table.grantHolders().filter(({ grant, from }) => ownsSlot(grant) && from !== self)
      .length;
  }

  /** Cores that the jobs in slots are assumed to use: one each, or what they reserved. */
  get coresInUse(): number {
    const inSlots = this.#table.all('running').filter(({ grant }) => ownsSlot(grant));
    return sumOf(inSlots, ({ grant }) => Math.max(1, grant.cpus));
  }

  /**
   * The cpus and memory that all attempts reserve. What a nested job borrows from its lender is
   * counted once.
   */
  get reserved(): Resources {
    const total = { cpus: 0, memoryBytes: 0 };
    for (const { grant } of this.#table.grantHolders()) {
      const borrowed = this.#borrowableFrom(grant.lender);
      total.cpus += Math.max(0, grant.cpus - borrowed.cpus);
      total.memoryBytes += Math.max(0, grant.memoryBytes - borrowed.memoryBytes);
    }
    return total;
  }

  memoryUses(memoryOf: (attempt: AttemptKey) => number): MemoryUse[] {
    return this.#table.grantHolders().map((attempt) => {
      const { memoryBytes, memoryPeakBytes = 0 } = attempt.grant;
      return { nowBytes: memoryOf(attempt), peakBytes: Math.max(memoryBytes, memoryPeakBytes) };
    });
  }

  /**
   * The parent's attempt, if it runs here and may lend its slot to the job. It lends to one job at
   * a time: `lent` means that it has lent its slot already, and gets it back when the borrower
   * ends.
   */
  lenderFor({ parent }: JobReserve, from: NodeId, self: NodeId): AttemptKey | 'lent' | null {
    const lender = parent === null ? undefined : this.#parentOf(parent, from, self);
    if (lender === undefined) return null;
    if (this.#borrowerOf(lender) !== undefined) return 'lent';
    return this.#lendersAbove(lender) >= NESTING_MAX ? null : attemptKey(lender);
  }

  /**
   * Describes which cpus or memory are missing, beyond what the job can borrow from `lender`; null
   * if none are.
   */
  shortage(reserve: JobReserve, lender: AttemptKey | null, facts: Facts): string | null {
    const { cpus, memory_bytes: memoryBytes } = reserve.requires;
    const { reserved } = this;
    const borrowed = this.#borrowableFrom(lender);
    const extraCpus = Math.max(0, (cpus ?? 0) - borrowed.cpus);
    if (extraCpus > 0 && reserved.cpus + extraCpus > facts.cores) {
      return `has ${facts.cores} cores, of which ${reserved.cpus} are reserved for other jobs; ${cpus} are required`;
    }
    const extraBytes = Math.max(0, (memoryBytes ?? 0) - borrowed.memoryBytes);
    if (extraBytes > 0 && reserved.memoryBytes + extraBytes > facts.memory_bytes) {
      const all = formatSize(facts.memory_bytes);
      const taken = formatSize(reserved.memoryBytes);
      return `has ${all} of memory, of which ${taken} are reserved for other jobs; ${formatSize(memoryBytes ?? 0)} are required`;
    }
    return null;
  }

  /**
   * Passes the slot of a lender that has ended to the job that borrowed it. If the lender had
   * borrowed that slot itself, the job now borrows it from the same ancestor.
   */
  onLenderEnded(lender: AttemptKey, lendersGrant: Grant): void {
    const borrower = this.#borrowerOf(lender);
    if (borrower !== undefined)
      this.#table.put({ ...borrower, grant: { ...borrower.grant, lender: lendersGrant.lender } });
  }

  /**
   * The parent's running attempt, if the parent is of the same origin or this node itself asks. If
   * the parent has no slot, its nearest ancestor with a slot takes its place, since that ancestor
   * waits for both jobs.
   */
  #parentOf(
    parent: JobId,
    from: NodeId,
    self: NodeId,
    depth = 1,
  ): AttemptOf<'running'> | undefined {
    const found = this.#table
      .all('running')
      .find((one) => one.job === parent && (one.from === from || from === self));
    if (found?.grant.slotless !== true) return found;
    const above = found.grant.parent;
    return above === null || depth >= NESTING_MAX
      ? undefined
      : this.#parentOf(above, found.from, self, depth + 1);
  }

  #borrowerOf(lender: AttemptKey): GrantHolder | undefined {
    const name = attemptName(lender);
    return this.#table
      .grantHolders()
      .find(({ grant }) => grant.lender !== null && attemptName(grant.lender) === name);
  }

  /**
   * Counts the lenders above the attempt, up to NESTING_MAX. The depth that an origin claims is not
   * trusted.
   */
  #lendersAbove(attempt: GrantHolder): number {
    let count = 0;
    for (let { lender } = attempt.grant; lender !== null && count < NESTING_MAX; count++) {
      const above = this.#table.get(lender);
      lender = above?.kind === 'running' ? above.grant.lender : null;
    }
    return count;
  }

  /**
   * What a borrower need not reserve again, because its lender has it, or the lender's own lender.
   */
  #borrowableFrom(lender: AttemptKey | null): Resources {
    const attempt = lender === null ? undefined : this.#table.get(lender);
    if (attempt?.kind !== 'running') return NOTHING;
    const { grant } = attempt;
    const above = this.#borrowableFrom(grant.lender);
    return {
      cpus: Math.max(grant.cpus, above.cpus),
      memoryBytes: Math.max(grant.memoryBytes, above.memoryBytes),
    };
  }
}

export function grantOf(reserve: JobReserve, lender: AttemptKey | null): Grant {
  const { cpus, memory_bytes: memoryBytes } = reserve.requires;
  const { parent, ancestors, locks, memory_peak_bytes: memoryPeakBytes } = reserve;
  return {
    cpus: cpus ?? 0,
    memoryBytes: memoryBytes ?? 0,
    memoryPeakBytes,
    parent,
    ancestors,
    locks,
    lender,
    standby: reserve.standby,
  };
}
