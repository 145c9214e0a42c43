// Derives from a finished walk what others need: the refusal of a project that is too large, facts
// and notices for the user, and the rules by which an executor scans its tree.
import { countOf, escapeControls, firstThatFit, textOfBytes } from '../../util/index.ts';
import { isDependencyFile } from '../rules/dependency-recipes.ts';
import { whyTooLarge } from '../rules/largest-folders.ts';
import { needsOwnPath, isBuildTreeFile } from '../rules/own-path.ts';
import type { ProjectFacts, ScanRefusal } from '../thread/executor-interface.ts';
import {
  type Entries,
  type Entry,
  ignoredRootOfEntry,
  isProductEntry,
} from '../../protocol/sync/file-entry.ts';
import { childPath, folderOf, shownPath } from '../../protocol/sync/tree-path.ts';
import {
  type TreeRules,
  charsOf,
  RULE_PATHS_CHARS_MAX,
  RULE_REPOSITORIES_MAX,
  RULES_CHARS_MAX,
} from '../../protocol/sync/tree-rules.ts';
import type { Remark } from './treatment.ts';
import { type PathClassifier, mustListAsTracked } from './path-classifier.ts';
import type { Repository, Scope } from './scope.ts';
import type { WalkResult } from './walk-memory.ts';
import { pathsWhere, sizeOf } from '../rules/round/path-states.ts';
import { pathSearch } from '../rules/related-maps.ts';

const NOTICES_MAX = 16;
const OUTWARD_MAX = 16;
const WITHHELD_INSIDE_MAX = 1024;

type Scopes = WalkResult['scopes'];

const repositoriesIn = (scopes: Scopes): Repository[] =>
  [...scopes]
    .flatMap(([folder, { repository }]) => (repository?.folder === folder ? [repository] : []))
    .toSorted((one, other) => (one.folder < other.folder ? -1 : 1));

export function syncedRepositories(classifier: PathClassifier, scopes: Scopes): string[] {
  const travels = ({ folder }: Repository): boolean => {
    const scope = scopes.get(folder);
    return scope !== undefined && classifier.sendsGit(scope);
  };
  return repositoriesIn(scopes)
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
    const isListedProduct = scope.gitIgnoredRoot !== null && scope.excluded === null;
    return isListedProduct && !classifier.leavesOutGit(scope, childPath(folder, '.git'));
  });
}

const isSourceFile = (entry: Entry): boolean => !isProductEntry(entry) && entry.kind !== 'folder';

export function refusalOfSize(
  entries: Entries,
  filesMax: number,
  bytesMax: number,
): ScanRefusal | null {
  let count = 0;
  let bytes = 0;
  entries.forEach((entry) => {
    if (!isSourceFile(entry)) return;
    count += 1;
    bytes += sizeOf(entry);
  });
  const hasTooMany = count > filesMax;
  if (!hasTooMany && bytes <= bytesMax) return null;

  const paths = pathsWhere(entries, isSourceFile);
  const files = paths.map((path) => ({ path, weight: hasTooMany ? 1 : sizeOf(entries.get(path)) }));
  if (hasTooMany) return { code: 'too_large', message: whyTooLarge(files, 'files_max', filesMax) };
  return { code: 'too_large', message: whyTooLarge(files, 'project_bytes_max', bytesMax) };
}

type EntryFacts = Pick<ProjectFacts, 'lockfiles' | 'buildTree'>;

const lockfilesIn = pathSearch<Entry>(
  (entry, path) => isSourceFile(entry) && isDependencyFile(path),
);
const linksAndBuildTreesIn = pathSearch<Entry>(
  ({ kind }, path) => kind === 'link' || (kind === 'file' && isBuildTreeFile(path)),
);

export function factsOfEntries(entries: Entries, root: string, scopes: Scopes): EntryFacts {
  const needingOwnPath = linksAndBuildTreesIn(entries).filter((path) => {
    const entry = entries.get(path);
    const ignoredRoot = ignoredRootOfEntry(entry);
    if (ignoredRoot !== null && scopes.get(ignoredRoot)?.listsDependencies === true) return false;
    return needsOwnPath(path, entry?.kind === 'link' ? entry.target : null, root);
  });
  return {
    lockfiles: lockfilesIn(entries).map(textOfBytes).toSorted(),
    buildTree: needingOwnPath.map(textOfBytes).toSorted()[0] ?? null,
  };
}

interface TrackedPaths {
  /** Those that the executor would not take for sources unless it is told. */
  readonly toList: readonly string[];
  /** How many tracked files the rules exclude. */
  readonly leftOutCount: number;
}

function surveyTrackedPaths(
  classifier: PathClassifier,
  repositories: readonly Repository[],
  scopes: Scopes,
): TrackedPaths {
  const scopeIn = classifier.makeScopeFinder(scopes);
  const toList: string[] = [];
  let leftOutCount = 0;
  for (const indexPath of repositories.flatMap((repository) => repository.tracked.paths)) {
    const isSubmodule = indexPath.endsWith('/');
    const path = isSubmodule ? indexPath.slice(0, -1) : indexPath;
    const scope = scopeIn(folderOf(path));
    if (!isSubmodule && classifier.leavesOutTracked(scope, path)) leftOutCount += 1;
    else if (mustListAsTracked(scope, path, isSubmodule)) toList.push(indexPath);
  }
  return { toList, leftOutCount };
}

