import { formatSize, sumOf, totalOf } from '../../../util/index.ts';
import { MEMORY_NOTED_BYTES_MIN } from '../history/memory-history.ts';

export interface MemoryUse {
  readonly nowBytes: number;
  /**
   * Bytes that the command uses at its peak, according to its submitter or earlier runs; 0 if
   * unknown.
   */
  readonly peakBytes: number;
}

/**
 * Running commands are ignored if together they need less than this share of free memory, as a dev
 * server may.
 */
const NOTED_SHARE = 1 / 8;

/**
 * Free memory minus what running commands are still expected to take. Null if they need too little
 * to matter.
 */
export function usableMemory(availableBytes: number, others: readonly MemoryUse[]): number | null {
  const peaks = others.map(({ nowBytes, peakBytes }) => Math.max(nowBytes, peakBytes));
  const totalBytes = totalOf(peaks);
  const areAllSmall = peaks.every((bytes) => bytes < MEMORY_NOTED_BYTES_MIN);
  if (areAllSmall || totalBytes < availableBytes * NOTED_SHARE) return null;

  const yetToCome = sumOf(others, ({ nowBytes, peakBytes }) => Math.max(0, peakBytes - nowBytes));
  return Math.max(0, availableBytes - yetToCome);
}

export const shortOfMemory = (neededBytes: number, usableBytes: number): string =>
  `has ${formatSize(usableBytes)} of memory free, and the command needs about ${formatSize(neededBytes)}`;
