import { assert } from './assert.ts';

/** There must be at least one value. */
export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >>> 1;
  const upper = sorted[middle];
  const lower = sorted[middle - 1];
  assert(upper !== undefined, 'nothing has a median');
  return sorted.length % 2 === 1 || lower === undefined ? upper : (lower + upper) / 2;
}
