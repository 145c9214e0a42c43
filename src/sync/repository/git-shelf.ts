// Lets `undo`, `apply` and `diff` handle what a job did in git, such as a commit or a new branch.
// The shelf keeps each changed ref, index entry or setting with its value before and after. The
// objects stay in the repository. A key is "incidental" if git writes it as a side effect, as it
// does ORIG_HEAD.
import { countOf, err, escapeControls, ok, type Result, textOfBytes } from '../../util/index.ts';
import {
  BRANCHES,
  CONFIG,
  deltaOf,
  firstWord,
  type GitDelta,
  type GitState,
  isIncidental,
  isIndex,
  isRef,
  linesOf,
  namesOfKeys,
  objectsOf,
  onlyGoesThere,
  SHALLOW,
  shortId,
  shortName,
  SYMBOLIC,
  withAppliedDelta,
  withDelta,
} from '../rules/git-state.ts';
import { childPath, shownPath } from '../../protocol/sync/tree-path.ts';
import { GitFailure, describeFailure } from './failure.ts';
import type { GitEndpoint } from './git-endpoint.ts';
import { reconcile } from './reconcile-refs.ts';
import { applyDelta } from './move-refs.ts';
import { pin } from './packs.ts';
import type { Repository } from './repository.ts';

const NAMES_MAX = 6;
const LINES_MAX = 20;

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
const afterOf = ({ keys }: GitChange): GitDelta => keys.map(([key, , after]) => [key, after]);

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

/**
 * `carryOut` returns the change as it really was applied or undone, or null if git was busy or
 * failed.
 */
export type PreparedGitChange = { carryOut(): Promise<GitChange | null> };

/**
 * Plans how to apply or undo a shelved change in the repository as it is now, or says why not. It
 * changes nothing.
 */
export async function prepareGitChange(
  here: GitEndpoint,
  change: GitChange,
  direction: 'apply' | 'undo',
  notify: (notice: string) => void,
): Promise<Result<PreparedGitChange, string>> {
  const name = shownGit(change.repository);
  const inDirection = <T>(one: T, other: T): [T, T] =>
    direction === 'apply' ? [one, other] : [other, one];
  try {
    const repository = here.repositories.get(change.repository);
    if (repository.scan().busy !== null)
      return err(
        `git is at work in ${name}, or a rebase or bisect is under way: try again when it has ended`,
      );
    const now = await repository.read();
    const head = now.state.get('HEAD') ?? '';
    if (
      change.keys.some(([key]) => key === 'HEAD' || key.startsWith(BRANCHES)) &&
      !change.head.includes(head)
    ) {
      const made = shortName(change.head[1]);
      const current = shortName(head);
      return err(
        `these changes were made on ${made}, but ${name} is on ${current}: check out that one first`,
      );
    }
    const [from, to] = inDirection(beforeOf(change), afterOf(change));
    await checkObjects(repository, to);
    const stays = direction === 'undo' ? await whyCommitStays(repository, change, now.state) : null;
    if (stays !== null) return err(stays);
    const states = {
      agreed: withDelta(now.state, from),
      here: now.state,
      there: withDelta(now.state, to),
    };
    const { delta, notices } = await reconcile(repository, states, 'shelf', false);
    const carryOut = async (): Promise<GitChange | null> => {
      await pinChange(
        repository,
        changeOf(change.repository, now.state, withDelta(now.state, delta)),
      );
      const moved = await applyDelta(repository, now, delta, direction);
      if (moved === null) return null;
      for (const notice of notices) notify(notice);
      return changeOf(
        change.repository,
        ...inDirection(now.state, withAppliedDelta(now.state, delta, moved.state)),
      );
    };
    const failed = (error: unknown): null => {
      notify(`${name} was not changed: ${describeFailure(error)}`);
      return null;
    };
    return ok({ carryOut: () => carryOut().catch(failed) });
  } catch (error) {
    return err(`${name} can't take these changes: ${describeFailure(error)}`);
  }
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
  const reaches = async (tip: string, commit: string): Promise<boolean> =>
    (await repository.run([
      'rev-list',
      '--max-count=1',
      '--ignore-missing',
      commit,
      `^${tip}`,
      '--',
    ])) === '';
  for (const [key, before, after] of keys) {
    const [old, made, tip] = [before, after, now.get(key)].map((value) => objectsOf(key, value)[0]);
    if (
      !key.startsWith(BRANCHES) ||
      made === undefined ||
      tip === undefined ||
      tip === made ||
      tip === old
    )
      continue;
    if (old !== undefined && (await reaches(old, made))) continue;
    const id = shortId(made);
    const why = (await reaches(tip, made))
      ? `commit ${id} stays in the branch ${shortName(key)}, since others follow it: "git revert" takes a commit back`
      : `the branch ${shortName(key)} was rewritten since commit ${id}, and stays as it is`;
    return `${why}. Its files and the index stay, too; undo with paths puts back files alone`;
  }
  return null;
}

