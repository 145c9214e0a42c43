// Measures the speed of one of this machine's cores. A busy moment or a battery can only lower a
// measurement, so the best of the last ones counts, also of those before a restart.
import { z } from 'zod';
import type { Logger } from '../../util/index.ts';
import { readJsonFile, writeJsonFile } from '../files/json-file.ts';
import { outputOnSuccess, runProgram, whyFailed } from '../run-program.ts';
import { nodeForChildren } from '../service/lasting-node.ts';
import PROGRAM from './core-speed.program.cjs' with { type: 'text' };

/** The pauses between measurements grow, so that a bad first one is soon mended at little cost. */
const FIRST_PAUSE_MS = 2 * 60_000;
const PAUSE_GROWTH = 4;
const PAUSE_MS_MAX = 6 * 3_600_000;
/** These span a few days. A machine that has become slower for good says so after that time. */
const SPEEDS_KEPT = 12;
const TIMEOUT_MS = 30_000;

const measurementSchema = z.object({ processor: z.string(), speed: z.number().positive() });
const recordSchema = z.object({ processor: z.string(), speeds: z.array(z.number().positive()) });
export type Measurement = z.infer<typeof measurementSchema>;

export interface CoreSpeedOptions {
  readonly file: string;
  readonly measure: () => Promise<Measurement | null>;
  readonly nowMs: () => number;
  readonly log: Logger;
}

export class CoreSpeed {
  readonly #options: CoreSpeedOptions;
  #speeds: readonly number[] | null = null;
  #dueMs = -Infinity;
  #pauseMs = FIRST_PAUSE_MS;

  constructor(options: CoreSpeedOptions) {
    this.#options = options;
  }

  /** Undefined before the first measurement. */
  get current(): number | undefined {
    return this.#speeds === null ? undefined : Math.max(...this.#speeds);
  }

  /** Only the first measurement is made on battery. Later ones wait for mains power. */
  async measureIfDue({ onBattery }: { readonly onBattery: boolean }): Promise<void> {
    const { file, measure, nowMs } = this.#options;
    if (nowMs() < this.#dueMs || (onBattery && this.#speeds !== null)) return;
    this.#dueMs = nowMs() + this.#pauseMs;
    this.#pauseMs = Math.min(this.#pauseMs * PAUSE_GROWTH, PAUSE_MS_MAX);

    const measurement = await measure();
    if (measurement === null) return;
    const { processor, speed } = measurement;
    const earlier = this.#speeds ?? this.#storedSpeedsOf(processor);
    this.#speeds = [...earlier, speed].slice(-SPEEDS_KEPT);
    writeJsonFile(file, { processor, speeds: this.#speeds });
  }

  #storedSpeedsOf(processor: string): readonly number[] {
    const { file, log } = this.#options;
    const read = readJsonFile(file, recordSchema);
    if (read.ok) return read.value?.processor === processor ? read.value.speeds : [];
    log.warn('earlier measurements of the speed are lost', { error: `${file} ${read.error.what}` });
    return [];
  }
}

/**
 * Measures in a process of its own, which takes a third of a second of CPU time.
 * @returns null if `signal` has ended the measurement
 */
export async function measureCore(signal: AbortSignal): Promise<Measurement | null> {
  const end = await runProgram({
    file: nodeForChildren(),
    args: ['-e', PROGRAM],
    // A Node.js that is not linked statically may need this variable to start.
    env: { LD_LIBRARY_PATH: process.env['LD_LIBRARY_PATH'] },
    timeoutMs: TIMEOUT_MS,
    // With a low priority, a busy machine would give it an efficiency core.
    isUrgent: true,
    signal,
  });
  if (signal.aborted) return null;
  const output = outputOnSuccess(end);
  if (output === null) throw new Error(whyFailed('the measurement of a core', end));
  return measurementSchema.parse(JSON.parse(output));
}
