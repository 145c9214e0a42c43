import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { closingAsync } from '../../../platform/files/descriptors.ts';
import type { Entry, FileEntry as AgreedFile } from '../../../protocol/sync/file-entry.ts';
import { filePathProblem, isProtected, isWithin } from '../../../protocol/sync/tree-path.ts';
import { hashOf, readRegular } from '../../../sync/files/file-content.ts';
import { StoredMap } from '../../../sync/files/stored-map.ts';
import { TimeSlice } from '../../../sync/files/time-slice.ts';
import { OutputGlobs } from '../../../sync/patterns/output-globs.ts';
import type { SyncState } from '../../../sync/round/state/sync-state.ts';
import { TEXT_BYTES_MAX } from '../../../sync/rules/round/merge-kinds.ts';
import { fileOf, foldersAbove, foldersAboveAll } from '../../../sync/rules/round/path-states.ts';
import type { Manifest, ManifestEntry } from '../../packs/manifest-codec.ts';
import type { FetchedPack } from '../../thread-interface.ts';
import type { ChangePackFile } from './change-pack-file.ts';
import type { MirrorContext } from './offer.ts';
import { TreeWriter } from './tree-writer.ts';
import { GitApplier } from './unpack-git.ts';

const NO_HASH = '';

/**
 * Writes a job's changes into the mirror. Later rounds may have changed the mirror since the job
 * got its files. So the agreed state of each path in the pack is first reset to what the job
 * started with. The next round then sees edits made in the project meanwhile as changes, and merges
 * or keeps them. The mirror is a tree on this machine that stands in for the old executor.
 */
export class PackApplier {
  readonly #context: MirrorContext;
  readonly #pack: ChangePackFile;
  readonly #fetched: FetchedPack;
  /** The files that the job was sent. */
  readonly #base: ReadonlyMap<string, ManifestEntry>;
  readonly #baseFolders: ReadonlySet<string>;
  readonly #syncState: SyncState;
  /**
   * The paths that earlier packs wrote, each with its hash if it came from the shared tree, or else
   * NO_HASH.
   */
  readonly #reported: StoredMap<string>;
  readonly #writer: TreeWriter;
  readonly #slice = new TimeSlice();

  constructor(context: MirrorContext, pack: ChangePackFile, fetched: FetchedPack, base: Manifest) {
    this.#context = context;
    this.#pack = pack;
    this.#fetched = fetched;
    this.#base = new Map(base.entries.map((entry) => [entry.path, entry]));
    this.#baseFolders = foldersAboveAll(this.#base.keys());
    this.#syncState = context.store.syncState(context.request.node, context.request.tree);
    this.#reported = new StoredMap(join(context.mirror.meta, 'told'));
    this.#writer = new TreeWriter(context.mirror.root);
  }

  /** @returns notices about what did not come back */
  async run(): Promise<readonly string[]> {
    const { list } = this.#pack;
    const skipped = new Set<string>(this.#fetched.skipsIgnored ? list.ignored : []);
    const isToBeApplied = (path: string): boolean => !isWithin(path, skipped) || isProtected(path);
    const changed = list.changed.filter(({ path }) => isToBeApplied(path));
    const deleted = list.deleted.filter(isToBeApplied);

    return closingAsync(this.#writer, async (writer) => {
      this.#removeOldOutputs();
      const files = changed.filter(({ path }) => isProjectPath(path));
      await this.#applyFiles(files, deleted.filter(isProjectPath));

      const git = new GitApplier({
        mirror: this.#context.mirror,
        gitStates: this.#context.gitStates,
        syncState: this.#syncState,
        pack: this.#pack,
        base: this.#base,
        writer,
        slice: this.#slice,
      });
      const ofGit = changed.filter(({ path }) => isOfGit(path));
      return git.apply(ofGit, deleted.filter(isOfGit));
    });
  }

