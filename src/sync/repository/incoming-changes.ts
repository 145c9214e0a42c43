// Brings what a node has changed in a repository into the one here, or onto the shelf. Objects come
// first, then new stashes, and then the refs, the index and the settings.
import { informing, type Notice } from '../../commands/rules/doubts.ts';
import { shownPath } from '../../protocol/sync/tree-path.ts';
import {
  branchOf,
  checkoutOf,
  commitOf,
  deltaOf,
  type GitDelta,
  type GitState,
  type GitStates,
  linesOf,
  mergedStashes,
  SHALLOW,
  shortName,
  textOf,
  withAppliedDelta,
  withDelta,
  withoutStashes,
  withoutUncommitted,
} from '../rules/git-state.ts';
import { isUntouchedCopy, noteCopy } from './clone-copies.ts';
import type { Destination, ExchangeContext } from './exchange-context.ts';
import { GitFailure } from './failure.ts';
import { changeOf, isWorthKeeping, pinChange } from './git-shelf.ts';
import { applyDelta, noticesOfKeptSettings } from './move-refs.ts';
import type { NodeSnapshot } from './node-repository.ts';
import { entriesOf, reconcile } from './reconcile-refs.ts';
import { noteNewIndexEntries, withoutRefused } from './refused-changes.ts';
import type { Repository, Snapshot } from './repository.ts';

/**
 * If another work tree moves a ref that the node has moved, too, the two are reconciled anew, up to
 * this many times.
 */
const RECONCILINGS_MAX = 3;

/** A repository that is known at both endpoints, and the state from which their changes count. */
export interface Sides {
  readonly agreed: GitState;
  readonly here: Snapshot;
  readonly there: NodeSnapshot;
}

export function statesOf({ agreed, here, there }: Sides): GitStates {
  return { agreed, here: here.state, there: there.state };
}

interface Applied {
  readonly here: Snapshot;
  /** False if nothing has changed here but what git writes as a side effect. */
  readonly hasMovedHere: boolean;
}

interface Merge extends Applied {
  readonly repository: Repository;
  /** The states that were merged. The one there lacks the changes that only the user may make. */
  readonly inputs: GitStates;
  readonly notices: readonly Notice[];
}

/** The node's changes to one repository in one round. The caller stores what is agreed. */
export class IncomingChanges {
  readonly #context: ExchangeContext;
  /** Several steps of a round need the node's objects, and only the first one fetches them. */
  #hasFetched = false;
  /** The stashes that came ahead of the merge. `undo` takes them back together with it. */
  #earlyStashes: string | null = null;

  constructor(context: ExchangeContext) {
    this.#context = context;
  }

