// A round downloads all that it needs before it changes the project. The contents wait in a staging
// folder, from which they are placed, merged or put on the shelf.
import { readFileSync, rmSync, statfsSync } from 'node:fs';
import { type Entries, isProductEntry } from '../../../protocol/sync/file-entry.ts';
import type { Piece, Placing } from '../../../protocol/sync/tree-calls.ts';
import { cliCommand, formatSize, sumOf } from '../../../util/index.ts';
import { makeRoom } from '../../../platform/storage/room.ts';
import { resumableName } from '../../endpoint/folder-endpoint.ts';
import { hashOf } from '../../files/file-content.ts';
import { writeFileWithHoles } from '../../files/sparse-files.ts';
import { TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import type { FileAt } from '../../rules/round/path-states.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import type { Report } from '../notices/report.ts';
import type { Round } from '../running-round.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { TreeClient } from '../tree-client.ts';
import { copyLarge, isWorthReusing } from './large-files.ts';
import { BATCH_BYTES, batchesOf, Pipeline } from './pipeline.ts';

export interface Wanted extends FileAt {
  /** The file here already has this many bytes. Only the rest is fetched, and appended. */
  readonly offset?: number;
}

interface StagedFile extends Pick<Placing, 'appends'> {
  /** The file's name in the staging folder. */
  readonly content: string;
}

/**
 * Fetches contents from the tree into staged files here. Each whole file is checked against its
 * hash.
 */
export class Fetcher {
  readonly #request: RoundRequest;
  readonly #store: ProjectStore;
  readonly #tree: TreeClient;
  readonly #report: Report;
  readonly #entriesHere: Entries;
  readonly #staged = new Map<string, StagedFile>();
  #reservedBytes = 0;

  constructor(
    { request, store, tree, report }: Pick<Round, 'request' | 'store' | 'tree' | 'report'>,
    entriesHere: Entries,
  ) {
    this.#request = request;
    this.#store = store;
    this.#tree = tree;
    this.#report = report;
    this.#entriesHere = entriesHere;
  }

  /**
   * Fetches those of these files that are not staged yet.
   * @returns the paths of the files that have changed there since they were hashed, or for which
   *   there is no room
   */
  async fetch(files: readonly Wanted[]): Promise<string[]> {
    const isUnstaged = ({ path }: Wanted): boolean => !this.#staged.has(path);
    const toFetch = files.filter(isUnstaged);
    const fitting = this.#reserveWhatFits(toFetch);

    await this.#fetchSmall(fitting.filter((file) => !isLarge(file)));
    for (const file of fitting.filter(isLarge)) await this.#fetchLarge(file);
    await this.#dropOutdatedAppends(fitting);

    return toFetch.filter(isUnstaged).map(({ path }) => path);
  }

  /**
   * Stages the content for a path. The text of a source is also stored, since merges and `diff`
   * need it.
   */
  put({ path, entry, offset }: Wanted, bytes: Uint8Array): void {
    const { endpoint, contents } = this.#store;
    const isAppend = offset !== undefined;
    const name = endpoint.newStagedName();
    writeFileWithHoles(endpoint.stagedPath(name), bytes);
    this.#staged.set(path, isAppend ? { content: name, appends: true } : { content: name });

    const isWholeSource = !isProductEntry(entry) && !isAppend;
    if (isWholeSource && entry.hash !== null) contents.keepForMerges(entry.hash, bytes);
  }

  /** What a placing needs to take the staged content. It is empty if none was fetched. */
  contentOf(path: string): Pick<Placing, 'content' | 'appends'> {
    return this.#staged.get(path) ?? {};
  }

  /** The content of a file, or null unless it was fetched whole. */
  bytesOf(path: string): Uint8Array | null {
    const staged = this.#staged.get(path);
    if (staged === undefined || staged.appends) return null;
    return readFileSync(this.#store.endpoint.stagedPath(staged.content));
  }

  /** Copies a file that was fetched whole into the content store, for the shelf. */
  keep({ path, entry: { hash, size } }: FileAt): void {
    const { endpoint, contents } = this.#store;
    const staged = this.#staged.get(path);
    if (hash === null || staged === undefined) return;
    if (size > TEXT_BYTES_MAX) contents.keepFile(hash, endpoint.stagedPath(staged.content));
    else contents.keepVerified(hash, readFileSync(endpoint.stagedPath(staged.content)));
  }

  /**
   * An appended part has no hash to check. So the node hashes the file again, and the part is
   * dropped if that differs.
   */
  async #dropOutdatedAppends(wanted: readonly Wanted[]): Promise<void> {
    const appended = wanted.filter(
      ({ path, offset }) => offset !== undefined && this.#staged.has(path),
    );
    const asked = appended.map(({ path, entry }) => ({
      path,
      size: entry.size,
      timeUs: entry.timeUs,
      prefixBytes: 0,
    }));
    const hashed = await this.#tree.hash(asked);
    for (const [at, { path, entry }] of appended.entries())
      if (hashed[at]?.hash !== entry.hash) this.#staged.delete(path);
  }

  async #fetchSmall(files: readonly Wanted[]): Promise<void> {
    const calls = new Pipeline();
    for (const batch of batchesOf(files, bytesToFetch)) {
      const call = this.#tree.read(batch.map(pieceToFetch));
      await calls.add(call, (answers) => this.#stageBatch(batch, answers));
    }
    await calls.end();
  }

  #stageBatch(batch: readonly Wanted[], answers: readonly (Uint8Array | null)[]): void {
    for (const [at, file] of batch.entries()) {
      const bytes = answers[at] ?? null;
      if (bytes === null) continue;
      const isAppend = file.offset !== undefined;
      if (isAppend || hashOf(bytes) === file.entry.hash) this.put(file, bytes);
    }
    this.#store.contents.flush();
  }

  async #fetchLarge(file: Wanted): Promise<void> {
    const { path, entry, offset } = file;
    const { endpoint } = this.#store;
    const isAppend = offset !== undefined;
    const name = resumableName(path, offset ?? 0, entry.hash);

    const copied = await copyLarge({
      ...pieceToFetch(file),
      from: this.#tree,
      to: endpoint,
      name,
      reusesOld: !isAppend && isWorthReusing(this.#entriesHere.get(path)),
      onBytes: () => undefined,
    });
    if (copied === null) return;
    if (isAppend) {
      this.#staged.set(path, { content: name, appends: true });
      return;
    }

    const hash = copied.hash ?? (await endpoint.hashOfStaged(name));
    if (hash === entry.hash) this.#staged.set(path, { content: name });
    else rmSync(endpoint.stagedPath(name));
  }

  /** If not all of the files fit on the disk, at least the sources are fetched. */
  #reserveWhatFits(files: readonly Wanted[]): readonly Wanted[] {
    const doAllFit = this.#reserveRoom(files);
    if (doAllFit) return files;

    const sources = files.filter(({ entry }) => !isProductEntry(entry));
    const doSourcesFit = this.#reserveRoom(sources);
    return doSourcesFit ? sources : [];
  }

  /**
   * Reserves room for these files, or notes why there is none. A node could otherwise fill this
   * disk.
   * @returns whether they fit
   */
  #reserveRoom(files: readonly Wanted[]): boolean {
    const bytes = sumOf(files, bytesToFetch);
    if (bytes === 0) return true;

    const whyNoRoom = this.#whyNoRoomFor(bytes);
    if (whyNoRoom === null) this.#reservedBytes += bytes;
    else this.#report.whyNoRoom ??= whyNoRoom;
    return whyNoRoom === null;
  }

  #whyNoRoomFor(bytes: number): string | null {
    const totalBytes = this.#reservedBytes + bytes;
    if (totalBytes > this.#request.bytesMax) {
      const quota = `workspaces.quota_bytes (${formatSize(this.#request.bytesMax)})`;
      return `it has ${formatSize(totalBytes)}, more than ${quota} here`;
    }

    for (const folder of [this.#store.folder, this.#store.project.root]) {
      if (makeRoom(folder, bytes)) continue;
      // The user's own files may take the reserve.
      const { bavail, bsize } = statfsSync(folder);
      const freeBytes = bavail * bsize;
      if (bytes <= freeBytes) continue;
      return (
        `it needs ${formatSize(bytes)}, ` +
        `and the disk of ${folder} has ${formatSize(freeBytes)} free: ` +
        `make room there, as by \`${cliCommand('prune --yes')}\``
      );
    }
    return null;
  }
}

const bytesToFetch = ({ entry, offset = 0 }: Wanted): number => entry.size - offset;

const isLarge = (file: Wanted): boolean => bytesToFetch(file) > BATCH_BYTES;

function pieceToFetch(file: Wanted): Piece {
  return { path: file.path, offset: file.offset ?? 0, size: bytesToFetch(file) };
}
