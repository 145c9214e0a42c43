// `.git` is never copied as files. Each repository is read as a state (a map of refs, index
// entries, stashes and settings), and the states here and there are merged against the agreed one.
// The node's changes come home first, or go on the shelf; then the result is sent there. A `mark`
// is a fingerprint of a state, '' if unknown. In mode `full` changes go both ways, in `outward`
// only there, and `overwrite` discards those of the node. An `identity` changes when a job replaces
// the repository. `HOOK` and `REFUSED` keys name hooks and settings there that never come home.
import { cliCommand } from '../../util/index.ts';
import {
  areOnOtherBranches,
  branchOf,
  checkoutOf,
  commitOf,
  CONFIG,
  deltaOf,
  EXCLUDE,
  type GitDelta,
  type GitState,
  type GitStates,
  HOOK,
  INDEX,
  isEmpty,
  isIndex,
  isOfHistory,
  linesOf,
  mergedStashes,
  NO_STATE,
  REFUSED,
  changesRemote,
  SHALLOW,
  shortName,
  stagesOf,
  SUBMODULE_MODE,
  textOf,
  withAppliedDelta,
  withDelta,
  withoutStashes,
  withoutUncommitted,
} from '../rules/git-state.ts';
import { foldersAbove } from '../rules/round/path-states.ts';
import { classifySecret } from '../../commands/rules/secret-files.ts';
import type { GitFingerprints } from '../../protocol/sync/git-calls.ts';
import { childPath, foldedPath, isWithin, shownPath } from '../../protocol/sync/tree-path.ts';
import { listNames, lstatOrNull } from '../files/byte-files.ts';
import { noteNodeEntries } from '../git/index-file.ts';
import { onlyIgnoresMore } from '../patterns/ignore-matcher.ts';
import type { AgreedStates } from './agreed-states.ts';
import { isUntouchedCopy, noteCopy } from './clone-copies.ts';
import { GitFailure } from './failure.ts';
import { changeOf, type GitChange, isWorthKeeping, pinChange, shownGit } from './git-shelf.ts';
import { entriesOf, reconcile } from './reconcile-refs.ts';
import { applyDelta } from './move-refs.ts';
import { NodeRepository, type NodeSnapshot } from './node-repository.ts';
import type { Repositories, Repository, Snapshot } from './repository.ts';
import { DAMAGED } from './state-reader.ts';
import type { GitLink } from './git-link.ts';

const REFUSED_SHOWN_MAX = 10;
/**
 * If another work tree moves a ref that the node has moved, too, the two are reconciled anew, up to
 * this many times.
 */
const RECONCILINGS_MAX = 3;

export interface ExchangeContext {
  readonly repositories: Repositories;
  readonly link: GitLink;
  readonly agreed: AgreedStates;
  readonly nodeName: string;
  readonly mode: 'full' | 'outward' | 'overwrite';
  /** The repository lies in an ignored folder, so that its files are products. */
  readonly isClone: boolean;
  readonly notify: (notice: string) => void;
  /** For a notice that stays true from round to round, so that not every round repeats it. */
  readonly notifyOnce: (notice: string) => void;
  readonly shelve: (change: GitChange, waits: 'held' | 'another branch' | null) => void;
  /**
   * Lists the project's topmost paths whose contents were never sent to the tree, each with the
   * reason.
   */
  readonly withheld: () => ReadonlyMap<string, string>;
}

export interface CommittedFile {
  /** The mode is git's: 0o100644, 0o100755, or 0o120000 for a link. */
  readonly mode: number;
  readonly content: Uint8Array;
}

/** An endpoint that lacks the repository has no fingerprint. */
type Fingerprints = Readonly<Record<'here' | 'there', GitFingerprints[string] | undefined>>;

/**
 * Syncs one repository in a round. Call `open`, `beforePlacing` and `afterPlacing`, and stop at a
 * failure.
 */
