import { ownCommand } from '../../../base/own-command.ts';
import {
  areSplit,
  branchOf,
  commitOf,
  deltaOf,
  type GitDelta,
  type GitState,
  type GitStates,
  INDEX,
  isEmpty,
  isIndex,
  linesOf,
  mergedStashes,
  namesOfKeys,
  NO_STATE,
  SHALLOW,
  shortName,
  stagesOf,
  SUBMODULE_MODE,
  withDelta,
  withoutUncommitted,
} from '../../../core/workspace/git-state.ts';
import type { GitMarks } from '../../../wire/git-calls.ts';
import { shownPath } from '../../../wire/tree-path.ts';
import { listNames, lookAt } from '../files/byte-files.ts';
import type { AgreedStates } from './agreed.ts';
import { GitFailure } from './failure.ts';
import { changeOf, type GitChange, isWorthKeeping, pinChange, shownGit } from './git-shelf.ts';
import { entriesOf, reconcile } from './merging.ts';
import { move } from './moving.ts';
import type { NodeRepository, NodeSnapshot } from './node-repository.ts';
import type { Repositories } from './repositories.ts';
import type { Repository, Snapshot } from './repository.ts';
import { DAMAGED } from './state-reader.ts';

const REFUSED_SHOWN_MAX = 3;

export interface ExchangeContext {
  readonly repositories: Repositories;
  readonly agreed: AgreedStates;
  readonly nodeName: string;
  readonly mode: 'full' | 'outward' | 'overwrite';

  readonly tell: (notice: string) => void;
  /** For what stays true from round to round. */
  readonly tellOnce: (notice: string) => void;
  readonly shelve: (change: GitChange, waits: 'held' | 'another branch' | null) => void;
}

export interface CommittedFile {
  /** As git has it: 0o100644, 0o100755, or 0o120000 for a link. */
  readonly mode: number;
  readonly content: Uint8Array;
}

type Mark = GitMarks[string] | undefined;

/** Git's part of a round for one repository. Its steps are called in order, and none after one has failed. */
export class Exchange {
  readonly folder: string;
  /** What came home, for people. */
  readonly moved = new Set<string>();
  /** False as long as changes there are neither here nor on the shelf. */
  isSettled: boolean;
  readonly #context: ExchangeContext;
  readonly #node: NodeRepository;
  readonly #marks: { readonly here: Mark; readonly there: Mark };
  readonly #isDamaged: boolean;
  #agreed: GitState = NO_STATE;
  #here: Snapshot | null = null;
  #there: NodeSnapshot | null = null;
  #hasObjects = false;
  #isHeld = false;
  #isSplit = false;
  #wasDeletedThere = false;
  /** The state here before new stashes came. */
  #start: GitState | null = null;

