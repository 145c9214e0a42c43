import { constants } from 'node:os';
import { convertProcessSignalToExitCode } from 'node:util';
import { type ErrorCode, quoteWord } from '../../util/index.ts';
import type { AttemptPlace } from '../rules/scheduling/origin-job.ts';
import type { JobReason } from '../../protocol/jobs/result-fields.ts';
import type { JobError } from '../../protocol/jobs/job-record.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import type { Outcome } from '../../protocol/jobs/jobs.ts';

const TIMEOUT_CODE = 124;
export const CANCELLED_CODE = 130;

export interface JobEnd {
  readonly reason: JobReason;
  readonly returnCode: number | null;
  readonly signal: string | null;
  readonly error?: JobError;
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
      return failedEnd('refused', 'spawn_failed', message);
    }
    case 'unknown': {
      const message = `${outcome.message} on ${place.name}: the command may have run, wholly or in part`;
      return failedEnd('unknown', 'unknown_outcome', message);
    }
  }
}

export function failedEnd(reason: JobReason, code: ErrorCode, message: string): JobEnd {
  return { reason, returnCode: null, signal: null, error: { code, message } };
}

/** A node of another system may name a signal that this one lacks. */
const exitCodeOfSignal = (signal: string): number | null =>
  Object.hasOwn(constants.signals, signal)
    ? convertProcessSignalToExitCode(signal as NodeJS.Signals)
    : null;
