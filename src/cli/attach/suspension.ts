import { messageOf, type ErrorCode, hasCode } from '../../util/index.ts';
import { within } from '../../platform/pause.ts';
import type { Steered, Steering } from '../../client/types.ts';
import { printError } from '../output.ts';

/** How long this process waits to hear that the command has stopped. The daemon goes on trying without it. */
const STOP_MS_MAX = 500;
/** These errors are not reported: the command has ended, or `fg` came before the command could be stopped. */
const NOTHING_TO_TELL: readonly ErrorCode[] = ['job_finished', 'cancelled', 'lost'];

export type Steer = (steering: Steering) => Promise<Steered>;

/** Steers a job, and says so if that fails although the job runs. @returns null if it failed */
export async function steerOrTell(steer: Steer, steering: Steering, failure: string): Promise<Steered | null> {
  try {
    return await steer(steering);
  } catch (error) {
    if (!hasCode(error, ...NOTHING_TO_TELL)) printError(`${failure}: ${messageOf(error)}`);
    return null;
  }
}

/** Gives the terminal back to the user's shell when the job stops, and takes it again when the job continues. */
interface Lender {
  onStop(): void;
  onContinue(): void;
}

/** Implements Ctrl-Z: stops a job's command together with this process, and continues both after `fg` or `bg`. */
export class Suspension {
  readonly #steer: Steer;
  readonly #lender: Lender | null;
  #state: 'running' | 'stopping' | 'closed' = 'running';

  constructor(steer: Steer, lender: Lender | null) {
    this.#steer = steer;
    this.#lender = lender;
    process.on('SIGTSTP', this.#onSignal);
  }

  close(): void {
    this.#state = 'closed';
    process.off('SIGTSTP', this.#onSignal);
  }

  /** Called when Ctrl-Z went to the command's terminal as a key. Its node knows whether that stops the command. */
  async onKey(): Promise<void> {
    if (this.#state !== 'running') return;
    this.#state = 'stopping';
    const steered = await steerOrTell(this.#steer, { act: 'suspend' }, 'Ctrl-Z does not stop the command');
    // The terminal would have stopped a script that has called this process, too.
    this.#finish(steered?.stopped === true ? 0 : null, steered?.stopped === true);
  }

  readonly #onSignal = (): void => void this.#stopBoth();

  async #stopBoth(): Promise<void> {
    if (this.#state !== 'running') return;
    this.#state = 'stopping';
    // A script that has called this process has stopped already, so `fg` may come before this process stops.
    let target: number | null = process.pid;
    const onContinue = (): void => void (target = null);
    process.once('SIGCONT', onContinue);
    await within(steerOrTell(this.#steer, { act: 'stop' }, 'the command is not stopped'), STOP_MS_MAX);
    process.off('SIGCONT', onContinue);
    this.#finish(target, true);
  }

  /** @param target what to stop here: the id of a process, 0 for this process's group, or null for nothing */
  #finish(target: number | null, mayBeStopped: boolean): void {
    if (this.#state === 'closed') return;
    if (target !== null) {
      this.#lender?.onStop();
      process.off('SIGTSTP', this.#onSignal);
      // This returns after `fg` or `bg`, or at once if no shell with job control is above this process.
      process.kill(target, 'SIGTSTP');
      process.on('SIGTSTP', this.#onSignal);
    }
    this.#state = 'running';
    if (mayBeStopped) void steerOrTell(this.#steer, { act: 'continue' }, 'the command was not told to go on');
    if (target !== null) this.#lender?.onContinue();
  }
}
