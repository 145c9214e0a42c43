// Lets `undo`, `apply` and `diff` handle what a job did in git, such as a commit or a new branch.
// The shelf keeps each changed ref, index entry or setting with its value before and after. The
// objects stay in the repository.
import { childPath, shownPath } from '../../protocol/sync/tree-path.ts';
import { err, ok, type Result } from '../../util/index.ts';
import {
  BRANCHES,
  deltaOf,
  type GitDelta,
  type GitState,
  isIncidental,
  isIndex,
  namesOfKeys,
  objectsOf,
  onlyGoesThere,
  SHALLOW,
  shortId,
  shortName,
  withAppliedDelta,
  withDelta,
} from '../rules/git-state.ts';
import { describeFailure, GitFailure } from './failure.ts';
import type { GitEndpoint } from './git-endpoint.ts';
import { applyDelta, noticesOfKeptSettings } from './move-refs.ts';
import { pin } from './pinned-objects.ts';
import { reconcile } from './reconcile-refs.ts';
import type { Repository, Snapshot } from './repository.ts';

const NAMES_MAX = 6;

/**
 * A change of one repository as the shelf stores it, in plain JSON. Keys and values are as in
 * rules/git-state.ts.
 */
export interface GitChange {
  readonly repository: string;
  readonly head: readonly [before: string, after: string];
  readonly keys: readonly (readonly [key: string, before: string | null, after: string | null])[];
}

export function changeOf(repository: string, before: GitState, after: GitState): GitChange {
  const delta = deltaOf(before, after).filter(([key]) => key !== SHALLOW && !onlyGoesThere(key));
  const keys = delta.map(([key, value]) => [key, before.get(key) ?? null, value] as const);
  return { repository, head: [before.get('HEAD') ?? '', after.get('HEAD') ?? ''], keys };
}

export const isWorthKeeping = ({ keys }: GitChange): boolean =>
  keys.some(([key]) => !isIncidental(key));

export const beforeOf = ({ keys }: GitChange): GitDelta =>
  keys.map(([key, before]) => [key, before]);
export const afterOf = ({ keys }: GitChange): GitDelta =>
  keys.map(([key, , after]) => [key, after]);

/** Protects the objects of both versions from `git gc`. */
export const pinChange = (repository: Repository, change: GitChange): Promise<void> =>
  pin(repository, [...beforeOf(change), ...afterOf(change)]);

export const shownGit = (repository: string): string => shownPath(childPath(repository, '.git'));

export function namesOfGitChange({ repository, keys }: GitChange): string[] {
  const names = namesOfKeys(keys.map(([key]) => key));
  if (names.length > NAMES_MAX)
    names.splice(NAMES_MAX - 1, Infinity, `${names.length - NAMES_MAX + 1} more`);
  return names.map((name) => `${shownGit(repository)} (${name})`);
}

export interface PreparedGitChange {
  /** @returns the change as it really was applied or undone; null if git was busy or failed */
  carryOut(): Promise<GitChange | null>;
}

type Direction = 'apply' | 'undo';

interface GitPlan {
  readonly repository: Repository;
  /** The state for which the plan was made. */
  readonly now: Snapshot;
  readonly delta: GitDelta;
  readonly notices: readonly string[];
}

/**
 * Plans how to apply or undo a shelved change in the repository as it is now, or says why not. It
 * changes nothing.
 */
export async function prepareGitChange(
  here: GitEndpoint,
  change: GitChange,
  direction: Direction,
  notify: (notice: string) => void,
): Promise<Result<PreparedGitChange, string>> {
  const name = shownGit(change.repository);
  const plan = await planChange(here, change, direction).catch((error: unknown) =>
    err(`${name} can't take these changes: ${describeFailure(error)}`),
  );
  if (!plan.ok) return plan;

  const carryOut = async (): Promise<GitChange | null> => {
    try {
      return await carryOutPlan(plan.value, change.repository, direction, notify);
    } catch (error) {
      notify(`${name} was not changed: ${describeFailure(error)}`);
      return null;
    }
  };
  return ok({ carryOut });
}

