// A lease begins with `job.reserve`, and is used up by `job.start`. If the project's files are sent
// first, the lease is renewed until they are in place.
import type { JobMessageOf, Reason } from '../../../protocol/jobs/jobs.ts';
import { predicateOf, reasonOf } from '../../../protocol/jobs/refusal-reasons.ts';
import type { AttemptOf, AttemptTable } from './attempt-table.ts';
import type { LeaseInput } from '../../../sync/rules/sync-events.ts';

export const LEASE_TTL_MS = 10_000;

type Leased = AttemptOf<'leased'>;

/**
 * Leases a slot for LEASE_TTL_MS, and for the checked command only. `Admission.decide` must have
 * found one free.
 */
export function newLease(
  checked: AttemptOf<'checking'>,
  offer: Pick<Leased, 'lease' | 'place' | 'grant'>,
  nowMs: number,
): Leased {
  const waitsForFiles = checked.reserve.workspace;
  return {
    ...checked,
    ...offer,
    kind: 'leased',
    expiresAtMs: nowMs + LEASE_TTL_MS,
    isReady: !waitsForFiles,
  };
}

export function renewedLease(
  leased: Leased,
  input: Extract<LeaseInput, { ttlMs: number }>,
  nowMs: number,
): Leased {
  const renewed = {
    ...leased,
    expiresAtMs: Math.max(leased.expiresAtMs, nowMs + input.ttlMs),
  };
  return input.kind === 'ready'
    ? { ...renewed, place: { ...leased.place, cwd: input.cwd }, isReady: true }
    : renewed;
}

export function startRefusal(
  start: JobMessageOf<'job.start'>,
  leased: Leased,
  attempts: AttemptTable,
): Reason | null {
  const { reserve, isReady } = leased;
  const runsForOtherOrigin = attempts
    .all('running')
    .some(({ job, from }) => job === start.job && from !== leased.from);
  if (runsForOtherOrigin) return reasonOf('denied', 'runs that job for another node');

  const isReservedCommand =
    JSON.stringify([start.spec.command, start.spec.group]) ===
    JSON.stringify([reserve.command, reserve.group]);
  if (!isReservedCommand) return reasonOf('denied', 'was asked for a slot for another command');

  return isReady
    ? null
    : predicateOf('sync', "was told to start before the project's files were in place");
}
