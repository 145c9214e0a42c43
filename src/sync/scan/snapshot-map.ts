export function isShallowEqual<V>(one: V, other: V): boolean {
  if (one === other) return true;
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null)
    return false;
  for (const key in one) if (one[key] !== other[key]) return false;
  return Object.keys(one).length === Object.keys(other).length;
}

/**
 * A map by path with immutable snapshots. Unchanged snapshots and values are reused, so `===`
 * detects changes.
 */
export class SnapshotMap<V> {
  #last: ReadonlyMap<string, V> = new Map();
  #changed = new Map<string, V>();
  readonly #deleted = new Set<string>();

  /**
   * Null deletes the path.
   * @returns the value that the next snapshot will have
   */
  set<Value extends V | null>(path: string, value: Value): Value {
    const last = this.#last.get(path) ?? null;
    const isSame = isShallowEqual<V | null>(last, value);

    if (value === null && !isSame) this.#deleted.add(path);
    else if (this.#deleted.size > 0) this.#deleted.delete(path);

    if (value !== null && !isSame) this.#changed.set(path, value);
    else if (this.#changed.size > 0) this.#changed.delete(path);

    return isSame ? (last as Value) : value;
  }

  snapshot(): ReadonlyMap<string, V> {
    if (this.#changed.size + this.#deleted.size === 0) return this.#last;

    const next = this.#last.size === 0 ? this.#changed : this.#lastWithChanges();
    this.#changed = new Map();
    this.#deleted.clear();
    this.#last = next;
    return next;
  }

  #lastWithChanges(): Map<string, V> {
    const next = new Map<string, V>();
    this.#last.forEach((value, path) => {
      if (!this.#deleted.has(path)) next.set(path, value);
    });
    this.#changed.forEach((value, path) => next.set(path, value));
    return next;
  }
}