async function planChange(
  here: GitEndpoint,
  change: GitChange,
  direction: Direction,
): Promise<Result<GitPlan, string>> {
  const repository = here.repositories.get(change.repository);
  if (repository.scan().busy !== null) {
    return err(
      `git is at work in ${shownGit(change.repository)}, or a rebase or bisect is under way: ` +
        'try again when it has ended',
    );
  }
  const now = await repository.read();
  const branchRefusal = whyBranchIsWrong(change, now.state);
  if (branchRefusal !== null) return err(branchRefusal);

  const isUndo = direction === 'undo';
  const from = isUndo ? afterOf(change) : beforeOf(change);
  const to = isUndo ? beforeOf(change) : afterOf(change);
  await checkObjects(repository, to);
  const undoRefusal = isUndo ? await whyCommitStays(repository, change, now.state) : null;
  if (undoRefusal !== null) return err(undoRefusal);

  const states = {
    agreed: withDelta(now.state, from),
    here: now.state,
    there: withDelta(now.state, to),
  };
  const nameInPlaceOfNode = 'shelf';
  const isOnOtherBranch = false;
  const { delta, notices } = await reconcile(
    repository,
    states,
    nameInPlaceOfNode,
    isOnOtherBranch,
  );
  return ok({ repository, now, delta, notices: notices.map(({ text }) => text) });
}

async function carryOutPlan(
  { repository, now, delta, notices }: GitPlan,
  folder: string,
  direction: Direction,
  notify: (notice: string) => void,
): Promise<GitChange | null> {
  await pinChange(repository, changeOf(folder, now.state, withDelta(now.state, delta)));
  const moved = await applyDelta(repository, now, delta, direction);
  if (moved === null) return null;
  for (const notice of [...notices, ...noticesOfKeptSettings(now, delta, moved)]) notify(notice);

  const result = withAppliedDelta(now.state, delta, moved.state);
  return direction === 'apply'
    ? changeOf(folder, now.state, result)
    : changeOf(folder, result, now.state);
}

/** A change of HEAD or of a branch needs the checkout with which the job began or ended. */
function whyBranchIsWrong(change: GitChange, now: GitState): string | null {
  const head = now.get('HEAD') ?? '';
  const movesBranch = change.keys.some(([key]) => key === 'HEAD' || key.startsWith(BRANCHES));
  if (!movesBranch || change.head.includes(head)) return null;

  const [, headAfter] = change.head;
  return (
    `these changes were made on ${shortName(headAfter)}, ` +
    `but ${shownGit(change.repository)} is on ${shortName(head)}: check out that one first`
  );
}

/**
 * Why `undo` can't remove a commit: its branch has moved on, and undoing the index alone would
 * stage the reverse.
 */
async function whyCommitStays(
  repository: Repository,
  { keys }: GitChange,
  now: GitState,
): Promise<string | null> {
  const reaches = async (tip: string, commit: string): Promise<boolean> => {
    const listUnreached = [
      'rev-list',
      '--max-count=1',
      '--ignore-missing',
      commit,
      `^${tip}`,
      '--',
    ];
    return (await repository.run(listUnreached)) === '';
  };

  for (const [key, before, after] of keys) {
    if (!key.startsWith(BRANCHES)) continue;
    const [old] = objectsOf(key, before);
    const [made] = objectsOf(key, after);
    const [tip] = objectsOf(key, now.get(key));
    if (made === undefined || tip === undefined) continue;
    const hasMovedOn = tip !== made && tip !== old;
    if (!hasMovedOn) continue;
    // The job has only moved the branch back, so it has made no commit that would have to go.
    if (old !== undefined && (await reaches(old, made))) continue;

    const id = shortId(made);
    const why = (await reaches(tip, made))
      ? `commit ${id} stays in the branch ${shortName(key)}, since others follow it: "git revert" takes a commit back`
      : `the branch ${shortName(key)} was rewritten since commit ${id}, and stays as it is`;
    return `${why}. Its files and the index stay, too; undo with paths puts back files alone`;
  }
  return null;
}

/** @throws GitFailure if the repository lacks an object that these values need */
async function checkObjects(repository: Repository, values: GitDelta): Promise<void> {
  const ids = values
    .filter(([key]) => !isIncidental(key) && !(repository.isPartial && isIndex(key)))
    .flatMap(([key, value]) => objectsOf(key, value));
  const types = await repository.typesOf(ids);
  if (ids.some((id) => !types.has(id))) throw new GitFailure('git no longer has their objects');
}
