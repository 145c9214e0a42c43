import { type AttemptKey, makeJobId } from '../../util/index.ts';
import { every } from '../../platform/intervals.ts';
import type { Runner } from '../../processes/index.ts';

const BEAT_MS = 1000;
/**
 * After so many beats without an answer, the runner counts as silent. A runner that is only busy
 * answers sooner.
 */
const SILENT_BEATS = 5;
const DUMMY_ATTEMPT: AttemptKey = { job: makeJobId(0, new Uint8Array(16)), attempt: 1 };

/**
 * Pings the runner, since its connection stays open even if it is stopped or blocked on a hanging
 * disk. Counts beats, not time, so that a pause of this daemon itself does not look like a silent
 * runner.
 */
export class RunnerHeartbeat {
  readonly #runner: () => Runner | null;
  readonly #onBeat: (answers: boolean) => void;
  readonly stop: () => void;
  /** The runner whose answer to a ping is outstanding. */
  #pinged: Runner | null = null;
  #beatsWithoutAnswer = 0;
  readonly #waiting: ((answers: boolean) => void)[] = [];

  /** @param onBeat called each second while the runner is silent, and once when it answers again */
  constructor(runner: () => Runner | null, onBeat: (answers: boolean) => void) {
    this.#runner = runner;
    this.#onBeat = onBeat;
    this.stop = every(BEAT_MS, () => this.#beat());
  }

  get isResponsive(): boolean {
    return this.#beatsWithoutAnswer < SILENT_BEATS;
  }

  /** Calls back with true once the runner answers, or with false if it stays silent. */
  whenAnswered(callback: (answers: boolean) => void): void {
    if (!this.isResponsive) return callback(false);
    this.#waiting.push(callback);
    this.#ping();
  }

  #beat(): void {
    if (this.#pinged === null) return this.#ping();

    this.#beatsWithoutAnswer += 1;
    if (this.isResponsive) return;

    this.#callWaiting();
    this.#onBeat(false);
  }

  #ping(): void {
    const runner = this.#runner();
    // Another runner is being started. Callers find that out when they need it.
    if (runner === null) return this.#callWaiting();
    if (this.#pinged === runner) return;

    // The ping is a request about an attempt that does not exist: runners of all versions answer
    // it, and do nothing.
    this.#pinged = runner;
    runner.resumeStdin(DUMMY_ATTEMPT, runner.mux.nextId(), () => this.#onAnswer());
  }

  #onAnswer(): void {
    const wasSilent = !this.isResponsive;
    this.#pinged = null;
    this.#beatsWithoutAnswer = 0;

    this.#callWaiting();
    if (wasSilent) this.#onBeat(true);
  }

  #callWaiting(): void {
    for (const callback of this.#waiting.splice(0)) callback(this.isResponsive);
  }
}
