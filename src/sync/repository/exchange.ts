// `.git` is never copied as files. Each repository is read as a state (a map of refs, index
// entries, stashes and settings), and the states here and there are merged against the agreed one.
// The node's changes come home first, or go on the shelf; then the result is sent there.
import { shownPath } from '../../protocol/sync/tree-path.ts';
import { cliCommand } from '../../util/index.ts';
import { listNames, lstatOrNull } from '../files/byte-files.ts';
import {
  areOnOtherBranches,
  branchOf,
  checkoutOf,
  commitOf,
  deltaOf,
  type GitDelta,
  type GitState,
  type GitStates,
  INDEX,
  isEmpty,
  isOfHistory,
  linesOf,
  mergedStashes,
  NO_STATE,
  SHALLOW,
  shortName,
  textOf,
  withAppliedDelta,
  withDelta,
  withoutStashes,
  withoutUncommitted,
} from '../rules/git-state.ts';
import { foldersAbove } from '../rules/round/path-states.ts';
import { isUntouchedCopy, noteCopy } from './clone-copies.ts';
import { type CommittedFile, committedFiles } from './committed-files.ts';
import type { ExchangeContext, ScannedRepository } from './exchange-context.ts';
import { GitFailure } from './failure.ts';
import { changeOf, isWorthKeeping, pinChange, shownGit } from './git-shelf.ts';
import { applyDelta } from './move-refs.ts';
import { NodeRepository, type NodeSnapshot } from './node-repository.ts';
import { entriesOf, reconcile } from './reconcile-refs.ts';
import { noteNewIndexEntries, reportRefused, withoutRefused } from './refused-changes.ts';
import type { Repository, Snapshot } from './repository.ts';
import { DAMAGED } from './state-reader.ts';

/**
 * If another work tree moves a ref that the node has moved, too, the two are reconciled anew, up to
 * this many times.
 */
const RECONCILINGS_MAX = 3;

/**
 * Syncs one repository in a round. Call `open`, `beforePlacing` and `afterPlacing`, and stop at a
 * failure.
 */
export class Exchange {
  /** The repository's folder below the project's root, which is ''. */
  readonly folder: string;
  hasMovedHere = false;
  /** False as long as changes there are neither here nor on the shelf. */
  isSettled: boolean;
  readonly #name: string;
  readonly #context: ExchangeContext;
  readonly #node: NodeRepository;
  readonly #scanned: ScannedRepository;
  readonly #isDamaged: boolean;
  #agreed: GitState = NO_STATE;
  #here: Snapshot | null = null;
  #there: NodeSnapshot | null = null;
  /** The repository that is being made there while files are sent. */
  #making: Promise<NodeSnapshot | null> | null = null;
  #hasObjects = false;
  #isHeld = false;
  #isOnOtherBranch = false;
  #wasDeletedThere = false;
  #wasReplacedThere = false;
  /** The node's new stashes, which were brought before the files. */
  #broughtStashes: string | null = null;

