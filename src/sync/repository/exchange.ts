// Leads one repository through a round. `.git` is never copied as files. Each repository is read as
// a state (a map of refs, index entries, stashes and settings), and the states here and there are
// merged against the agreed one. The node's changes come home first, or go on the shelf; then the
// result is sent there.
//
// This file chooses the steps, and keeps what they return. The steps are in `read-there.ts`,
// `whole-repositories.ts` and `incoming-changes.ts`.
import {
  areOnOtherBranches,
  branchOf,
  checkoutOf,
  deltaOf,
  type GitState,
  INDEX,
  isOfHistory,
  NO_STATE,
} from '../rules/git-state.ts';
import { foldersAbove } from '../rules/round/path-states.ts';
import { isUntouchedCopy } from './clone-copies.ts';
import { type CommittedFile, committedFiles } from './committed-files.ts';
import type { Destination, ExchangeContext } from './exchange-context.ts';
import { GitFailure } from './failure.ts';
import { IncomingChanges, type Sides, statesOf } from './incoming-changes.ts';
import type { NodeReading, NodeSnapshot } from './node-repository.ts';
import { fingerprintThere, hasNothingNew, readThere, wasClonedAnew } from './read-there.ts';
import { reportRefused } from './refused-changes.ts';
import type { Snapshot } from './repository.ts';
import {
  followDeletionThere,
  forgetReplaced,
  makeHere,
  mayMakeHere,
  reportLinkedWorkTree,
} from './whole-repositories.ts';

/** What an exchange knows of the repository there. */
type There =
  /** There is none, or it has not been read, or this round leaves it alone. */
  | { readonly kind: 'unknown' }
  /** It existed after the last round, and a job has deleted it. */
  | { readonly kind: 'deleted' }
  /** The node makes it while the files are sent. */
  | { readonly kind: 'being made'; readonly made: Promise<NodeSnapshot | null> }
  | { readonly kind: 'known'; readonly snapshot: NodeSnapshot }
  /** It is known, and is another clone than the one in its folder here. */
  | { readonly kind: 'cloned anew'; readonly snapshot: NodeSnapshot };

const UNKNOWN: There = { kind: 'unknown' };

/**
 * Syncs one repository in a round. Call `open`, `beforePlacing` and `afterPlacing`, and stop at a
 * failure. `isSettled` and `hasMovedHere` say how far it has come, also after a failure.
 */
export class Exchange {
  readonly #context: ExchangeContext;
  #incoming: IncomingChanges;
  /** The repository here as it was last read or changed; null if there is none. */
  #here: Snapshot | null = null;
  #there: There = UNKNOWN;
  /** The state from which the changes of both endpoints count. */
  #agreed: GitState = NO_STATE;
  /** The round chooses this in `beforePlacing`. */
  #destination: Destination = 'checkout';
  #isSettled: boolean;
  #hasMovedHere = false;

  constructor(context: ExchangeContext) {
    const { folder, scanned, agreed, mode } = context;
    this.#context = context;
    this.#incoming = new IncomingChanges(context);
    this.#isSettled =
      mode === 'overwrite' ||
      scanned.there === undefined ||
      fingerprintThere(scanned) === agreed.all.get(folder)?.there;
  }

  /** Reads the repository at both endpoints. A new one there is read once its files are here. */
  async open(): Promise<void> {
    const { folder, scanned, repositories, agreed, mode } = this.#context;
    if (scanned.here !== undefined) this.#here = await repositories.get(folder).read();

    if (scanned.there === undefined) return this.#noteMissingThere();
    if (mode === 'overwrite') return this.#readOrRemoveThere();
    const isNewThere = scanned.here === undefined && !agreed.all.has(folder);
    if (scanned.there.busy === null && !isNewThere) await this.#compareThere();
  }

