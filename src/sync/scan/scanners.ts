// Makes the two scanners. The one here reads the ignore rules from the project, and the one there
// applies the rules that the origin sent, so that both classify a path alike.
import { bytesOfText, err, ok, type Variables } from '../../util/index.ts';
import { DecidedSecrets } from '../../commands/rules/secrets/secret-files.ts';
import type { ScanRefusal, ScanRequest } from '../thread/executor-interface.ts';
import { ignoredRootOfEntry } from '../../protocol/sync/file-entry.ts';
import { folderOf } from '../../protocol/sync/tree-path.ts';
import type { TreeRules } from '../../protocol/sync/tree-rules.ts';
import { gitDirsOf } from '../git/git-folders.ts';
import { memoizeLast } from './memoize-last.ts';
import { type TreeScanOptions, PathClassifier } from './path-classifier.ts';
import { PathSet } from './path-set.ts';
import { RepositoryReader } from './repository-reader.ts';
import type { Scan, ScanHere } from './scan-types.ts';
import {
  type FinishScan,
  missingFolder,
  Scanner,
  type ScannerOptions,
  type ScopeIn,
} from './scanner.ts';
import { AS_FILE, isTracked, NO_GIT, type Repository, type Scope } from './scope.ts';
import { SecretFilter } from './secret-filter.ts';
import { candidateAt, type IsOutputOfJob, mayBeSecret, SecretFinder } from './secret-finder.ts';
import { factsOfEntries, summaryOf } from './summaries.ts';
import type { ScanRules } from './walk.ts';

export type { Scanner };

export interface RulesThere extends TreeScanOptions {
  readonly rules: TreeRules;
  readonly filesMax: number;
}

/**
 * Makes the scanner for the user's own folder.
 * @param options `env` is the environment for git
 */
export function scannerHere(
  options: ScannerOptions & { readonly env: Variables; readonly isOutputOfJob: IsOutputOfJob },
): Scanner<ScanRequest, ScanHere> {
  const root = bytesOfText(options.root);
  const readers = new Map<string, RepositoryReader>();
  const finder = new SecretFinder(root, options.isOutputOfJob);
  const cachedFactsOfEntries = memoizeLast(factsOfEntries);
  const cachedSummaryOf = memoizeLast(summaryOf);
  const scanRulesOf = (request: ScanRequest): ScanRules =>
    scanRulesHere(root, request, readers, options.env, finder);

  const finishScan: FinishScan<ScanHere> = (scan, rules, { scopes, remarks }, scopeIn) => {
    const { classifier } = rules;
    dropUnusedReaders(readers, scopes);

    const refusal = refusalOfMissingFolder(root, scan, classifier) ?? refusalOfIgnoreFiles(scopes);
    if (refusal !== null) return err(refusal);

    const { facts, treeRules, secrets } = cachedSummaryOf(classifier, scopes, remarks);
    return ok({
      ...scan,
      allEntries: scan.entries,
      facts: { ...facts, ...cachedFactsOfEntries(scan.entries, root, scopes) },
      treeRules,
      secrets,
      ...pathQueries(scan, classifier, scopeIn),
      ...secretQueries(rules, finder, scopeIn),
    });
  };
  return new Scanner(options, scanRulesOf, finishScan);
}

/** A folder at which a repository begins has a scope of its own, so one without needs no reader. */
function dropUnusedReaders(
  readers: Map<string, RepositoryReader>,
  scopes: ReadonlyMap<string, Scope>,
): void {
  for (const folder of readers.keys()) if (!scopes.has(folder)) readers.delete(folder);
}

/** Refuses a project of which a folder that `--sync` has joined is gone. */
function refusalOfMissingFolder(
  root: string,
  { entries }: Scan,
  { rules }: PathClassifier,
): ScanRefusal | null {
  const missing = rules.parts.find(
    ({ folder }) => folder !== '' && entries.get(folder)?.kind !== 'folder',
  );
  return missing === undefined ? null : missingFolder(`${root}/${missing.folder}`);
}

function refusalOfIgnoreFiles(scopes: ReadonlyMap<string, Scope>): ScanRefusal | null {
  for (const { ignoreFileProblem } of scopes.values()) {
    if (ignoreFileProblem === null) continue;
    const message = `${ignoreFileProblem}, so it is not clear what stays here; nothing was sent. Save that file as UTF-8.`;
    return { code: 'unreadable_file', message };
  }
  return null;
}

/** Answers what rounds ask about paths, which need not exist here. */
function pathQueries(
  scan: Scan,
  classifier: PathClassifier,
  scopeIn: ScopeIn,
): Pick<ScanHere, 'ignoredRootOf' | 'leavesOut' | 'isDependencyFolder' | 'isTracked'> {
  return {
    ignoredRootOf: (path, isFolder) => {
      const entry = scan.entries.get(path);
      const isListed = entry !== undefined && (entry.kind === 'folder') === isFolder;
      if (isListed) return ignoredRootOfEntry(entry);

      const scope = scopeIn(folderOf(path));
      if (isFolder) return classifier.folder(scope, path).ignoredRoot;
      return classifier.file(scope, path).ignoredRoot;
    },
    leavesOut: (path, isFolder) => {
      const scope = scopeIn(folderOf(path));
      if (!isFolder) return classifier.file(scope, path).excluded !== null;

      const { excluded, shouldEnter } = classifier.folder(scope, path);
      return excluded !== null && !shouldEnter;
    },
    isDependencyFolder: (ignoredRoot) =>
      !scan.excluded.has(ignoredRoot) && scopeIn(ignoredRoot).listsDependencies,
    isTracked: (path) => isTracked(scopeIn(folderOf(path)), path, AS_FILE),
  };
}

