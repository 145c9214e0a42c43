// Applies the options, settings and ignore files of a project to single paths.
import {
  isBuildFolder,
  isDependencyFolder,
  isInstalledFile,
  identifyingLockfiles,
} from '../rules/dependency-recipes.ts';
import { isMachineSpecific } from '../rules/sent-dependencies.ts';
import { isCacheName, isSelfChecking } from '../rules/tool-caches.ts';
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
import { gitIgnoredRootOf, isTracked, outermostScope, type Scope, tracksBelow } from './scope.ts';
import {
  type FolderTreatment,
  OUTSIDE_OF_PARTS,
  SOURCE,
  SOURCE_FOLDER,
  type Treatment,
} from './treatment.ts';

/**
 * Files that macOS writes into folders that the Finder shows, and beside files on disks of other
 * systems.
 */
const FINDER_FILE = /(?:^|\/)(?:\.DS_Store|\._[^/]*)$/;
/**
 * pnpm puts its store into a project that is a mount point, as a tree is in its view. Ignore files
 * don't list it.
 */
const PNPM_STORE = '.pnpm-store';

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
  readonly byExclude: ExclusionReason | null;
  readonly isIncluded: boolean;
  /** `.meshworkignore` or a tool's marker file leaves the path out, and nothing includes it. */
  readonly isLeftOut: boolean;
}

interface FolderMatches extends Matches {
  readonly isInIgnoreFile: boolean;
  /** The reason to give if a tool's marker file lies in the folder. */
  readonly byMarker: ExclusionReason | null;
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

  /** @param asked is given for a tree on an executor, and absent for the user's own folder */
  constructor(root: string, rules: ClassifierRules, asked?: TreeScanOptions) {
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
    this.#outputs = new OutputGlobs(asked?.outputs ?? []);
    this.#installedByNode = new Set(asked?.prepared);
    this.#listedDependencyNames = asked === undefined ? null : (asked.installed ?? []);
  }

  /** Undefined unless the folder is the project's own, or one of those that `--sync` joins. */
  kindOfPart(folder: string): 'git' | 'plain' | undefined {
    return this.rules.parts.find((part) => part.folder === folder)?.kind;
  }

