// A lease begins with `job.reserve`, and is used up by `job.start`. If the project's files are sent first (the request
// has `workspace`, and the job is "shipped"), the lease is renewed meanwhile, and is `ready` once they are in place.
import type { LeaseId, NodeId } from '../../../util/index.ts';
import type { JobMessageOf, Reason } from '../../../protocol/jobs.ts';
import { reasonOf } from '../../../protocol/refusal-reasons.ts';
import type { AttemptOf, AttemptTable } from './attempt-table.ts';
import type { Grant } from './executor-state.ts';
import type { LeaseKey } from '../../../sync/rules/sync-events.ts';

export const LEASE_TTL_MS = 10_000;

type Leased = AttemptOf<'leased'>;

/** Grants slots to attempts that are not started yet, for a limited time and for the checked command only. */
export class Leases {
  readonly #attempts: AttemptTable;
  readonly #newLeaseId: () => LeaseId;

  constructor(attempts: AttemptTable, newLeaseId: () => LeaseId) {
    this.#attempts = attempts;
    this.#newLeaseId = newLeaseId;
  }

  /** Leases a slot to the attempt for LEASE_TTL_MS. `Admission.decide` must have found one free. */
  grant(
    from: NodeId,
    reserve: JobMessageOf<'job.reserve'>,
    {
      cwd,
      isOtherDirectory = false,
      differs = [],
    }: Pick<Leased, 'cwd'> & Partial<Pick<Leased, 'isOtherDirectory' | 'differs'>>,
    grant: Grant,
    nowMs: number,
  ): Leased {
    const { job, attempt, workspace } = reserve;
    const times = { lease: this.#newLeaseId(), expiresAtMs: nowMs + LEASE_TTL_MS };
    const fresh = { ...times, isReady: !workspace, isRenewed: false };
    const leased = {
      kind: 'leased',
      job,
      attempt,
      from,
      reserve,
      cwd,
      isOtherDirectory,
      differs,
      grant,
      ...fresh,
    } as const;
    this.#attempts.put(leased);
    return leased;
  }

  /** The attempt with this lease; null if there is none or the lease has expired. */
  find(key: LeaseKey, nowMs: number): Leased | null {
    const known = this.#attempts.get(key);
    return known?.kind === 'leased' && known.lease === key.lease && known.expiresAtMs > nowMs ? known : null;
  }

  /** Like `find`, but only for a job whose files are sent. */
  findShipped(key: LeaseKey, nowMs: number): Leased | null {
    const leased = this.find(key, nowMs);
    return leased?.reserve.workspace === true ? leased : null;
  }

  obstacle({ reserve, from, isReady }: Leased, start: JobMessageOf<'job.start'>): Reason | null {
    if (this.#attempts.isRunningForOther(start.job, from)) return reasonOf('denied', 'runs that job for another node');
    if (JSON.stringify([start.spec.command, start.spec.group]) !== JSON.stringify([reserve.command, reserve.group])) {
      return reasonOf('denied', 'was asked for a slot for another command');
    }
    return isReady ? null : reasonOf('sync', "was told to start before the project's files were in place");
  }

  /** Prolongs the lease while files are sent. If it expires after that, this no longer counts against the origin. */
  renew(key: LeaseKey, leastMs: number, nowMs: number): void {
    const leased = this.findShipped(key, nowMs);
    if (leased !== null) this.#prolong({ ...leased, isRenewed: true }, leastMs, nowMs);
  }

  ready(key: LeaseKey, cwd: string, leastMs: number, nowMs: number): void {
    const leased = this.findShipped(key, nowMs);
    if (leased !== null) this.#prolong({ ...leased, cwd, isReady: true, isRenewed: true }, leastMs, nowMs);
  }

  #prolong(leased: Leased, leastMs: number, nowMs: number): void {
    this.#attempts.put({ ...leased, expiresAtMs: Math.max(leased.expiresAtMs, nowMs + leastMs) });
  }
}
