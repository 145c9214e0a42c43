import { errorCodeOf, messageOf, stackOf, systemCodeOf } from '../../util/index.ts';
import { refusalReport } from '../../client/run-reports.ts';
import { EXIT_MESHWORK } from './exit-code.ts';
import { outputError, printError, printJson } from '../output/print.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';

/**
 * Reports why nothing was run. With `--json` that is a run object, too, so that scripts read a
 * single shape.
 */
export function reportRefusal(error: unknown, json: boolean, cwd: string): number {
  if (json) printJson(refusalReport(error, cwd));
  const printsErrorAsJson = false;
  return reportFailure(error, printsErrorAsJson);
}

/**
 * Every failure of meshwork itself ends here: its message on stderr (and JSON on stdout with
 * `--json`), exit 125.
 */
export function reportFailure(error: unknown, json: boolean): number {
  const code = errorCodeOf(error);
  const message = messageOf(error);
  if (json) printJson({ error: { code, message } });
  printError(`${message} [${code}]`);
  if (code === 'internal' && process.env['MESHWORK_DEBUG'] === '1')
    printError(stackOf(firstCauseOf(error)));
  return EXIT_MESHWORK;
}

const firstCauseOf = (error: unknown): unknown =>
  error instanceof Error && error.cause instanceof Error ? firstCauseOf(error.cause) : error;

/** @returns the exit code; null if all was written */
export function reportOutputError(): number | null {
  const fault = outputError();
  if (fault === null) return null;
  printError(`part of the output could not be written here: ${fault} [io]`);
  return EXIT_MESHWORK;
}

/**
 * For a command that prints a job's output: the exit code if that output can't be written. Throws
 * other errors.
 */
export function outputExitCode(error: unknown): number {
  // The reader has gone, as in `logs … | head`. Other faults of stdout are reported when the
  // process ends.
  if (systemCodeOf(error) === 'EPIPE' || outputError() !== null) return signalExitCode('SIGPIPE');
  throw error;
}
