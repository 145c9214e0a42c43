// Joins a job in the foreground to this process: its streams, its terminal and its signals.
import type { Readable } from 'node:stream';
import type {
  ApiClient,
  JobEvent,
  JobHandle,
  JobSpec,
  RunObject,
  StopSignal,
} from '../../client/types.ts';
import { exitCodeAfterSignal, exitCodeOf, onSignal } from './exit-code.ts';
import type { JobOptions } from '../job-options.ts';
import { printError } from '../output/print.ts';
import { CTRL_C_CANCELS, type WayOut, writeJobOutput } from './live-notices.ts';
import { isTerse } from './one-line.ts';
import { HeldInterrupt, PRESSES_CANCEL } from './silent-interrupts.ts';
import { controlJob, isUserTyped, type JobTerminal } from './terminal.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { WaitLine } from './wait-line.ts';

type OutputName = 'stdout' | 'stderr';

export interface JobInput {
  /** Null stands for /dev/null. */
  readonly stdin: Readable | null;
  /** Null if the command gets pipes. */
  readonly terminal: JobTerminal | null;
}

export class RelayedJob {
  readonly handle: JobHandle;
  readonly input: JobInput;
  readonly #options: JobOptions;
  readonly #waitLine: WaitLine;
  /** The outputs whose reader has gone, as in `run … | head`. */
  readonly #closedOutputs = new Set<OutputName>();
  readonly #stopSignal: () => StopSignal | null;
  readonly #endControl: () => void;
  readonly #held = new HeldInterrupt((signal) => this.handle.cancel(signal));
  #isReplaced = false;

  constructor(api: ApiClient, spec: JobSpec, input: JobInput, options: JobOptions) {
    const { stdin, terminal } = input;
    this.input = input;
    this.#options = options;
    // Behind `2>&1 | tee`, nothing can be told any more once Ctrl-C has ended that reader.
    const wayOut: WayOut = (isTerminal) =>
      this.#held.needsPresses && isUserTyped() ? PRESSES_CANCEL : CTRL_C_CANCELS(isTerminal);
    this.#waitLine = new WaitLine(process.stderr, printError, terminal?.wayOut ?? wayOut);

    this.handle = api.submit(spec, {
      stdin,
      onStdout: (bytes) => this.#relayOutput('stdout', bytes),
      onStderr: (bytes) => this.#relayOutput('stderr', bytes),
      onEvent: (event) => this.#showEvent(event),
    });

    const cancel = (signal: StopSignal): void => this.handle.cancel(signal);
    const isHandledElsewhere = (signal: StopSignal): boolean =>
      this.#isReplaced || (terminal ?? this.#held).handleSignal(signal);
    const firstSignal = onSignal(cancel, options.nohup, isHandledElsewhere);
    this.#stopSignal = () => firstSignal() ?? this.#held.signal;
    this.#endControl = controlJob(this.handle, terminal, options);
  }

  /** Whether this process has ended the job: after a signal or keys, or for lack of a reader. */
  get wasEndedHere(): boolean {
    const wasEndedByKeys = this.input.terminal?.hasEndedJob === true;
    return this.#stopSignal() !== null || this.#isReaderGone || wasEndedByKeys;
  }

  /** Gives terminal and screen back, for what is printed next. It may be called more than once. */
  release(): void {
    this.#endControl();
    this.#waitLine.clear();
  }

  /** Leaves terminal, screen and signals to a child or a new job that runs the command instead. */
  giveWayToChild(): void {
    this.release();
    this.#isReplaced = true;
  }

  exitCodeFor(result: RunObject): number {
    // A job may end before it learns that its reader has gone. Run locally, the program would have
    // died of SIGPIPE. Only `run` without `--auto` promises the command's own exit code even then.
    const hasPassedUnread = this.#options.auto === true && exitCodeOf(result) === 0;
    const isCutShort = result.reason === 'cancelled' || hasPassedUnread;
    if (this.#isReaderGone && isCutShort) return signalExitCode('SIGPIPE');

    const byKeys = this.input.terminal?.hasEndedJob === true ? 'SIGINT' : null;
    return exitCodeAfterSignal(result, this.#stopSignal() ?? byKeys);
  }

  get #isReaderGone(): boolean {
    return this.#closedOutputs.size > 0;
  }

  #showEvent(event: JobEvent): void {
    (this.input.terminal ?? this.#held).onEvent(event);

    if (event.kind === 'state' && event.notice !== undefined) this.#waitLine.onNotice(event.notice);
    else if (isTerse(this.#options)) this.#waitLine.onEventBriefly(event);
    else this.#waitLine.onEvent(event);
  }

  async #relayOutput(name: OutputName, output: Uint8Array): Promise<void> {
    // A restarted daemon does not know that this output is closed, so it is told again.
    if (this.#closedOutputs.has(name)) return this.#closeOutput(name);

    const { terminal } = this.input;
    const write = (bytes: Uint8Array): Promise<void> => writeJobOutput(process[name], bytes);
    try {
      this.#waitLine.clear();
      await (terminal === null ? write(output) : terminal.showOutput(output, write));
    } catch {
      // Ctrl-C also ends a reader such as `tee`. SIGPIPE must not reach the command before it does.
      if (this.#stopSignal() !== 'SIGINT') this.#closeOutput(name);
    }
  }

  /** The command gets SIGPIPE as it would locally, so its changes still come back. */
  #closeOutput(name: OutputName): void {
    this.#closedOutputs.add(name);
    // An interactive shell takes this as a closed window instead: it goes on without this process.
    const isLeftForAttach = this.input.terminal?.handleSignal('SIGHUP') === true;
    if (!isLeftForAttach) this.handle.closeOutput(name);
  }
}
