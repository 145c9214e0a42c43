// The fifth step of a round carries out the plan, first here and then there.
import {
  type Entries,
  type Entry,
  type ExclusionReason,
  ignoredRootOfEntry,
} from '../../../protocol/sync/file-entry.ts';
import { DENIED } from '../../../platform/files/if-there.ts';
import { USED_BY_CONTAINER } from '../../../protocol/sync/tree-calls.ts';
import { isWithin, shownPath } from '../../../protocol/sync/tree-path.ts';
import {
  type EndpointName,
  isSame,
  isSource,
  pathsWhere,
  type Plan,
  planWithout,
} from '../../rules/round/path-states.ts';
import type { Round } from '../running-round.ts';
import { type Compared, isTreeIdle, type Situation } from '../situation.ts';
import { recordSecrets } from '../state/secrets-record.ts';
import { RoundError } from '../tree-client.ts';
import type { Decided } from './decide.ts';
import { whyExpendableInRound } from '../placing/expendable.ts';
import { sendInstallRecords } from '../comparing/kept-dependencies.ts';
import { placeHere } from '../placing/place-here.ts';
import {
  CHANGED_MEANWHILE,
  Sender,
  type SendResult,
  type Unplaced,
} from '../placing/place-there.ts';
import { copyPnpmRecords } from '../placing/pnpm-records.ts';
import { type Placed, relinkHere, relinkThere } from '../placing/relink.ts';
import { clearRemovedThere } from '../placing/removed-folders.ts';
import { renameFiles } from '../comparing/renaming.ts';

export interface PlacedFiles {
  /** The paths that could not be placed here, and those that changed while they were sent. */
  readonly unplaced: Unplaced;
  readonly sent: readonly string[];
  /** The paths that could not be placed there, with the reason. */
  readonly unplacedThere: Unplaced;
}

/**
 * Places the plan on both endpoints.
 * @returns what was placed, and the decision as it was carried out: what failed on either endpoint
 *   is postponed, and what failed here has also left the plan, so that the tree keeps its version
 * @throws RoundError if a job would start without one of its files
 */
export async function placeFiles(
  round: Round,
  beforeRenames: Situation,
  decided: Decided,
): Promise<{ placed: PlacedFiles; decided: Decided }> {
  const renamed = await renameFiles(round, beforeRenames, decided.plan);
  const afterRenames = { ...beforeRenames, states: renamed.states };
  recordSecrets(round.store, round.syncState, afterRenames);

  const unplacedHere = await placeHere(round, afterRenames, decided);
  const { report } = round;
  const changedHere = [...report.returned, ...report.deleted];
  report.hasChangedTracked ||= changedHere.some((path) => beforeRenames.scans.here.isTracked(path));
  round.shelfWriter.removeFromUndoSet(new Set(unplacedHere.keys()));
  const plan = planWithout(decided.plan, [...unplacedHere.keys()]);
  await relinkHere(round.store, beforeRenames.scans.here, placedOn('here', afterRenames, plan));

  await clearRemovedThere(round, beforeRenames, plan);
  const toWithdraw = new Map([
    ...newlyExcluded(round, beforeRenames),
    ...lentCopies(beforeRenames),
  ]);
  const resultThere = await placeThere(round, afterRenames, { ...decided, plan }, toWithdraw);

  await copyPnpmRecords(round, beforeRenames, plan, resultThere.sent);
  if (round.request.starting.length > 0) {
    refuseIfMissing(beforeRenames, resultThere, round.request.nodeName);
    await sendInstallRecords(round.request, round.tree, beforeRenames.scans.here);
  }

  const changedWhileSent = [...resultThere.unplaced].filter(
    ([path, why]) => why === CHANGED_MEANWHILE && !resultThere.unreadable.has(path),
  );
  const placed = {
    unplaced: new Map([...changedWhileSent, ...unplacedHere]),
    sent: [...renamed.sent, ...resultThere.sent],
    unplacedThere: resultThere.unplaced,
  };

  const failed = [...unplacedHere.keys(), ...resultThere.unplaced.keys()];
  const postponed = new Set([...decided.postponed, ...failed]);
  return { placed, decided: { ...decided, plan, postponed } };
}

