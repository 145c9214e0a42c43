import { createHash } from 'node:crypto';
import {
  fchmodSync,
  fstatSync,
  futimesSync,
  lstatSync,
  openSync,
  rmdirSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { join } from 'node:path';
import {
  GIT_CONFIG_BYTES_MAX,
  parseGitConfig,
  refusedKeys,
} from '../../../protocol/sync/git-config.ts';
import { deltaOf, type GitState, withDelta } from '../../../sync/rules/git-state.ts';
import { TEXT_BYTES_MAX } from '../../../sync/rules/round/merge-kinds.ts';
import { fileOf, foldersAbove } from '../../../sync/rules/round/path-states.ts';
import { ifThere } from '../../../platform/files/if-there.ts';
import type { Entry, FileEntry as AgreedFile } from '../../../protocol/sync/file-entry.ts';
import {
  childPath,
  folderOf,
  isProtected,
  isWithin,
  nameOf,
  shownPath,
  STASH_LOG,
  filePathProblem,
  treePathProblem,
} from '../../../protocol/sync/tree-path.ts';
import { bufferOf } from '../../../sync/files/byte-files.ts';
import { hashSteps, hashOf, readRegular, secondsOf } from '../../../sync/files/file-content.ts';
import { closing, closingAsync, readAt, writeWhole } from '../../../platform/files/descriptors.ts';
import { StoredMap } from '../../../sync/files/stored-map.ts';
import { pathIn, TreeFolders } from '../../../sync/files/tree-folders.ts';
import { TimeSlice } from '../../../sync/files/time-slice.ts';
import { splitAtGit } from '../../../sync/git/git-folders.ts';
import { OutputGlobs } from '../../../sync/patterns/output-globs.ts';
import { AgreedStates } from '../../../sync/repository/agreed-states.ts';
import { describeFailure } from '../../../sync/repository/failure.ts';
import type { SyncState } from '../../../sync/round/state/sync-state.ts';
import { namesOfPaths } from '../../../sync/round/notices/report.ts';
import { GIT_FILE_MODE, isGitState, safeConfig } from './mirror.ts';
import type { MirrorParts } from './offer.ts';
import type { FetchedPack } from '../../thread-interface.ts';
import {
  type FileEntry,
  isSameContent,
  type Manifest,
  type ManifestEntry,
} from '../../packs/manifest-codec.ts';
import { formatSize, MeshError, RecentMap, type Result } from '../../../util/index.ts';
import {
  CHANGE_HEAD_BYTES,
  type ChangeList,
  decodeChangeHead,
  decodeChangeList,
} from '../../packs/change-pack.ts';
import { BLOCK_HEAD_BYTES, blockBytes, decodePack } from '../../packs/object-pack.ts';
import { PACK_BYTES_MAX } from '../../../protocol/sync/tree-session.ts';

/**
 * How many decoded blocks stay in memory, up to 2 MiB each. One block holds the contents of many
 * small files.
 */
const BLOCKS_KEPT_MAX = 12;

export class MalformedPack extends MeshError {
  constructor(what: string) {
    super('io', `what came from there is malformed: ${what}`);
  }
}

/** A change pack that came from an executor. All of it is checked before anything is used. */
export class ChangePackFile {
  readonly list: ChangeList;
  readonly #fd: number;
  /** Where the block of each object begins. */
  readonly #offsets = new Map<string, number>();
  readonly #blocks = new RecentMap<number, ReadonlyMap<string, Uint8Array>>(BLOCKS_KEPT_MAX);

  private constructor(fd: number, list: ChangeList) {
    this.#fd = fd;
    this.list = list;
  }

  /**
   * Validates a pack.
   * @param bytesMax limits the unpacked size, as files may share objects
   * @throws MalformedPack
   */
  static async check(fd: number, sha256: string, bytesMax: number): Promise<ChangePackFile> {
    const turn = new TimeSlice();
    if ((await turn.runInSlices(hashSteps(fd))).hash !== sha256)
      throw new MalformedPack('it has another hash than was announced');
    const listBytes = valueOf(decodeChangeHead(readAt(fd, 0, CHANGE_HEAD_BYTES)));
    const pack = new ChangePackFile(
      fd,
      valueOf(decodeChangeList(readAt(fd, CHANGE_HEAD_BYTES, listBytes))),
    );
    const files = pack.list.changed.filter((entry) => entry.kind === 'file');
    if (files.reduce((sum, { size }) => sum + size, 0) > bytesMax)
      throw new MeshError(
        'io',
        `its files have more than ${formatSize(bytesMax)} (workspaces.quota_bytes)`,
      );
    await turn.runInSlices(pack.#checking(CHANGE_HEAD_BYTES + listBytes, files));
    return pack;
  }

  *partsOf(entry: FileEntry): Generator<Uint8Array> {
    for (const { hash, size } of entry.size === 0 ? [] : (entry.chunks ?? [entry])) {
      const offset = this.#offsets.get(hash);
      const bytes = offset === undefined ? undefined : this.#blockAt(offset).get(hash);
      if (bytes?.length !== size)
        throw new MalformedPack(`it lacks the content of ${shownPath(entry.path)}`);
      yield bytes;
    }
  }

  *#checking(from: number, files: readonly FileEntry[]): Generator<void, void> {
    for (
      let start = from, { size } = fstatSync(this.#fd);
      start < size;
      start += this.#lengthAt(start)
    ) {
      for (const hash of this.#blockAt(start).keys()) this.#offsets.set(hash, start);
      yield;
    }
    for (const file of files) {
      const hash = createHash('sha256');
      for (const part of this.partsOf(file)) yield void hash.update(part);
      if (hash.digest('hex') !== file.hash)
        throw new MalformedPack(`${shownPath(file.path)} does not fit its hash`);
    }
  }

  #lengthAt(offset: number): number {
    const bytes = blockBytes(readAt(this.#fd, offset, BLOCK_HEAD_BYTES));
    if (bytes === null || bytes > PACK_BYTES_MAX)
      throw new MalformedPack(`no block begins at byte ${offset}`);
    return bytes;
  }

  #blockAt(offset: number): ReadonlyMap<string, Uint8Array> {
    const known = this.#blocks.get(offset);
    if (known !== undefined) return known;
    const block = valueOf(decodePack(readAt(this.#fd, offset, this.#lengthAt(offset))));
    const objects = new Map(block.map(({ hash, bytes }) => [hash, bytes]));
    this.#blocks.set(offset, objects);
    return objects;
  }
}

function valueOf<T>(result: Result<T, string>): T {
  if (!result.ok) throw new MalformedPack(result.error);
  return result.value;
}

/**
 * Accepted upper-case names in `.git`. Any other could be `config` or `commondir` on a disk that
 * ignores case.
 */
const IN_CAPITALS = /^(?:(?:[A-Z_]+_)?HEAD|MERGE_(?:MSG|MODE)|SQUASH_MSG)$/;
/** Files of `.git` that are dropped without a notice. */
const GIT_NOISE =
  /^(?:[A-Z_]+|logs\/.*|objects\/.*|description|hooks\/.*\.sample|info\/refs|rr-cache\/.*)$/;
const OWNER_READS = 0o400;
const STASH_REF = 'refs/stash';

/**
 * Writes a job's changes into the mirror. Later rounds may have changed the mirror since the job
 * got its files. So the agreed state of each path in the pack is first reset to what the job
 * started with. The next round then sees edits made in the project meanwhile as changes, and merges
 * or keeps them. The mirror is a tree on this machine that stands in for the old executor.
 */
export class PackApplier {
  readonly #notices: string[] = [];
  readonly #parts: MirrorParts;
  readonly #pack: ChangePackFile;
  readonly #terms: FetchedPack;
  /** The files that the job was sent. */
  readonly #base: ReadonlyMap<string, ManifestEntry>;
  readonly #baseFolders: ReadonlySet<string>;
  readonly #syncState: SyncState;
  /**
   * The paths that earlier packs wrote, each with its hash if it came from the shared tree, or else
   * ''.
   */
  readonly #reported: StoredMap<string>;
  readonly #folders: TreeFolders;
  readonly #slice = new TimeSlice();

  constructor(parts: MirrorParts, pack: ChangePackFile, terms: FetchedPack, base: Manifest) {
    this.#parts = parts;
    this.#pack = pack;
    this.#terms = terms;
    this.#base = new Map(base.entries.map((entry) => [entry.path, entry]));
    this.#baseFolders = new Set(base.entries.flatMap(({ path }) => foldersAbove(path)));
    this.#syncState = parts.store.syncState(parts.request.node, parts.request.tree);
    this.#reported = new StoredMap(join(parts.mirror.meta, 'told'));
    this.#folders = new TreeFolders(parts.mirror.root, null);
  }

  /** @returns notices about what did not come back */
  async run(): Promise<readonly string[]> {
    const { list } = this.#pack;
    const skipped = new Set<string>(this.#terms.skipsIgnored ? list.ignored : []);
    const isDue = (path: string): boolean => !isWithin(path, skipped) || isProtected(path);
    const changed = list.changed.filter(({ path }) => isDue(path));
    const deleted = list.deleted.filter(isDue);
    await closingAsync(this.#folders, async () => {
      this.#removeOldOutputs();
      const files = changed.filter(({ path }) => isProjectPath(path));
      await this.#applyFiles(files, deleted.filter(isProjectPath));
      const ofGit = changed.filter(({ path }) => !isProjectPath(path));
      await this.#applyGit(ofGit, deleted.filter(isOfGit));
    });
    return this.#notices;
  }

  /**
   * Removes the outputs (`--out`) of earlier jobs that this job asks for, too. Outputs never enter
   * the agreed state, so they are still in the mirror, although the executor may have deleted them.
   */
  #removeOldOutputs(): void {
    const globs = new OutputGlobs(this.#parts.request.jobs.flatMap(({ outputs }) => outputs));
    for (const path of globs.isEmpty ? [] : this.#reported.all.keys()) {
      if (!this.#syncState.agreed.all.has(path) && globs.matches(path)) this.#remove(path);
    }
  }

  async #applyFiles(all: readonly ManifestEntry[], deleted: readonly string[]): Promise<void> {
    const { agreed } = this.#syncState;
    const changed = all.filter((entry) => !this.#isBeginningOfReported(entry));
    const following = new Set<string>([
      ...changed.flatMap((entry) => (this.#continuesReported(entry) ? [entry.path] : [])),
      ...deleted.filter((path) => this.#terms.isInOrder && this.#reportedAt(path) !== null),
    ]);
    const paths = [...deleted, ...changed.map(({ path }) => path)];
    const above = new Set(paths.flatMap(foldersAbove));
    const replacing = new Set<string>(
      changed.flatMap(({ path, kind }) => (kind === 'folder' ? [] : [path])),
    );
    const inTheWay = [...agreed.all].flatMap(([path, { kind }]) =>
      isWithin(path, replacing) || (above.has(path) && kind !== 'folder') ? [path] : [],
    );
    // The agreed state is stored before the files are written. Otherwise a crash could make an edit
    // here look agreed.
    for (const path of new Set([...paths, ...inTheWay]))
      if (!following.has(path)) this.#resetAgreed(path);
    agreed.flush();
    for (const path of inTheWay) if (above.has(path)) this.#remove(path);
    for (const path of deleted) this.#remove(path);
    // Folders that are now empty can be removed: the pack lists the empty folders that the job left
    // in place.
    for (const path of deleted.flatMap(foldersAbove).sort().toReversed()) this.#removeIfEmpty(path);
    const earlier = new Set(this.#pack.list.earlier);
    for (const entry of changed) {
      const keepsTime = this.#terms.isShared || earlier.has(entry.path);
      if (this.#slice.isOver()) await this.#slice.pause();
      if (entry.kind === 'folder') this.#makeFolder(entry.path);
      else if (entry.kind === 'link')
        symlinkSync(bufferOf(entry.target), this.#clearPath(entry.path));
      else
        this.#write(
          entry.path,
          this.#pack.partsOf(entry),
          entry.mode,
          keepsTime ? entry.mtimeMs : null,
        );
      if (entry.kind !== 'folder')
        this.#reported.set(
          entry.path,
          this.#terms.isShared && entry.kind === 'file' ? entry.hash : '',
        );
    }
    for (const path of deleted) this.#reported.set(path, null);
    this.#reported.flush();
  }

  #resetAgreed(path: string): void {
    const { agreed } = this.#syncState;
    const now = agreed.get(path);
    const sent = this.#base.get(path);
    const ignoredRoot = now?.top === undefined ? {} : { top: now.top };
    const sentFolder: Entry | null = this.#baseFolders.has(path) ? { kind: 'folder' } : null;
    const old = sent === undefined ? sentFolder : entryOf(sent);
    const isSame =
      sent?.kind === 'file' &&
      now?.kind === 'file' &&
      sent.hash === now.hash &&
      sent.mode === now.mode;
    if (!isSame) agreed.set(path, old && { ...old, ...ignoredRoot });
  }

  /**
   * The agreed version of a file, if another job in the shared tree sent it and this job's manifest
   * lacks it. This job may or may not have seen that version: the executor reverts it when it
   * places an older manifest.
   */
  #reportedAt(path: string): AgreedFile | null {
    const now = fileOf(this.#syncState.agreed.get(path));
    const sent = this.#base.get(path);
    const isReported =
      this.#terms.isShared && now !== undefined && this.#reported.get(path) === now.hash;
    return isReported && (sent?.kind !== 'file' || sent.hash !== now.hash) ? now : null;
  }

  /**
   * Whether the file begins with what another job has sent. A merge would duplicate those lines.
   */
  #continuesReported(entry: ManifestEntry): boolean {
    const reported = this.#reportedAt(entry.path);
    if (reported === null || entry.kind !== 'file' || entry.size < reported.size) return false;
    const hash = createHash('sha256');
    let left = reported.size;
    for (const part of this.#pack.partsOf(entry)) {
      hash.update(part.subarray(0, left));
      left -= Math.min(left, part.length);
    }
    return hash.digest('hex') === reported.hash;
  }

  /**
   * Whether the file is a prefix of what another job has sent, as when a later job's pack came
   * first.
   */
  #isBeginningOfReported(entry: ManifestEntry): boolean {
    const reported = this.#reportedAt(entry.path);
    if (
      reported === null ||
      entry.kind !== 'file' ||
      entry.size === 0 ||
      entry.size >= reported.size
    )
      return false;
    const where = this.#folders.find(entry.path);
    const content = where && readRegular(where, TEXT_BYTES_MAX);
    return content !== null && hashOf(content.subarray(0, entry.size)) === entry.hash;
  }

  /**
   * Applies changes to `.git`. Git runs in the mirror, so only refs, objects, index and harmless
   * settings pass.
   */
  async #applyGit(changed: readonly ManifestEntry[], deleted: readonly string[]): Promise<void> {
    const isNews = (entry: ManifestEntry): boolean => {
      const sent = this.#base.get(entry.path);
      return entry.kind !== 'folder' && (sent === undefined || !isSameContent(entry, sent));
    };
    const files = changed.filter(
      (entry): entry is FileEntry => entry.kind === 'file' && isAccepted(entry.path),
    );
    const refused = changed
      .filter(isNews)
      .filter(({ path }) => !isAccepted(path) && !GIT_NOISE.test(insideOf(path)));
    const rule = 'of .git only commits, refs, the index and harmless settings come back';
    if (refused.length > 0)
      this.#notices.push(
        `${rule}, so this did not: ${namesOfPaths(refused.map(({ path }) => path))}`,
      );
    // Git objects are never deleted or replaced: other jobs may need them, and the round verifies
    // those it copies.
    const gone = deleted.filter((path) => isAccepted(path) && isGitState(path));
    for (const file of files.filter(
      ({ path }) => !isGitState(path) && this.#statAt(path) === undefined,
    )) {
      if (this.#slice.isOver()) await this.#slice.pause();
      this.#write(file.path, this.#pack.partsOf(file));
    }
    const states = files.filter(({ path }) => isGitState(path));
    const repositoryOf = (path: string): string => splitAtGit(path)?.repository ?? '';
    const paths = [...gone, ...states.map(({ path }) => path)];
    for (const repository of new Set(paths.map(repositoryOf))) {
      const dotGit = childPath(repository, '.git');
      if (gone.includes(`${dotGit}/HEAD`)) {
        this.#clearPath(dotGit, 'if there');
        continue;
      }
      const isOwn = (path: string): boolean => repositoryOf(path) === repository;
      for (const folder of ['objects', 'refs']) this.#makeFolder(`${dotGit}/${folder}`);
      const unknown = await this.#resetGitState(repository, [
        `${dotGit}/HEAD`,
        ...paths.filter(isOwn),
      ]);
      for (const path of gone.filter(isOwn))
        if (insideOf(path) !== STASH_REF || this.#hasStashLog(dotGit)) this.#remove(path);
      for (const file of states.filter(({ path }) => isOwn(path) && !unknown.has(path)))
        this.#applyGitState(file, dotGit);
    }
  }

  /**
   * Resets git's state files in the mirror, and their agreed state, to what the job was sent.
   * @returns the paths that can't be reset, so that the job's change to them can't be told from one
   *   made here
   */
  async #resetGitState(repository: string, paths: readonly string[]): Promise<ReadonlySet<string>> {
    const { mirror, gitStates } = this.#parts;
    const unknown = new Set<string>();
    const olds = [...new Set(paths)].flatMap((path) => {
      const now = this.#statAt(path)?.isFile() === true ? mirror.gitState(path) : null;
      const sent = this.#base.get(path);
      const hash = now && hashOf(now);
      const sentHash = sent?.kind === 'file' ? sent.hash : null;
      if (hash === sentHash) return [];
      const content = sentHash === null ? null : gitStates.read(sentHash);
      // A ref without an agreed state counts as created on both sides, so both sides keep their
      // commits.
      const inside = insideOf(path);
      if (content !== null || !['HEAD', 'index', 'config', STASH_REF].includes(inside))
        return [{ path, content }];
      if (sentHash !== null && inside !== STASH_REF) unknown.add(path);
      return sentHash === null && inside === 'index' ? [{ path, content }] : [];
    });
    const lost = [...unknown].filter((path) => paths.lastIndexOf(path) > 0);
    if (lost.length > 0)
      this.#notices.push(`${namesOfPaths(lost)} changed here since, and stayed as it is`);
    if (olds.length === 0) return unknown;
    const before = await this.#gitStateOf(repository);
    for (const { path, content } of olds) {
      if (content === null) this.#remove(path);
      else this.#write(path, [content]);
    }
    const after = await this.#gitStateOf(repository);
    const agreed = new AgreedStates(this.#syncState.git);
    const agreement = agreed.all.get(repository);
    if (agreement !== undefined && before !== null && after !== null) {
      const state = withDelta(agreed.stateOf(repository), deltaOf(before, after));
      agreed.set(repository, { ...agreement, here: null, there: null }, state);
    }
    return unknown;
  }

  /**
   * Null if git can't read the repository. The round then reports that, and syncs nothing of the
   * repository.
   */
  async #gitStateOf(repository: string): Promise<GitState | null> {
    const read = await this.#parts.mirror.git.repositories
      .find(repository)
      ?.read()
      .catch(describeFailure);
    return typeof read === 'object' ? read.state : null;
  }

  #applyGitState(file: FileEntry, dotGit: string): void {
    const { mirror } = this.#parts;
    const { path } = file;
    const inside = insideOf(path);
    if (inside !== 'config' && inside !== STASH_REF)
      return this.#write(path, this.#pack.partsOf(file));
    if (file.size > GIT_CONFIG_BYTES_MAX)
      return void this.#notices.push(`${shownPath(path)} is too large to come back`);
    const content = Buffer.concat([...this.#pack.partsOf(file)]);
    const text = content.toString('latin1');
    const textOf = (other: string): string =>
      Buffer.from(mirror.gitState(other) ?? []).toString('latin1');
    if (inside === 'config') {
      const keys = refusedKeys(parseGitConfig(text)).filter(
        (key) => key !== 'core.logallrefupdates',
      );
      const rule = 'only harmless settings of git come back: if you need it, change this';
      if (keys.length > 0)
        this.#notices.push(`${rule} in ${shownPath(path)}: ${namesOfPaths(keys)}`);
      return this.#write(path, [safeConfig(content)]);
    }
    this.#write(path, [content]);
    const log = `${dotGit}/${STASH_LOG}`;
    const id = text.trim();
    if (this.#hasStashLog(dotGit) || textOf(log).includes(` ${id} `)) return;
    const line = `${'0'.repeat(id.length)} ${id} meshwork <meshwork@localhost> ${Math.floor(Date.now() / 1000)} +0000\tWIP\n`;
    this.#write(log, [bufferOf(textOf(log) + line)]);
  }

  /** Nodes of the first release neither get nor send the list of stashes, only the newest one. */
  #hasStashLog(dotGit: string): boolean {
    const log = `${dotGit}/${STASH_LOG}`;
    return this.#base.has(log) || this.#pack.list.changed.some(({ path }) => path === log);
  }

  #statAt(path: string): ReturnType<typeof lstatSync> {
    const where = this.#folders.find(path);
    return where === null ? undefined : lstatSync(where, { throwIfNoEntry: false });
  }

  /**
   * Removes a path. A folder is removed only if it is empty, since it may hold files that the job
   * never saw.
   */
  #remove(path: string): void {
    if (this.#statAt(path)?.isDirectory() === true) this.#removeIfEmpty(path);
    else this.#clearPath(path, 'if there');
  }

  #removeIfEmpty(path: string): void {
    const where = this.#folders.find(path);
    if (where !== null)
      ifThere(() => rmdirSync(where), ['ENOENT', 'ENOTDIR', 'ENOTEMPTY', 'EEXIST']);
  }

  #makeFolder(path: string): string {
    return this.#folders.make(path, (prefix, name) => rmSync(pathIn(prefix, name)));
  }

  /**
   * Removes whatever is at the path, following no symbolic link.
   * @returns the path to use for file system calls
   */
  #clearPath(path: string, how: 'making folders' | 'if there' = 'making folders'): Buffer {
    const prefix =
      how === 'if there' ? this.#folders.enter(folderOf(path)) : this.#makeFolder(folderOf(path));
    const where = pathIn(prefix ?? '', nameOf(path));
    if (prefix !== null) rmSync(where, { recursive: true, force: true });
    return where;
  }

  /**
   * Replaces a file. The default mode is that of files in `.git`.
   * @param mtimeMs null means now
   */
  #write(
    path: string,
    parts: Iterable<Uint8Array>,
    mode = GIT_FILE_MODE,
    mtimeMs: number | null = null,
  ): void {
    closing(openSync(this.#clearPath(path), 'wx', 0o600), (fd) => {
      for (const part of parts) writeWhole(fd, part);
      fchmodSync(fd, mode | OWNER_READS);
      if (mtimeMs !== null && mtimeMs < Date.now())
        futimesSync(fd, secondsOf(mtimeMs), secondsOf(mtimeMs));
    });
  }
}

const isProjectPath = (path: string): boolean => filePathProblem(path) === null;
const isOfGit = (path: string): boolean => !isProjectPath(path);
const insideOf = (path: string): string => splitAtGit(path)?.inside ?? '';

function isAccepted(path: string): boolean {
  const inside = insideOf(path);
  if (treePathProblem(path) !== null || inside.split('/').includes('.git')) return false;
  return (
    IN_CAPITALS.test(inside) ||
    /^(?:packed-refs|shallow|index|config|(?:refs|objects|info|logs)\/.+)$/s.test(inside)
  );
}

function entryOf(entry: ManifestEntry): Entry {
  if (entry.kind !== 'file')
    return entry.kind === 'link' ? { kind: 'link', target: entry.target } : { kind: 'folder' };
  return {
    kind: 'file',
    size: entry.size,
    mode: entry.mode,
    timeUs: entry.mtimeMs * 1000,
    hash: entry.hash,
  };
}
