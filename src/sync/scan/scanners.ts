// Makes the two scanners: `scannerHere` reads the ignore rules from the project, and `scannerThere`
// applies the rules that the origin sent, so that both classify a path alike. A "scope" has the
// rules that hold in one folder. The "parts" of a project are its root, or the folders that
// `--sync` joins. A path's `top` is its topmost ignored folder.
import type { Stats } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { bytesOfText, err, KeyedQueue, ok, type Result, textOfBytes } from '../../util/index.ts';
import { system } from '../../platform/system/this-system.ts';
import { DecidedSecrets } from '../../commands/rules/secret-files.ts';
import type { ScanRefusal, ScanRequest } from '../thread/executor-interface.ts';
import type { Entry } from '../../protocol/sync/file-entry.ts';
import { folderOf } from '../../protocol/sync/tree-path.ts';
import type { TreeRules } from '../../protocol/sync/tree-rules.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import { gitDirsOf } from '../git/git-folders.ts';
import { ignoresCaseIn, identityOf } from './disk-facts.ts';
import type { HashedFile } from './file-entries.ts';
import { FolderWatch } from './folder-watch.ts';
import { SecretFilter } from './secret-filter.ts';
import { type TreeScanOptions, PathClassifier, type Verdict } from './path-classifier.ts';
import type { Scan, ScanDepth, ScanHere, ScanMark } from './scan-types.ts';
import { RepositoryReader } from './repository-reader.ts';
import { NO_GIT, PathSet, type Repository, type Scope } from './path-set.ts';
import {
  clonesAmong,
  syncedRepositories,
  factsOfEntries,
  refusalOfSize,
  summaryOf,
} from './summaries.ts';
import { type ScanRules, type WalkResult, Walker } from './walker.ts';

/**
 * File watchers miss some changes. So a thorough scan is repeated after this many times its own
 * duration.
 */
const TRUSTED_FOR_DURATIONS = 100;
const TRUSTED_MS_MIN = 5000;
/**
 * Installed dependencies are checked in full again after this time, whatever the file watcher
 * reports.
 */
const INSTALLED_TRUSTED_MS = 10 * 60_000;

export interface RulesThere extends TreeScanOptions {
  readonly rules: TreeRules;
  readonly filesMax: number;
}

interface ScannerOptions {
  /** The folder's absolute path, without links, as text. */
  readonly root: string;
  /** The file in which hashes are remembered. */
  readonly memory: string;
}

function memoizeLast<A extends readonly unknown[], R>(
  make: (...args: A) => R,
  isSame = Object.is,
): (...args: A) => R {
  let last: { readonly args: A; readonly result: R } | null = null;
  return (...args) => {
    const result =
      last?.args.every((arg, at) => isSame(arg, args[at])) === true ? last.result : make(...args);
    last = { args, result };
    return result;
  };
}

/** Lets the origin add its facts to a scan, or refuse it. */
type FinishScan<Seen> = (
  scan: Scan,
  rules: PathClassifier,
  walked: WalkResult,
  scopeIn: ScopeIn,
) => Scanned<Seen>;
type ScopeIn = (folder: string) => Scope;
type Scanned<Seen> = Result<Seen, ScanRefusal>;

/**
 * Scans one folder repeatedly, a project or a tree, and caches the hashes of its files across
 * restarts of the daemon. It decides how far to trust the file watcher, and lets the `Walker` list
 * the folder.
 */
