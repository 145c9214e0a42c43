// A round downloads all that it needs before it changes the project. Contents wait as "staged"
// files in a private folder, from which they are placed, merged or put on the shelf. An entry
// without a `top` (ignored root) is a source.
import { readFileSync, rmSync, statfsSync } from 'node:fs';
import { formatSize } from '../../../util/index.ts';
import { isText, TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import { type FileAt, fileOf } from '../../rules/round/path-states.ts';
import type { Entries, FileEntry } from '../../../protocol/sync/file-entry.ts';
import type { Placing } from '../../../protocol/sync/tree-calls.ts';
import { hashOf } from '../../files/file-content.ts';
import { writeFileWithHoles } from '../../files/sparse-files.ts';
import { resumableName } from '../../endpoint/folder-endpoint.ts';
import { BATCH_BYTES, batchesOf, Pipeline } from './pipeline.ts';
import type { RoundParts } from '../situation.ts';
import { copyLarge } from './large-files.ts';

export interface Wanted extends FileAt {
  /** The file here already has this many bytes. Only the rest is fetched, and appended. */
  readonly offset?: number;
}

/**
 * Fetches contents from the tree into staged files here. Each whole file is checked against its
 * hash.
 */
export class Fetcher {
  readonly #parts: RoundParts;
  readonly #here: Entries;
  readonly #staged = new Map<string, Pick<Placing, 'appends'> & { readonly content: string }>();
  #bytes = 0;

  constructor(parts: RoundParts, here: Entries) {
    this.#parts = parts;
    this.#here = here;
  }

  /**
   * @returns the paths of the files that have changed there since they were hashed, or for which
   *   there is no room
   */
  async fetch(all: readonly Wanted[]): Promise<string[]> {
    const missing = all.filter(({ path }) => !this.#staged.has(path));
    // If not everything fits on the disk, at least the sources are fetched.
    const wanted =
      [missing, missing.filter(({ entry }) => entry.top === undefined)].find((some) =>
        this.#reserveRoom(some),
      ) ?? [];
    const { tree, store } = this.#parts;
    const calls = new Pipeline();
    const small = wanted.filter((one) => sizeOf(one) <= BATCH_BYTES);
    for (const batch of batchesOf(small, sizeOf)) {
      const pieces = batch.map((one) => ({
        path: one.path,
        offset: one.offset ?? 0,
        size: sizeOf(one),
      }));
      await calls.add(tree.read(pieces), (contents) => {
        for (const [at, one] of batch.entries()) {
          const bytes = contents[at] ?? null;
          if (bytes !== null && (one.offset !== undefined || hashOf(bytes) === one.entry.hash))
            this.put(one, bytes);
        }
        store.contents.flush();
      });
    }
    await calls.end();
    for (const one of wanted) if (sizeOf(one) > BATCH_BYTES) await this.#fetchLarge(one);
    await this.#dropRewritten(wanted);
    return missing.filter(({ path }) => !this.#staged.has(path)).map(({ path }) => path);
  }

  /**
   * Stages the content for a path. The text of a source is also stored, since merges and `diff`
   * need it.
   */
  put({ path, entry, offset }: Wanted, bytes: Uint8Array): void {
    const { endpoint, contents } = this.#parts.store;
    const content = endpoint.newStagedName();
    writeFileWithHoles(endpoint.stagedPath(content), bytes);
    this.#staged.set(path, offset === undefined ? { content } : { content, appends: true });
    const isWanted = entry.top === undefined && offset === undefined && contents.acceptsTexts;
    if (isWanted && entry.hash !== null && isText(bytes)) contents.keep(entry.hash, bytes);
  }

  contentOf(path: string): Pick<Placing, 'content' | 'appends'> {
    return this.#staged.get(path) ?? {};
  }

  bytesOf(path: string): Uint8Array | null {
    const staged = this.#staged.get(path);
    if (staged === undefined || staged.appends) return null;
    return readFileSync(this.#parts.store.endpoint.stagedPath(staged.content));
  }

  /** Copies a file that was fetched whole into the content store, for the shelf. */
  keep({ path, entry: { hash, size } }: FileAt): void {
    const { endpoint, contents } = this.#parts.store;
    const staged = this.#staged.get(path);
    if (hash === null || staged === undefined) return;
    if (size > TEXT_BYTES_MAX) contents.keepFile(hash, endpoint.stagedPath(staged.content));
    else contents.keepVerified(hash, readFileSync(endpoint.stagedPath(staged.content)));
  }

  /**
   * An appended part has no hash to check. So the node hashes the file again, and the part is
   * dropped if that differs.
   */
  async #dropRewritten(wanted: readonly Wanted[]): Promise<void> {
    const ends = wanted.filter(
      ({ path, offset }) => offset !== undefined && this.#staged.has(path),
    );
    const asked = ends.map(({ path, entry }) => ({
      path,
      size: entry.size,
      timeUs: entry.timeUs,
      prefixBytes: 0,
    }));
    const hashed = await this.#parts.tree.hash(asked);
    for (const [at, { path, entry }] of ends.entries())
      if (hashed[at]?.hash !== entry.hash) this.#staged.delete(path);
  }

  async #fetchLarge({ path, entry, offset }: Wanted): Promise<void> {
    const { tree, store } = this.#parts;
    const content = resumableName(path, offset ?? 0, entry.hash);
    const like = offset === undefined ? reusableOf(path, entry, this.#here) : null;
    const piece = { path, offset: offset ?? 0, size: entry.size - (offset ?? 0) };
    const ends = { from: tree, to: store.endpoint, onBytes: () => undefined };
    const copied = await copyLarge({ ...piece, ...ends, name: content, like });
    if (copied === null) return;
    if (offset !== undefined) this.#staged.set(path, { content, appends: true });
    else if ((copied.hash ?? (await store.endpoint.hashOfStaged(content))) === entry.hash)
      this.#staged.set(path, { content });
    else rmSync(store.endpoint.stagedPath(content));
  }

  /**
   * Reserves room for these files, or notes why there is none. A node could otherwise fill this
   * disk.
   */
  #reserveRoom(files: readonly Wanted[]): boolean {
    const { request, store, report } = this.#parts;
    const bytes = files.reduce((sum, one) => sum + sizeOf(one), 0);
    if (bytes === 0) return true;
    if (this.#bytes + bytes > request.bytesMax) {
      const limit = `workspaces.quota_bytes (${formatSize(request.bytesMax)}) here`;
      report.whyNoRoom ??= `it has ${formatSize(this.#bytes + bytes)}, more than ${limit}`;
      return false;
    }
    for (const folder of [store.folder, store.project.root]) {
      const { bavail, bsize } = statfsSync(folder);
      if (bytes <= bavail * bsize) continue;
      report.whyNoRoom ??= `it needs ${formatSize(bytes)}, and the disk of ${folder} has ${formatSize(bavail * bsize)} free: make room there`;
      return false;
    }
    this.#bytes += bytes;
    return true;
  }
}

const sizeOf = ({ entry, offset = 0 }: Wanted): number => entry.size - offset;

/**
 * Finds a file in `entries` whose chunks a large transfer can reuse: one with the same content, or
 * the old version.
 */
export function reusableOf(
  path: string,
  { hash }: FileEntry,
  entries: Entries,
): { path: string; isSame: boolean } | null {
  for (const [other, entry] of hash === null ? [] : entries) {
    if (entry.kind === 'file' && entry.hash === hash) return { path: other, isSame: true };
  }
  return (fileOf(entries.get(path))?.size ?? 0) > BATCH_BYTES ? { path, isSame: false } : null;
}
