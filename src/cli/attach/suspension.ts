import { waitUpTo } from '../../platform/pause.ts';
import { type Steer, steerOrWarn } from './steering.ts';

/**
 * How long this process waits for confirmation that the command has stopped. The daemon keeps
 * trying after that.
 */
const STOP_MS_MAX = 500;

/** As a target of `process.kill`, this means the group of this process. */
const OWN_GROUP = 0;

/**
 * Gives the terminal back to the user's shell when the job stops, and takes it again when the job
 * continues.
 */
interface Lender {
  onStop(): void;
  onContinue(): void;
}

/**
 * Implements Ctrl-Z: stops a job's command together with this process, and continues both after
 * `fg` or `bg`.
 */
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

  /**
   * Called after Ctrl-Z was typed to the job. Unlike `stop`, `suspend` does nothing if a program
   * uses that key.
   */
  async onKey(): Promise<void> {
    if (this.#state !== 'running') return;
    this.#state = 'stopping';
    const steered = await steerOrWarn(
      this.#steer,
      { act: 'suspend' },
      'Ctrl-Z does not stop the command',
    );

    // Stop the whole process group, as a terminal would, so that a calling script stops, too.
    const hasStopped = steered?.stopped === true;
    this.#finish(hasStopped ? OWN_GROUP : null, hasStopped);
  }

  readonly #onSignal = (): void => void this.#stopBoth();

  async #stopBoth(): Promise<void> {
    if (this.#state !== 'running') return;
    this.#state = 'stopping';

    // A script that has called this process has stopped already, so `fg` may come before this
    // process stops.
    let target: number | null = process.pid;
    const onContinue = (): void => void (target = null);
    process.once('SIGCONT', onContinue);
    await waitUpTo(
      steerOrWarn(this.#steer, { act: 'stop' }, 'the command is not stopped'),
      STOP_MS_MAX,
    );
    process.off('SIGCONT', onContinue);
    const commandMayBeStopped = true;
    this.#finish(target, commandMayBeStopped);
  }

  /**
   * Stops `target` until `fg` or `bg`, and then lets the job's command go on.
   * @param target what to stop here: the id of a process, OWN_GROUP, or null for nothing
   */
  #finish(target: number | null, commandMayBeStopped: boolean): void {
    if (this.#state === 'closed') return;
    if (target !== null) {
      this.#lender?.onStop();
      process.off('SIGTSTP', this.#onSignal);
      // This returns after `fg` or `bg`, or at once if no shell with job control is above this
      // process.
      process.kill(target, 'SIGTSTP');
      process.on('SIGTSTP', this.#onSignal);
    }

    this.#state = 'running';
    if (commandMayBeStopped)
      void steerOrWarn(this.#steer, { act: 'continue' }, 'the command was not told to go on');
    if (target !== null) this.#lender?.onContinue();
  }
}
