import {
  isBuildFolder,
  isDependencyFolder,
  isInstalledFile,
  identifyingLockfiles,
} from '../rules/dependency-recipes.ts';
import { isMachineSpecific } from '../rules/sent-dependencies.ts';
import { FINDER_FILE, isSelfChecking, PNPM_STORE } from '../rules/tool-caches.ts';
import type { ExclusionReason } from '../../protocol/sync/file-entry.ts';
import { childPath, folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import type { TreeRules } from '../../protocol/sync/tree-rules.ts';
import { lstatOrNull, resolveLinks } from '../files/byte-files.ts';
import { Patterns } from '../patterns/ignore-matcher.ts';
import { OutputGlobs } from '../patterns/output-globs.ts';
import { isShallowEqual } from './snapshot-map.ts';
import {
  kindByContents,
  type KindByContents,
  NO_CONTENTS,
  withIgnoreFiles,
} from './folder-contents.ts';
import { PathSet } from './path-set.ts';
import {
  AS_FILE,
  AS_FOLDER,
  gitIgnoredRootOf,
  isTracked,
  outermostScope,
  type Scope,
  tracksBelow,
} from './scope.ts';
import {
  type FolderTreatment,
  OUTSIDE_OF_PROJECT,
  SOURCE,
  SOURCE_FOLDER,
  type Treatment,
} from './treatment.ts';
import { isRemadeByTool } from '../rules/round/left-there.ts';

type ClassifierRules = Omit<TreeRules, 'repositories' | 'tracked'>;

/** What the origin asks of a scan of its tree, besides the rules. */
export interface TreeScanOptions {
  /**
   * The globs of `--out`, from the root. What they match is listed even within dependencies and
   * caches.
   */
  readonly outputs: readonly string[];
  /** The paths that the node installs itself, as bytes. They are excluded as dependencies. */
  readonly prepared: readonly string[];
  /** The names of those folders of dependencies whose files are listed. */
  readonly installed?: readonly string[] | undefined;
}

/** Which rules match a path, before they are weighed against each other. */
interface Matches {
  readonly isFolder: boolean;
  /** Git's index has the path. A folder is then a submodule. */
  readonly isInIndex: boolean;
  readonly gitIgnoredRoot: string | null;
  /** The reason to give if `--exclude` or `[ship] exclude` matches. */
  readonly reasonOfExclude: ExclusionReason | null;
  readonly isIncluded: boolean;
  /** `.meshworkignore` or a tool's marker file leaves the path out, and nothing includes it. */
  readonly isLeftOut: boolean;
}

interface FolderMatches extends Matches {
  readonly isInIgnoreFile: boolean;
  /** The reason to give if a tool's marker file lies in the folder. */
  readonly reasonOfMarker: ExclusionReason | null;
}

export const patternsOf = (lines: readonly string[]): Patterns | null =>
  lines.length === 0 ? null : new Patterns().add('', lines.join('\n'));

/**
 * Classifies paths as sources, ignored or left out, alike on both endpoints. Excluding options win
 * over all; then come the user's decisions, including options, `.meshworkignore`, git's index, and
 * git's ignore files.
 */
export class PathClassifier {
  readonly outermost = outermostScope();
  readonly rules: ClassifierRules;
  readonly #root: string;
  readonly #exclude: Patterns | null;
  readonly #typedExclude: Patterns | null;
  /** What `[ship] ignored` names, if the node has another platform and so does not get it. */
  readonly #ofThisPlatform: Patterns | null;
  readonly #includeLines: readonly string[];
  readonly #includes: readonly Patterns[];
  readonly #sentByDecision: PathSet;
  readonly #outputs: OutputGlobs;
  readonly #installedByNode: ReadonlySet<string>;
  /**
   * The names of the dependency folders whose files are listed. Null, as at the origin, means all
   * of them.
   */
  readonly #listedDependencyNames: readonly string[] | null;

  /** @param treeOptions is given for a tree on an executor, and absent for the user's own folder */
  constructor(root: string, rules: ClassifierRules, treeOptions?: TreeScanOptions) {
    this.rules = rules;
    this.#root = root;
    this.#exclude = patternsOf(rules.exclude);
    this.#typedExclude = patternsOf(rules.typedExclude);
    this.#ofThisPlatform = patternsOf(rules.ofThisPlatform ?? []);
    const { include, asIs: shippedIgnored } = rules;
    this.#includeLines = [...include, ...shippedIgnored];
    this.#includes = [patternsOf(include), patternsOf(shippedIgnored)].filter(
      (patterns) => patterns !== null,
    );
    this.#sentByDecision = new PathSet(rules.sent);
    this.#outputs = new OutputGlobs(treeOptions?.outputs ?? []);
    this.#installedByNode = new Set(treeOptions?.prepared);
    this.#listedDependencyNames = treeOptions === undefined ? null : (treeOptions.installed ?? []);
  }

  /** Undefined unless the folder is the project's own, or one of those that `--sync` joins. */
  kindOfProjectFolder(folder: string): 'git' | 'plain' | undefined {
    return this.rules.parts.find((listed) => listed.folder === folder)?.kind;
  }

  /**
   * Whether a rule excludes a file that git tracks. It runs for every such file, so the cheap test
   * comes first.
   */
  leavesOutTracked(scope: Scope, path: string): boolean {
    const hasExcludingRules = this.#exclude !== null || scope.meshworkignore !== null;
    return hasExcludingRules && this.file(scope, path).excluded !== null;
  }

  /** Whether the `.git` of the scope's nearest repository travels. */
  sendsGit(scope: Scope): boolean {
    const { repository, excluded } = scope;
    if (!this.rules.git || repository?.syncsGit !== true || excluded !== null) return false;
    return !this.leavesOutGit(scope, childPath(repository.folder, '.git'));
  }

  /**
   * Whether the rules keep this `.git` from being synced. Git's own ignore files don't apply to
   * `.git`.
   */
  leavesOutGit(scope: Scope, dotGit: string): boolean {
    if (this.#matchExclude(scope, dotGit, AS_FOLDER) !== null) return true;
    return (
      scope.meshworkignore?.match(dotGit, AS_FOLDER) === true &&
      !this.#isIncluded(scope, dotGit, AS_FOLDER)
    );
  }

  /** Classifies anything but a folder. */
  file(scope: Scope, path: string, isLink = false): Treatment {
    if (scope.isOutsideProject) return OUTSIDE_OF_PROJECT;

    // A node's own `.pnp.cjs` is no source, even if git tracks the origin's.
    const isNodesOwn = this.#installedByNode.has(path) && isInstalledFile(path);
    const isInIndex = !isNodesOwn && isTracked(scope, path, AS_FILE);
    const gitIgnoredRoot = isInIndex ? null : gitIgnoredRootOf(scope, path, AS_FILE);
    const reasonOfExclude = this.#matchExclude(scope, path, AS_FILE);
    const isIncluded = this.#isIncluded(scope, path, AS_FILE);
    const isLeftOut = !isIncluded && patternsLeaveOut(scope.meshworkignore, scope, path, AS_FILE);

    // Nearly all files end here, without a new object.
    if (reasonOfExclude === null && !isLeftOut) {
      if (isInIndex) return SOURCE;
      const isOrdinary = gitIgnoredRoot === null && scope.excluded === null && !isLink;
      if (isOrdinary && !FINDER_FILE.test(path) && !this.#installedByNode.has(path)) return SOURCE;
    }

    const matches = {
      isFolder: false,
      isInIndex,
      gitIgnoredRoot,
      reasonOfExclude,
      isIncluded,
      isLeftOut,
    };
    return this.#weighFileRules(scope, path, isLink, matches);
  }

  /** The first rule that applies to the file decides. */
  #weighFileRules(scope: Scope, path: string, isLink: boolean, matches: Matches): Treatment {
    const { isInIndex, gitIgnoredRoot, reasonOfExclude, isIncluded, isLeftOut } = matches;
    const isDependency = this.#isMadeByInstall(path, isLink, matches) && isAmongSources(scope);
    const treated = (excluded: ExclusionReason | null, ignoredRoot: string | null): Treatment => ({
      excluded,
      ignoredRoot,
      gitIgnoredRoot,
      isDependency,
    });

    if (reasonOfExclude !== null) return treated(reasonOfExclude, gitIgnoredRoot);
    if (!isInIndex && this.#sentByDecision.has(path, AS_FILE)) return { ...SOURCE, gitIgnoredRoot };
    if (!isInIndex && FINDER_FILE.test(path)) return treated('cache', gitIgnoredRoot);
    const travelsAsSource = isIncluded || (scope.isSentByDecision && !isLeftOut);
    if (travelsAsSource) return { excluded: null, ignoredRoot: null, gitIgnoredRoot, isDependency };

    const excluded =
      scope.excluded ??
      (isDependency ? 'dependency' : this.#whyExcludedByRules(scope, path, matches));
    const isOutput = mayBeOutput(excluded) && !this.#outputs.isEmpty && this.#outputs.matches(path);
    // An output, and what a tool makes again, is a product even if git does not ignore it.
    if (isOutput) return treated(null, gitIgnoredRoot ?? path);
    if (isRemadeByTool(excluded)) return treated(excluded, gitIgnoredRoot ?? path);
    return treated(excluded, gitIgnoredRoot);
  }

  #isMadeByInstall(path: string, isLink: boolean, matches: Matches): boolean {
    if (matches.isInIndex || matches.isIncluded) return false;
    const isIgnoredOrLeftOut = matches.gitIgnoredRoot !== null || matches.isLeftOut;
    return (
      (isIgnoredOrLeftOut && isInstalledFile(path)) || (isLink && this.#leadsToDependencies(path))
    );
  }

  /** Classifies a folder by its path and, once its names have been read, by what they show. */
  folder(scope: Scope, path: string, kind: KindByContents = 'ordinary'): FolderTreatment {
    if (scope.isOutsideProject)
      return this.#leadsToProjectFolder(path) ? SOURCE_FOLDER : OUTSIDE_OF_PROJECT;

    const matches = this.#matchFolder(scope, path, kind);
    const { reasonOfExclude, isIncluded, isInIndex, isLeftOut } = matches;
    const isDependency = this.#holdsDependencies(scope, path, matches);
    const isSentByDecision = this.#isFolderSentByDecision(scope, path, matches);
    const isSource = isIncluded || isSentByDecision || (isInIndex && !isLeftOut);
    const isListedDependency = isDependency && !isSource && this.#listsFilesOf(path, matches);

    const isWanted = isSource || isListedDependency;
    const excluded =
      reasonOfExclude ??
      (isWanted ? null : this.#whyFolderIsExcluded(scope, path, matches, isDependency));
    const countsAsIgnored = isListedDependency || isRemadeByTool(excluded);
    const gitIgnoredRoot = matches.gitIgnoredRoot ?? (countsAsIgnored ? path : null);

    const listsDependencies = isListedDependency || scope.listsDependencies;
    const holdsSources = scope.repository !== null && gitIgnoredRoot === null;
    const isListedOutsideDependencies = excluded === null && !listsDependencies;
    const mayInclude =
      isListedOutsideDependencies ||
      (scope.mayInclude && this.#mayIncludeBelow(path, holdsSources));
    const shouldEnter =
      reasonOfExclude === null &&
      (excluded === null || mayInclude || this.#hasExceptionsBelow(scope, path, matches, excluded));

    return {
      excluded,
      ignoredRoot: isSource ? null : gitIgnoredRoot,
      gitIgnoredRoot,
      isDependency,
      shouldEnter,
      mayInclude,
      isSentByDecision,
      listsDependencies,
      overrulesIgnoreFile: isSentByDecision && isLeftOut,
    };
  }

  #leadsToProjectFolder(path: string): boolean {
    return (
      path === '' || this.rules.parts.some(({ folder }) => `${folder}/`.startsWith(`${path}/`))
    );
  }

  #matchFolder(scope: Scope, path: string, kind: KindByContents): FolderMatches {
    const isInIndex = isTracked(scope, path, AS_FOLDER);
    const rootByContents = kind === 'all ignored' ? path : null;
    const reasonOfMarker = kind === 'cache' || kind === 'dependency' ? kind : null;
    const reasonOfExclude = this.#matchExclude(scope, path, AS_FOLDER);
    const isIncluded = reasonOfExclude === null && this.#isIncluded(scope, path, AS_FOLDER);
    const isInIgnoreFile = patternsLeaveOut(scope.meshworkignore, scope, path, AS_FOLDER);
    return {
      isFolder: true,
      isInIndex,
      gitIgnoredRoot: isInIndex
        ? null
        : (gitIgnoredRootOf(scope, path, AS_FOLDER) ?? rootByContents),
      reasonOfExclude,
      isIncluded,
      isLeftOut: !isIncluded && (reasonOfMarker !== null || isInIgnoreFile),
      isInIgnoreFile,
      reasonOfMarker,
    };
  }

  #holdsDependencies(scope: Scope, folder: string, matches: Matches): boolean {
    if (!isSetApart(scope, matches) || !isAmongSources(scope) || matches.isIncluded) return false;
    return isDependencyFolder(folder) || this.#hasLockBeside(folder);
  }

  #isFolderSentByDecision(scope: Scope, folder: string, matches: Matches): boolean {
    const hasOwnDecision =
      isSetApart(scope, matches) &&
      !scope.isInDependency &&
      this.#sentByDecision.has(folder, AS_FOLDER);
    const inheritsDecision = scope.isSentByDecision && !matches.isLeftOut;
    return (hasOwnDecision || inheritsDecision) && !isDependencyFolder(folder);
  }

  #whyFolderIsExcluded(
    scope: Scope,
    folder: string,
    matches: FolderMatches,
    isDependency: boolean,
  ): ExclusionReason | null {
    if (scope.excluded !== null) return scope.excluded;
    if (matches.reasonOfMarker !== null) return matches.reasonOfMarker;
    // A build folder, such as Cargo's `target`, is an ordinary product unless a rule leaves it out.
    if (isDependency && (matches.isLeftOut || !isBuildFolder(folder))) return 'dependency';
    return this.#whyExcludedByRules(scope, folder, matches);
  }

  /** Whether an excluded folder may hold a file that travels all the same. */
  #hasExceptionsBelow(
    scope: Scope,
    folder: string,
    { isLeftOut }: Matches,
    excluded: ExclusionReason,
  ): boolean {
    return (
      this.#sentByDecision.hasBelow(folder) ||
      (!isLeftOut && tracksBelow(scope, folder)) ||
      (mayBeOutput(excluded) && this.#outputs.mayMatchBelow(folder))
    );
  }

  /**
   * Classifies a folder again, by its contents, and makes the scope within it.
   * @param previous its scope in the last scan, which is returned again if it is equal
   */
  enter(
    scope: Scope,
    path: string,
    treatmentByPath: FolderTreatment,
    contents = NO_CONTENTS,
    previous: Scope | null = null,
  ): { readonly treatment: FolderTreatment; readonly inner: Scope } {
    const projectKind = scope.isOutsideProject ? this.kindOfProjectFolder(path) : undefined;
    if (scope.isOutsideProject && projectKind === undefined)
      return { treatment: treatmentByPath, inner: scope };

    // Ignore files within packages don't count.
    const withOwnRules = treatmentByPath.listsDependencies
      ? scope
      : withIgnoreFiles(scope, path, contents, projectKind === 'plain', previous);

    const dependsOnContents = projectKind === undefined && treatmentByPath.gitIgnoredRoot === null;
    const kind = dependsOnContents
      ? kindByContents(this.#root, withOwnRules, path, contents)
      : 'ordinary';
    let treatment = kind === 'ordinary' ? treatmentByPath : this.folder(scope, path, kind);
    if (contents.whyUnlistable !== null)
      treatment = { ...treatment, excluded: contents.whyUnlistable };

    const beginsRepository = contents.repository !== null;
    const inner = scopeWithin(withOwnRules, path, treatment, beginsRepository);
    const reused = [scope, previous].find((existing) => isShallowEqual(existing, inner));
    return { treatment, inner: reused ?? inner };
  }

  /**
   * Makes a function that finds the scope in any folder, even a missing one.
   * @param walkedScopes the scopes of folders with rules of their own
   */
  makeScopeFinder(walkedScopes: ReadonlyMap<string, Scope>): (folder: string) => Scope {
    const found = new Map<string, Scope>();
    const find = (folder: string): Scope => {
      let scope = walkedScopes.get(folder) ?? found.get(folder);
      if (scope !== undefined) return scope;
      const outerScope = folder === '' ? this.outermost : find(folderOf(folder));
      scope = this.enter(outerScope, folder, this.folder(outerScope, folder)).inner;
      found.set(folder, scope);
      return scope;
    };
    return find;
  }

  #listsFilesOf(dependencies: string, { isInIgnoreFile }: FolderMatches): boolean {
    if (isInIgnoreFile || isBuildFolder(dependencies)) return false;
    if (this.#installedByNode.has(dependencies)) return false;

    const listedNames = this.#listedDependencyNames;
    return listedNames === null || listedNames.includes(nameOf(dependencies));
  }

  #matchExclude(scope: Scope, path: string, isFolder: boolean): ExclusionReason | null {
    if (!patternsLeaveOut(this.#exclude, scope, path, isFolder)) return null;
    return this.#typedExclude?.match(path, isFolder) === true ? 'option' : 'ignore_file';
  }

  #whyExcludedByRules(
    scope: Scope,
    path: string,
    { isFolder, gitIgnoredRoot, isLeftOut }: Matches,
  ): ExclusionReason | null {
    if (this.#installedByNode.has(path)) return 'dependency';
    if (nameOf(path) === PNPM_STORE) return 'cache';
    if (scope.listsDependencies && isMachineSpecific(path)) return 'cache';

    const isIgnored = gitIgnoredRoot !== null;
    if ((isIgnored || isLeftOut) && this.#isCacheThatStays(scope, path)) return 'cache';
    if (isIgnored && this.#ofThisPlatform?.match(path, isFolder) === true) return 'dependency';
    return isLeftOut ? 'ignore_file' : null;
  }

  #isCacheThatStays(scope: Scope, path: string): boolean {
    // Tools keep their caches at the top of dependencies. Further down, such a name is part of a
    // package.
    const isInPackage = scope.listsDependencies && folderOf(path) !== scope.gitIgnoredRoot;
    if (isInPackage && !path.endsWith('/__pycache__')) return false;

    return isSelfChecking(path);
  }

  #isIncluded(scope: Scope, path: string, isFolder: boolean): boolean {
    return scope.mayInclude && this.#includes.some((patterns) => patterns.match(path, isFolder));
  }

  /**
   * Whether an include pattern may match in a folder. A pattern with a path must lead to or through
   * the folder, and into dependencies it must lead without a wildcard. A bare name counts only in a
   * folder that holds sources.
   */
  #mayIncludeBelow(folder: string, holdsSources: boolean): boolean {
    return this.#includeLines.some((pattern) => {
      const isBareName = !pattern.replace(/\/$/, '').includes('/');
      if (holdsSources && isBareName) return true;

      const fromRoot = pattern.replace(/^\//, '');
      if (!fromRoot.includes('/')) return false;

      const beforeWildcard = fromRoot.slice(0, fromRoot.search(/[*?[\\]|$/));
      const namesFolder = beforeWildcard.startsWith(`${folder}/`);
      if (namesFolder) return true;
      return !isDependencyFolder(folder) && `${folder}/`.startsWith(beforeWildcard);
    });
  }

  /**
   * Whether a link leads to dependencies outside of the project. Another node installs those
   * itself.
   */
  #leadsToDependencies(link: string): boolean {
    if (!isDependencyFolder(link)) return false;

    const target = resolveLinks(`${this.#root}/${link}`);
    const leadsOut = target !== null && !target.startsWith(`${this.#root}/`);
    return leadsOut && lstatOrNull(target)?.isDirectory() === true;
  }

  #hasLockBeside(folder: string): boolean {
    const locks = identifyingLockfiles(folder).map((lock) => childPath(folderOf(folder), lock));
    return locks.some((lock) => lstatOrNull(`${this.#root}/${lock}`) !== null);
  }
}

