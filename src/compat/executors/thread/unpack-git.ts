// Applies what a job on an old executor has changed in `.git`. Such a node sends git as files.
import {
  GIT_CONFIG_BYTES_MAX,
  parseGitConfig,
  refusedKeys,
} from '../../../protocol/sync/git-config.ts';
import {
  childPath,
  folderOf,
  insideGit,
  shownPath,
  STASH_LOG,
  treePathProblem,
} from '../../../protocol/sync/tree-path.ts';
import { bufferOf } from '../../../sync/files/byte-files.ts';
import { hashOf } from '../../../sync/files/file-content.ts';
import type { TimeSlice } from '../../../sync/files/time-slice.ts';
import { AgreedStates } from '../../../sync/repository/agreed-states.ts';
import { describeFailure } from '../../../sync/repository/failure.ts';
import { namesOfPaths } from '../../../sync/round/notices/report.ts';
import type { SyncState } from '../../../sync/round/state/sync-state.ts';
import { deltaOf, type GitState, withDelta } from '../../../sync/rules/git-state.ts';
import { type FileEntry, isSameContent, type ManifestEntry } from '../../packs/manifest-codec.ts';
import type { ChangePackFile } from './change-pack-file.ts';
import { GIT_FILE_MODE, isGitState, safeConfig } from './mirror.ts';
import type { MirrorContext } from './offer.ts';
import type { TreeWriter } from './tree-writer.ts';

/**
 * Accepted upper-case names in `.git`. Any other could be `config` or `commondir` on a disk that
 * ignores case.
 */
const ACCEPTED_IN_CAPITALS = /^(?:(?:[A-Z_]+_)?HEAD|MERGE_(?:MSG|MODE)|SQUASH_MSG)$/;
const ACCEPTED_IN_LOWER_CASE =
  /^(?:packed-refs|shallow|index|config|(?:refs|objects|info|logs)\/.+)$/s;
/** Files of `.git` that are dropped without a notice. */
const GIT_NOISE =
  /^(?:[A-Z_]+|logs\/.*|objects\/.*|description|hooks\/.*\.sample|info\/refs|rr-cache\/.*)$/;
const STASH_REF = 'refs/stash';
const KEY_SET_BY_GIT = 'core.logallrefupdates';

interface GitApplierOptions extends Pick<MirrorContext, 'mirror' | 'gitStates'> {
  readonly syncState: SyncState;
  readonly pack: ChangePackFile;
  /** The files that the job was sent. */
  readonly base: ReadonlyMap<string, ManifestEntry>;
  readonly writer: TreeWriter;
  readonly slice: TimeSlice;
}

/** Sets a state file back to what the job was sent. */
interface Reset {
  readonly path: string;
  /** Null removes the file. */
  readonly content: Uint8Array | null;
}

/** Git runs in the mirror, so only refs, objects, the index and harmless settings pass. */
export class GitApplier {
  readonly #options: GitApplierOptions;
  readonly #notices: string[] = [];

  constructor(options: GitApplierOptions) {
    this.#options = options;
  }

  /** @returns notices about what did not come back */
  async apply(changed: readonly ManifestEntry[], deleted: readonly string[]): Promise<string[]> {
    this.#noteRefused(changed);
    const files = changed.filter(
      (entry): entry is FileEntry => entry.kind === 'file' && isAccepted(entry.path),
    );

    // Git objects are never deleted or replaced: other jobs may need them, and the round verifies
    // those it copies.
    await this.#addMissingObjects(files.filter(({ path }) => !isGitState(path)));

    const states = files.filter(({ path }) => isGitState(path));
    const gone = deleted.filter((path) => isAccepted(path) && isGitState(path));
    const paths = [...gone, ...states.map(({ path }) => path)];
    for (const repository of new Set(paths.map(repositoryOf))) {
      const isOfRepository = (path: string): boolean => repositoryOf(path) === repository;
      const itsStates = states.filter(({ path }) => isOfRepository(path));
      await this.#applyToRepository(repository, itsStates, gone.filter(isOfRepository));
    }
    return this.#notices;
  }

