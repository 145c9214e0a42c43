// Puts the changes of one round on the shelf, in one set for each reason, and tells the user at the
// round's end what is held and what lost a conflict.
import { join } from 'node:path';
import type { DoubtKind } from '../../../commands/rules/doubts.ts';
import { folderOf, isProtected } from '../../../protocol/sync/tree-path.ts';
import { makeJobId } from '../../../util/index.ts';
import { type GitChange, namesOfGitChange } from '../../repository/git-shelf.ts';
import {
  type HoldReason,
  isHeldForItself,
  isHeldForItsJob,
  needsWarning,
} from '../../rules/round/held-changes.ts';
import {
  type EndpointName,
  hasSameContent,
  isEquivalent,
  isFileOrLink,
  isNewFolderMode,
  type MaybeEntry,
} from '../../rules/round/path-states.ts';
import type { Rename } from '../../rules/round/renames.ts';
import { type ShelfFile, type ShelfSet, unitOrPath } from '../../shelf/shelf.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import { applyCommand, namesOfPaths, type Report } from '../notices/report.ts';
import type { RoundSetup } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { SyncState } from '../state/sync-state.ts';
import { writeConflictCopies } from './conflict-copies.ts';
import { describeHeldChanges } from './held-notice.ts';

/**
 * At most this many losing versions of a round are also copied to `conflicts/JOB`, where people can
 * open them.
 */
const CONFLICT_COPIES_MAX = 1000;

export class ShelfWriter {
  /**
   * Whose version lost the conflict at each path. `first copy` stands for a job that was beaten by
   * its duplicate, and such a loss is not reported.
   */
  readonly losses = new Map<string, EndpointName | 'first copy'>();
  /** The sources, databases and new results that have lost to other work than that of their batch. */
  readonly lostWork = new Set<string>();
  readonly reasonsWithTrackedFiles = new Set<HoldReason>();
  readonly #request: RoundRequest;
  readonly #store: ProjectStore;
  readonly #syncState: SyncState;
  readonly #report: Report;
  readonly #atMs: number;
  readonly #openSets = new Map<ShelfSet['why'], { readonly id: string; readonly set: ShelfSet }>();

  constructor(
    { request, store, syncState }: Omit<RoundSetup, 'tree'>,
    report: Report,
    atMs: number,
  ) {
    this.#request = request;
    this.#store = store;
    this.#syncState = syncState;
    this.#report = report;
    this.#atMs = atMs;
  }

  /**
   * Filters out changes that are on the shelf already, because an earlier round could not revert
   * them in the tree.
   */
  notYetShelved(why: HoldReason, files: readonly ShelfFile[]): ShelfFile[] {
    const held = this.#heldEarlier(why);
    return files.filter(({ path, after }) => {
      const isDeletionByHand = why === 'no job' && after === undefined;
      const isShelved = held.has(path) && isEquivalent(held.get(path), after);
      return isDeletionByHand || !isShelved;
    });
  }

  add(why: ShelfSet['why'], files: readonly ShelfFile[]): void {
    if (files.length > 0)
      this.#updateSet(why, (set) => ({ ...set, files: [...set.files, ...files] }));
  }

  /**
   * Closes the set `came home`. Another pass of the round may replace the same files, and so starts
   * a new set.
   */
  closeUndoSet(): void {
    const id = this.#openSets.get('came home')?.id;
    if (id !== undefined) this.#store.shelf.joinWithEarlier(id);
    this.#openSets.delete('came home');
  }