const isAmongSources = (scope: Scope): boolean =>
  scope.gitIgnoredRoot === null && scope.excluded === null;

/**
 * Whether git or the project's rules set a folder apart from the sources. Only such a folder can
 * hold dependencies, or be sent by a decision.
 */
const isSetApart = (
  scope: Scope,
  { gitIgnoredRoot, isLeftOut, reasonOfExclude }: Matches,
): boolean =>
  gitIgnoredRoot !== null || (scope.repository === null && (isLeftOut || reasonOfExclude !== null));

const mayBeOutput = (excluded: ExclusionReason | null): boolean =>
  isRemadeByTool(excluded) || excluded === 'ignore_file';

/**
 * Whether the patterns exclude a path. In dependencies they must name that folder: `dist/` would
 * break packages.
 */
function patternsLeaveOut(
  patterns: Patterns | null,
  scope: Scope,
  path: string,
  isFolder: boolean,
): boolean {
  const { listsDependencies, gitIgnoredRoot } = scope;
  if (patterns === null || !patterns.match(path, isFolder)) return false;
  if (!listsDependencies || gitIgnoredRoot === null) return true;

  // A pattern that names the folder no longer matches once the folder has another name.
  const inRenamedFolder = `${gitIgnoredRoot}\0${path.slice(gitIgnoredRoot.length)}`;
  return !patterns.match(inRenamedFolder, isFolder);
}

/**
 * Whether a tracked path must be sent in `TreeRules.tracked`, since the executor would not take it
 * for a source.
 */
export const mustListAsTracked = (scope: Scope, path: string, isFolder: boolean): boolean =>
  gitIgnoredRootOf(scope, path, isFolder) !== null ||
  FINDER_FILE.test(path) ||
  isDependencyFolder(path);

/** Hands a folder's treatment down to what lies in it. */
function scopeWithin(
  scope: Scope,
  folder: string,
  treatment: FolderTreatment,
  beginsRepository: boolean,
): Scope {
  const { gitIgnoredRoot, excluded } = treatment;
  return {
    ...scope,
    meshworkignore: treatment.overrulesIgnoreFile ? null : scope.meshworkignore,
    gitIgnoredRoot: beginsRepository ? null : gitIgnoredRoot,
    excluded,
    mayInclude: treatment.mayInclude,
    isSentByDecision: treatment.isSentByDecision,
    isInDependency: scope.isInDependency || (gitIgnoredRoot !== null && isDependencyFolder(folder)),
    listsDependencies: treatment.listsDependencies && excluded === null,
  };
}