  constructor(context: ExchangeContext, folder: string, node: NodeRepository, marks: { here: Mark; there: Mark }) {
    this.#context = context;
    this.folder = folder;
    this.#node = node;
    this.#isDamaged = marks.here !== undefined && marks.there?.mark.startsWith(DAMAGED) === true;
    // That is the mark which it has once it is mended.
    const there = marks.there && { ...marks.there, mark: marks.there.mark.slice(this.#isDamaged ? DAMAGED.length : 0) };
    this.#marks = { here: marks.here, there };
    this.isSettled =
      context.mode === 'overwrite' || there === undefined || there.mark === context.agreed.all.get(folder)?.there;
  }

  async open(): Promise<void> {
    const { agreed, repositories, mode } = this.#context;
    const { here, there } = this.#marks;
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
    } else if (there.busy === null && (here !== undefined || agreed.all.has(this.folder))) await this.#readThere();
  }

  isSplit(sourcesChangedThere: boolean): boolean {
    const states = this.#states();
    return states !== null && this.#context.mode !== 'overwrite' && areSplit(states, sourcesChangedThere);
  }

  async committed(paths: readonly string[]): Promise<Map<string, CommittedFile | null>> {
    const states = this.#states();
    if (states === null) return new Map();
    await this.#fetch();
    const old = commitOf(states.agreed);
    const hasOld = old !== null && (await this.#repository.typesOf([old])).has(old);
    const [before, after] = await Promise.all([
      entriesOf(this.#repository, hasOld ? old : null),
      entriesOf(this.#repository, commitOf(states.there)),
    ]);
    const changed = paths
      .filter((path) => before.get(INDEX + path) !== after.get(INDEX + path))
      .map((path) => [path, stagesOf(after.get(INDEX + path)).find(({ mode }) => mode !== SUBMODULE_MODE)] as const);
    const contents = await this.#repository.contentsOf(changed.flatMap(([, entry]) => entry?.id ?? []));
    return new Map(
      changed.map(([path, entry]) => [
        path,
        entry === undefined
          ? null
          : { mode: parseInt(entry.mode, 8), content: Buffer.from(contents.get(entry.id) ?? '', 'latin1') },
      ]),
    );
  }

  /** The state there, with its objects brought here. Null if it is not known. */
  async fetched(): Promise<GitState | null> {
    if (this.#here === null || this.#here.format !== this.#there?.format) return null;
    if (!this.isSettled) await this.#fetch();
    return this.#there.state;
  }

  async before(isHeld: boolean, isSplit: boolean): Promise<void> {
    this.#isHeld = isHeld;
    this.#isSplit = isSplit && !isHeld;
    if (this.#there === null) return;
    if (this.#here === null || this.#here.format !== this.#there.format) return this.#removeThere();
    if (this.isSettled || this.#context.mode !== 'full') return;
    await this.#fetch();
    if (isHeld) await this.#hold(this.#here, this.#there);
    else if (this.#marks.here?.busy === null) await this.#bringNewStashes(this.#here, this.#there);
  }

  async after(): Promise<void> {
    const { mode } = this.#context;
    if (this.#here === null) await this.#makeHere();
    else if (this.#wasDeletedThere && this.#followDeletion()) return;
    else if (this.#there === null && (this.#marks.there === undefined || mode === 'overwrite'))
      await this.#makeThere(this.#here);
    if (this.#here === null || this.#there === null) return;
    if (!this.isSettled) {
      // If git has moved there since the files were scanned, its state does not fit the files that came.
      if (mode !== 'full' || (this.#marks.here?.busy ?? null) !== null || this.#there.mark !== this.#marks.there?.mark)
        return;
      await this.#bringHome(this.#here, this.#there);
    }
    if (this.isSettled) await this.#send(this.#here, this.#there);
  }

  get #repository(): Repository {
    return this.#context.repositories.get(this.folder);
  }

  #states(): GitStates | null {
    return this.#here === null || this.#there === null
      ? null
      : { agreed: this.#agreed, here: this.#here.state, there: this.#there.state };
  }

  /** Sends all objects again. Nothing there is removed, since it may hold commits that have not come home. */
  async #mend(): Promise<void> {
    const { nodeName, tell } = this.#context;
    const name = shownGit(this.folder);
    await this.#node.sendAllObjects(this.#repository);
    if ((await this.#node.read(null, true)).mark.startsWith(DAMAGED)) {
      const remedy = ownCommand(`run --on ${nodeName} -- rm -rf .git`);
      throw new GitFailure(
        `the commit of its HEAD there is lost. After \`${remedy}\` in that repository's top folder, yours is sent anew`,
      );
    }
    tell(`${name} on ${nodeName} had lost objects, and got them again`);
  }

  /** Returns whether it is a linked work tree. */
  async #readThere(): Promise<boolean> {
    if (this.#isDamaged) await this.#mend();
    const { agreed, mode, nodeName, tellOnce } = this.#context;
    const old = agreed.all.get(this.folder);
    const known = old === undefined ? null : { ...old, mark: old.there ?? '', state: agreed.stateOf(this.folder) };
    if (known !== null && known.mark !== '' && known.mark === this.#marks.there?.mark) {
      [this.#there, this.#agreed] = [known, known.state];
      return false;
    }
    const there = await this.#node.read(known, mode === 'overwrite');
    const name = shownGit(this.folder);
    const isReplaced = known !== null && (known.identity !== there.identity || known.format !== there.format);
    this.#there = there;
    this.#agreed = isReplaced ? NO_STATE : (known?.state ?? NO_STATE);
    if (mode === 'overwrite') return there.isLinked;
    if (isReplaced) {
      agreed.set(this.folder, null);
      if (this.#here !== null)
        tellOnce(`another repository took the place of ${name} on ${nodeName}: the one here keeps all its commits`);
    }
    if (there.refusedSettings.length > 0) {
      tellOnce(
        `only harmless settings of git come back: if you need it, change this in ${name}/config: ${there.refusedSettings.map(shownPath).join(', ')}`,
      );
    }
    if (there.refusedKeys.length > 0) {
      tellOnce(
        `${name} on ${nodeName} has what git must not take, and that stays there: ${there.refusedKeys.slice(0, REFUSED_SHOWN_MAX).map(shownPath).join(', ')}`,
      );
    }
    const isNew = this.#agreed.size === 0;
    this.isSettled = isNew
      ? this.#here !== null && isEmpty(there.state)
      : deltaOf(this.#agreed, there.state).length === 0;
    if (this.isSettled) this.#agree(there, null);
    return there.isLinked;
  }

  #agree({ mark, identity, format, state }: NodeSnapshot, markHere: string | null): void {
    this.#agreed = state;
    this.#context.agreed.set(this.folder, { here: markHere || null, there: mark || null, identity, format }, state);
  }

  /** A repository that was deleted here goes there, too, unless it has changed there: then it comes home anew. */
  async #removeThere(): Promise<void> {
    const { agreed, repositories } = this.#context;
    if (this.#here === null && repositories.hasDotGit(this.folder) && this.#context.mode !== 'overwrite') {
      this.#there = null;
      return;
    }
    if (this.#here !== null && !this.isSettled)
      throw new GitFailure('the one there names its objects by another hash function');
    if (this.isSettled) await this.#node.remove();
    agreed.set(this.folder, null);
    [this.#there, this.#agreed] = [null, NO_STATE];
    if (this.#here !== null) await this.#makeThere(this.#here);
  }

  /** Commits stay here. Only a submodule whose files are all gone loses its `.git` file, and then this returns true. */
  #followDeletion(): boolean {
    const { nodeName, tell } = this.#context;
    const { top, places, files } = this.#repository;
    const isSubmodule = this.folder !== '' && places.own === places.shared && lookAt(`${top}/.git`)?.isFile() === true;
    const goes = isSubmodule && !this.#isHeld && listNames(top).length === 1;
    if (goes) files.remove(`${top}/.git`);
    tell(
      goes
        ? `the submodule ${shownPath(this.folder)} was removed on ${nodeName}. Its commits stay here, and "git submodule update --init" checks it out again`
        : `${shownGit(this.folder)} was deleted on ${nodeName}. It stays here with all its commits, until you delete it yourself`,
    );
    return goes;
  }

  async #makeThere(here: Snapshot): Promise<void> {
    if (!(await this.#node.make(here))) return;
    this.#there = await this.#node.read(null, false);
    this.#agree(this.#there, null);
  }

  async #makeHere(): Promise<void> {
    const { repositories, mode, nodeName, tellOnce } = this.#context;
    if (this.isSettled || mode !== 'full' || this.#marks.there?.busy !== null) return;
    const name = shownGit(this.folder);
    // The shelf can't hold objects without a repository, so this one waits there for a round that brings its files.
    if (this.#isHeld) tellOnce(`the new repository ${name} stays on ${nodeName} for now`);
    const hasNoPlace = this.#isHeld || repositories.topOf(this.folder) === null || repositories.hasDotGit(this.folder);
    if (hasNoPlace || (await this.#readThere())) {
      if (!hasNoPlace)
        tellOnce(
          `the new work tree ${shownPath(this.folder)} can't be used here: run "git worktree add" to have one here, too`,
        );
      [this.#there, this.isSettled] = [null, true];
      return;
    }
    const there = this.#there;
    const made = there === null ? null : await repositories.make(this.folder, there.format);
    if (there === null || made === null) return;
    try {
      this.#here = await made.read();
      // What `git init` chose gives way to the node's values, and the user's own settings go there.
      this.#agreed = new Map([...this.#here.state].filter(([key]) => there.state.has(key)));
      await this.#fetch();
    } catch (error) {
      repositories.remove(this.folder);
      throw error;
    }
    this.#agree({ ...there, mark: '', state: this.#agreed }, null);
    this.moved.add('new repository');
  }

  async #fetch(): Promise<void> {
    const [here, there] = [this.#here, this.#there];
    if (this.#hasObjects || here === null || there === null) return;
    const ends = await this.#node.fetch(this.#repository, {
      agreed: this.#agreed,
      here: here.state,
      there: there.state,
    });
    if (ends.join('\n') !== linesOf(here.state.get(SHALLOW)).toSorted().join('\n')) {
      const moved = await this.#moveHere(here, [[SHALLOW, ends.length === 0 ? null : `${ends.join('\n')}\n`]]);
      if (moved === null) throw new GitFailure('git was at work when its history was to be deepened');
    }
    this.#hasObjects = true;
  }

  async #moveHere(from: Snapshot, delta: GitDelta): Promise<Snapshot | null> {
    const moved =
      delta.length === 0
        ? from
        : await move(this.#repository, from, delta, this.#context.nodeName.replaceAll(/[^ -~]/g, '_'));
    this.#here = moved ?? this.#here;
    return moved;
  }

  async #shelve(before: GitState, after: GitState, waits: 'held' | 'another branch'): Promise<void> {
    const change = changeOf(this.folder, before, after);
    if (!isWorthKeeping(change)) return;
    await pinChange(this.#repository, change);
    this.#context.shelve(change, waits);
  }

  async #hold(here: Snapshot, there: NodeSnapshot): Promise<void> {
    const old =
      this.#agreed.size === 0
        ? new Map([...here.state].filter(([key]) => isIndex(key) || key === 'HEAD'))
        : this.#agreed;
    // What is the same here need not wait, as after a round whose last answer was lost.
    const alike = deltaOf(old, there.state).filter(([key, value]) => (here.state.get(key) ?? null) === value);
    await this.#shelve(withDelta(old, alike), there.state, 'held');
    this.#agree(there, null);
    this.isSettled = true;
  }

  /** A stash holds edits that are about to be taken out of the files here, so it must be here before that. */
  async #bringNewStashes(here: Snapshot, there: NodeSnapshot): Promise<void> {
    const [old, mine] = [this.#agreed.get('stash') ?? null, here.state.get('stash') ?? null];
    const withNew = mergedStashes(null, old, there.state.get('stash') ?? null);
    const joined = mergedStashes(old, mine, withNew);
    if (joined === mine || (await this.#moveHere(here, [['stash', joined]])) === null) return;
    this.#start = here.state;
    this.moved.add('stash');
    if (this.#agreed.size > 0)
      this.#agree({ ...there, mark: '', state: withDelta(this.#agreed, [['stash', withNew]]) }, null);
  }

  async #bringHome(read: Snapshot, there: NodeSnapshot): Promise<void> {
    const { nodeName, tell, shelve } = this.#context;
    const repository = this.#repository;
    const here = await repository.read();
    // The files were placed for the branch that was checked out then.
    if (here.state.get('HEAD') !== read.state.get('HEAD')) return;
    const states = { agreed: this.#agreed, here: here.state, there: there.state };
    const notices: string[] = [];
    const delta = await reconcile(repository, states, nodeName, this.#isSplit, (notice) => notices.push(notice));
    const start = withDelta(here.state, this.#start === null ? [] : [['stash', this.#start.get('stash') ?? null]]);
    const planned = changeOf(this.folder, start, withDelta(here.state, delta));
    if (isWorthKeeping(planned)) await pinChange(repository, planned);
    const moved = await this.#moveHere(here, delta);
    if (moved === null) return;
    const done = changeOf(this.folder, start, moved.state);
    if (isWorthKeeping(done)) shelve(done, null);
    for (const name of namesOfKeys(done.keys.map(([key]) => key))) this.moved.add(name);
    if (this.#isSplit && deltaOf(states.agreed, there.state).length > 0) {
      const clean = withoutUncommitted(states, await entriesOf(repository, commitOf(there.state)));
      await this.#shelve(withDelta(there.state, clean), there.state, 'another branch');
      const branch = branchOf(there.state);
      if (branch !== null && moved.state.get(branch) !== here.state.get(branch))
        notices.push(`${nodeName} was on another branch: its commits are in ${shortName(branch)}`);
    }
    for (const notice of notices) tell(this.folder === '' ? notice : `${shownPath(this.folder)}: ${notice}`);
    this.#agree(there, null);
    this.isSettled = true;
  }

  async #send(here: Snapshot, there: NodeSnapshot): Promise<void> {
    const overwrites = this.#context.mode === 'overwrite';
    const endsRebase = overwrites && this.#marks.there?.busy === 'rebase';
    const isAlike = !endsRebase && deltaOf(there.state, here.state).length === 0;
    const moved = isAlike ? there : await this.#node.move(this.#repository, there, here.state, overwrites);
    if (moved !== null) this.#agree(moved, here.mark);
  }
}