  #noteRefused(changed: readonly ManifestEntry[]): void {
    const differsFromSent = (entry: ManifestEntry): boolean => {
      const sent = this.#options.base.get(entry.path);
      return entry.kind !== 'folder' && (sent === undefined || !isSameContent(entry, sent));
    };
    const refused = changed
      .filter(differsFromSent)
      .map(({ path }) => path)
      .filter((path) => !isAccepted(path) && !GIT_NOISE.test(insideOf(path)));
    if (refused.length === 0) return;

    const rule = 'of .git only commits, refs, the index and harmless settings come back';
    this.#notices.push(`${rule}, so this did not: ${namesOfPaths(refused)}`);
  }

  async #addMissingObjects(objects: readonly FileEntry[]): Promise<void> {
    const { pack, writer, slice } = this.#options;
    const missing = objects.filter(({ path }) => writer.statAt(path) === undefined);
    for (const file of missing) {
      if (slice.isOver()) await slice.pause();
      this.#write(file.path, pack.piecesOf(file));
    }
  }

  async #applyToRepository(
    repository: string,
    states: readonly FileEntry[],
    gone: readonly string[],
  ): Promise<void> {
    const { writer } = this.#options;
    const dotGit = childPath(repository, '.git');
    const isRepositoryDeleted = gone.includes(`${dotGit}/HEAD`);
    if (isRepositoryDeleted) return writer.removeWhole(dotGit);

    for (const folder of ['objects', 'refs']) writer.makeFolder(`${dotGit}/${folder}`);

    const changedPaths = [...gone, ...states.map(({ path }) => path)];
    const { resets, unresettable } = this.#planResets([`${dotGit}/HEAD`, ...changedPaths]);
    const notApplied = [...unresettable].filter((path) => changedPaths.includes(path));
    if (notApplied.length > 0)
      this.#notices.push(`${namesOfPaths(notApplied)} changed here since, and stayed as it is`);
    await this.#reset(repository, resets);

    const wouldDropUnsentStashes = (path: string): boolean =>
      insideOf(path) === STASH_REF && !this.#exchangesStashLog(dotGit);
    for (const path of gone) if (!wouldDropUnsentStashes(path)) writer.remove(path);
    for (const file of states) if (!unresettable.has(file.path)) this.#applyState(file, dotGit);
  }

  /**
   * Finds the state files that are no longer what the job was sent. In those that are
   * `unresettable`, the job's change can't be told from one made here.
   */
  #planResets(paths: readonly string[]): { resets: Reset[]; unresettable: Set<string> } {
    const { mirror, gitStates, base, writer } = this.#options;
    const resets: Reset[] = [];
    const unresettable = new Set<string>();

    for (const path of new Set(paths)) {
      const inMirror = writer.statAt(path)?.isFile() === true ? mirror.gitState(path) : null;
      const sent = base.get(path);
      const mirrorHash = inMirror && hashOf(inMirror);
      const sentHash = sent?.kind === 'file' ? sent.hash : null;
      if (mirrorHash === sentHash) continue;

      const content = sentHash === null ? null : gitStates.read(sentHash);
      const inside = insideOf(path);
      // A ref without an agreed state counts as created on both sides, so both sides keep their
      // commits.
      const mayBeRemoved = !['HEAD', 'index', 'config', STASH_REF].includes(inside);
      const isNewIndex = sentHash === null && inside === 'index';
      if (content !== null || mayBeRemoved || isNewIndex) resets.push({ path, content });
      else if (sentHash !== null && inside !== STASH_REF) unresettable.add(path);
    }
    return { resets, unresettable };
  }

  /** Resets state files in the mirror, and makes the same change to git's agreed state. */
  async #reset(repository: string, resets: readonly Reset[]): Promise<void> {
    if (resets.length === 0) return;
    const { syncState, writer } = this.#options;

    const before = await this.#gitStateOf(repository);
    for (const { path, content } of resets) {
      if (content === null) writer.remove(path);
      else this.#write(path, [content]);
    }
    const after = await this.#gitStateOf(repository);

    const agreed = new AgreedStates(syncState.git);
    const agreement = agreed.all.get(repository);
    if (agreement === undefined || before === null || after === null) return;
    const state = withDelta(agreed.stateOf(repository), deltaOf(before, after));
    agreed.set(repository, { ...agreement, here: null, there: null }, state);
  }

  /**
   * Null if git can't read the repository. The round then reports that, and syncs nothing of the
   * repository.
   */
  async #gitStateOf(repository: string): Promise<GitState | null> {
    const found = this.#options.mirror.git.repositories.find(repository);
    const readOrFailure = await found?.read().catch(describeFailure);
    return typeof readOrFailure === 'object' ? readOrFailure.state : null;
  }

  #applyState(file: FileEntry, dotGit: string): void {
    const { pack } = this.#options;
    const { path } = file;
    const inside = insideOf(path);
    if (inside !== 'config' && inside !== STASH_REF) return this.#write(path, pack.piecesOf(file));

    if (file.size > GIT_CONFIG_BYTES_MAX)
      return void this.#notices.push(`${shownPath(path)} is too large to come back`);
    const content = Buffer.concat([...pack.piecesOf(file)]);
    if (inside === 'config') return this.#applyConfig(path, content);

    this.#write(path, [content]);
    if (!this.#exchangesStashLog(dotGit))
      this.#listStash(dotGit, content.toString('latin1').trim());
  }

  #applyConfig(path: string, content: Buffer): void {
    const settings = parseGitConfig(content.toString('latin1'));
    const keys = refusedKeys(settings).filter((key) => key !== KEY_SET_BY_GIT);
    const rule = 'only harmless settings of git come back: if you need it, change this';
    if (keys.length > 0) this.#notices.push(`${rule} in ${shownPath(path)}: ${namesOfPaths(keys)}`);

    this.#write(path, [safeConfig(content)]);
  }

  /** Adds the stash with this commit to the list of stashes, unless it is in there. */
  #listStash(dotGit: string, id: string): void {
    const log = `${dotGit}/${STASH_LOG}`;
    const listed = Buffer.from(this.#options.mirror.gitState(log) ?? []).toString('latin1');
    if (listed.includes(` ${id} `)) return;

    const noCommit = '0'.repeat(id.length);
    const nowS = Math.floor(Date.now() / 1000);
    const line = `${noCommit} ${id} meshwork <meshwork@localhost> ${nowS} +0000\tWIP\n`;
    this.#write(log, [bufferOf(listed + line)]);
  }

  /** Nodes of the first release neither get nor send the list of stashes, only the newest one. */
  #exchangesStashLog(dotGit: string): boolean {
    const { base, pack } = this.#options;
    const log = `${dotGit}/${STASH_LOG}`;
    return base.has(log) || pack.list.changed.some(({ path }) => path === log);
  }

  #write(path: string, pieces: Iterable<Uint8Array>): void {
    this.#options.writer.writeFile(path, pieces, GIT_FILE_MODE, null);
  }
}

const repositoryOf = (path: string): string =>
  folderOf(path.slice(0, -`/${insideOf(path)}`.length));
/** The rest of a path behind `.git/`. */
const insideOf = (path: string): string => insideGit(path) ?? '';

function isAccepted(path: string): boolean {
  const inside = insideOf(path);
  if (treePathProblem(path) !== null || inside.split('/').includes('.git')) return false;
  return ACCEPTED_IN_CAPITALS.test(inside) || ACCEPTED_IN_LOWER_CASE.test(inside);
}
