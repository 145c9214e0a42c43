// Turns the outcome of an attempt into the reason, exit code and error that a job's record shows.
import { constants } from 'node:os';
import { quoteWord } from '../../util/index.ts';
import type { AttemptFacts } from '../rules/executor/attempt-records.ts';
import type { AttemptPlace } from '../rules/scheduling/origin-job.ts';
import type { JobReason } from '../../protocol/result-fields.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import type { Command } from '../../protocol/job-spec.ts';
import type { Outcome } from '../../protocol/jobs.ts';
import { NO_RECORD } from '../rules/run-object.ts';
import type { ThisNode } from '../../mesh/index.ts';

const TIMEOUT_CODE = 124;
export const CANCELLED_CODE = 130;

export interface JobEnd {
  readonly reason: JobReason;
  readonly returnCode: number | null;
  readonly signal: string | null;
  readonly error?: { readonly code: string; readonly message: string };
}

export const shownCommand = (command: Command): string =>
  command.kind === 'line' ? command.line : command.argv.map(quoteWord).join(' ');

export function endOfOutcome(outcome: Outcome, place: Pick<AttemptPlace, 'name'>): JobEnd {
  switch (outcome.kind) {
    case 'exited':
      return { reason: 'exited', returnCode: outcome.code, signal: null };
    case 'signaled':
      return {
        reason: 'signaled',
        returnCode: exitCodeOfSignal(outcome.signal),
        signal: outcome.signal,
      };
    case 'timeout':
      return { reason: 'timeout', returnCode: TIMEOUT_CODE, signal: outcome.signal };
    case 'cancelled':
      return { reason: 'cancelled', returnCode: CANCELLED_CODE, signal: outcome.signal };
    case 'spawn_failed': {
      const message = `${place.name} could not start the command: ${outcome.message}`;
      return {
        reason: 'refused',
        returnCode: null,
        signal: null,
        error: { code: 'spawn_failed', message },
      };
    }
    case 'unknown': {
      const message = `${outcome.message} on ${place.name}: the command may have run, wholly or in part`;
      return {
        reason: 'unknown',
        returnCode: null,
        signal: null,
        error: { code: 'unknown_outcome', message },
      };
    }
  }
}

function exitCodeOfSignal(signal: string): number | null {
  const numbers: Readonly<Record<string, number>> = constants.signals;
  const number = numbers[signal];
  return number === undefined ? null : 128 + number;
}

/**
 * Builds job records from what the executor knows. The origin's records are more complete, and are
 * preferred.
 */
export function recordsOfAttempts(attempts: readonly AttemptFacts[], node: ThisNode): JobRecord[] {
  // A later attempt of a job replaces the earlier one.
  const newest = new Map(attempts.map((attempt) => [attempt.job, attempt]));
  return [...newest.values()].map((attempt) => recordOf(attempt, node));
}

function recordOf(newest: AttemptFacts, node: ThisNode): JobRecord {
  const result = newest.end?.result ?? null;
  const facts = node.facts();
  const wait = result === null ? node.launcher.whyWaiting(newest) : undefined;
  const end = result === null ? null : endOfOutcome(result.outcome, { name: facts.name });
  return {
    job: newest.job,
    origin_id: newest.from,
    origin: node.nameIfKnown(newest.from),
    command: newest.command,
    background: newest.isBackground,
    submitted_ms: newest.startedAtMs,
    ...NO_RECORD,
    finished_ms: newest.end?.atMs ?? null,
    state: newest.end === null ? 'running' : 'finished',
    detail: newest.end === null ? `runs on ${facts.name}` : `ended on ${facts.name}`,
    return_code: end?.returnCode ?? null,
    signal: end?.signal ?? null,
    reason: end?.reason ?? null,
    error: end?.error ?? null,
    notices: ['as its executor knows it: its origin cannot be asked'],
    executed_on: facts.name,
    executed_on_id: node.self(),
    os: facts.os,
    arch: facts.arch,
    attempt: newest.attempt,
    attempts: newest.attempt,
    cwd: newest.cwd,
    stdout_bytes: result?.stdout_bytes ?? 0,
    stderr_bytes: result?.stderr_bytes ?? 0,
    truncated: result?.truncated ?? false,
    duration_ms: result?.duration_ms ?? 0,
    mesh: newest.mesh,
    ...(wait === undefined ? {} : { cluster_wait: wait }),
  };
}