async function placeThere(
  round: Round,
  situation: Situation,
  decided: Decided,
  toWithdraw: Entries,
): Promise<SendResult> {
  const { states, plan } = withDeletionsThere(situation.states, decided.plan, toWithdraw);
  const sender = new Sender(round, states, plan, {
    areClocksApart: situation.scans.skewMs !== 0,
    isTreeIdle: isTreeIdle(situation),
    whyExpendable: whyExpendableInRound(round.store, round.syncState, decided),
  });
  const result = await sender.send().finally(() => {
    round.report.countAsSent({ files: sender.filesWithContent, bytes: sender.progress.bytes });
    round.report.copiedThere ??= sender.copiedThere;
  });

  // A file may change between the scan and its sending. The agreed state has the version that was
  // really sent.
  const placed = new Map(result.sent.map((path) => [path, round.syncState.agreed.get(path)]));
  await relinkThere(
    round.tree,
    situation.scans.there.entries,
    placedOn('there', situation, placed),
  );

  const notWithdrawn = [...toWithdraw.keys()].filter((path) => result.unplaced.has(path));
  return leaveAsTreesOwn(round, result, notWithdrawn);
}

function placedOn(side: EndpointName, { states, scans }: Situation, placed: Plan): Placed {
  return {
    before: states[side],
    placedAt: (path) => placed.get(path),
    decided: states.changed,
    areClocksApart: scans.skewMs !== 0,
  };
}

/**
 * A file that could not be deleted from the tree now counts as the tree's own, and does not keep a
 * job from starting.
 */
function leaveAsTreesOwn(
  { syncState }: Round,
  result: SendResult,
  paths: readonly string[],
): SendResult {
  const unplaced = new Map(result.unplaced);
  for (const path of paths) {
    syncState.agreed.delete(path);
    unplaced.delete(path);
  }
  return { ...result, unplaced };
}

/** Plans to delete entries in the tree. Its scan may omit them, so they are added to its state. */
function withDeletionsThere(
  states: Compared,
  plan: Plan,
  entries: Entries,
): { states: Compared; plan: Plan } {
  if (entries.size === 0) return { states, plan };

  const deletions = [...entries.keys()].map((path) => [path, undefined] as const);
  return {
    states: { ...states, there: new Map([...states.there, ...entries]) },
    plan: new Map([...plan, ...deletions]),
  };
}

/** Finds what was sent earlier but is excluded now, to delete it there before a job starts. */
function newlyExcluded(round: Round, situation: Situation): Entries {
  if (round.request.starting.length === 0) return new Map();

  const { agreed, there } = situation.states;
  const roots = new Set(
    pathsWhere(situation.scans.here.excluded, (why, path) => mustLeaveTree(situation, path, why)),
  );
  if (roots.size === 0) return new Map();

  const isUneditedThere = (path: string, sent: Entry): boolean =>
    !there.has(path) || isSame(there.get(path), sent) || there.get(path)?.kind === 'folder';
  return new Map(
    [...agreed].filter(([path, sent]) => isWithin(path, roots) && isUneditedThere(path, sent)),
  );
}

function lentCopies({ states: { loan, agreed } }: Situation): Entries {
  const paths = new Set(loan?.toWithdraw);
  return new Map(paths.size === 0 ? [] : [...agreed].filter(([path]) => paths.has(path)));
}

function mustLeaveTree(situation: Situation, path: string, whyExcluded: ExclusionReason): boolean {
  const sent = situation.states.agreed.get(path);
  if (sent === undefined) return false;

  const isExcludedByOption = whyExcluded === 'option';
  // After `npm link`, the published package must not stand in for the linked one.
  const isLinkedPackage =
    whyExcluded === 'outward' &&
    situation.scans.here.isDependencyFolder(ignoredRootOfEntry(sent) ?? '');
  return isTreeIdle(situation) && (isExcludedByOption || isLinkedPackage);
}

/**
 * @throws RoundError if a job would start without a source that can't be read here or written there
 */
function refuseIfMissing(
  { states }: Situation,
  { unreadable, unplaced }: SendResult,
  node: string,
): void {
  const orLeaveItOut = 'or leave it out (.meshworkignore, --exclude)';
  for (const [path, code] of unreadable) {
    if (!isSource(states, path)) continue;
    const problem = `${shownPath(path)} cannot be read here (${code})`;
    throw new RoundError(
      'unreadable_file',
      `${problem}; nothing was run. Make it readable, ${orLeaveItOut}.`,
    );
  }
  for (const [path, code] of unplaced) {
    // A path of another user only gets a notice, since this command may be the one that repairs it.
    if (code === CHANGED_MEANWHILE || code === USED_BY_CONTAINER || DENIED.includes(code)) continue;
    const problem = `${shownPath(path)} cannot be written on ${node} (${code})`;
    throw new RoundError('refused', `${problem}; nothing was run. Rename it, ${orLeaveItOut}.`);
  }
}