  /** Secures what the node has in git before the round changes the files that go with it. */
  async beforePlacing(destination: Destination): Promise<void> {
    this.#destination = destination;
    this.#beginMakingRootThere();
    if (this.#there.kind === 'cloned anew') this.#makeWayForNewClone();
    if (this.#snapshotThere === null) return;

    const sides = this.#sides;
    if (sides === null) return this.#followDeletionHere();
    if (sides.here.format !== sides.there.format) return this.#remakeThere(sides.here);
    if (!this.#isSettled && this.#context.mode === 'full') await this.#secureChanges(sides);
  }

  /** Makes a missing repository, brings the node's changes home, and sends the result. */
  async afterPlacing({ isFolderDeleted }: { readonly isFolderDeleted: boolean }): Promise<void> {
    const { folder, scanned, repositories } = this.#context;
    if (isFolderDeleted && scanned.there === undefined && this.#isUntouchedCopy())
      return repositories.remove(folder);

    if (this.#here === null) await this.#makeMissingHere();
    else await this.#makeMissingThere(this.#here);

    await this.#bringRestHome();
    if (this.#isSettled) await this.#send();
  }

  get folder(): string {
    return this.#context.folder;
  }

  get isClone(): boolean {
    return this.#context.isClone;
  }

  /** False as long as changes there are neither here nor on the shelf. */
  get isSettled(): boolean {
    return this.#isSettled;
  }

  /** Whether this round has made or changed the repository here. */
  get hasMovedHere(): boolean {
    return this.#hasMovedHere;
  }

  /** Whether the node has commits, stashes or a checkout that have not come home. */
  get hasCommitsThere(): boolean {
    const there = this.#snapshotThere;
    if (this.#isSettled || there === null) return false;
    return deltaOf(this.#agreed, there.state).some(([key]) => isOfHistory(key));
  }

  /** Whether HEAD is detached here, while the node is on a branch. */
  get hasLeftBranch(): boolean {
    const sides = this.#sides;
    if (sides === null) return false;
    return branchOf(sides.here.state) === null && branchOf(sides.there.state) !== null;
  }

  isOnOtherBranch({ sourcesChangedThere }: { readonly sourcesChangedThere: boolean }): boolean {
    const sides = this.#sides;
    if (sides === null || this.#context.mode === 'overwrite') return false;
    return areOnOtherBranches(statesOf(sides), sourcesChangedThere);
  }

  /**
   * Returns the given paths that are or were in the index at either endpoint, or that lie in a
   * submodule.
   */
  tracked(paths: readonly string[]): string[] {
    const sides = this.#sides;
    if (sides === null) return [];
    const states = [sides.agreed, sides.here.state, sides.there.state];
    const isInIndex = (path: string): boolean => states.some((state) => state.has(INDEX + path));
    return paths.filter((path) => isInIndex(path) || foldersAbove(path).some(isInIndex));
  }

  /**
   * For each given path that the node's commits changed, returns its file in the node's HEAD, or
   * null if deleted.
   */
  async changesOfNodeCommits(paths: readonly string[]): Promise<Map<string, CommittedFile | null>> {
    const { folder, repositories } = this.#context;
    const sides = this.#sides;
    if (sides === null) return new Map();
    await this.#fetchObjects(sides);
    return committedFiles(repositories.get(folder), statesOf(sides), paths);
  }

  /** Returns the state there, with its objects brought here, or null if it is not known. */
  async fetchStateThere(): Promise<GitState | null> {
    const sides = this.#sides;
    if (sides === null || sides.here.format !== sides.there.format) return null;
    if (!this.#isSettled) await this.#fetchObjects(sides);
    return sides.there.state;
  }

  // These are the steps of `open`.

  #noteMissingThere(): void {
    const { folder, agreed, mode } = this.#context;
    if (!agreed.all.has(folder)) return;
    if (mode !== 'overwrite') this.#there = { kind: 'deleted' };
    this.#forgetAgreed();
  }

  /** In a tree that is overwritten, a repository that can't be read is removed and made anew. */
  async #readOrRemoveThere(): Promise<void> {
    try {
      const { there, agreed } = await readThere(this.#context);
      this.#there = { kind: 'known', snapshot: there };
      this.#agreed = agreed;
    } catch (error) {
      if (!(error instanceof GitFailure)) throw error;
      await this.#context.node.remove();
    }
  }

  async #compareThere(): Promise<NodeReading> {
    const finding = await readThere(this.#context);
    const { there } = finding;
    const isNewClone = this.#here !== null && wasClonedAnew(this.#context, finding);
    this.#there = { kind: isNewClone ? 'cloned anew' : 'known', snapshot: there };
    this.#agreed = finding.agreed;
    if (finding.kind === 'as agreed') return there;

    if (finding.kind === 'replaced') forgetReplaced(this.#context, this.#here);
    reportRefused(this.#context, there.refused);

    this.#isSettled = hasNothingNew(finding, this.#here);
    if (this.#isSettled) this.#agreeOn(there);
    return there;
  }

  // These are the steps of `beforePlacing`.

  /**
   * The root folder always exists in the tree, so its new repository can be made while the files
   * are sent.
   */
  #beginMakingRootThere(): void {
    const { folder, scanned, node } = this.#context;
    const isNewRoot =
      folder === '' && scanned.there === undefined && this.#there.kind !== 'deleted';
    if (!isNewRoot || this.#here === null) return;

    const made = node.make(this.#here);
    this.#there = { kind: 'being made', made };
    // A failure is thrown by `#makeThere`. Until then it must not count as unhandled.
    void Promise.allSettled([made]);
  }

  /**
   * The files of the new clone are about to come home. A copy of the old clone goes. The user's own
   * keeps all its commits, but takes the new HEAD and index, since they belong to those files.
   */
  #makeWayForNewClone(): void {
    const { folder, repositories } = this.#context;
    if (this.#here === null || this.#destination === 'shelf' || this.#isSettled) return;

    if (this.#isUntouchedCopy()) {
      repositories.remove(folder);
      this.#here = null;
      this.#there = UNKNOWN;
      // The objects that an earlier step may have fetched went with the copy.
      this.#incoming = new IncomingChanges(this.#context);
    } else {
      this.#agreed = checkoutOf(this.#here.state);
    }
  }

  /**
   * A repository that was deleted here is deleted there, too, unless it has changed there: then it
   * comes home anew.
   */
  async #followDeletionHere(): Promise<void> {
    const { folder, repositories, node, mode } = this.#context;
    // While a `.git` is here, the user has not deleted the repository, even if the scan found none.
    if (!repositories.hasDotGit(folder) || mode === 'overwrite') {
      if (this.#isSettled) await node.remove();
      this.#forgetAgreed();
    }
    this.#there = UNKNOWN;
  }

  /** Replaces a repository there that has another object format, unless that would lose changes. */
  async #remakeThere(here: Snapshot): Promise<void> {
    if (!this.#isSettled)
      throw new GitFailure('the one there names its objects by another hash function');
    await this.#context.node.remove();
    this.#forgetAgreed();
    this.#there = UNKNOWN;
    await this.#makeThere(here);
  }

  /** Fetches the node's objects, and deals with the changes that can't wait for the files. */
  async #secureChanges(beforeFetch: Sides): Promise<void> {
    const sides = await this.#fetchObjects(beforeFetch);

    if (this.#destination === 'shelf') return this.#hold(sides);
    // The files of these commits are about to leave the tree, so the commits must be in their
    // branch first.
    if (this.#destination === 'other branch' && this.#canComeHome(sides))
      return this.#bringHome(sides);
    // A stash holds edits that are about to be taken out of the files here.
    const isIdleHere = this.#context.scanned.here?.busy === null;
    if (isIdleHere) await this.#bringNewStashes(sides);
  }

  async #hold(sides: Sides): Promise<void> {
    await this.#incoming.hold(sides);
    this.#agreeOn(sides.there);
    this.#isSettled = true;
  }

  async #bringNewStashes(sides: Sides): Promise<void> {
    const brought = await this.#incoming.bringNewStashes(sides);
    if (brought === null) return;
    this.#here = brought.here;
    this.#hasMovedHere = true;
    const hasAgreedState = sides.agreed.size > 0;
    if (hasAgreedState) this.#agreeOnPartOf(sides.there, brought.agreed);
  }

  // These are the steps of `afterPlacing`.

  async #makeMissingHere(): Promise<void> {
    const { scanned, mode } = this.#context;
    const existsIdleThere = scanned.there?.busy === null;
    if (this.#isSettled || mode !== 'full' || !existsIdleThere) return;
    if (!mayMakeHere(this.#context, this.#destination)) return this.#leaveOnNode();

    const there = await this.#compareThere();
    if (there.isLinked) {
      reportLinkedWorkTree(this.#context);
      return this.#leaveOnNode();
    }

    const sides = await makeHere(this.#context, there, this.#incoming);
    if (sides === null) return;
    this.#here = sides.here;
    this.#agreeOnPartOf(there, sides.agreed);
    this.#hasMovedHere = true;
  }

  #leaveOnNode(): void {
    this.#there = UNKNOWN;
    this.#isSettled = true;
  }

  async #makeMissingThere(here: Snapshot): Promise<void> {
    const { scanned, mode } = this.#context;
    if (this.#there.kind === 'deleted') {
      const outcome = followDeletionThere(this.#context, this.#destination);
      if (outcome === 'removed') return;
    }

    // A repository that the scan has found must stay, even if it was too busy to be read.
    const mayMake = scanned.there === undefined || mode === 'overwrite';
    if (this.#snapshotThere === null && mayMake) await this.#makeThere(here);
  }

  async #bringRestHome(): Promise<void> {
    const sides = this.#sides;
    if (sides === null || this.#isSettled || this.#context.mode !== 'full') return;
    if (this.#canComeHome(sides)) await this.#bringHome(sides);
  }

  async #send(): Promise<void> {
    const { folder, scanned, repositories, node, mode } = this.#context;
    const sides = this.#sides;
    if (sides === null) return;

    const { here, there } = sides;
    const overwrites = mode === 'overwrite';
    const endsRebase = overwrites && scanned.there?.busy === 'rebase';
    const isAlike = !endsRebase && deltaOf(there.state, here.state).length === 0;
    const moved = isAlike
      ? there
      : await node.move(repositories.get(folder), there, here.state, overwrites);
    if (moved !== null) this.#agreeOn(moved, here.fingerprint);
  }

  // These steps may run before or after the files are placed.

  async #makeThere(here: Snapshot): Promise<void> {
    const { node } = this.#context;
    const snapshot = await (this.#there.kind === 'being made' ? this.#there.made : node.make(here));
    this.#there = snapshot === null ? UNKNOWN : { kind: 'known', snapshot };
    if (snapshot !== null) this.#agreeOn(snapshot);
  }

  async #fetchObjects(sides: Sides): Promise<Sides> {
    const fetched = await this.#incoming.fetchObjects(sides);
    this.#here = fetched.here;
    return fetched;
  }

  /**
   * False if git is busy here, or if its state there changed after the scan and no longer fits the
   * scanned files.
   */
  #canComeHome({ there }: Sides): boolean {
    const { scanned } = this.#context;
    const isBusyHere = (scanned.here?.busy ?? null) !== null;
    return !isBusyHere && there.fingerprint === fingerprintThere(scanned);
  }

  async #bringHome(sides: Sides): Promise<void> {
    const merge = await this.#incoming.merge(sides, this.#destination);
    if (merge === null) return;
    // The round must learn that the repository has changed, even if the rest fails.
    this.#here = merge.here;
    this.#hasMovedHere ||= merge.hasMovedHere;

    await this.#incoming.concludeMerge(merge, sides.there.state, this.#destination);
    this.#agreeOn(sides.there);
    this.#isSettled = true;
  }

  // The rest says what the exchange knows, and stores it for the next round.

  get #snapshotThere(): NodeSnapshot | null {
    return 'snapshot' in this.#there ? this.#there.snapshot : null;
  }

  /** Null unless the repository is known at both endpoints. */
  get #sides(): Sides | null {
    const there = this.#snapshotThere;
    if (this.#here === null || there === null) return null;
    return { agreed: this.#agreed, here: this.#here, there };
  }

  #isUntouchedCopy(): boolean {
    return this.#here !== null && isUntouchedCopy(this.#context);
  }

  /**
   * Stores the state there as agreed.
   * @param fingerprintHere the fingerprint here, if the repository here has that state, too
   */
  #agreeOn({ fingerprint, identity, format, state }: NodeSnapshot, fingerprintHere = ''): void {
    const { folder, agreed } = this.#context;
    const fingerprints = { here: fingerprintHere || null, there: fingerprint || null };
    this.#agreed = state;
    agreed.set(folder, { ...fingerprints, identity, format }, state);
  }

  /** No fingerprint is stored with such a state, so that a later round looks for the rest. */
  #agreeOnPartOf(there: NodeSnapshot, state: GitState): void {
    this.#agreeOn({ ...there, fingerprint: '', state });
  }

  #forgetAgreed(): void {
    this.#context.agreed.set(this.#context.folder, null);
    this.#agreed = NO_STATE;
  }
}
