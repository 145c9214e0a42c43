// A tree's own record of what its origin has. The agreed state lies at the origin, which may be
// switched off or gone when the tree is to be removed. So each round ends by telling the tree what
// has changed in that state.
import { join } from 'node:path';
import { ifThere, NO_ROOM } from '../../platform/files/if-there.ts';
import { MANIFEST_ENTRIES_MAX } from '../../protocol/sync/file-limits.ts';
import type { AgreedRepository, AgreedUpdate } from '../../protocol/sync/agreed-update.ts';
import { StoredMap } from '../files/stored-map.ts';

/** The keys that are no paths. No path of a file begins with a slash. */
const VERSION = '/version';
const REMAKEABLE = '/remakeable';
const REPOSITORIES = '/repositories';

/**
 * A record that is outdated or has lost its end is still true: the origin has had all that it
 * lists.
 */
export class AgreedRecord {
  readonly #agreed: StoredMap<string>;
  /** What the origin has at paths that `--out` named, which are in no agreed state. */
  readonly #fetched: StoredMap<string>;

  /** @param meta the folder of the tree's records */
  constructor(meta: string) {
    this.#agreed = new StoredMap(join(meta, 'agreed'));
    this.#fetched = new StoredMap(join(meta, 'fetched'));
  }

  /** Names the last update. It is null if the tree has no record. */
  get version(): string | null {
    return this.#agreed.get(VERSION) ?? null;
  }

  get remakeable(): readonly string[] {
    return JSON.parse(this.#agreed.get(REMAKEABLE) ?? '[]') as string[];
  }

  get repositories(): readonly AgreedRepository[] {
    return JSON.parse(this.#agreed.get(REPOSITORIES) ?? '[]') as AgreedRepository[];
  }

  get paths(): string[] {
    return [...this.#agreed.all.keys()].filter((key) => !key.startsWith('/'));
  }

  /** The contents of this path that the origin has, in the form of `contentOf`. */
  contentsAt(path: string): string[] {
    return [this.#agreed.get(path), this.#fetched.get(path)].filter(
      (content) => content !== undefined,
    );
  }

  /**
   * An update that follows a lost one is dropped. The origin then sees an unknown version, and
   * sends all anew.
   */
  apply({ from, to, files, fetched, remakeable, repositories }: AgreedUpdate): void {
    const startsAnew = from === null;
    if (!startsAnew && from !== this.version) return;
    if (startsAnew || this.#agreed.all.size > 2 * MANIFEST_ENTRIES_MAX) this.#agreed.clear();
    if (this.#fetched.all.size > MANIFEST_ENTRIES_MAX) this.#fetched.clear();

    for (const [path, content] of files) this.#agreed.set(path, content);
    for (const [path, content] of fetched) this.#fetched.set(path, content);
    if (remakeable !== undefined) this.#agreed.set(REMAKEABLE, JSON.stringify(remakeable));
    if (repositories !== undefined) this.#agreed.set(REPOSITORIES, JSON.stringify(repositories));
    this.#agreed.set(VERSION, to);

    // On a full disk the next update writes these changes, too. Until then, the files that they
    // name count as only copies.
    for (const map of [this.#fetched, this.#agreed]) ifThere(() => map.flush(), NO_ROOM);
  }
}