  /** Fetches the node's objects. That changes the state here if it deepens a shallow history. */
  async fetchObjects(sides: Sides): Promise<Sides> {
    if (this.#hasFetched) return sides;
    const states = statesOf(sides);
    noteNewIndexEntries(this.#context, states);
    const shallowCommits = await this.#context.node.fetch(this.#findRepository(), states);
    const here = await this.#setShallowCommits(sides.here, shallowCommits);
    this.#hasFetched = true;
    return { ...sides, here };
  }

  async hold(sides: Sides): Promise<void> {
    const { agreed, here, there } = statesOf(sides);
    const hasAgreedState = agreed.size > 0;
    const before = hasAgreedState ? agreed : checkoutOf(here);
    // Values that are already the same here need not be held. That happens after a round whose last
    // answer was lost.
    const alike = deltaOf(before, there).filter(
      ([key, value]) => (here.get(key) ?? null) === value,
    );
    const allowed = withoutRefused(this.#context, { agreed, here, there });
    await this.#shelve(withDelta(before, alike), allowed, 'held');
  }

  /**
   * Adds the node's new stashes to those here. Returns the repository here afterwards, and the
   * agreed state with these stashes; null if there are none, or if git was busy.
   */
  async bringNewStashes({
    agreed,
    here,
    there,
  }: Sides): Promise<Pick<Sides, 'here' | 'agreed'> | null> {
    const agreedList = agreed.get('stash') ?? null;
    const listHere = here.state.get('stash') ?? null;
    const agreedWithNew = mergedStashes(null, agreedList, there.state.get('stash') ?? null);
    const hereWithNew = mergedStashes(agreedList, listHere, agreedWithNew);
    if (hereWithNew === listHere) return null;

    const moved = await this.#apply(here, [['stash', hereWithNew]]);
    if (moved === null) return null;
    this.#earlyStashes = mergedStashes(listHere, null, hereWithNew);
    return { here: moved, agreed: withDelta(agreed, [['stash', agreedWithNew]]) };
  }

  /**
   * Merges the changes into the repository as it is now. Returns null if they have to wait for a
   * later round; otherwise `concludeMerge` must follow.
   */
  async merge(sides: Sides, destination: Destination): Promise<Merge | null> {
    const { nodeName } = this.#context;
    const isOnOtherBranch = destination === 'other branch';

    for (let tries = 1; ; tries += 1) {
      const repository = this.#findRepository();
      const here = await repository.read();
      // The files were placed for the branch that was checked out before, and fit no other.
      if (here.state.get('HEAD') !== sides.here.state.get('HEAD')) return null;

      const current = statesOf({ ...sides, here });
      const inputs = { ...current, there: withoutRefused(this.#context, current) };
      const { delta, notices } = await reconcile(repository, inputs, nodeName, isOnOtherBranch);
      const applied = await this.#applyWithUndo(repository, here, delta);
      if (applied !== null) {
        notices.push(...noticesOfKeptSettings(here, delta, applied.here).map(informing));
        return { ...applied, repository, inputs, notices };
      }

      if (tries === RECONCILINGS_MAX || repository.scan().busy !== null) return null;
    }
  }

  /** Shelves what a merge has left out, and tells the user what has happened. */
  async concludeMerge(merge: Merge, there: GitState, destination: Destination): Promise<void> {
    const { folder, notify } = this.#context;
    const notices = [...merge.notices];
    if (destination === 'other branch' && deltaOf(merge.inputs.agreed, there).length > 0) {
      await this.#shelveUncommitted(merge, there);
      notices.push(...this.#noticesOfOtherBranch(merge, there).map(informing));
    }

    for (const { kind, text } of notices)
      notify(kind, folder === '' ? text : `${shownPath(folder)}: ${text}`);
  }

  async #shelveUncommitted({ repository, inputs }: Merge, there: GitState): Promise<void> {
    const lastCommit = await entriesOf(repository, commitOf(there));
    const committed = withDelta(there, withoutUncommitted(inputs, lastCommit));
    await this.#shelve(committed, there, 'another branch');
  }

  #noticesOfOtherBranch({ inputs, here }: Merge, there: GitState): string[] {
    const { nodeName } = this.#context;
    const branch = branchOf(there);
    if (branch === null || here.state.get(branch) === inputs.here.get(branch)) return [];
    return [`${nodeName} was on another branch: its commits are in ${shortName(branch)}`];
  }

  async #shelve(
    before: GitState,
    after: GitState,
    whyHeld: 'held' | 'another branch',
  ): Promise<void> {
    const change = changeOf(this.#context.folder, before, after);
    if (!isWorthKeeping(change)) return;
    await pinChange(this.#findRepository(), change);
    this.#context.shelve(change, whyHeld);
  }

  async #setShallowCommits(here: Snapshot, commits: readonly string[]): Promise<Snapshot> {
    const list = textOf(commits);
    if (list === textOf(linesOf(here.state.get(SHALLOW)).toSorted())) return here;

    const moved = await this.#apply(here, [[SHALLOW, list === '' ? null : list]]);
    if (moved === null) throw new GitFailure('git was at work when its history was to be deepened');
    return moved;
  }

  async #applyWithUndo(
    repository: Repository,
    here: Snapshot,
    delta: GitDelta,
  ): Promise<Applied | null> {
    const { folder, shelve } = this.#context;
    const ownStashes = withoutStashes(here.state, this.#earlyStashes);
    const beforeRound = withDelta(here.state, [['stash', ownStashes]]);
    const planned = changeOf(folder, beforeRound, withDelta(here.state, delta));
    // A copy of a node's clone has no `undo`, like any other product of a node.
    const hasUndo = !isUntouchedCopy(this.#context);
    if (hasUndo && isWorthKeeping(planned)) await pinChange(repository, planned);

    const moved = await this.#apply(here, delta);
    if (moved === null) return null;

    const done = changeOf(folder, beforeRound, withAppliedDelta(here.state, delta, moved.state));
    const hasMovedHere = isWorthKeeping(done);
    const whyHeld = null;
    if (hasUndo && hasMovedHere) shelve(done, whyHeld);
    return { here: moved, hasMovedHere };
  }

  /**
   * Applies a delta here, and returns the repository afterwards; null if git was busy, or if the
   * delta no longer fits.
   */
  async #apply(from: Snapshot, delta: GitDelta): Promise<Snapshot | null> {
    const nameInReflog = this.#context.nodeName.replaceAll(/[^ -~]/g, '_');
    const wasCopy = isUntouchedCopy(this.#context);
    const moved =
      delta.length === 0
        ? from
        : await applyDelta(this.#findRepository(), from, delta, nameInReflog);
    if (moved === null) return null;

    // A copy stays one only if nobody else has changed it meanwhile.
    if (wasCopy && isResultOfDeltaAlone(from.state, delta, moved.state))
      noteCopy(this.#findRepository(), moved.fingerprint);
    return moved;
  }

  /** The user may delete the repository at any time, so each use looks for it anew. */
  #findRepository(): Repository {
    return this.#context.repositories.get(this.#context.folder);
  }
}

function isResultOfDeltaAlone(before: GitState, delta: GitDelta, after: GitState): boolean {
  return deltaOf(withAppliedDelta(before, delta, after), after).length === 0;
}
