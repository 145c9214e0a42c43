export const sumOf = <T>(items: readonly T[], valueOf: (item: T) => number): number =>
  items.reduce((sum, item) => sum + valueOf(item), 0);

export const totalOf = (numbers: readonly number[]): number => sumOf(numbers, (one) => one);

/**
 * Returns the largest number, or 0. `Math.max(...numbers)` would overflow the stack in a large
 * project.
 */
export function largestOf(numbers: Iterable<number>): number {
  let largest = 0;
  for (const number of numbers) if (number > largest) largest = number;
  return largest;
}

/** Binary search for the first index below `end` that passes, or `end`. All later ones must pass. */
export function firstIndexWhere(end: number, passes: (index: number) => boolean): number {
  let low = 0;
  let high = end;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (passes(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** The first items, as many as have a size of at most `sizeMax` together. */
export function firstThatFit<T>(
  items: readonly T[],
  sizeMax: number,
  sizeOf: (item: T) => number,
): T[] {
  let size = 0;
  const end = items.findIndex((item) => (size += sizeOf(item)) > sizeMax);
  return items.slice(0, end < 0 ? items.length : end);
}
