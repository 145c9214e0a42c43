import type { ClientEnvironment, JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { OpenEntry, OriginEntry, PlaceEntry } from '../../../protocol/jobs/journal-entries.ts';
import type { JobId } from '../../../util/index.ts';
import type {
  AttemptPlace,
  JobTerms,
  RestoredJob,
  Submission,
  UnresolvedAttempt,
} from '../../rules/scheduling/origin-job.ts';
import { placementOfSecondTry } from '../../verdict/two-tries.ts';
import type { UnresolvedEntry } from './job-store-state.ts';

const STORED_ROUTE_CHARS_MAX = 8192;

/** The job that a client runs inside of, and the depth of the jobs that the client submits. */
export interface ParentJob {
  readonly job: JobId;
  readonly depth: number;
}

export function openEntryOf(
  job: JobId,
  spec: JobSpec,
  parent: ParentJob | null,
  submittedMs: number,
): OpenEntry {
  return {
    e: 'open',
    job,
    attempt: 1,
    submitted_ms: submittedMs,
    spec,
    parent: parent?.job ?? null,
    nesting: parent?.depth ?? 0,
    place: null,
    queue_ms: 0,
    reruns: [],
    avoided: [],
    lost_at: null,
    notices: [],
    cancel_asked: false,
    stdin_bytes: null,
    stdout_before: 0,
    stderr_before: 0,
  };
}

export function placeEntryOf(place: AttemptPlace): PlaceEntry {
  const { node, name, lease, instance, cwd, route, tools, syncMs } = place;
  return {
    node,
    name,
    lease,
    instance,
    cwd,
    route: route.slice(0, STORED_ROUTE_CHARS_MAX),
    tools,
    sync_ms: syncMs,
  };
}

/**
 * Restores a place from the journal. `reservedAtMs` is 0, since it was a time on an earlier
 * daemon's clock.
 */
export const placeOf = ({ sync_ms: syncMs, ...entry }: PlaceEntry): AttemptPlace => ({
  ...entry,
  reservedAtMs: 0,
  syncMs,
});

export const unresolvedOf = (entry: UnresolvedEntry): UnresolvedAttempt => ({
  ...entry,
  place: placeOf(entry.place),
});

export const termsOf = ({ spec, parent }: OpenEntry): JobTerms => ({
  retries: spec.retries,
  priority: spec.priority,
  submitter: spec.submitter,
  parent,
  timeoutMs: spec.timeout_ms,
  isOfBatch: spec.batch !== undefined,
  map: spec.of_map === true ? spec.batch : undefined,
});

export function restoredOf(entry: OpenEntry, prepared: Omit<Submission, 'terms'>): RestoredJob {
  const { place: placeOfRunningAttempt, lost_at: placeOfLostAttempt, failed_try: failed } = entry;
  const placement =
    failed === undefined ? prepared.placement : placementOfSecondTry(prepared.placement, failed);
  return {
    submission: { ...prepared, placement, terms: termsOf(entry) },
    attempt: entry.attempt,
    place: placeOfRunningAttempt && placeOf(placeOfRunningAttempt),
    cancelAsked: entry.cancel_asked,
    reruns: entry.reruns,
    avoided: entry.avoided,
    lostPlace: placeOfLostAttempt && placeOf(placeOfLostAttempt),
    queueMs: entry.queue_ms,
  };
}

export function backgroundEntryOf(job: JobId, environment: ClientEnvironment | null): OriginEntry {
  return { e: 'detached', job, ...(environment !== null && { environment }) };
}
