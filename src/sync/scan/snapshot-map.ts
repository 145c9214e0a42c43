import { withChanges } from '../rules/related-maps.ts';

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
  readonly #changes = new Map<string, V | null>();

  /**
   * Null deletes the path.
   * @returns the value that the next snapshot will have
   */
  set<Value extends V | null>(path: string, value: Value): Value {
    const last = this.#last.get(path) ?? null;
    const isSame = isShallowEqual<V | null>(last, value);

    if (!isSame) this.#changes.set(path, value);
    else if (this.#changes.size > 0) this.#changes.delete(path);

    return isSame ? (last as Value) : value;
  }

  snapshot(): ReadonlyMap<string, V> {
    if (this.#changes.size > 0) this.#last = withChanges(this.#last, this.#changes);
    this.#changes.clear();
    return this.#last;
  }
}
