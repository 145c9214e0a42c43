// Builds the records of jobs from what their executor knows. The origin's records are more
// complete, so these are shown only if the origin can't be asked.
import type { ThisNode } from '../../mesh/index.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { AttemptFacts } from '../rules/executor/attempt-records.ts';
import { NO_RECORD } from '../rules/run-object.ts';
import { endOfOutcome } from './job-end.ts';

/** One record for each job. A later attempt of a job replaces the earlier one. */
export function recordsOfAttempts(attempts: readonly AttemptFacts[], node: ThisNode): JobRecord[] {
  const newest = new Map(attempts.map((attempt) => [attempt.job, attempt]));
  return [...newest.values()].map((attempt) =>
    attempt.end === null ? runningRecord(attempt, node) : endedRecord(attempt, attempt.end, node),
  );
}

function runningRecord(attempt: AttemptFacts, node: ThisNode): JobRecord {
  return {
    ...recordOfStart(attempt, node),
    state: 'running',
    detail: `runs on ${node.facts().name}`,
    cluster_wait: node.launcher.whyWaiting(attempt),
  };
}

function endedRecord(
  attempt: AttemptFacts,
  { atMs, result }: NonNullable<AttemptFacts['end']>,
  node: ThisNode,
): JobRecord {
  const { name } = node.facts();
  const { returnCode, signal, reason, error = null } = endOfOutcome(result.outcome, { name });
  return {
    ...recordOfStart(attempt, node),
    finished_ms: atMs,
    state: 'finished',
    detail: `ended on ${name}`,
    return_code: returnCode,
    signal,
    reason,
    error,
    stdout_bytes: result.stdout_bytes,
    stderr_bytes: result.stderr_bytes,
    truncated: result.truncated,
    duration_ms: result.duration_ms,
  };
}

function recordOfStart(attempt: AttemptFacts, node: ThisNode): JobRecord {
  const { name, os, arch } = node.facts();
  return {
    job: attempt.job,
    origin_id: attempt.from,
    origin: node.nameIfKnown(attempt.from),
    command: attempt.command,
    background: attempt.isBackground,
    submitted_ms: attempt.startedAtMs,
    ...NO_RECORD,
    notices: ['as its executor knows it: its origin cannot be asked'],
    executed_on: name,
    executed_on_id: node.self(),
    os,
    arch,
    attempt: attempt.attempt,
    attempts: attempt.attempt,
    cwd: attempt.cwd,
    mesh: attempt.mesh,
  };
}
