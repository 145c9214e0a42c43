/** Whether two values are the same, or objects whose fields are. */
export function isAlike<V>(one: V, other: V): boolean {
  if (one === other) return true;
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null) return false;
  const keys = Object.keys(one) as (keyof V)[];
  return keys.length === Object.keys(other).length && keys.every((key) => one[key] === other[key]);
}

/** Makes snapshots of a map by paths. A snapshot, and each value in it, is used again unless something differs. */
export class Ledger<V> {
  #last: ReadonlyMap<string, V> = new Map();
  readonly #changes = new Map<string, V | null>();

  /** The value that the next snapshot would have. */
  get(path: string): V | null {
    const changed = this.#changes.get(path);
    return changed === undefined ? (this.#last.get(path) ?? null) : changed;
  }

  /** Null deletes the path. */
  set(path: string, value: V | null): void {
    if (value !== null || this.#last.has(path)) this.#changes.set(path, value);
    else this.#changes.delete(path);
  }

  snapshot(): ReadonlyMap<string, V> {
    let next: Map<string, V> | null = null;
    for (const [path, value] of this.#changes) {
      if (isAlike(value, this.#last.get(path) ?? null)) continue;
      next ??= new Map(this.#last);
      if (value === null) next.delete(path);
      else next.set(path, value);
    }
    this.#changes.clear();
    this.#last = next ?? this.#last;
    return this.#last;
  }
}