async function checkObjects(repository: Repository, values: GitDelta): Promise<void> {
  const ids = values
    .filter(([key]) => !isIncidental(key) && !(repository.isPartial && isIndex(key)))
    .flatMap(([key, value]) => objectsOf(key, value));
  const types = await repository.typesOf(ids);
  if (ids.some((id) => !types.has(id))) throw new GitFailure('git no longer has their objects');
}

/**
 * Describes refs with the subjects of their commits, stashes and settings in a few lines, and names
 * the rest.
 */
export async function describeGitChange(here: GitEndpoint, change: GitChange): Promise<string> {
  const refs = change.keys.filter(([key]) => isRef(key) || key === 'HEAD');
  const shownRefs = refs.slice(0, LINES_MAX);
  const ids = shownRefs.flatMap(([key, before, after]) => [
    ...objectsOf(key, before),
    ...objectsOf(key, after),
  ]);
  const contents = await here.repositories
    .find(change.repository)
    ?.contentsOf(ids)
    .catch(describeFailure);
  const shown = (text: string): string => escapeControls(textOfBytes(text));
  const valueOf = (value: string | null): string => {
    if (value === null || value.startsWith(SYMBOLIC))
      return value === null ? 'none' : shortName(value);
    const subject =
      typeof contents === 'object'
        ? /\n\n([^\n]*)/.exec(contents.get(value) ?? '')?.[1]
        : undefined;
    return shortId(value) + (subject === undefined ? '' : ` (${shownPath(subject)})`);
  };
  const nameOf = (key: string): string =>
    /^refs\/(?:heads|tags)\//.test(key) ? namesOfKeys([key]).join('') : shown(key);
  const lines = refs.map(
    ([key, before, after]) => `${nameOf(key)}: ${valueOf(before)} -> ${valueOf(after)}`,
  );
  const others: string[] = [];
  for (const [key, before, after] of change.keys) {
    if (key === 'stash')
      lines.push(...stashLines('new', after, before), ...stashLines('dropped', before, after));
    else if (key.startsWith(CONFIG))
      lines.push(
        `setting ${shown(key.slice(CONFIG.length))}: ${shown(before ?? 'none')} -> ${shown(after ?? 'none')}`,
      );
    else if (!isRef(key) && key !== 'HEAD') others.push(key);
  }
  const entries = others.filter(isIndex).length;
  const rest = namesOfKeys(others).map((name) =>
    name === 'index' ? `index: ${countOf(entries, 'entry', 'entries')}` : `${name}: changed`,
  );
  if (lines.length > LINES_MAX)
    lines.splice(LINES_MAX, Infinity, `${lines.length - LINES_MAX} more`);
  return [...lines, ...rest].map((line) => `${shownGit(change.repository)}: ${line}\n`).join('');
}

function stashLines(word: string, some: string | null, others: string | null): string[] {
  const known = new Set(linesOf(others).map(firstWord));
  return linesOf(some)
    .filter((line) => !known.has(firstWord(line)))
    .map((line) => `${word} stash: ${shownPath(line.slice(line.indexOf('\t') + 1))}`);
}
