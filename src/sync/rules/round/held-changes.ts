// Decides which changes of a node are held on the shelf instead of coming home. Either their cause
// is doubtful (no job ran, the job was cut off or runs here again, the agreed state is unknown), or
// they are dangerous: they make programs here run things, let secrets be sent, or delete most sources.
// The deletion of a file that was moved to a place that does not travel is held, too.
import { isProductEntry } from '../../../protocol/sync/file-entry.ts';
import { isProtected, isWithin } from '../../../protocol/sync/tree-path.ts';
import type { JobPurpose } from './job-products.ts';
import {
  type AtomicUnits,
  deletionsByMove,
  fileOf,
  isEquivalent,
  isFileOrLink,
  isSource,
  type MaybeEntry,
  modeOf,
  pathsWhere,
  type States,
  withFoldersAbove,
} from './path-states.ts';
import { changesThatRunThings, type RunRules } from './runs-things.ts';

export type HoldReason =
  | 'restored'
  | 'in doubt'
  | 'no job'
  | 'cut off'
  | 'abandoned'
  | 'failed try'
  | 'rebase'
  | 'another branch'
  | 'runs things'
  | 'sends more'
  | 'mass deletion'
  | 'lfs'
  | 'moved away'
  | 'unfit install'
  | 'secret';

/** `apply` leaves such changes on the shelf until somebody has been warned of them. */
export const needsWarning = (why: string): boolean =>
  ['runs things', 'sends more', 'mass deletion'].includes(why);

/** Whether the change itself is why it is held, so that the command's next run would fare alike. */
export const isHeldForItself = (why: HoldReason): boolean =>
  needsWarning(why) || ['lfs', 'moved away', 'unfit install'].includes(why);

/** Whether a change is held since no job with an exit code that counts has made it. */
export const isHeldForItsJob = (why: HoldReason): boolean =>
  ['no job', 'cut off', 'abandoned', 'failed try'].includes(why);

export interface JobInTree {
  /** A job is interrupted if it was cancelled, timed out or lost. */
  readonly stage: 'running' | 'done' | 'interrupted';
  readonly isLive: boolean;
  /** The job has failed, and runs again at its origin, which is to be as it was before. */
  readonly isFailedTry?: boolean | undefined;
  /** The job was cancelled or lost while its node was out of reach. */
  readonly isAbandoned?: boolean | undefined;
  /** The job did not end in time after Ctrl-C, and may have saved only half of a file. */
  readonly wasKilled?: boolean | undefined;
  /** Absent if the command is not known to be a check or a build. */
  readonly purpose?: JobPurpose | undefined;
}

/**
 * Why all changes in a tree are held; null if they come home. A `--live` job is never held as cut
 * off.
 */
export function whyAllHeld(
  jobs: readonly JobInTree[],
): 'no job' | 'cut off' | 'abandoned' | 'failed try' | null {
  const [only, ...others] = jobs;
  if (only === undefined) return 'no job';
  if (jobs.every(({ isFailedTry }) => isFailedTry === true)) return 'failed try';
  if (others.length > 0 || only.stage !== 'interrupted' || only.isLive) return null;
  if (only.wasKilled === true) return 'abandoned';
  return only.isAbandoned === true && only.purpose !== undefined ? 'abandoned' : 'cut off';
}

/** Whether a change lets files be sent that are withheld now, or possibly future ones, or none. */
export type Exposure = 'exposes' | 'may expose' | null;

export interface HoldRules extends RunRules {
  /** A reason that applies to the whole tree, not to single paths; null if there is none. */
  readonly reasonToHoldAll: ReturnType<typeof whyAllHeld> | 'rebase' | 'restored';
  /**
   * Whether the agreed state of a path is unknown, so that it is unclear which endpoint changed it.
   */
  readonly isInDoubt?: (path: string) => boolean;
  /** The paths that an earlier round was to bring home, and had to postpone. */
  readonly pending: ReadonlySet<string>;
  readonly isOnOtherBranch: boolean;
  readonly units: AtomicUnits;
  /** How many sources were deleted by earlier rounds since the oldest of the jobs began. */
  readonly deletedBefore: number;
  /** Whether the file here came from a node since the oldest of the jobs began. */
  readonly isOfJobs: (path: string) => boolean;