export class Exchange {
  readonly folder: string;
  hasMovedHere = false;
  /** False as long as changes there are neither here nor on the shelf. */
  isSettled: boolean;
  readonly #name: string;
  readonly #context: ExchangeContext;
  readonly #node: NodeRepository;
  readonly #fingerprints: Fingerprints;
  readonly #isDamaged: boolean;
  #agreed: GitState = NO_STATE;
  #here: Snapshot | null = null;
  #there: NodeSnapshot | null = null;
  #making: Promise<NodeSnapshot | null> | null = null;
  #hasObjects = false;
  #isHeld = false;
  #isOnOtherBranch = false;
  #wasDeletedThere = false;
  #wasReplacedThere = false;
  /** The node's new stashes, which were brought before the files. */
  #broughtStashes: string | null = null;

  constructor(context: ExchangeContext, folder: string, { here, there }: Fingerprints) {
    this.#context = context;
    this.folder = folder;
    this.#name = shownGit(folder);
    this.#node = new NodeRepository(context.link, folder, context.repositories);
    this.#isDamaged = here !== undefined && there?.mark.startsWith(DAMAGED) === true;
    // Without the prefix, this is the mark that the repository has once it is repaired.
    const mark = there?.mark.slice(this.#isDamaged ? DAMAGED.length : 0) ?? '';
    this.#fingerprints = { here, there: there && { ...there, mark } };
    this.isSettled =
      context.mode === 'overwrite' ||
      there === undefined ||
      mark === context.agreed.all.get(folder)?.there;
  }

  async open(): Promise<void> {
    const { agreed, repositories, mode } = this.#context;
    const { here, there } = this.#fingerprints;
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
    const old = commitOf(states.agreed);
    const hasOld = old !== null && (await this.#repository.typesOf([old])).has(old);
    const before = await entriesOf(this.#repository, hasOld ? old : null);
    const after = await entriesOf(this.#repository, commitOf(states.there));
    const changed = paths
      .filter((path) => before.get(INDEX + path) !== after.get(INDEX + path))
      .map(
        (path) =>
          [
            path,
            stagesOf(after.get(INDEX + path)).find(({ mode }) => mode !== SUBMODULE_MODE),
          ] as const,
      );
    const contents = await this.#repository.contentsOf(
      changed.flatMap(([, entry]) => entry?.id ?? []),
    );
    const fileOf = (mode: string, id: string): CommittedFile => ({
      mode: parseInt(mode, 8),
      content: Buffer.from(contents.get(id) ?? '', 'latin1'),
    });
    return new Map(
      changed.map(([path, entry]) => [
        path,
        entry === undefined ? null : fileOf(entry.mode, entry.id),
      ]),
    );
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
    // The root folder always exists in the tree, so its new repository can be made while the files
    // are sent.
    const isNew =
      this.folder === '' && this.#fingerprints.there === undefined && !this.#wasDeletedThere;
    if (isNew && this.#here !== null && this.#node.isPipelined)
      void Promise.allSettled([(this.#making = this.#node.make(this.#here))]);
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
    else if (this.#fingerprints.here?.busy === null)
      await this.#bringNewStashes(this.#here, this.#there);
  }

  /**
   * Runs after files are placed: makes a missing repository, applies the node's changes here, and
   * sends the result.
   */
  async afterPlacing(isFolderDeleted: boolean): Promise<void> {
    const { mode, repositories } = this.#context;
    if (isFolderDeleted && this.#fingerprints.there === undefined && this.#isCopy)
      return repositories.remove(this.folder);
    if (this.#here === null) await this.#makeHere();
    else if (this.#wasDeletedThere && this.#followDeletion()) return;
    else if (
      this.#there === null &&
      (this.#fingerprints.there === undefined || mode === 'overwrite')
    )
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
      (this.#fingerprints.here?.busy ?? null) === null &&
      this.#there?.mark === this.#fingerprints.there?.mark
    );
  }

  get #repository(): Repository {
    return this.#context.repositories.get(this.folder);
  }

  /**
   * Whether the clone here has nothing but what came from nodes. Like any product of a node, it has
   * no `undo`.
   */
  get #isCopy(): boolean {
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
    if ((await this.#node.read(null, true)).mark.startsWith(DAMAGED)) {
      const remedy = cliCommand(`run --on ${nodeName} -- rm -rf .git`);
      throw new GitFailure(
        `the commit of its HEAD there is lost. After \`${remedy}\` in that repository's top folder, yours is sent anew`,
      );
    }
    notify(`${this.#name} on ${nodeName} had lost objects, and got them again`);
  }

  /**
   * Reads the state of the repository there.
   * @returns whether it is a linked work tree
   */
  async #readThere(): Promise<boolean> {
    if (this.#isDamaged) await this.#repairThere();
    const { agreed, mode, nodeName, notifyOnce } = this.#context;
    const old = agreed.all.get(this.folder);
    const known =
      old === undefined
        ? null
        : { ...old, mark: old.there ?? '', state: agreed.stateOf(this.folder) };
    if (known !== null && known.mark !== '' && known.mark === this.#fingerprints.there?.mark) {
      this.#there = known;
      this.#agreed = known.state;
      return false;
    }
    const there = await this.#node.read(known, mode === 'overwrite');
    const isReplaced =
      known !== null && (known.identity !== there.identity || known.format !== there.format);
    this.#there = there;
    this.#agreed = isReplaced ? NO_STATE : (known?.state ?? NO_STATE);
    if (mode === 'overwrite') return there.isLinked;
    if (isReplaced) agreed.set(this.folder, null);
    const replaced = `another repository took the place of ${this.#name} on ${nodeName}`;
    if (isReplaced && this.#here !== null && !this.#isCopy)
      notifyOnce(`${replaced}: the one here keeps all its commits`);
    // If an earlier command deleted the clone, only its `.git` is left here.
    const isLeftOver = (): boolean =>
      known === null && listNames(this.#repository.top).length === 1;
    this.#wasReplacedThere = this.isClone && this.#here !== null && (isReplaced || isLeftOver());
    this.#reportRefused(there.refused);
    if (this.#agreed.size === 0) this.isSettled = this.#here !== null && isEmpty(there.state);
    else this.isSettled = deltaOf(this.#agreed, there.state).length === 0;
    if (this.isSettled) this.#agree(there);
    return there.isLinked;
  }

  #reportRefused(keys: readonly string[]): void {
    const { nodeName, notifyOnce } = this.#context;
    const notify = (words: string, names: readonly string[]): void => {
      if (names.length > 0)
        notifyOnce(`${words}: ${names.slice(0, REFUSED_SHOWN_MAX).map(shownPath).join(', ')}`);
    };
    const after = (start: string): string[] =>
      keys.flatMap((key) => (key.startsWith(start) ? key.slice(start.length) : []));
    const hooks = after(HOOK).map((path) => childPath(this.folder, `.git/${path}`));
    const others = keys.filter((key) => !key.startsWith(HOOK) && !key.startsWith(REFUSED));
    notify(
      `hooks of git never come back from ${nodeName}: if you need it, install this here yourself`,
      hooks,
    );
    const settings = after(REFUSED);
    notify(
      `only harmless settings of git come back: if you need it, change this in ${this.#name}/config`,
      settings,
    );
    notify(`${this.#name} on ${nodeName} has what git must not take, and that stays there`, others);
  }

  /**
   * Stores a state as agreed.
   * @param markHere the fingerprint here, if the repository here has that state, too
   */
  #agree({ mark, identity, format, state }: NodeSnapshot, markHere = ''): void {
    this.#agreed = state;
    this.#context.agreed.set(
      this.folder,
      { here: markHere || null, there: mark || null, identity, format },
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
    if (!this.#isCopy) {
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
    const { top, places, files } = this.#repository;
    const isSubmodule =
      this.folder !== '' &&
      places.own === places.shared &&
      lstatOrNull(`${top}/.git`)?.isFile() === true;
    const goes = isSubmodule && !this.#isHeld && listNames(top).length === 1;
    if (goes) files.remove(`${top}/.git`);
    notify(
      goes
        ? `the submodule ${shownPath(this.folder)} was removed on ${nodeName}. Its commits stay here, and "git submodule update --init" checks it out again`
        : `${this.#name} was deleted on ${nodeName}. It stays here with all its commits, until you delete it yourself`,
    );
    return goes;
  }

  async #makeThere(here: Snapshot): Promise<void> {
    this.#there = await (this.#making ?? this.#node.make(here));
    if (this.#there !== null) this.#agree(this.#there);
  }

  async #makeHere(): Promise<void> {
    const { repositories, mode, nodeName, notifyOnce, withheld } = this.#context;
    if (this.isSettled || mode !== 'full' || this.#fingerprints.there?.busy !== null) return;
    // A new repository can't be held on the shelf, whose commits need a repository here. So it
    // stays there for now.
    if (this.#isHeld) notifyOnce(`the new repository ${this.#name} stays on ${nodeName} for now`);
    // A `.git` would make the folder a project of its own, which would send the files that are
    // withheld now.
    const exposes = [...withheld().keys()].some((path) => path.startsWith(`${this.folder}/`));
    if (exposes)
      notifyOnce(
        `the new repository ${this.#name} stays on ${nodeName}: files in its folder are withheld`,
      );
    const mayCome = !this.#isHeld && !exposes;
    const hasPlace =
      mayCome &&
      repositories.pathOfFolder(this.folder) !== null &&
      !repositories.hasDotGit(this.folder);
    const isLinked = hasPlace && (await this.#readThere());
    const remedy = 'run "git worktree add" to have one here, too';
    if (isLinked)
      notifyOnce(`the new work tree ${shownPath(this.folder)} can't be used here: ${remedy}`);
    if (!hasPlace || isLinked) [this.#there, this.isSettled] = [null, true];
    const there = this.#there;
    const made = there === null ? null : await repositories.make(this.folder, there.format);
    if (there === null || made === null) return;
    try {
      this.#here = await made.read();
      if (this.isClone) noteCopy(made, this.#here.mark);
      // The node's values replace those that `git init` chose, and the user's own settings are sent
      // there.
      this.#agreed = new Map([...this.#here.state].filter(([key]) => there.state.has(key)));
      await this.#fetch();
    } catch (error) {
      repositories.remove(this.folder);
      throw error;
    }
    this.#agree({ ...there, mark: '', state: this.#agreed });
    this.hasMovedHere = true;
  }

  async #fetch(): Promise<void> {
    const here = this.#here;
    const states = this.#states();
    if (this.#hasObjects || here === null || states === null) return;
    this.#noteNewEntries(states);
    const ends = textOf(await this.#node.fetch(this.#repository, states));
    if (ends !== textOf(linesOf(here.state.get(SHALLOW)).toSorted())) {
      const moved = await this.#moveHere(here, [[SHALLOW, ends === '' ? null : ends]]);
      if (moved === null)
        throw new GitFailure('git was at work when its history was to be deepened');
    }
    this.#hasObjects = true;
  }

  /**
   * Notes the paths that the node added to the index, so that being tracked does not make a
   * withheld file travel.
   */
  #noteNewEntries({ agreed, here, there }: GitStates): void {
    const added = deltaOf(agreed, there).filter(
      ([key, value]) => isIndex(key) && value !== null && !here.has(key),
    );
    if (added.length === 0) return;
    const { nodeName, notify, withheld } = this.#context;
    const { top, places } = this.#repository;
    const paths = added.map(([key]) => key.slice(INDEX.length));
    const tops = new Set([...withheld().keys()].map(foldedPath));
    const isHere = (path: string): boolean => lstatOrNull(`${top}/${path}`) !== null;
    const staying = paths.filter(
      (path) => isWithin(foldedPath(childPath(this.folder, path)), tops) && isHere(path),
    );
    noteNodeEntries(places, [
      ...staying,
      ...paths.filter((path) => classifySecret(path, true) !== 'plain'),
    ]);
    const names = staying
      .slice(0, REFUSED_SHOWN_MAX)
      .map((path) => shownPath(childPath(this.folder, path)));
    const remedy =
      '`git rm -f --cached FILE` takes it out again, before a commit here takes in your version';
    if (names.length > 0)
      notify(
        `${nodeName} added to git's index what still stays here: ${names.join(', ')}; ${remedy}`,
      );
  }

  /**
   * The state there without the changes that only the user may make. The tree gets the values that
   * are here again.
   */
  #withoutRefused(here: GitState, there: GitState): GitState {
    const refused = deltaOf(this.#agreed, there).filter(([key, value]) => {
      if (key !== EXCLUDE) return changesRemote(here, key, value);
      return (
        (here.get(key) ?? null) !== value &&
        !onlyIgnoresMore(this.#agreed.get(key) ?? '', value ?? '')
      );
    });
    const shown = (key: string): string =>
      key === EXCLUDE ? 'a looser info/exclude' : key.replace(CONFIG, REFUSED);
    this.#reportRefused(refused.map(([key]) => shown(key)));
    const back: GitDelta = refused.map(([key]) => [key, this.#agreed.get(key) ?? null]);
    return withDelta(there, back);
  }

  async #moveHere(from: Snapshot, delta: GitDelta): Promise<Snapshot | null> {
    const who = this.#context.nodeName.replaceAll(/[^ -~]/g, '_');
    const wasCopy = this.#isCopy;
    const moved = delta.length === 0 ? from : await applyDelta(this.#repository, from, delta, who);
    this.#here = moved ?? this.#here;
    if (
      wasCopy &&
      moved !== null &&
      deltaOf(withAppliedDelta(from.state, delta, moved.state), moved.state).length === 0
    )
      noteCopy(this.#repository, moved.mark);
    return moved;
  }

  async #shelve(
    before: GitState,
    after: GitState,
    waits: 'held' | 'another branch',
  ): Promise<void> {
    const change = changeOf(this.folder, before, after);
    if (!isWorthKeeping(change)) return;
    await pinChange(this.#repository, change);
    this.#context.shelve(change, waits);
  }

  /** Puts the node's changes in git on the shelf instead of applying them here. */
  async #hold(here: Snapshot, there: NodeSnapshot): Promise<void> {
    const old = this.#agreed.size > 0 ? this.#agreed : checkoutOf(here.state);
    // Values that are already the same here need not be held. That happens after a round whose last
    // answer was lost.
    const alike = deltaOf(old, there.state).filter(
      ([key, value]) => (here.state.get(key) ?? null) === value,
    );
    await this.#shelve(
      withDelta(old, alike),
      this.#withoutRefused(here.state, there.state),
      'held',
    );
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
      this.#agree({ ...there, mark: '', state: withDelta(this.#agreed, [['stash', withNew]]) });
  }

  async #bringHome(
    read: Snapshot,
    there: NodeSnapshot,
    triesLeft = RECONCILINGS_MAX,
  ): Promise<void> {
    const { nodeName, notify, shelve } = this.#context;
    const repository = this.#repository;
    const here = await repository.read();
    // Stop if HEAD has changed here, since the files were placed for the branch that was checked
    // out before.
    if (here.state.get('HEAD') !== read.state.get('HEAD')) return;
    const states = {
      agreed: this.#agreed,
      here: here.state,
      there: this.#withoutRefused(here.state, there.state),
    };
    const { delta, notices } = await reconcile(repository, states, nodeName, this.#isOnOtherBranch);
    const start = withDelta(here.state, [
      ['stash', withoutStashes(here.state, this.#broughtStashes)],
    ]);
    const planned = changeOf(this.folder, start, withDelta(here.state, delta));
    const hasUndo = !this.#isCopy;
    if (hasUndo && isWorthKeeping(planned)) await pinChange(repository, planned);
    const moved = await this.#moveHere(here, delta);
    if (moved === null && triesLeft > 1 && repository.scan().busy === null)
      return this.#bringHome(read, there, triesLeft - 1);
    if (moved === null) return;
    const done = changeOf(this.folder, start, withAppliedDelta(here.state, delta, moved.state));
    if (hasUndo && isWorthKeeping(done)) shelve(done, null);
    this.hasMovedHere ||= isWorthKeeping(done);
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

  async #send(here: Snapshot, there: NodeSnapshot): Promise<void> {
    const overwrites = this.#context.mode === 'overwrite';
    const endsRebase = overwrites && this.#fingerprints.there?.busy === 'rebase';
    const isAlike = !endsRebase && deltaOf(there.state, here.state).length === 0;
    const moved = isAlike
      ? there
      : await this.#node.move(this.#repository, there, here.state, overwrites);
    if (moved !== null) this.#agree(moved, here.mark);
  }
}
