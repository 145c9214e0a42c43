// Derives from a finished walk what others need: the refusal of a project that is too large, facts
// and notices for the user, and the rules by which an executor scans its tree (`TreeRules`).
// `scopes` has the rules of each folder, and `remarks` what is to be said about single paths, such
// as withheld secrets. An entry without a `top` is a source. A secret is `withheld_inside` if it
// lies in an ignored folder, and `decided` if git tracks it and the user chose to send or skip it.
// `outward` paths lead out of the project, and `recurring` notices are the same for every job.
import { escapeControls, textOfBytes } from '../../util/index.ts';
import { isDependencyFile } from '../rules/dependency-recipes.ts';
import { whyTooLarge } from '../rules/largest-folders.ts';
import { needsOwnPath } from '../rules/own-path.ts';
import type { ProjectFacts, ScanRefusal } from '../thread/executor-interface.ts';
import type { Entries, Entry } from '../../protocol/sync/file-entry.ts';
import { childPath, folderOf, shownPath } from '../../protocol/sync/tree-path.ts';
import {
  type TreeRules,
  charsOf,
  RULE_PATHS_CHARS_MAX,
  RULE_REPOSITORIES_MAX,
} from '../../protocol/sync/tree-rules.ts';
import { RULES_CHARS_MAX } from '../../protocol/sync/tree-session.ts';
import type { Remark } from './secret-filter.ts';
import { type PathClassifier, mustListAsTracked } from './path-classifier.ts';
import type { Repository, Scope } from './path-set.ts';
import type { WalkResult } from './walker.ts';
import { pathsWhere, sizeOf } from '../rules/round/path-states.ts';

const NOTICES_MAX = 16;
const OUTWARD_MAX = 16;
const WITHHELD_INSIDE_MAX = 1024;

type Scopes = WalkResult['scopes'];

const repositoriesIn = (scopes: Scopes): Repository[] =>
  [...scopes]
    .flatMap(([folder, { repository }]) => (repository?.folder === folder ? [repository] : []))
    .toSorted((one, other) => (one.folder < other.folder ? -1 : 1));

/** The folders whose `.git` travels, for `Scan.repositories`. */
export function syncedRepositories(classifier: PathClassifier, scopes: Scopes): string[] {
  const travels = ({ folder, syncsGit }: Repository): boolean => {
    const scope = scopes.get(folder);
    return (
      syncsGit &&
      scope?.excluded === null &&
      !classifier.leavesOutGit(scope, childPath(folder, '.git'))
    );
  };
  return (classifier.rules.git ? repositoriesIn(scopes) : [])
    .filter(travels)
    .map(({ folder }) => folder);
}

/** The ignored folders whose `.git` may travel, for `Scan.clones`. */
export function clonesAmong(
  classifier: PathClassifier,
  foldersWithGit: readonly string[],
  scopeIn: (folder: string) => Scope,
): string[] {
  if (!classifier.rules.git) return [];
  return foldersWithGit.filter((folder) => {
    const scope = scopeIn(folder);
    const isListedProduct = scope.ignored !== null && scope.excluded === null;
    return isListedProduct && !classifier.leavesOutGit(scope, childPath(folder, '.git'));
  });
}

const isSource = ({ kind, top }: Entry): boolean => top === undefined && kind !== 'folder';

export function refusalOfSize(
  entries: Entries,
  filesMax: number,
  bytesMax: number,
): ScanRefusal | null {
  const sources = [...entries.values()].filter(isSource);
  const hasTooMany = sources.length > filesMax;
  if (!hasTooMany && sources.reduce((bytes, entry) => bytes + sizeOf(entry), 0) <= bytesMax)
    return null;
  const paths = pathsWhere(entries, isSource);
  const files = paths.map((path) => ({ path, weight: hasTooMany ? 1 : sizeOf(entries.get(path)) }));
  if (hasTooMany) return { code: 'too_large', message: whyTooLarge(files, 'files_max', filesMax) };
  return { code: 'too_large', message: whyTooLarge(files, 'project_bytes_max', bytesMax) };
}

type EntryFacts = Pick<ProjectFacts, 'lockfiles' | 'buildTree'>;

export function factsOfEntries(entries: Entries, root: string, scopes: Scopes): EntryFacts {
  const lockfiles: string[] = [];
  const bound: string[] = [];
  entries.forEach((entry, path) => {
    if (
      entry.kind === 'folder' ||
      (entry.top !== undefined && scopes.get(entry.top)?.isInstalled === true)
    )
      return;
    if (needsOwnPath(path, entry.kind === 'link' ? entry.target : null, root))
      bound.push(textOfBytes(path));
    if (entry.top === undefined && isDependencyFile(path)) lockfiles.push(textOfBytes(path));
  });
  return { lockfiles: lockfiles.toSorted(), buildTree: bound.toSorted()[0] ?? null };
}