export class Scanner<Rules, Seen extends Scan> {
  readonly #root: string;
  readonly #scanRulesOf: (rules: Rules) => ScanRules;
  readonly #finishScan: FinishScan<Seen>;
  readonly #walker: Walker;
  readonly #foldsNames = memoizeLast((_identity: string) => ignoresCaseIn(this.#root));
  readonly #refusalOfSize = memoizeLast(refusalOfSize);
  readonly #syncedRepositories = memoizeLast(syncedRepositories);
  readonly #scopeFinder = memoizeLast((classifier: PathClassifier, scopes: WalkResult['scopes']) =>
    classifier.scopeFinder(scopes),
  );
  #ignoredRootOf: (path: string) => string | null = () => null;
  readonly #queue = new KeyedQueue();
  #watch: FolderWatch | null = null;
  #identity = '';
  #trustedUntilMs = 0;
  #installedTrustedUntilMs = 0;
  #lastScan: ScanMark | null = null;

  constructor(
    { root, memory }: ScannerOptions,
    scanRulesOf: (rules: Rules) => ScanRules,
    complete: FinishScan<Seen>,
  ) {
    this.#root = bytesOfText(root);
    // While the rules are equal, the classifier and its scopes stay the same objects, so nothing is
    // classified again.
    this.#scanRulesOf = memoizeLast(scanRulesOf, isDeepStrictEqual);
    this.#finishScan = complete;
    this.#walker = new Walker(this.#root, memory);
  }

  /**
   * One scan at a time; others wait.
   * @returns `no_project` if the root is missing or can't be read
   */
  scan(rules: Rules, depth: ScanDepth): Promise<Scanned<Seen>> {
    return this.#queue.run('', () => this.#scanNow(rules, depth));
  }

  get lastScan(): ScanMark | null {
    return this.#lastScan;
  }

  /**
   * Whether the next `watched` scan has to check files that one soon after it would leave to the
   * file watcher.
   */
  get isOutdated(): boolean {
    const nowMs = performance.now();
    return (
      nowMs >= this.#installedTrustedUntilMs ||
      (!system.watchesRecursively && nowMs >= this.#trustedUntilMs)
    );
  }

  /**
   * The entry of the last scan or note, if `stat` shows that the file has not changed since; else
   * null.
   */
  known(path: string, stat: Stats): Entry | null {
    return this.#walker.files.known(path, stat, this.#ignoredRootOf);
  }

  /**
   * Call this before reading files whose hashes are to be noted, so that those can be proved
   * (`hash-proofs.ts`).
   */
  expectReads(paths: readonly string[]): void {
    this.#walker.files.expectReads(paths);
  }

  /**
   * Notes the content of a file that a round has just read or placed. As long as `stat` stays the
   * same, later scans give this time, even if the disk stores a coarser one, and this hash if it is
   * proved.
   */
  note(path: string, file: HashedFile, stat: Stats): void {
    this.#walker.files.note(path, file, stat);
  }

  /**
   * Notes the mode that a round gives a folder here. Later scans enter it even if that mode locks
   * the owner out.
   */
  noteFolder(path: string, mode: number): void {
    this.#walker.noteFolder(path, mode);
  }

  flush(): void {
    this.#walker.files.flush();
  }

  /** After this call, the next scan checks every file. */
  stopWatching(): void {
    this.#watch?.stop();
    this.#watch = null;
  }

  async #scanNow(rules: Rules, depth: ScanDepth): Promise<Scanned<Seen>> {
    const scanRules = this.#scanRulesOf(rules);
    // Linux watches each folder and reports changes at once. The recursive watch of macOS reports
    // late, so there it serves only a `hinted` scan, which may miss the newest changes. A
    // `thorough` scan asks the disk about every file.
    const hasReports = system.watchesRecursively ? depth === 'hinted' : depth !== 'thorough';
    if (depth !== 'thorough') this.#watch ??= new FolderWatch(this.#root);
    const watch = this.#watch;
    const taken = (await watch?.takeChanges()) ?? new Set<string>();
    const beganMs = performance.now();
    const root = lstatOrNull(this.#root);
    if (root?.isDirectory() !== true) {
      this.stopWatching();
      return err(missingFolder(this.#root));
    }
    const identity = identityOf(root);
    // The root's own path, '', stands for "anything may have changed".
    const reported = identity === this.#identity ? taken : new Set(['']);
    this.#identity = identity;
    const trusts = hasReports && !reported.has('') && beganMs < this.#trustedUntilMs;
    const mayTrustInstalled =
      watch !== null && !reported.has('') && (!system.watchesRecursively || depth !== 'thorough');
    const trustsInstalled = mayTrustInstalled && beganMs < this.#installedTrustedUntilMs;
    const trusted = !trustsInstalled ? 'nowhere' : trusts ? 'everywhere' : 'in dependencies';
    const walked = await this.#walker.walk(scanRules, root, watch, reported, trusted);
    if ('code' in walked) return err(walked);
    const endMs = performance.now();
    if (!trusts)
      this.#trustedUntilMs =
        endMs + Math.max(TRUSTED_MS_MIN, TRUSTED_FOR_DURATIONS * (endMs - beganMs));
    if (!trustsInstalled) this.#installedTrustedUntilMs = endMs + INSTALLED_TRUSTED_MS;
    // A root that was moved away during the walk would look as if its files were deleted.
    if (lstatOrNull(this.#root)?.ino !== root.ino) return err(missingFolder(this.#root));
    const { entries, excluded, scopes } = walked;
    this.#lastScan = { atMs: endMs, paths: entries.size };
    const refusal = this.#refusalOfSize(entries, scanRules.filesMax, scanRules.bytesMax);
    if (refusal !== null) return err(refusal);
    const { classifier } = scanRules;
    const scopeIn = this.#scopeFinder(classifier, scopes);
    this.#ignoredRootOf = (path) => classifier.file(scopeIn(folderOf(path)), path, false).top;
    const repositories = this.#syncedRepositories(classifier, scopes);
    const foldersWithGit = [...walked.withDotGit.keys()].toSorted();
    const clones = clonesAmong(classifier, foldersWithGit, scopeIn);
    const foldsNames = this.#foldsNames(identity);
    const scan = { identity, entries, excluded, repositories, clones, foldersWithGit, foldsNames };
    return this.#finishScan(scan, classifier, walked, scopeIn);
  }
}

const missingFolder = (folder: string): ScanRefusal => ({
  code: 'no_project',
  message: `${textOfBytes(folder)} is not there any more; nothing was sent.`,
});

/**
 * Makes the scanner for the user's own folder.
 * @param options `env` is the environment for git
 */
export function scannerHere(
  options: ScannerOptions & { readonly env: Readonly<Record<string, string>> },
): Scanner<ScanRequest, ScanHere> {
  const root = bytesOfText(options.root);
  const readers = new Map<string, RepositoryReader>();
  const steadyRules = memoizeLast((rules: TreeRules) => rules, isDeepStrictEqual);
  const ofEntries = memoizeLast(factsOfEntries);
  const summary = memoizeLast(summaryOf);
  const scanRulesOf = (request: ScanRequest): ScanRules =>
    scanRulesHere(root, request, readers, options.env);
  return new Scanner(options, scanRulesOf, (scan, classifier, { scopes, remarks }, scopeIn) => {
    for (const folder of readers.keys()) if (!scopes.has(folder)) readers.delete(folder);
    const { parts } = classifier.rules;
    const missing = parts.find(
      ({ folder }) => folder !== '' && scan.entries.get(folder)?.kind !== 'folder',
    );
    if (missing !== undefined) return err(missingFolder(`${root}/${missing.folder}`));
    const unclear = [...scopes.values()].find((scope) => scope.unclear !== null)?.unclear;
    if (unclear !== undefined) {
      const message = `${unclear}, so it is not clear what stays here; nothing was sent. Save that file as UTF-8.`;
      return err({ code: 'unreadable_file', message });
    }
    const { facts, treeRules, secrets } = summary(classifier, scopes, remarks);
    const verdictOf = (
      path: string,
      isFolder: boolean,
    ): Verdict & { readonly isEntered?: boolean } => {
      const scope = scopeIn(folderOf(path));
      return isFolder ? classifier.folder(scope, path) : classifier.file(scope, path, false);
    };
    return ok({
      ...scan,
      facts: { ...facts, ...ofEntries(scan.entries, root, scopes) },
      treeRules: steadyRules(treeRules),
      secrets,
      ignoredRootOf: (path, isFolder) => {
        const entry = scan.entries.get(path);
        const isListed = entry !== undefined && (entry.kind === 'folder') === isFolder;
        return isListed ? (entry.top ?? null) : verdictOf(path, isFolder).top;
      },
      leavesOut: (path, isFolder) => {
        const verdict = verdictOf(path, isFolder);
        return verdict.excluded !== null && verdict.isEntered !== true;
      },
      isInstalled: (top) => !scan.excluded.has(top) && scopeIn(top).isInstalled,
    });
  });
}

function scanRulesHere(
  root: string,
  request: ScanRequest,
  readers: Map<string, RepositoryReader>,
  env: Readonly<Record<string, string>>,
): ScanRules {
  const {
    project,
    ship,
    typedExclude = [],
    filesMax,
    bytesMax,
    isForOtherPlatform = false,
  } = request;
  // `[ship] ignored` sends ignored files as they are (`asIs`), but only to nodes of this platform.
  const asIs = ship.ignored.map(bytesOfText);
  const decided = new DecidedSecrets(request.secrets);
  const parts = project.parts ?? [{ folder: '', kind: project.kind }];
  const classifier = new PathClassifier(root, {
    parts: parts.map(({ folder, kind }) => ({ folder: bytesOfText(folder), kind })),
    git: ship.git,
    include: ship.include.map(bytesOfText),
    asIs: isForOtherPlatform ? [] : asIs,
    exclude: ship.exclude.map(bytesOfText),
    typedExclude: typedExclude.map(bytesOfText),
    sent: [...decided.sent],
    sendsCaches: true,
    ...(isForOtherPlatform ? { ofThisPlatform: asIs } : {}),
  });
  const repositoryAt = (folder: string, hasDotGit: boolean): Promise<Repository | null> | null => {
    const isProjectFolder = classifier.kindOfPart(folder) === 'git';
    if (!hasDotGit && !isProjectFolder) return null;
    const reader = readers.get(folder) ?? new RepositoryReader(root, folder, env);
    readers.set(folder, reader);
    return reader.read(isProjectFolder);
  };
  const isOtherWorkTree = (folder: string): boolean => {
    const places =
      classifier.kindOfPart(folder) === undefined ? gitDirsOf(`${root}/${folder}`) : null;
    if (places === null || places.own === places.shared) return false;
    return classifier.rules.parts.some(
      (part) => readers.get(part.folder)?.sharedGit === places.shared,
    );
  };
  const secretFilter = new SecretFilter(root, request, decided);
  return { classifier, secretFilter, repositoryAt, isOtherWorkTree, filesMax, bytesMax };
}

export function scannerThere(options: ScannerOptions): Scanner<RulesThere, Scan> {
  return new Scanner(
    options,
    (rules: RulesThere) => scanRulesThere(bytesOfText(options.root), rules),
    ok<Scan>,
  );
}

function scanRulesThere(root: string, { rules, filesMax, ...asked }: RulesThere): ScanRules {
  const foldsNames = rules.repositories.some(({ foldsCase }) => foldsCase);
  const tracked = new PathSet(rules.tracked, foldsNames);
  const sent = new Map(rules.repositories.map((repository) => [repository.folder, repository]));
  const known = new Map<string, Repository>();
  const repositoryAt = (folder: string, hasDotGit: boolean): Repository | null => {
    const syncsGit = hasDotGit && gitDirsOf(`${root}/${folder}`) !== null;
    if (!syncsGit && !sent.has(folder)) return null;
    if (known.get(folder)?.syncsGit !== syncsGit)
      known.set(folder, { ...NO_GIT, folder, ...sent.get(folder), tracked, syncsGit });
    return known.get(folder) ?? null;
  };
  const classifier = new PathClassifier(root, rules, asked);
  return { classifier, secretFilter: null, repositoryAt, filesMax, bytesMax: Infinity };
}
