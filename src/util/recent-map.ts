/**
 * A map with a limited number of entries. When it is full, a new entry evicts the one that was set
 * longest ago.
 */
export class RecentMap<K, V> extends Map<K, V> {
  readonly #max: number;

  constructor(max: number) {
    super();
    this.#max = max;
  }

  override set(key: K, value: V): this {
    this.delete(key);
    const oldest = this.keys().next();
    if (this.size >= this.#max && oldest.done !== true) this.delete(oldest.value);
    return super.set(key, value);
  }

  /**
   * Returns the value of a key, calling `make` if there is none, and marks the entry as the most
   * recent.
   */
  getOrCreate(key: K, make: () => V): V {
    const value = this.get(key) ?? make();
    this.set(key, value);
    return value;
  }
}

export function append<K, V>(lists: Map<K, V[]>, key: K, value: V): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [value]);
  else list.push(value);
}

export function addCount<K>(counts: Map<K, number>, key: K, count = 1): void {
  counts.set(key, (counts.get(key) ?? 0) + count);
}

export function summedCounts(counts: Iterable<readonly [string, number]>): Record<string, number> {
  const sums = new Map<string, number>();
  for (const [name, count] of counts) addCount(sums, name, count);
  return Object.fromEntries(sums);
}