  addGit(why: ShelfSet['why'], change: GitChange): void {
    this.#updateSet(why, (set) => ({
      ...set,
      git: [...set.git, { change, isApplied: why === 'came home' }],
    }));
  }

  /** Notes folders that were renamed here, so that `undo` moves what no round sees in them, too. */
  addRenames(renames: readonly Rename[]): void {
    if (renames.length === 0 || !this.#openSets.has('came home')) return;
    this.#updateSet('came home', (set) => ({
      ...set,
      renames: [...(set.renames ?? []), ...renames],
    }));
  }

  /** Takes paths out of the set `came home`, because their changes could not be made after all. */
  removeFromUndoSet(paths: ReadonlySet<string>): void {
    if (paths.size === 0 || !this.#openSets.has('came home')) return;
    this.#updateSet('came home', (set) => ({
      ...set,
      files: set.files.filter(({ path }) => !paths.has(path)),
    }));
  }

  close(): void {
    this.closeUndoSet();
    for (const { set } of this.#openSets.values()) {
      if (set.why === 'conflict') this.#copyAndReportLosers(set);
      else if (set.why !== 'came home') this.#reportHeld(set, set.why);
    }
  }

  /** By path, the newest unapplied version of the same jobs; for manual edits, that of any job. */
  #heldEarlier(why: HoldReason): Map<string, MaybeEntry> {
    const ownJobs = this.#chooseJobs(why).join();
    const held = new Map<string, MaybeEntry>();
    for (const [, set] of this.#store.shelf.all) {
      const isRelevant = why === 'no job' || set.jobs.join() === ownJobs;
      if (!isRelevant) continue;
      for (const { path, after, isApplied } of set.files) if (!isApplied) held.set(path, after);
    }
    return held;
  }

  /**
   * The jobs to which a set belongs. Manual edits go to the starting job, and late changes to the
   * tree's last jobs.
   */
  #chooseJobs(why: ShelfSet['why']): readonly string[] {
    const { jobs, starting } = this.#request;
    const { lastJobs } = this.#syncState.facts;
    const ended = jobs.filter(({ stage }) => stage !== 'running');
    // Notices name the first job for `undo`. Of running jobs, the newest leads: it covers the
    // fewest changes of others.
    const running = jobs.filter(({ stage }) => stage === 'running').toReversed();
    const current = [...ended, ...running].map(({ job }) => job);

    const byPreference =
      why === 'no job' ? [starting, lastJobs, current] : [current, lastJobs, starting];
    // A first copy has no job, but `apply` needs an id.
    const madeUp = why === 'no job' ? [makeJobId(this.#atMs, new Uint8Array())] : [];
    return byPreference.find((candidates) => candidates.length > 0) ?? madeUp;
  }

  #updateSet(why: ShelfSet['why'], update: (set: ShelfSet) => ShelfSet): void {
    const openSet = this.#openSets.get(why);
    const set = update(openSet?.set ?? this.#emptySet(why));
    const id = this.#store.shelf.put(set, openSet?.id);
    this.#openSets.set(why, { id, set });
  }

  #emptySet(why: ShelfSet['why']): ShelfSet {
    const { batch, nodeName, jobs } = this.#request;
    const isOfJobs = why !== 'no job' && jobs.length > 0;
    const isOfChecksOrBuilds = isOfJobs && jobs.every(({ purpose }) => purpose !== undefined);
    return {
      jobs: this.#chooseJobs(why),
      batch,
      nodeName,
      why,
      atMs: this.#atMs,
      ...(isOfChecksOrBuilds && { isOfChecksOrBuilds }),
      files: [],
      git: [],
    };
  }

  #reportHeld(set: ShelfSet, why: HoldReason): void {
    const paths = shownPaths(set.files);
    const names = [
      ...paths.filter((path) => isProtected(path)),
      ...paths.filter((path) => !isProtected(path)),
      ...set.git.flatMap(({ change }) => namesOfGitChange(change)),
    ];
    if (names.length === 0) return;
    for (const name of names) this.#report.held.add(name);

    const [job = ''] = set.jobs;
    const notice = describeHeldChanges(why, names, job, this.#request);
    const facts = { remedyFor: job, sourcesBrought: this.#report.sourcesBrought };
    this.#report.notify(this.#kindOfHolding(set, why), notice, facts);
    if (why === 'restored' && this.#request.jobs.length > 0)
      this.#syncState.update({ restoreNotice: notice });
    if (!needsWarning(why)) this.#report.advice.push(notice);
  }

  #kindOfHolding({ files, git }: ShelfSet, why: HoldReason): DoubtKind {
    // A new file, as in sources that a command unpacks, is seldom what it was run for.
    if (isHeldForItself(why))
      return this.reasonsWithTrackedFiles.has(why) ? 'held change' : 'only informs';
    if (isHeldForItsJob(why) || why === 'secret') return 'only informs';

    const hasSource = files.some(({ before, after }) => (after ?? before)?.top === undefined);
    return hasSource || git.length > 0 ? 'waiting change' : 'only informs';
  }

  #copyAndReportLosers(set: ShelfSet): void {
    const [job = ''] = set.jobs;
    const lost = set.files.filter(
      ({ path, before, after }) =>
        isFileOrLink(after) &&
        !hasSameContent(before, after) &&
        this.losses.get(path) !== 'first copy',
    );
    if (lost.length === 0) return;
    const names = [...new Set(lost.map(unitOrPath))];
    for (const name of names) this.#report.conflicts.add(name);

    const copied = lost.filter(({ unit }) => unit?.kind !== 'build').slice(0, CONFLICT_COPIES_MAX);
    const folder = join(this.#request.conflictsFolder, job);
    if (copied.length > 0) writeConflictCopies(this.#store, folder, copied);

    const where = copied.length === 0 ? 'saved' : `in ${folder}`;
    this.#report.notify(
      lost.some(({ path }) => this.lostWork.has(path)) ? 'conflict' : 'only informs',
      `${namesOfPaths(names)} changed both here and on ${this.#request.nodeName}, ` +
        `and could not be merged: ${this.#describeWinner(lost)} stayed, the other is ${where}, ` +
        `and ${applyCommand(job, names)} takes that instead`,
      { remedyFor: job },
    );
  }

  #describeWinner(lost: readonly ShelfFile[]): string {
    const losingSides = new Set(lost.map(({ path }) => this.losses.get(path)));
    if (losingSides.size > 1) return 'one version';
    if (losingSides.has('here')) return `the version of ${this.#request.nodeName}`;
    return 'the version that was here';
  }
}

/**
 * The paths of files that differ, and of folders that have another mode or contain no differing
 * path.
 */
export function shownPaths(files: readonly ShelfFile[]): string[] {
  const differing = files.filter(({ before, after }) => !isEquivalent(before, after));
  const withDifferingChild = new Set(differing.map(({ path }) => folderOf(path)));
  const isShown = ({ path, before, after }: ShelfFile): boolean =>
    isFileOrLink(before) ||
    isFileOrLink(after) ||
    isNewFolderMode(before, after) ||
    !withDifferingChild.has(path);
  return differing
    .filter(isShown)
    .map(({ path }) => path)
    .sort();
}
