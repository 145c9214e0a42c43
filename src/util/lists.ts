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
