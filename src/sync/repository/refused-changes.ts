// Some changes in git are the user's alone to make: hooks, most settings, and whatever would make
// more files travel. This file keeps a node's from taking effect here, and tells the user.
import { childPath, foldedPath, isWithin, shownPath } from '../../protocol/sync/tree-path.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import { noteNodeEntries } from '../git/node-entries.ts';
import { onlyIgnoresMore } from '../patterns/ignore-matcher.ts';
import {
  changesRemote,
  CONFIG,
  deltaOf,
  EXCLUDE,
  type GitDelta,
  type GitState,
  type GitStates,
  HOOK,
  INDEX,
  isIndex,
  REFUSED,
  withDelta,
} from '../rules/git-state.ts';
import type { ExchangeContext } from './exchange-context.ts';
import { shownGit } from './git-shelf.ts';

const REFUSED_SHOWN_MAX = 10;

/** @param keys those of the repository's state there that may not come home */
export function reportRefused(
  { folder, nodeName, notifyOnce }: ExchangeContext,
  keys: readonly string[],
): void {
  const notifyOf = (names: readonly string[], text: string): void => {
    if (names.length > 0) notifyOnce(`${text}: ${listOf(names)}`);
  };
  const namesAfter = (prefix: string): string[] =>
    keys.filter((key) => key.startsWith(prefix)).map((key) => key.slice(prefix.length));
  const dotGit = shownGit(folder);

  notifyOf(
    namesAfter(HOOK).map((path) => childPath(folder, `.git/${path}`)),
    `hooks of git never come back from ${nodeName}: if you need it, install this here yourself`,
  );
  notifyOf(
    namesAfter(REFUSED),
    `only harmless settings of git come back: if you need it, change this in ${dotGit}/config`,
  );
  notifyOf(
    keys.filter((key) => !key.startsWith(HOOK) && !key.startsWith(REFUSED)),
    `${dotGit} on ${nodeName} has what git must not take, and that stays there`,
  );
}

/**
 * The state there without the changes that only the user may make, which are reported. The tree
 * gets the values that are here again.
 */
export function withoutRefused(
  context: ExchangeContext,
  { agreed, here, there }: GitStates,
): GitState {
  const ignoresLess = (patterns: string | null): boolean =>
    (here.get(EXCLUDE) ?? null) !== patterns &&
    !onlyIgnoresMore(agreed.get(EXCLUDE) ?? '', patterns ?? '');
  const refused = deltaOf(agreed, there)
    .filter(([key, value]) =>
      key === EXCLUDE ? ignoresLess(value) : changesRemote(here, key, value),
    )
    .map(([key]) => key);

  const shown = refused.map((key) =>
    key === EXCLUDE ? 'a looser info/exclude' : key.replace(CONFIG, REFUSED),
  );
  reportRefused(context, shown);

  const reversal: GitDelta = refused.map((key) => [key, agreed.get(key) ?? null]);
  return withDelta(there, reversal);
}

/**
 * Notes the paths that the node added to the index, so that being tracked does not make a withheld
 * file travel.
 */
export function noteNewIndexEntries(
  { folder, repositories, nodeName, notify, withheld, mayBeSecret }: ExchangeContext,
  { agreed, here, there }: GitStates,
): void {
  const added = deltaOf(agreed, there)
    .filter(([key, value]) => isIndex(key) && value !== null && !here.has(key))
    .map(([key]) => key.slice(INDEX.length));
  if (added.length === 0) return;

  const { workTree, gitDirs } = repositories.get(folder);
  const withheldRoots = new Set([...withheld().keys()].map(foldedPath));
  const withheldFiles = added
    .filter((path) => isWithin(foldedPath(childPath(folder, path)), withheldRoots))
    .filter((path) => lstatOrNull(`${workTree}/${path}`) !== null);
  const secrets = added.filter((path) => mayBeSecret(childPath(folder, path)));
  noteNodeEntries(gitDirs, [...withheldFiles, ...secrets]);

  if (withheldFiles.length === 0) return;
  const names = listOf(withheldFiles.map((path) => childPath(folder, path)));
  notify(
    'only informs',
    `${nodeName} added to git's index what still stays here: ${names}; ` +
      '`git rm -f --cached FILE` takes it out again, before a commit here takes in your version',
  );
}

function listOf(paths: readonly string[]): string {
  return paths.slice(0, REFUSED_SHOWN_MAX).map(shownPath).join(', ');
}