  /**
   * Whether a rule excludes a file that git tracks. It runs for every such file, so the cheap test
   * comes first.
   */
  leavesOutTracked(scope: Scope, path: string): boolean {
    return (
      (this.#exclude !== null || scope.meshworkignore !== null) &&
      this.file(scope, path, false).excluded !== null
    );
  }

  /**
   * Whether the rules keep this `.git` from being synced. Git's own ignore files don't apply to
   * `.git`.
   */
  leavesOutGit(scope: Scope, dotGit: string): boolean {
    if (this.#matchExclude(scope, dotGit, true) !== null) return true;
    return (
      scope.meshworkignore?.match(dotGit, true) === true && !this.#isIncluded(scope, dotGit, true)
    );
  }

  /** Classifies anything but a folder. */
  file(scope: Scope, path: string, isLink: boolean): Treatment {
    if (scope.isAboveParts) return OUTSIDE_OF_PARTS;

    const isInIndex = isTracked(scope, path, false);
    const gitIgnoredRoot = isInIndex ? null : gitIgnoredRootOf(scope, path, false);
    const byExclude = this.#matchExclude(scope, path, false);
    const isIncluded = this.#isIncluded(scope, path, false);
    const isLeftOut = !isIncluded && leavesOut(scope.meshworkignore, scope, path, false);

    // Nearly all files end here, without a new object.
    if (byExclude === null && !isLeftOut) {
      if (isInIndex) return SOURCE;
      const isOrdinary = gitIgnoredRoot === null && scope.excluded === null && !isLink;
      if (isOrdinary && !FINDER_FILE.test(path) && !this.#installedByNode.has(path)) return SOURCE;
    }

    const matches = {
      isFolder: false,
      isInIndex,
      gitIgnoredRoot,
      byExclude,
      isIncluded,
      isLeftOut,
    };
    return this.#weighFileRules(scope, path, isLink, matches);
  }

  #weighFileRules(scope: Scope, path: string, isLink: boolean, matches: Matches): Treatment {
    const { isInIndex, gitIgnoredRoot, byExclude, isIncluded, isLeftOut } = matches;
    const isDependency = this.#isMadeByInstall(path, isLink, matches) && isAmongSources(scope);
    const treated = (excluded: ExclusionReason | null, ignoredRoot: string | null): Treatment => ({
      excluded,
      ignoredRoot,
      gitIgnoredRoot,
      isDependency,
    });

    if (byExclude !== null) return treated(byExclude, gitIgnoredRoot);
    if (!isInIndex && this.#sentByDecision.has(path, false)) return { ...SOURCE, gitIgnoredRoot };
    if (!isInIndex && FINDER_FILE.test(path)) return treated('cache', gitIgnoredRoot);
    if (isIncluded || (scope.isSentByDecision && !isLeftOut)) return treated(null, null);

    const excluded =
      scope.excluded ??
      (isDependency ? 'dependency' : this.#whyExcludedByRules(scope, path, matches));
    const isOutput = mayBeOutput(excluded) && !this.#outputs.isEmpty && this.#outputs.matches(path);
    if (isOutput) return treated(null, gitIgnoredRoot ?? path);
    if (isRemadeByTools(excluded)) return treated(excluded, gitIgnoredRoot ?? path);
    return treated(excluded, gitIgnoredRoot);
  }

  #isMadeByInstall(path: string, isLink: boolean, matches: Matches): boolean {
    if (matches.isInIndex || matches.isIncluded) return false;
    const isApart = matches.gitIgnoredRoot !== null || matches.isLeftOut;
    return (isApart && isInstalledFile(path)) || (isLink && this.#leadsToDependencies(path));
  }

  /** Classifies a folder by its path and, once its names have been read, by what they show. */
  folder(scope: Scope, path: string, kind: KindByContents = 'ordinary'): FolderTreatment {
    if (scope.isAboveParts) return this.#leadsToPart(path) ? SOURCE_FOLDER : OUTSIDE_OF_PARTS;

    const matches = this.#matchFolder(scope, path, kind);
    const { byExclude, isIncluded, isInIndex, isLeftOut } = matches;
    const isDependency = this.#holdsDependencies(scope, path, matches);
    const isSentByDecision = this.#isFolderSentByDecision(scope, path, matches);
    const isSource = isIncluded || isSentByDecision || (isInIndex && !isLeftOut);
    const isListedDependency = isDependency && !isSource && this.#listsFilesOf(path, matches);

    const isWanted = isSource || isListedDependency;
    const excluded =
      byExclude ??
      (isWanted ? null : this.#whyFolderIsExcluded(scope, path, matches, isDependency));
    const gitIgnoredRoot =
      matches.gitIgnoredRoot ?? (isListedDependency || isRemadeByTools(excluded) ? path : null);

    const listsDependencies = isListedDependency || scope.listsDependencies;
    const holdsSources = scope.repository !== null && gitIgnoredRoot === null;
    const mayInclude =
      (excluded === null && !listsDependencies) ||
      (scope.mayInclude && this.#mayIncludeBelow(path, holdsSources));
    const isEntered =
      byExclude === null &&
      (excluded === null || mayInclude || this.#hasExceptionsBelow(scope, path, matches, excluded));

    return {
      excluded,
      ignoredRoot: isSource ? null : gitIgnoredRoot,
      gitIgnoredRoot,
      isDependency,
      isEntered,
      mayInclude,
      isSentByDecision,
      listsDependencies,
      overrulesIgnoreFile: isSentByDecision && isLeftOut,
    };
  }

  #leadsToPart(path: string): boolean {
    return (
      path === '' || this.rules.parts.some(({ folder }) => `${folder}/`.startsWith(`${path}/`))
    );
  }

  #matchFolder(scope: Scope, path: string, kind: KindByContents): FolderMatches {
    const isInIndex = isTracked(scope, path, true);
    const rootByContents = kind === 'all ignored' ? path : null;
    const byMarker = kind === 'cache' || kind === 'dependency' ? kind : null;
    const byExclude = this.#matchExclude(scope, path, true);
    const isIncluded = byExclude === null && this.#isIncluded(scope, path, true);
    const isInIgnoreFile = leavesOut(scope.meshworkignore, scope, path, true);
    return {
      isFolder: true,
      isInIndex,
      gitIgnoredRoot: isInIndex ? null : (gitIgnoredRootOf(scope, path, true) ?? rootByContents),
      byExclude,
      isIncluded,
      isLeftOut: !isIncluded && (byMarker !== null || isInIgnoreFile),
      isInIgnoreFile,
      byMarker,
    };
  }

  #holdsDependencies(scope: Scope, folder: string, matches: Matches): boolean {
    if (!isSetApart(scope, matches) || !isAmongSources(scope) || matches.isIncluded) return false;
    return isDependencyFolder(folder) || this.#hasLockBeside(folder);
  }

  #isFolderSentByDecision(scope: Scope, folder: string, matches: Matches): boolean {
    const hasOwnDecision =
      isSetApart(scope, matches) && !scope.isInDependency && this.#sentByDecision.has(folder, true);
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
    if (matches.byMarker !== null) return matches.byMarker;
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
    byPath: FolderTreatment,
    contents = NO_CONTENTS,
    previous: Scope | null = null,
  ): { readonly treatment: FolderTreatment; readonly inner: Scope } {
    const part = scope.isAboveParts ? this.kindOfPart(path) : undefined;
    if (scope.isAboveParts && part === undefined) return { treatment: byPath, inner: scope };

    // Ignore files within packages don't count.
    const extended = byPath.listsDependencies
      ? scope
      : withIgnoreFiles(scope, path, contents, part === 'plain', previous);

    const dependsOnContents = part === undefined && byPath.gitIgnoredRoot === null;
    const kind = dependsOnContents
      ? kindByContents(this.#root, extended, path, contents)
      : 'ordinary';
    let treatment = kind === 'ordinary' ? byPath : this.folder(scope, path, kind);
    if (contents.whyUnlistable !== null)
      treatment = { ...treatment, excluded: contents.whyUnlistable };

    const inner = scopeWithin(extended, path, treatment, contents.repository !== null);
    const reused = [scope, previous].find((known) => isShallowEqual(known, inner));
    return { treatment, inner: reused ?? inner };
  }

  /**
   * Finds the scope in any folder, even a missing one.
   * @param known the scopes of folders with rules of their own
   */
  scopeFinder(known: ReadonlyMap<string, Scope>): (folder: string) => Scope {
    const found = new Map<string, Scope>();
    const find = (folder: string): Scope => {
      let scope = known.get(folder) ?? found.get(folder);
      if (scope !== undefined) return scope;
      const above = folder === '' ? this.outermost : find(folderOf(folder));
      scope = this.enter(above, folder, this.folder(above, folder)).inner;
      found.set(folder, scope);
      return scope;
    };
    return find;
  }

  #listsFilesOf(dependencies: string, { isInIgnoreFile }: FolderMatches): boolean {
    if (isInIgnoreFile || isBuildFolder(dependencies)) return false;
    return (
      !this.#installedByNode.has(dependencies) &&
      this.#listedDependencyNames?.includes(nameOf(dependencies)) !== false
    );
  }

  #matchExclude(scope: Scope, path: string, isFolder: boolean): ExclusionReason | null {
    if (!leavesOut(this.#exclude, scope, path, isFolder)) return null;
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

    // Before protocol 4, no cache travels.
    return this.rules.sendsCaches === true ? isSelfChecking(path) : isCacheName(path);
  }

  #isIncluded(scope: Scope, path: string, isFolder: boolean): boolean {
    return scope.mayInclude && this.#includes.some((patterns) => patterns.match(path, isFolder));
  }

  /**
   * Whether an include pattern may match below. In dependencies it must name their path; a bare
   * name finds sources.
   */
  #mayIncludeBelow(folder: string, holdsSources: boolean): boolean {
    return this.#includeLines.some((pattern) => {
      const isBareName = !pattern.replace(/\/$/, '').includes('/');
      if (holdsSources && isBareName) return true;

      const fromRoot = pattern.replace(/^\//, '');
      if (!fromRoot.includes('/')) return false;

      const beforeWildcard = fromRoot.slice(0, fromRoot.search(/[*?[\\]|$/));
      return (
        beforeWildcard.startsWith(`${folder}/`) ||
        (!isDependencyFolder(folder) && `${folder}/`.startsWith(beforeWildcard))
      );
    });
  }

  /**
   * Whether a link leads to dependencies outside of the project. Another node installs those
   * itself.
   */
  #leadsToDependencies(link: string): boolean {
    const end = isDependencyFolder(link) ? resolveLinks(`${this.#root}/${link}`) : null;
    return (
      end !== null && !end.startsWith(`${this.#root}/`) && lstatOrNull(end)?.isDirectory() === true
    );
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
const isSetApart = (scope: Scope, { gitIgnoredRoot, isLeftOut, byExclude }: Matches): boolean =>
  gitIgnoredRoot !== null || (scope.repository === null && (isLeftOut || byExclude !== null));

const isRemadeByTools = (excluded: ExclusionReason | null): boolean =>
  excluded === 'dependency' || excluded === 'cache';
const mayBeOutput = (excluded: ExclusionReason | null): boolean =>
  isRemadeByTools(excluded) || excluded === 'ignore_file';

/**
 * Whether the patterns exclude a path. In dependencies they must name that folder: `dist/` would
 * break packages.
 */
function leavesOut(
  patterns: Patterns | null,
  scope: Scope,
  path: string,
  isFolder: boolean,
): boolean {
  const { listsDependencies, gitIgnoredRoot } = scope;
  if (patterns?.match(path, isFolder) !== true) return false;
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