/**
 * Lists the tracked paths that the executor would not take for sources, and the git notices for
 * every job.
 */
function trackedIn(
  classifier: PathClassifier,
  repositories: readonly Repository[],
  scopes: Scopes,
) {
  const scopeIn = classifier.scopeFinder(scopes);
  const tracked: string[] = [];
  let leftOut = 0;
  for (const named of repositories.flatMap((repository) => repository.tracked.paths)) {
    const isSubmodule = named.endsWith('/');
    const path = isSubmodule ? named.slice(0, -1) : named;
    const scope = scopeIn(folderOf(path));
    if (!isSubmodule && classifier.leavesOutTracked(scope, path)) leftOut += 1;
    else if (mustListAsTracked(scope, path, isSubmodule)) tracked.push(named);
  }
  const recurring = classifier.rules.git
    ? repositories.flatMap((repository) => repository.recurring)
    : [];
  const files = leftOut === 1 ? '1 tracked file' : `${leftOut} tracked files`;
  if (leftOut > 0)
    recurring.push(`git there misses ${files} that .meshworkignore or --exclude leaves out`);
  return { tracked, recurring: [...new Set(recurring)].slice(0, NOTICES_MAX) };
}

function cutToFit<T>(items: readonly T[], charsMax: number, textOf: (item: T) => string): T[] {
  let chars = 0;
  return items.filter((item) => (chars += charsOf([textOf(item)])) <= charsMax);
}

interface Summary {
  readonly facts: Omit<ProjectFacts, keyof EntryFacts>;
  readonly treeRules: TreeRules;
  readonly secrets: ReadonlySet<string>;
}

/**
 * Sums up a scan for the user and the executor. It does not depend on the entries, so it is seldom
 * made anew.
 */
export function summaryOf(
  classifier: PathClassifier,
  scopes: Scopes,
  remarks: WalkResult['remarks'],
): Summary {
  const found = repositoriesIn(scopes);
  const { tracked, recurring } = trackedIn(classifier, found, scopes);
  const sorted = [...remarks].toSorted(([one], [other]) => (one < other ? -1 : 1));
  const pathsOf = (...kinds: readonly Remark[]): string[] =>
    sorted.filter(([, remark]) => kinds.includes(remark)).map(([path]) => path);
  const shown = (...kinds: readonly Remark[]): string[] =>
    pathsOf(...kinds).map((path) => escapeControls(textOfBytes(path)));
  const noticed = sorted.flatMap(([path, remark]) =>
    typeof remark === 'string' ? [] : [{ path, ...remark }],
  );
  const outward = noticed.filter(({ isOutward }) => isOutward).map(({ path }) => shownPath(path));
  const secrets = new Set(pathsOf('sent'));
  const sent = [...new Set([...classifier.rules.sent, ...secrets])];
  const repositories = found.map(({ folder, excludes, foldsCase }) => ({
    folder,
    excludes,
    foldsCase,
  }));
  const treeRules: TreeRules = {
    ...classifier.rules,
    repositories: cutToFit(repositories, RULES_CHARS_MAX, ({ excludes }) => excludes).slice(
      0,
      RULE_REPOSITORIES_MAX,
    ),
    tracked: cutToFit(tracked, RULE_PATHS_CHARS_MAX, String),
    sent: cutToFit(sent, RULE_PATHS_CHARS_MAX, String),
  };
  const isCut =
    treeRules.repositories.length < found.length ||
    treeRules.tracked.length < tracked.length ||
    treeRules.sent.length < sent.length;
  const notices = [
    ...found.flatMap((repository) => repository.notices),
    ...(isCut ? ['there are too many ignore rules: some ignored files may come back'] : []),
    ...noticed.map(({ notice }) => notice),
  ];
  const facts = {
    withheld: shown('withheld', 'undecided'),
    undecided: shown('undecided'),
    withheldInside: pathsOf('withheld_inside').slice(0, WITHHELD_INSIDE_MAX),
    tracked: shown('decided'),
    outward: outward.slice(0, OUTWARD_MAX),
    dependencies: pathsOf('dependency').map((path) => ({ folder: textOfBytes(path) })),
    notices: notices.slice(0, NOTICES_MAX),
    recurring,
  };
  return { facts, treeRules, secrets };
}
