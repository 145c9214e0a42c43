import { type ErrorCode, hasCode, messageOf } from '../../util/index.ts';
import type { Steered, Steering } from '../../client/types.ts';
import { printError } from '../output/print.ts';

/**
 * These errors are not reported: the command has ended, or `fg` came before the command could be
 * stopped.
 */
const SILENT_CODES: readonly ErrorCode[] = ['job_finished', 'cancelled', 'lost'];

export type Steer = (steering: Steering) => Promise<Steered>;

/**
 * Sends a `steer` request, and prints `failure` if that fails while the job runs.
 * @returns null if it failed
 */
export async function steerOrWarn(
  steer: Steer,
  steering: Steering,
  failure: string,
): Promise<Steered | null> {
  try {
    return await steer(steering);
  } catch (error) {
    if (!hasCode(error, ...SILENT_CODES)) printError(`${failure}: ${messageOf(error)}`);
    return null;
  }
}