  /**
   * Files of git-lfs that are gone there or have become pointers, as git leaves them when it lacks
   * their content.
   */
  readonly lostByLfs?: ReadonlySet<string>;
  /** Files that are gone there since they were moved to a place that does not travel. */
  readonly movedAway?: readonly string[];
  /** Changes of dependencies that came with machine code which may not start here. */
  readonly unfitInstalls?: readonly string[];
  /**
   * What the changes of ignore files, settings and lockfiles would let travel.
   */
  readonly exposures?: ReadonlyMap<string, Exposure>;
}

export interface HeldChanges {
  readonly holdReasons: ReadonlyMap<string, HoldReason>;
  /**
   * Deletions of sources that come home, and that count towards a mass deletion in later rounds.
   */
  readonly deleted: readonly string[];
}

export function changedThere({ agreed, here, there, changed }: States): string[] {
  return [...changed].filter((path) => {
    const entry = there.get(path);
    const isFolderOnBothSides = entry?.kind === 'folder' && here.get(path)?.kind === 'folder';
    // A folder that both sides have made gets the mode that it has here.
    if (isFolderOnBothSides && modeOf(agreed.get(path)) === undefined) return false;
    return !isEquivalent(entry, agreed.get(path)) && !isEquivalent(entry, here.get(path));
  });
}

type HoldReasons = Map<string, HoldReason>;

/** Applies the rules in their order. Each sees what the earlier ones hold, and adds to that. */
export function heldChanges(states: States, rules: HoldRules): HeldChanges {
  const changes = changedThere(states);
  const holdReasons: HoldReasons = new Map(
    rules.unfitInstalls?.map((path) => [path, 'unfit install']),
  );

  for (const path of changes) {
    const doubt = doubtAboutCause(states, rules, path);
    if (doubt !== null) holdReasons.set(path, doubt);
  }
  holdLostByLfs(holdReasons, states, rules);

  const deleted = countedDeletions(states, changes, holdReasons, rules);
  const isMassDeletion = deletesMostSources(states, rules, deleted.length);
  if (isMassDeletion) holdMassDeletion(holdReasons, deleted, new Set(changes));

  holdWholeUnits(holdReasons, states, rules);
  holdWhatRunsThings(holdReasons, states, rules, changes);
  holdWhatSendsMore(holdReasons, rules);
  holdOldPathsOfMoves(holdReasons, states);
  holdMovedAway(holdReasons, states, rules);

  const comeHome = deleted.filter((path) => holdReasons.get(path) !== 'moved away');
  return { holdReasons, deleted: isMassDeletion ? [] : comeHome };
}

function doubtAboutCause(states: States, rules: HoldRules, path: string): HoldReason | null {
  const { reasonToHoldAll } = rules;
  if (rules.isInDoubt?.(path) === true)
    return reasonToHoldAll === 'restored' ? 'restored' : 'in doubt';

  if (reasonToHoldAll !== null && !isWithin(path, rules.pending)) {
    // A build tool here would take the products of a failed try for up to date.
    const coversProducts = ['no job', 'failed try', 'abandoned'].includes(reasonToHoldAll);
    if (coversProducts || isSource(states, path)) return reasonToHoldAll;
  }
  return rules.isOnOtherBranch && isSource(states, path) ? 'another branch' : null;
}

function holdLostByLfs(held: HoldReasons, { there }: States, rules: HoldRules): void {
  for (const path of rules.lostByLfs ?? []) {
    const isDeletedOnPurpose =
      !there.has(path) && (isWithin(path, rules.removed) || rules.committed?.has(path) === true);
    if (!isDeletedOnPurpose && !held.has(path)) held.set(path, 'lfs');
  }
}

function deletesMostSources(
  states: States,
  { deletedBefore }: HoldRules,
  deletedNow: number,
): boolean {
  if (deletedNow === 0) return false;
  const remaining = countSources(states) - deletedNow;
  return deletedBefore + deletedNow > remaining;
}

function holdMassDeletion(
  held: HoldReasons,
  deleted: readonly string[],
  changes: ReadonlySet<string>,
): void {
  for (const file of deleted) {
    for (const path of withFoldersAbove(file)) {
      if (changes.has(path)) held.set(path, 'mass deletion');
    }
  }
}