  constructor(context: ExchangeContext, folder: string, { here, there }: ScannedRepository) {
    this.#context = context;
    this.folder = folder;
    this.#name = shownGit(folder);
    this.#node = new NodeRepository(context.link, folder, context.repositories);
    this.#isDamaged = here !== undefined && there?.mark.startsWith(DAMAGED) === true;
    // Without the prefix, this is the fingerprint that the repository has once it is repaired.
    const repaired = there?.mark.slice(this.#isDamaged ? DAMAGED.length : 0) ?? '';
    this.#scanned = { here, there: there && { ...there, mark: repaired } };
    this.isSettled =
      context.mode === 'overwrite' ||
      there === undefined ||
      repaired === context.agreed.all.get(folder)?.there;
  }

  async open(): Promise<void> {
    const { agreed, repositories, mode } = this.#context;
    const { here, there } = this.#scanned;
    if (here !== undefined) this.#here = await repositories.get(this.folder).read();
    if (there === undefined) {
      this.#wasDeletedThere = agreed.all.has(this.folder) && mode !== 'overwrite';
      if (agreed.all.has(this.folder)) agreed.set(this.folder, null);
    } else if (mode === 'overwrite') {
      // A repository there that can't be read is made anew.
      await this.#readThere().catch((error: unknown) => {
        if (!(error instanceof GitFailure)) throw error;
        return this.#node.remove();
      });
    } else if (there.busy === null && (here !== undefined || agreed.all.has(this.folder)))
      await this.#readThere();
  }

  get isClone(): boolean {
    return this.#context.isClone;
  }

  isOnOtherBranch(sourcesChangedThere: boolean): boolean {
    const states = this.#states();
    return (
      states !== null &&
      this.#context.mode !== 'overwrite' &&
      areOnOtherBranches(states, sourcesChangedThere)
    );
  }

  /**
   * Returns the given paths that are or were in the index at either endpoint, or that lie in a
   * submodule.
   */
  tracked(paths: readonly string[]): string[] {
    const states = Object.values<GitState>({ ...this.#states() });
    const isInIndex = (path: string): boolean => states.some((state) => state.has(INDEX + path));
    return paths.filter((path) => isInIndex(path) || foldersAbove(path).some(isInIndex));
  }

  /** Whether the node has commits, stashes or a checkout that have not come home. */
  get hasCommits(): boolean {
    if (this.isSettled || this.#there === null) return false;
    return deltaOf(this.#agreed, this.#there.state).some(([key]) => isOfHistory(key));
  }

  get hasLeftBranch(): boolean {
    if (this.#here === null || this.#there === null) return false;
    return branchOf(this.#here.state) === null && branchOf(this.#there.state) !== null;
  }

  /**
   * For each given path that the node's commits changed, returns its file in the node's HEAD, or
   * null if deleted.
   */
  async committed(paths: readonly string[]): Promise<Map<string, CommittedFile | null>> {
    const states = this.#states();
    if (states === null) return new Map();
    await this.#fetch();
    return committedFiles(this.#repository, states, paths);
  }

  /** Returns the state there, with its objects brought here, or null if it is not known. */
  async fetched(): Promise<GitState | null> {
    if (this.#here === null || this.#here.format !== this.#there?.format) return null;
    if (!this.isSettled) await this.#fetch();
    return this.#there.state;
  }

  /**
   * Runs before files are placed: fetches the node's objects and new stashes, or shelves its
   * changes if `isHeld`.
   */
  async beforePlacing(isHeld: boolean, isOnOtherBranch: boolean): Promise<void> {
    this.#isHeld = isHeld;
    this.#isOnOtherBranch = isOnOtherBranch && !isHeld;
    this.#beginMakingRootThere();
    if (this.#wasReplacedThere) this.#followNewClone();

    if (this.#there === null) return;
    if (this.#here === null || this.#here.format !== this.#there.format) return this.#removeThere();
    if (this.isSettled || this.#context.mode !== 'full') return;

    await this.#fetch();
    if (isHeld) await this.#hold(this.#here, this.#there);
    // The files of these commits are about to leave the tree, so the commits must be in their
    // branch first.
    else if (this.#isOnOtherBranch && this.#canComeHome)
      await this.#bringHome(this.#here, this.#there);
    else if (this.#scanned.here?.busy === null)
      await this.#bringNewStashes(this.#here, this.#there);
  }

  /**
   * Runs after files are placed: makes a missing repository, applies the node's changes here, and
   * sends the result.
   */
  async afterPlacing(isFolderDeleted: boolean): Promise<void> {
    const { mode, repositories } = this.#context;
    if (isFolderDeleted && this.#scanned.there === undefined && this.#isUntouchedClone)
      return repositories.remove(this.folder);

    if (this.#here === null) await this.#makeHere();
    else if (this.#wasDeletedThere && this.#followDeletion()) return;
    else if (this.#there === null && (this.#scanned.there === undefined || mode === 'overwrite'))
      await this.#makeThere(this.#here);
    if (this.#here === null || this.#there === null) return;

    if (!this.isSettled) {
      if (mode !== 'full' || !this.#canComeHome) return;
      await this.#bringHome(this.#here, this.#there);
    }
    if (this.isSettled) await this.#send(this.#here, this.#there);
  }

  /**
   * False if git is busy here, or if its state there changed after the scan and no longer fits the
   * scanned files.
   */
  get #canComeHome(): boolean {
    return (
      (this.#scanned.here?.busy ?? null) === null &&
      this.#there?.fingerprint === this.#scanned.there?.mark
    );
  }

  get #repository(): Repository {
    return this.#context.repositories.get(this.folder);
  }

  /**
   * Whether the clone here has nothing but what came from nodes. Like any product of a node, it has
   * no `undo`.
   */
  get #isUntouchedClone(): boolean {
    return this.isClone && this.#here !== null && isUntouchedCopy(this.#repository);
  }

  #states(): GitStates | null {
    if (this.#here === null || this.#there === null) return null;
    return { agreed: this.#agreed, here: this.#here.state, there: this.#there.state };
  }

  /**
   * Repairs the repository there by resending all objects. Nothing is removed: it may have commits
   * not yet here.
   */
  async #repairThere(): Promise<void> {
    const { nodeName, notify } = this.#context;
    await this.#node.sendAllObjects(this.#repository);
    if ((await this.#node.read(null, true)).fingerprint.startsWith(DAMAGED)) {
      const remedy = cliCommand(`run --on ${nodeName} -- rm -rf .git`);
      throw new GitFailure(
        `the commit of its HEAD there is lost. After \`${remedy}\` in that repository's top folder, yours is sent anew`,
      );
    }
    notify(`${this.#name} on ${nodeName} had lost objects, and got them again`);
  }

  /** Reads the state of the repository there, unless its fingerprint is as agreed. */
  async #readThere(): Promise<{ readonly isLinkedWorkTree: boolean }> {
    if (this.#isDamaged) await this.#repairThere();
    const known = this.#agreedSnapshot();
    if (
      known !== null &&
      known.fingerprint !== '' &&
      known.fingerprint === this.#scanned.there?.mark
    ) {
      this.#there = known;
      this.#agreed = known.state;
      return { isLinkedWorkTree: false };
    }

    const overwrites = this.#context.mode === 'overwrite';
    const there = await this.#node.read(known, overwrites);
    const isReplaced =
      known !== null && (known.identity !== there.identity || known.format !== there.format);
    this.#there = there;
    this.#agreed = isReplaced ? NO_STATE : (known?.state ?? NO_STATE);
    if (overwrites) return { isLinkedWorkTree: there.isLinked };

    if (isReplaced) this.#forgetReplaced();
    // If an earlier command deleted the clone, only its `.git` is left here.
    const isLeftOver = (): boolean =>
      known === null && listNames(this.#repository.workTree).length === 1;
    this.#wasReplacedThere = this.isClone && this.#here !== null && (isReplaced || isLeftOver());

    reportRefused(this.#context, this.folder, there.refused);
    this.#settleIfUnchanged(there);
    return { isLinkedWorkTree: there.isLinked };
  }

  #agreedSnapshot(): NodeSnapshot | null {
    const { agreed } = this.#context;
    const agreement = agreed.all.get(this.folder);
    if (agreement === undefined) return null;
    const { there, identity, format } = agreement;
    return { fingerprint: there ?? '', identity, format, state: agreed.stateOf(this.folder) };
  }

  #forgetReplaced(): void {
    const { agreed, nodeName, notifyOnce } = this.#context;
    agreed.set(this.folder, null);
    if (this.#here === null || this.#isUntouchedClone) return;
    notifyOnce(
      `another repository took the place of ${this.#name} on ${nodeName}: ` +
        'the one here keeps all its commits',
    );
  }

  #settleIfUnchanged(there: NodeSnapshot): void {
    if (this.#agreed.size === 0) this.isSettled = this.#here !== null && isEmpty(there.state);
    else this.isSettled = deltaOf(this.#agreed, there.state).length === 0;
    if (this.isSettled) this.#agree(there);
  }

  /**
   * Stores a state as agreed.
   * @param fingerprintHere the fingerprint here, if the repository here has that state, too
   */
  #agree({ fingerprint, identity, format, state }: NodeSnapshot, fingerprintHere = ''): void {
    this.#agreed = state;
    this.#context.agreed.set(
      this.folder,
      { here: fingerprintHere || null, there: fingerprint || null, identity, format },
      state,
    );
  }

  /**
   * A repository that was deleted here is deleted there, too, unless it has changed there: then it
   * comes home anew.
   */
  async #removeThere(): Promise<void> {
    const { agreed, repositories } = this.#context;
    if (
      this.#here === null &&
      repositories.hasDotGit(this.folder) &&
      this.#context.mode !== 'overwrite'
    ) {
      this.#there = null;
      return;
    }
    if (this.#here !== null && !this.isSettled)
      throw new GitFailure('the one there names its objects by another hash function');
    if (this.isSettled) await this.#node.remove();
    agreed.set(this.folder, null);
    this.#there = null;
    this.#agreed = NO_STATE;
    if (this.#here !== null) await this.#makeThere(this.#here);
  }

  /**
   * Prepares for a clone that was made anew there, and whose files are about to come home. A copy
   * of the old one goes. The user's own keeps all its commits, but takes the new HEAD and index,
   * since they belong to those files.
   */
  #followNewClone(): void {
    if (this.#here === null || this.#isHeld || this.isSettled) return;
    if (!this.#isUntouchedClone) {
      this.#agreed = checkoutOf(this.#here.state);
      return;
    }
    this.#context.repositories.remove(this.folder);
    this.#here = null;
    this.#there = null;
  }

  /**
   * A repository deleted there stays here. Only an emptied submodule loses its `.git` file; then
   * this returns true.
   */
  #followDeletion(): boolean {
    const { nodeName, notify } = this.#context;
    const { workTree, gitDirs, files } = this.#repository;
    const isSubmodule =
      this.folder !== '' &&
      gitDirs.own === gitDirs.shared &&
      lstatOrNull(`${workTree}/.git`)?.isFile() === true;
    const goes = isSubmodule && !this.#isHeld && listNames(workTree).length === 1;
    if (goes) files.remove(`${workTree}/.git`);
    notify(
      goes
        ? `the submodule ${shownPath(this.folder)} was removed on ${nodeName}. Its commits stay here, and "git submodule update --init" checks it out again`
        : `${this.#name} was deleted on ${nodeName}. It stays here with all its commits, until you delete it yourself`,
    );
    return goes;
  }

  /**
   * The root folder always exists in the tree, so its new repository can be made while the files
   * are sent.
   */
  #beginMakingRootThere(): void {
    const isNew = this.folder === '' && this.#scanned.there === undefined && !this.#wasDeletedThere;
    if (!isNew || this.#here === null || !this.#node.isPipelined) return;

    this.#making = this.#node.make(this.#here);
    // A failure is thrown by `#makeThere`. Until then it must not count as unhandled.
    void Promise.allSettled([this.#making]);
  }

  async #makeThere(here: Snapshot): Promise<void> {
    this.#there = await (this.#making ?? this.#node.make(here));
    if (this.#there !== null) this.#agree(this.#there);
  }

  async #makeHere(): Promise<void> {
    const { repositories, mode } = this.#context;
    if (this.isSettled || mode !== 'full' || this.#scanned.there?.busy !== null) return;
    if (!(await this.#readNewIfItMayCome())) {
      this.#there = null;
      this.isSettled = true;
    }

    const there = this.#there;
    if (there === null) return;
    const made = await repositories.make(this.folder, there.format);
    if (made === null) return;

    try {
      this.#here = await made.read();
      if (this.isClone) noteCopy(made, this.#here.fingerprint);
      // The node's values replace those that `git init` chose, and the user's own settings are sent
      // there.
      this.#agreed = new Map([...this.#here.state].filter(([key]) => there.state.has(key)));
      await this.#fetch();
    } catch (error) {
      repositories.remove(this.folder);
      throw error;
    }
    this.#agree({ ...there, fingerprint: '', state: this.#agreed });
    this.hasMovedHere = true;
  }

  /** Reads a repository that a job has made. It returns false if that has to stay on the node. */
  async #readNewIfItMayCome(): Promise<boolean> {
    const { repositories, nodeName, notifyOnce, withheld } = this.#context;
    const stays = `the new repository ${this.#name} stays on ${nodeName}`;
    // It can't be held on the shelf, whose commits need a repository here.
    if (this.#isHeld) notifyOnce(`${stays} for now`);
    // A `.git` would make the folder a project of its own, which would send the files that are
    // withheld now.
    const exposesFiles = [...withheld().keys()].some((path) => path.startsWith(`${this.folder}/`));
    if (exposesFiles) notifyOnce(`${stays}: files in its folder are withheld`);
    if (this.#isHeld || exposesFiles) return false;
    if (repositories.pathOfFolder(this.folder) === null || repositories.hasDotGit(this.folder))
      return false;

    const { isLinkedWorkTree } = await this.#readThere();
    if (isLinkedWorkTree) {
      notifyOnce(
        `the new work tree ${shownPath(this.folder)} can't be used here: ` +
          'run "git worktree add" to have one here, too',
      );
    }
    return !isLinkedWorkTree;
  }

  async #fetch(): Promise<void> {
    const here = this.#here;
    const states = this.#states();
    if (this.#hasObjects || here === null || states === null) return;
    noteNewIndexEntries(this.#context, this.folder, states);
    const ends = textOf(await this.#node.fetch(this.#repository, states));
    if (ends !== textOf(linesOf(here.state.get(SHALLOW)).toSorted())) {
      const moved = await this.#moveHere(here, [[SHALLOW, ends === '' ? null : ends]]);
      if (moved === null)
        throw new GitFailure('git was at work when its history was to be deepened');
    }
    this.#hasObjects = true;
  }

  async #moveHere(from: Snapshot, delta: GitDelta): Promise<Snapshot | null> {
    const who = this.#context.nodeName.replaceAll(/[^ -~]/g, '_');
    const wasCopy = this.#isUntouchedClone;
    const moved = delta.length === 0 ? from : await applyDelta(this.#repository, from, delta, who);
    this.#here = moved ?? this.#here;
    if (
      wasCopy &&
      moved !== null &&
      deltaOf(withAppliedDelta(from.state, delta, moved.state), moved.state).length === 0
    )
      noteCopy(this.#repository, moved.fingerprint);
    return moved;
  }

  async #shelve(
    before: GitState,
    after: GitState,
    whyHeld: 'held' | 'another branch',
  ): Promise<void> {
    const change = changeOf(this.folder, before, after);
    if (!isWorthKeeping(change)) return;
    await pinChange(this.#repository, change);
    this.#context.shelve(change, whyHeld);
  }

  /** Puts the node's changes in git on the shelf instead of applying them here. */
  async #hold(here: Snapshot, there: NodeSnapshot): Promise<void> {
    const old = this.#agreed.size > 0 ? this.#agreed : checkoutOf(here.state);
    // Values that are already the same here need not be held. That happens after a round whose last
    // answer was lost.
    const alike = deltaOf(old, there.state).filter(
      ([key, value]) => (here.state.get(key) ?? null) === value,
    );
    const states = { agreed: this.#agreed, here: here.state, there: there.state };
    const allowed = withoutRefused(this.#context, this.folder, states);
    await this.#shelve(withDelta(old, alike), allowed, 'held');

    this.#agree(there);
    this.isSettled = true;
  }

  /**
   * A stash holds edits that are about to be taken out of the files here, so it must be here before
   * that.
   */
  async #bringNewStashes(here: Snapshot, there: NodeSnapshot): Promise<void> {
    const old = this.#agreed.get('stash') ?? null;
    const mine = here.state.get('stash') ?? null;
    const withNew = mergedStashes(null, old, there.state.get('stash') ?? null);
    const joined = mergedStashes(old, mine, withNew);
    if (joined === mine || (await this.#moveHere(here, [['stash', joined]])) === null) return;
    this.#broughtStashes = mergedStashes(mine, null, joined);
    this.hasMovedHere = true;
    if (this.#agreed.size > 0)
      this.#agree({
        ...there,
        fingerprint: '',
        state: withDelta(this.#agreed, [['stash', withNew]]),
      });
  }

  async #bringHome(
    atOpening: Snapshot,
    there: NodeSnapshot,
    triesLeft = RECONCILINGS_MAX,
  ): Promise<void> {
    const { nodeName, notify } = this.#context;
    const repository = this.#repository;
    const here = await repository.read();
    // Stop if HEAD has changed here, since the files were placed for the branch that was checked
    // out before.
    if (here.state.get('HEAD') !== atOpening.state.get('HEAD')) return;

    const read = { agreed: this.#agreed, here: here.state, there: there.state };
    const states = { ...read, there: withoutRefused(this.#context, this.folder, read) };
    const { delta, notices } = await reconcile(repository, states, nodeName, this.#isOnOtherBranch);
    const moved = await this.#moveHereWithUndo(repository, here, delta);
    if (moved === null) {
      if (triesLeft > 1 && repository.scan().busy === null)
        await this.#bringHome(atOpening, there, triesLeft - 1);
      return;
    }

    if (this.#isOnOtherBranch && deltaOf(states.agreed, there.state).length > 0) {
      const clean = withoutUncommitted(states, await entriesOf(repository, commitOf(there.state)));
      await this.#shelve(withDelta(there.state, clean), there.state, 'another branch');
      const branch = branchOf(there.state);
      if (branch !== null && moved.state.get(branch) !== here.state.get(branch))
        notices.push(`${nodeName} was on another branch: its commits are in ${shortName(branch)}`);
    }

    for (const notice of notices)
      notify(this.folder === '' ? notice : `${shownPath(this.folder)}: ${notice}`);
    this.#agree(there);
    this.isSettled = true;
  }

  /** Applies a delta here, and shelves it for `undo` together with the stashes that came before. */
  async #moveHereWithUndo(
    repository: Repository,
    here: Snapshot,
    delta: GitDelta,
  ): Promise<Snapshot | null> {
    const ownStashes = withoutStashes(here.state, this.#broughtStashes);
    const beforeRound = withDelta(here.state, [['stash', ownStashes]]);
    const planned = changeOf(this.folder, beforeRound, withDelta(here.state, delta));
    const hasUndo = !this.#isUntouchedClone;
    if (hasUndo && isWorthKeeping(planned)) await pinChange(repository, planned);

    const moved = await this.#moveHere(here, delta);
    if (moved === null) return null;

    const done = changeOf(
      this.folder,
      beforeRound,
      withAppliedDelta(here.state, delta, moved.state),
    );
    if (hasUndo && isWorthKeeping(done)) this.#context.shelve(done, null);
    this.hasMovedHere ||= isWorthKeeping(done);
    return moved;
  }

  async #send(here: Snapshot, there: NodeSnapshot): Promise<void> {
    const overwrites = this.#context.mode === 'overwrite';
    const endsRebase = overwrites && this.#scanned.there?.busy === 'rebase';
    const isAlike = !endsRebase && deltaOf(there.state, here.state).length === 0;
    const moved = isAlike
      ? there
      : await this.#node.move(this.#repository, there, here.state, overwrites);
    if (moved !== null) this.#agree(moved, here.fingerprint);
  }
}
