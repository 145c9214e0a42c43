// Gives the keys under which the track record notes what is known of a check. The record has only
// hashes, so a line can't search it: it asks for each wider scope that holds its tests.
import { ALL_TESTS, type KnownCheck, type TestPath } from '../../../commands/rules/known-check.ts';
import {
  type CheckKey,
  checkKeyOf,
  keyWithin,
  type ProjectLocation,
} from '../history/command-key.ts';
import type { Reach } from './track-record.ts';

type Words = readonly string[];

/** The keys of the runs that include a path. The `wider` ones count only once the `proviso` has passed. */
interface Vouchers {
  readonly own: Words;
  readonly wider: Words;
  readonly proviso: string | undefined;
}

export class CheckKeys {
  readonly key: CheckKey;
  readonly check: KnownCheck;

  constructor(place: ProjectLocation, check: KnownCheck) {
    this.key = checkKeyOf(place, check.identity);
    this.check = check;
  }

  /** The keys that have passed if the check's line has. */
  get earned(): string[] {
    const { paths, names, extras, isSure } = this.check;
    if (!isSure || paths === null) return [];
    return paths.flatMap(({ own, doubtedFolder }) => [
      ...new Set([this.#keyOf([own], names, extras), this.#keyOf([own], names)]),
      ...(doubtedFolder?.isSettledByPass ? [this.#provisoOf(doubtedFolder)] : []),
    ]);
  }

  /** One for each path; null if the paths are not known. */
  get vouchers(): Vouchers[] | null {
    return this.check.paths?.map((path) => this.#vouchersOf(path, this.check.extras)) ?? null;
  }

  /** The key of the count of skips of just these tests. */
  get ofCount(): string | null {
    const { paths, names } = this.check;
    return paths && this.#keyOf(paths.map(({ own }) => own).toSorted(), names);
  }

  /** For each path, the keys of the counts that include its tests. */
  get ofWiderCounts(): Vouchers[] {
    return (this.check.paths ?? []).map((path) => this.#vouchersOf(path, []));
  }

  /** Paths that are not known may be any. */
  get reach(): Reach {
    const places = (this.check.paths ?? [ALL_TESTS]).map(({ place }) =>
      place.map((scope) => keyWithin(this.key, ['place', scope])),
    );
    return { ends: places.flatMap((place) => place.slice(-1)), ways: [...new Set(places.flat())] };
  }

  /** Whether a pass is one of all tests at the ends of its `reach`. */
  get passesAllItReaches(): boolean {
    const { paths, names, isSure } = this.check;
    const isWhole = paths?.every(({ own, place }) => own === place.at(-1)) === true;
    return isSure && isWhole && names.length === 0;
  }

  #vouchersOf({ own, within, doubtedFolder }: TestPath, extras: Words): Vouchers {
    const keysOf = (scope: string): string[] => [
      ...new Set([
        this.#keyOf([scope], this.check.names, extras),
        this.#keyOf([scope], [], extras),
      ]),
    ];
    const proviso = doubtedFolder && this.#provisoOf(doubtedFolder);
    return { own: keysOf(own), wider: within.flatMap(keysOf), proviso };
  }

  #keyOf(scopes: Words, names: Words, extras: Words = []): string {
    return keyWithin(this.key, [scopes, names, extras.toSorted()]);
  }

  #provisoOf({ path }: { readonly path: string }): string {
    return keyWithin(this.key, ['settled', path]);
  }
}

/** @param hasPassed tells whether the node has passed a key */
export const keysThatHold = (
  { own, wider, proviso }: Vouchers,
  hasPassed: (key: string) => boolean,
): Words => (proviso === undefined || hasPassed(proviso) ? [...own, ...wider] : own);

export const reachOfAll = (checks: readonly CheckKeys[]): Reach => ({
  ends: checks.flatMap(({ reach }) => reach.ends),
  ways: checks.flatMap(({ reach }) => reach.ways),
});