/** The files of a build folder or a database are held together. */
function holdWholeUnits(held: HoldReasons, { changed }: States, { units }: HoldRules): void {
  for (const { members } of new Set(units.values())) {
    const reason = members.map((path) => held.get(path)).find((why) => why !== undefined);
    if (reason === undefined) continue;

    for (const path of members) {
      if (changed.has(path)) held.set(path, reason);
    }
  }
}

/** Such a change is reported as dangerous even if it is held already, unless no job has made it. */
function holdWhatRunsThings(
  held: HoldReasons,
  states: States,
  rules: HoldRules,
  changes: readonly string[],
): void {
  const comingHome = changes.filter((path) => !held.has(path));
  const dangerousNow = changesThatRunThings(states, comingHome, rules);
  const dangerousAfterApply = held.size === 0 ? [] : changesThatRunThings(states, changes, rules);

  for (const path of [...dangerousNow, ...dangerousAfterApply]) {
    if (held.get(path) !== 'no job') held.set(path, 'runs things');
  }
}

function holdWhatSendsMore(held: HoldReasons, { exposures, committed }: HoldRules): void {
  for (const [path, exposure] of exposures ?? []) {
    const sendsMore =
      exposure === 'exposes' || (exposure === 'may expose' && committed?.has(path) !== true);
    const hasStrongerReason = held.get(path) === 'no job' || held.get(path) === 'runs things';
    if (sendsMore && !hasStrongerReason) held.set(path, 'sends more');
  }
}

/** If a move's new path is held back, so is the deletion of its old path. */
function holdOldPathsOfMoves(held: HoldReasons, states: States): void {
  for (const [oldPath, newPath] of deletionsByMove(states, held.keys())) {
    if (!held.has(oldPath)) held.set(oldPath, held.get(newPath) ?? 'cut off');
  }
}

/** Holds the deletion of each such file, and of the folders that went with it. */
function holdMovedAway(held: HoldReasons, { there, changed }: States, rules: HoldRules): void {
  for (const file of rules.movedAway ?? []) {
    for (const path of withFoldersAbove(file)) {
      if (changed.has(path) && !there.has(path) && !held.has(path)) held.set(path, 'moved away');
    }
  }
}

/**
 * Counts the agreed files and links here that are sources, or were sources when they were agreed.
 */
function countSources({ agreed, here }: States): number {
  const sources = pathsWhere(here, (entry, path) => {
    if (entry.kind === 'folder' || !agreed.has(path)) return false;
    return !isProductEntry(entry) || !isProductEntry(agreed.get(path));
  });
  return sources.length;
}

/**
 * The deletions that count towards a mass deletion. Moves, paths given to `rm` and files the jobs
 * made don't.
 */
function countedDeletions(
  states: States,
  changes: readonly string[],
  held: HoldReasons,
  rules: HoldRules,
): string[] {
  const comingHome = changes.filter((path) => !held.has(path));
  const newCopies = new Map<string, number>();
  for (const path of comingHome) {
    const content = contentKeyOf(states.there.get(path));
    if (!isProtected(path)) newCopies.set(content, (newCopies.get(content) ?? 0) + 1);
  }

  // Each new copy of a content explains one deletion as a move.
  const counted: string[] = [];
  for (const path of comingHome) {
    if (!deletesSourceUnasked(states, rules, path)) continue;
    const content = contentKeyOf(states.agreed.get(path));
    const copies = newCopies.get(content) ?? 0;
    if (copies > 0) newCopies.set(content, copies - 1);
    else counted.push(path);
  }
  return counted;
}

function contentKeyOf(entry: MaybeEntry): string {
  if (entry?.kind === 'link') return `link ${entry.target}`;
  return fileOf(entry)?.hash ?? '';
}

function deletesSourceUnasked(states: States, rules: HoldRules, path: string): boolean {
  const old = states.agreed.get(path);
  if (states.there.has(path) || !isFileOrLink(old)) return false;
  if (!isEquivalent(states.here.get(path), old)) return false;
  if (rules.committed?.has(path) || isWithin(path, rules.removed) || rules.isOfJobs(path))
    return false;

  // A job may have written the rule by which a source is ignored now.
  return isSource(states, path) || !isProductEntry(old);
}