  /**
   * Removes the outputs (`--out`) of earlier jobs that this job asks for, too. Outputs never enter
   * the agreed state, so they are still in the mirror, although the executor may have deleted them.
   */
  #removeOldOutputs(): void {
    const globs = new OutputGlobs(this.#context.request.jobs.flatMap(({ outputs }) => outputs));
    if (globs.isEmpty) return;

    for (const path of this.#reported.all.keys())
      if (!this.#syncState.agreed.all.has(path) && globs.matches(path)) this.#writer.remove(path);
  }

  async #applyFiles(all: readonly ManifestEntry[], deleted: readonly string[]): Promise<void> {
    const changed = all.filter((entry) => !this.#isBeginningOfReported(entry));
    const keepingAgreedState = this.#pathsThatFollowReported(changed, deleted);
    const paths = [...deleted, ...changed.map(({ path }) => path)];
    const neededFolders = foldersAboveAll(paths);
    const inTheWay = this.#agreedPathsInTheWay(changed, neededFolders);

    // The agreed state is stored before the files are written. Otherwise a crash could make an edit
    // here look agreed.
    for (const path of new Set([...paths, ...inTheWay]))
      if (!keepingAgreedState.has(path)) this.#resetAgreed(path);
    this.#syncState.agreed.flush();

    for (const path of inTheWay) if (neededFolders.has(path)) this.#writer.remove(path);
    this.#removeDeleted(deleted);
    await this.#writeChanged(changed);

    for (const path of deleted) this.#reported.set(path, null);
    this.#reported.flush();
  }

  /** The paths whose change comes on top of what another job in the shared tree has sent. */
  #pathsThatFollowReported(
    changed: readonly ManifestEntry[],
    deleted: readonly string[],
  ): ReadonlySet<string> {
    return new Set([
      ...changed.filter((entry) => this.#continuesReported(entry)).map(({ path }) => path),
      ...deleted.filter((path) => this.#fetched.isInOrder && this.#reportedAt(path) !== null),
    ]);
  }

  /**
   * The agreed paths that lie at or below a changed file or link, and those that must be folders
   * and are none.
   */
  #agreedPathsInTheWay(changed: readonly ManifestEntry[], folders: ReadonlySet<string>): string[] {
    const filesAndLinks = new Set<string>(
      changed.filter(({ kind }) => kind !== 'folder').map(({ path }) => path),
    );
    return [...this.#syncState.agreed.all].flatMap(([path, { kind }]) =>
      isWithin(path, filesAndLinks) || (folders.has(path) && kind !== 'folder') ? [path] : [],
    );
  }

  #removeDeleted(deleted: readonly string[]): void {
    for (const path of deleted) this.#writer.remove(path);

    // Folders that are now empty can be removed: the pack lists the empty folders that the job left
    // in place.
    const innermostFirst = deleted.flatMap(foldersAbove).sort().toReversed();
    for (const folder of innermostFirst) this.#writer.removeIfEmpty(folder);
  }

  async #writeChanged(changed: readonly ManifestEntry[]): Promise<void> {
    const { isShared } = this.#fetched;
    const ofEarlierJobs = new Set(this.#pack.list.earlier);

    for (const entry of changed) {
      if (this.#slice.isOver()) await this.#slice.pause();
      const { path } = entry;

      if (entry.kind === 'folder') {
        this.#writer.makeFolder(path);
      } else if (entry.kind === 'link') {
        this.#writer.writeLink(path, entry.target);
        this.#reported.set(path, NO_HASH);
      } else {
        const keepsTime = isShared || ofEarlierJobs.has(path);
        const mtimeMs = keepsTime ? entry.mtimeMs : null;
        this.#writer.writeFile(path, this.#pack.piecesOf(entry), entry.mode, mtimeMs);
        this.#reported.set(path, isShared ? entry.hash : NO_HASH);
      }
    }
  }

  /** Sets the agreed state of a path to what the job was sent. */
  #resetAgreed(path: string): void {
    const { agreed } = this.#syncState;
    const agreedNow = agreed.get(path);
    const sent = this.#base.get(path);
    const isAsSent =
      sent?.kind === 'file' &&
      agreedNow?.kind === 'file' &&
      sent.hash === agreedNow.hash &&
      sent.mode === agreedNow.mode;
    if (isAsSent) return;

    const sentFolder: Entry | null = this.#baseFolders.has(path) ? { kind: 'folder' } : null;
    const atStart = sent === undefined ? sentFolder : entryOf(sent);
    const ignoredRoot = agreedNow?.top === undefined ? {} : { top: agreedNow.top };
    agreed.set(path, atStart && { ...atStart, ...ignoredRoot });
  }

  /**
   * The agreed version of a file, if another job in the shared tree sent it and this job's manifest
   * lacks it. This job may or may not have seen that version: the executor reverts it when it
   * places an older manifest.
   */
  #reportedAt(path: string): AgreedFile | null {
    const agreedNow = fileOf(this.#syncState.agreed.get(path));
    const sent = this.#base.get(path);
    const isReported =
      this.#fetched.isShared &&
      agreedNow !== undefined &&
      this.#reported.get(path) === agreedNow.hash;
    const wasSentToJob = sent?.kind === 'file' && sent.hash === agreedNow?.hash;
    return isReported && !wasSentToJob ? agreedNow : null;
  }

  /**
   * Whether the file begins with what another job has sent. A merge would duplicate those lines.
   */
  #continuesReported(entry: ManifestEntry): boolean {
    const reported = this.#reportedAt(entry.path);
    if (reported === null || entry.kind !== 'file' || entry.size < reported.size) return false;

    const hash = createHash('sha256');
    let left = reported.size;
    for (const piece of this.#pack.piecesOf(entry)) {
      hash.update(piece.subarray(0, left));
      left -= Math.min(left, piece.length);
    }
    return hash.digest('hex') === reported.hash;
  }

  /**
   * Whether the file is a prefix of what another job has sent, as when a later job's pack came
   * first.
   */
  #isBeginningOfReported(entry: ManifestEntry): boolean {
    const reported = this.#reportedAt(entry.path);
    if (reported === null || entry.kind !== 'file') return false;
    if (entry.size === 0 || entry.size >= reported.size) return false;

    const where = this.#writer.find(entry.path);
    const content = where && readRegular(where, TEXT_BYTES_MAX);
    return content !== null && hashOf(content.subarray(0, entry.size)) === entry.hash;
  }
}

const isProjectPath = (path: string): boolean => filePathProblem(path) === null;
const isOfGit = (path: string): boolean => !isProjectPath(path);

function entryOf(entry: ManifestEntry): Entry {
  if (entry.kind === 'folder') return { kind: 'folder' };
  if (entry.kind === 'link') return { kind: 'link', target: entry.target };
  return {
    kind: 'file',
    size: entry.size,
    mode: entry.mode,
    timeUs: entry.mtimeMs * 1000,
    hash: entry.hash,
  };
}