/** The notices about git that hold for every job. */
function recurringNotices(
  classifier: PathClassifier,
  repositories: readonly Repository[],
  leftOutCount: number,
): string[] {
  const recurring = classifier.rules.git
    ? repositories.flatMap((repository) => repository.recurringNotices)
    : [];
  const files = countOf(leftOutCount, 'tracked file');
  if (leftOutCount > 0)
    recurring.push(`git there misses ${files} that .meshworkignore or --exclude leaves out`);
  return [...new Set(recurring)].slice(0, NOTICES_MAX);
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
  const repositories = repositoriesIn(scopes);
  const { toList: tracked, leftOutCount } = surveyTrackedPaths(classifier, repositories, scopes);
  const sortedRemarks = [...remarks].toSorted(([one], [other]) => (one < other ? -1 : 1));
  const secrets = new Set(pathsWith(sortedRemarks, ['sent secret']));
  const sent = [...new Set([...classifier.rules.sent, ...secrets])];

  const treeRules = treeRulesWithinLimits(classifier, repositories, tracked, sent);
  const areRulesIncomplete =
    treeRules.repositories.length < repositories.length ||
    treeRules.tracked.length < tracked.length ||
    treeRules.sent.length < sent.length;

  const notices = repositories.flatMap((repository) => repository.notices);
  if (areRulesIncomplete)
    notices.push('there are too many ignore rules: some ignored files may come back');
  for (const [, remark] of sortedRemarks) {
    if (typeof remark !== 'string' && 'notice' in remark) notices.push(remark.notice);
  }

  const facts = {
    ...factsOfRemarks(sortedRemarks),
    notices: notices.slice(0, NOTICES_MAX),
    recurring: recurringNotices(classifier, repositories, leftOutCount),
  };
  return { facts, treeRules, secrets };
}

function treeRulesWithinLimits(
  classifier: PathClassifier,
  repositories: readonly Repository[],
  tracked: readonly string[],
  sent: readonly string[],
): TreeRules {
  return {
    ...classifier.rules,
    repositories: firstThatFit(repositories, RULES_CHARS_MAX, ({ excludes }) => charsOf([excludes]))
      .slice(0, RULE_REPOSITORIES_MAX)
      .map(({ folder, excludes, foldsCase }) => ({ folder, excludes, foldsCase })),
    tracked: firstThatFit(tracked, RULE_PATHS_CHARS_MAX, (path) => charsOf([path])),
    sent: firstThatFit(sent, RULE_PATHS_CHARS_MAX, (path) => charsOf([path])),
  };
}

type RemarkList = readonly (readonly [path: string, remark: Remark])[];

const pathsWith = (remarks: RemarkList, kinds: readonly Remark[]): string[] =>
  remarks.filter(([, remark]) => kinds.includes(remark)).map(([path]) => path);

function factsOfRemarks(remarks: RemarkList): Omit<Summary['facts'], 'notices' | 'recurring'> {
  const shown = (path: string): string => escapeControls(textOfBytes(path));
  const leadingOut = remarks.filter(
    ([, remark]) => typeof remark !== 'string' && 'leadsOutOfProject' in remark,
  );
  const secrets = remarks.flatMap(([path, remark]) =>
    typeof remark !== 'string' && 'whySecret' in remark ? { path, ...remark } : [],
  );
  const asked = new Map(
    secrets.flatMap((one) => (one.askedAs === null ? [] : [[one.askedAs, one]])),
  );
  const undecided = [...asked.keys()];
  const unasked = secrets.filter(({ askedAs }) => askedAs === null).map(({ path }) => path);
  const dependencies = pathsWith(remarks, ['dependency']);
  const linksToStore = pathsWith(remarks, ['link to store']);
  return {
    withheld: [...pathsWith(remarks, ['skipped secret']), ...undecided].toSorted().map(shown),
    undecided: undecided.map(shown),
    undecidedInside: undecided.filter((path) => asked.get(path)?.isInIgnoredFolder).map(shown),
    sentSecrets: pathsWith(remarks, ['sent secret']),
    withheldInside: unasked.slice(0, WITHHELD_INSIDE_MAX),
    whySecret: Object.fromEntries(
      [...asked].map(([path, { whySecret }]) => [shown(path), whySecret]),
    ),
    tracked: pathsWith(remarks, ['tracked secret']).map(shown),
    outward: leadingOut.slice(0, OUTWARD_MAX).map(([path]) => shownPath(path)),
    dependencies: dependencies.map(textOfBytes),
    linkedToStore: dependencies.filter((folder) =>
      linksToStore.some((link) => link.startsWith(`${folder}/`)),
    ),
  };
}
