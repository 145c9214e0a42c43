import { MIB, RecentMap } from '../../../util/index.ts';
import type { DurationKeys } from './command-key.ts';
import { GENERAL_SPREAD_MAX, KEYS_MAX, spreadOf } from './duration-history.ts';

export const PEAKS_MAX = 5;
/**
 * Commands that always use less memory than this are not remembered: no job needs to wait for so
 * little.
 */
export const MEMORY_NOTED_BYTES_MIN = 256 * MIB;

/** The stored form of the history, the least recently used key first. */
export type MemorySnapshot = readonly [key: string, peaks: readonly number[]][];

export class MemoryHistory {
  readonly #peaks = new RecentMap<string, readonly number[]>(KEYS_MAX);

  constructor(snapshot: MemorySnapshot = []) {
    for (const [key, peaks] of snapshot) this.#peaks.set(key, peaks.slice(-PEAKS_MAX));
  }

  /**
   * Adds a run's peak. A failed run may have ended early, so its peak counts only if it is the
   * highest.
   */
  record(key: DurationKeys, bytes: number, hasSucceeded: boolean): void {
    for (const name of [key.exact, key.general]) {
      const earlierPeaks = this.#peaks.get(name) ?? [];
      if (!hasSucceeded && bytes <= Math.max(0, ...earlierPeaks)) continue;
      const peaks = [...earlierPeaks, bytes].slice(-PEAKS_MAX);
      this.#peaks.delete(name);
      if (Math.max(...peaks) >= MEMORY_NOTED_BYTES_MIN) this.#peaks.set(name, peaks);
    }
  }

  /**
   * The highest of a command's last peaks, or of commands that differ only in numbers. Null if
   * little or unknown.
   */
  estimate(key: DurationKeys): number | null {
    const peaks = this.#peaks.get(key.exact) ?? this.#similarPeaks(key.general);
    return peaks === undefined ? null : Math.max(...peaks);
  }

  snapshot(): MemorySnapshot {
    return [...this.#peaks];
  }

  #similarPeaks(name: string): readonly number[] | undefined {
    const peaks = this.#peaks.get(name);
    return peaks === undefined || spreadOf(peaks) > GENERAL_SPREAD_MAX ? undefined : peaks;
  }
}