function secretQueries(
  { classifier, secretFilter }: ScanRules,
  finder: SecretFinder,
  scopeIn: ScopeIn,
): Pick<ScanHere, 'mayBeSecret' | 'isSecretIfMoved' | 'keepsHere'> {
  const candidateOf = (path: string) => {
    const scope = scopeIn(folderOf(path));
    return candidateAt(scope, path, classifier.file(scope, path));
  };
  return {
    mayBeSecret: (path) => mayBeSecret(candidateOf(path)),
    // An ignore file may move along, so a name has to count whether git ignores it or not.
    isSecretIfMoved: (from, to) =>
      finder.whySecret({ ...candidateOf(to), isIgnored: false }, from) !== null,
    keepsHere: (path) => {
      const scope = scopeIn(folderOf(path));
      const treatment = classifier.file(scope, path);
      const { excluded } = secretFilter?.check(scope, path, treatment, null) ?? treatment;
      // In a repository, dependencies are excluded only if a rule leaves them out.
      if (excluded === 'dependency') return scope.repository !== null;
      return excluded === 'secret' || excluded === 'ignore_file' || excluded === 'option';
    },
  };
}

function scanRulesHere(
  root: string,
  request: ScanRequest,
  readers: Map<string, RepositoryReader>,
  env: Variables,
  finder: SecretFinder,
): ScanRules {
  const { filesMax, bytesMax } = request;
  const decided = new DecidedSecrets(request.secrets);
  const classifier = classifierHere(root, request, decided);

  const repositoryAt = (folder: string, hasDotGit: boolean): Promise<Repository | null> | null => {
    const isProjectInGit = classifier.kindOfProjectFolder(folder) === 'git';
    if (!hasDotGit && !isProjectInGit) return null;
    const reader = readers.get(folder) ?? new RepositoryReader(root, folder, env);
    readers.set(folder, reader);
    return reader.read(isProjectInGit);
  };

  const isOtherWorkTree = (folder: string): boolean => {
    const isProjectFolder = classifier.kindOfProjectFolder(folder) !== undefined;
    if (isProjectFolder) return false;

    const gitDirs = gitDirsOf(`${root}/${folder}`);
    const isLinkedWorkTree = gitDirs !== null && gitDirs.own !== gitDirs.shared;
    if (!isLinkedWorkTree) return false;
    return classifier.rules.parts.some(
      (projectFolder) => readers.get(projectFolder.folder)?.sharedGit === gitDirs.shared,
    );
  };

  const secretFilter = new SecretFilter(root, request, decided, classifier, finder);
  return {
    side: 'here',
    classifier,
    secretFilter,
    repositoryAt,
    isOtherWorkTree,
    filesMax,
    bytesMax,
  };
}

function classifierHere(
  root: string,
  request: ScanRequest,
  decided: DecidedSecrets,
): PathClassifier {
  const { project, ship, typedExclude = [], isForOtherPlatform = false } = request;
  // `[ship] ignored` sends ignored files as sources, but only to nodes of this platform.
  const shippedIgnored = ship.ignored.map(bytesOfText);
  const projectFolders = project.parts ?? [{ folder: '', kind: project.kind }];
  return new PathClassifier(root, {
    parts: projectFolders.map(({ folder, kind }) => ({ folder: bytesOfText(folder), kind })),
    git: ship.git,
    include: ship.include.map(bytesOfText),
    asIs: isForOtherPlatform ? [] : shippedIgnored,
    exclude: ship.exclude.map(bytesOfText),
    typedExclude: typedExclude.map(bytesOfText),
    sent: [...decided.sent],
    ...(isForOtherPlatform ? { ofThisPlatform: shippedIgnored } : {}),
  });
}

export function scannerThere(options: ScannerOptions): Scanner<RulesThere, Scan> {
  const finishUnchanged = ok<Scan>;
  return new Scanner(
    options,
    (rules: RulesThere) => scanRulesThere(bytesOfText(options.root), rules),
    finishUnchanged,
  );
}

function scanRulesThere(root: string, { rules, filesMax, ...treeOptions }: RulesThere): ScanRules {
  const foldsNames = rules.repositories.some(({ foldsCase }) => foldsCase);
  const tracked = new PathSet(rules.tracked, foldsNames);
  const atOrigin = new Map(rules.repositories.map((repository) => [repository.folder, repository]));

  // A repository stays the same object while it is unchanged, so that its scope is reused.
  const repositories = new Map<string, Repository>();
  const repositoryAt = (folder: string, hasDotGit: boolean): Repository | null => {
    const syncsGit = hasDotGit && gitDirsOf(`${root}/${folder}`) !== null;
    if (!syncsGit && !atOrigin.has(folder)) return null;

    const previous = repositories.get(folder);
    if (previous?.syncsGit === syncsGit) return previous;
    const repository = { ...NO_GIT, folder, ...atOrigin.get(folder), tracked, syncsGit };
    repositories.set(folder, repository);
    return repository;
  };

  const classifier = new PathClassifier(root, rules, treeOptions);
  return {
    side: 'there',
    classifier,
    secretFilter: null,
    repositoryAt,
    filesMax,
    bytesMax: Infinity,
  };
}
