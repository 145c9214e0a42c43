import type { Entries, Entry, ExclusionReason } from '../../protocol/sync/file-entry.ts';
import type { PlacingResult, Placing, TreeCallOf } from '../../protocol/sync/tree-calls.ts';
import { treeRulesSchema } from '../../protocol/sync/tree-rules.ts';
import { hashOf } from '../files/file-content.ts';
import { isShallowEqual } from '../scan/snapshot-map.ts';
import { withChanges, differenceSearch } from '../rules/related-maps.ts';

export type Difference = readonly [path: string, entry: Entry | null][];

const findDifferences = differenceSearch<Entry>(isShallowEqual);

/**
 * What an origin knows of a tree: its last scan, and what was placed since. Both nodes keep the
 * same list, so that a scan sends only the difference, and does not echo what the origin has just
 * placed.
 */
export class TreeList {
  readonly version: string;
  readonly excluded: ReadonlyMap<string, ExclusionReason>;
  /** How many calls have followed the scan. */
  calls = 0;
  readonly #seen: Entries;
  readonly #placed = new Map<string, Entry | null>();

  constructor(version: string, seen: Entries, excluded: ReadonlyMap<string, ExclusionReason>) {
    this.version = version;
    this.#seen = seen;
    this.excluded = excluded;
  }

  /**
   * A hash that identifies a scan request: it is equal at both nodes only if they mean the same
   * scan, after the same calls. The rules are parsed first, since that puts their keys in a fixed
   * order.
   */
  requestHashOf(call: Omit<TreeCallOf<'look'>, 'op' | 'version'>): string {
    const { rules, outputs, prepared, installed, repositories } = call;
    const asked = [
      treeRulesSchema.safeParse(rules).data,
      outputs,
      prepared,
      installed,
      repositories,
    ];
    return hashOf(Buffer.from(JSON.stringify([this.version, this.calls, ...asked])));
  }

  notePlaced(placings: readonly Placing[], results: readonly PlacingResult[]): void {
    for (const [at, { path, entry }] of placings.entries())
      if (results[at] === true) this.#placed.set(path, entry ?? null);
  }

  has(path: string): boolean {
    return this.#placed.has(path) ? this.#placed.get(path) !== null : this.#seen.has(path);
  }

  differenceTo(now: Entries): Difference {
    const sinceScan = this.#seen === now ? [] : findDifferences(now, this.#seen);
    const mayDiffer = new Set([...sinceScan, ...this.#placed.keys()]);
    return [...mayDiffer].flatMap((path): Difference => {
      const listed = this.#placed.has(path) ? this.#placed.get(path) : this.#seen.get(path);
      const entry = now.get(path) ?? null;
      return isShallowEqual(listed ?? null, entry) ? [] : [[path, entry]];
    });
  }

  /**
   * Applies a difference. Without any change it returns the last scan's own map, which callers
   * compare by identity.
   */
  withDifference(difference: Difference): Entries {
    if (this.#placed.size + difference.length === 0) return this.#seen;
    return withChanges(this.#seen, [...this.#placed, ...difference]);
  }
}
