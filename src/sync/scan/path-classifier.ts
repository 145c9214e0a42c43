// Gives each path one of three verdicts: a source (`src/a.c`), ignored by git but listed
// (`build/a.o`, whose `top` is `build`), or excluded with a reason (a cache, or a match of
// `.meshworkignore`). A `Scope` has the rules of one folder; `enter` makes the scope of a
// subfolder. The "parts" of a project are its root, or the folders that `--sync` joins.
// Dependencies are "installed" if their files are listed, and "prepared" if the node installs them
// itself. Among the rules, `asIs` is `[ship] ignored`, which sends ignored files as sources. For a
// node of another platform, it is `ofThisPlatform` and keeps them here. `sent` has the paths that
// the user decided to send, and `typedExclude` is `--exclude`. Without `sendsCaches`, as before
// protocol 4, no cache travels.
import { isUtf8, normalisedText } from '../../util/index.ts';
import {
  excludesBeside,
  isBuildFolder,
  isDependencyFolder,
  isInstalledFile,
  MADE_FOLDER_MARKS,
  PLAIN_EXCLUDES,
  PLAIN_IGNORED,
  RECIPES,
  identifyingLockfiles,
} from '../rules/dependency-recipes.ts';
import { isMachineSpecific } from '../rules/sent-dependencies.ts';
import { isCacheName, isSelfChecking } from '../rules/tool-caches.ts';
import type { ExclusionReason } from '../../protocol/sync/file-entry.ts';
import { childPath, folderOf, nameOf, shownPath } from '../../protocol/sync/tree-path.ts';
import type { TreeRules } from '../../protocol/sync/tree-rules.ts';
import { lstatOrNull, resolveLinks } from '../files/byte-files.ts';
import { Patterns } from '../patterns/ignore-matcher.ts';
import { OutputGlobs } from '../patterns/output-globs.ts';
import { isShallowEqual } from './snapshot-map.ts';
import { isTracked, PathSet, type Repository, type Scope, tracksBelow } from './path-set.ts';

export const IGNORE_FILE = '.meshworkignore';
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
const LOCKS_WITH_EXCLUDES = [...new Set(RECIPES.flatMap(({ locks }) => locks))].filter(
  excludesBeside,
);
const NO_RULES: OwnRules = {
  names: [],
  gitignore: '',
  meshworkignore: '',
  repository: null,
  fault: null,
};

export interface Verdict {
  readonly excluded: ExclusionReason | null;
  /**
   * The topmost ignored folder above the path, or the path itself if only that is ignored. Null for
   * a source.
   */
  readonly top: string | null;
  /**
   * This is like `top`, but it is also set for what travels as a source although git ignores it.
   */
  readonly ignored: string | null;
  /** The path holds dependencies, which a node installs itself if they are not sent. */
  readonly isDependency: boolean;
}

export interface FolderVerdict extends Verdict {
  /** Something in the folder may be listed, even if the folder is `excluded`. */
  readonly isEntered: boolean;
  /**
   * Include patterns may match in it; the user decided to send it; it is or lies in listed
   * dependencies.
   */
  readonly mayInclude: boolean;
  readonly isSent: boolean;
  readonly isInstalled: boolean;
  /** A decision to send the folder overrules the ignore file that leaves it out. */
  readonly overrules: boolean;
}

/** The contents of a folder that affect the rules within it. */
export interface OwnRules {
  readonly names: readonly string[];
  readonly gitignore: string;
  readonly meshworkignore: string;
  readonly repository: Repository | null;
  /** Why this ignored folder is left out as a whole; null if it can be listed. */
  readonly fault: ExclusionReason | null;
}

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

const SOURCE: Verdict = { excluded: null, top: null, ignored: null, isDependency: false };
const ENTERED: FolderVerdict = {
  ...SOURCE,
  isEntered: true,
  mayInclude: true,
  isSent: false,
  isInstalled: false,
  overrules: false,
};
const NO_PART: FolderVerdict = { ...ENTERED, excluded: 'ignore_file', isEntered: false };

export const patternsOf = (lines: readonly string[]): Patterns | null =>
  lines.length === 0 ? null : new Patterns().add('', lines.join('\n'));

/**
 * Classifies paths as sources, ignored or left out, alike on both endpoints. Excluding options win
 * over all; then come the user's decisions, including options, `.meshworkignore`, git's index, and
 * git's ignore files.
 */
export class PathClassifier {
  /** The initial scope, outside the root folder, in which no ignore file applies yet. */
  readonly outermost: Scope = {
    request: Symbol('request'),
    isAboveParts: true,
    repository: null,
    outer: null,
    gitignore: null,
    meshworkignore: null,
    unclear: null,
    ignored: null,
    excluded: null,
    mayInclude: true,
    isSent: false,
    isInDependency: false,
    isInstalled: false,
  };
  readonly rules: ClassifierRules;
  readonly #root: string;
  readonly #exclude: Patterns | null;
  readonly #typedExclude: Patterns | null;
  readonly #ofThisPlatform: Patterns | null;
  readonly #includes: readonly Patterns[];
  readonly #sent: PathSet;
  readonly #outputs: OutputGlobs;
  readonly #prepared: ReadonlySet<string>;
  /**
   * The names of the dependency folders whose files are listed. Null, as at the origin, means all
   * of them.
   */
  readonly #installed: readonly string[] | null;

  /** @param asked is given for a tree on an executor, and absent for the user's own folder */
  constructor(root: string, rules: ClassifierRules, asked?: TreeScanOptions) {
    this.rules = rules;
    this.#root = root;
    this.#exclude = patternsOf(rules.exclude);
    this.#typedExclude = patternsOf(rules.typedExclude);
    this.#ofThisPlatform = patternsOf(rules.ofThisPlatform ?? []);
    this.#includes = [patternsOf(rules.include), patternsOf(rules.asIs)].filter(
      (patterns) => patterns !== null,
    );
    this.#sent = new PathSet(rules.sent);
    this.#outputs = new OutputGlobs(asked?.outputs ?? []);
    this.#prepared = new Set(asked?.prepared);
    this.#installed = asked === undefined ? null : (asked.installed ?? []);
  }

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
    if (this.#whyExcluded(scope, dotGit, true) !== null) return true;
    return (
      scope.meshworkignore?.match(dotGit, true) === true && !this.#isIncluded(scope, dotGit, true)
    );
  }

  /** Classifies anything but a folder. */
  file(scope: Scope, path: string, isLink: boolean): Verdict {
    if (scope.isAboveParts) return NO_PART;
    const tracked = isTracked(scope, path, false);
    const ignored = tracked ? null : ignoredRoot(scope, path, false);
    const byExclude = this.#whyExcluded(scope, path, false);
    const isIncluded = this.#isIncluded(scope, path, false);
    const isLeftOut = !isIncluded && leavesOut(scope.meshworkignore, scope, path, false);
    const isJunk = !tracked && FINDER_FILE.test(path);
    // Nearly all files end here, without a new object.
    const isOrdinary =
      ignored === null &&
      scope.excluded === null &&
      !isLink &&
      !isJunk &&
      !this.#prepared.has(path);
    if ((tracked || isOrdinary) && byExclude === null && !isLeftOut) return SOURCE;
    const isMade = (ignored !== null || isLeftOut) && isInstalledFile(path);
    const isMadeThere =
      !tracked && !isIncluded && (isMade || (isLink && this.#leadsToDependencies(path)));
    const isDependency = isMadeThere && scope.ignored === null && scope.excluded === null;
    const verdict = (excluded: ExclusionReason | null, top = ignored): Verdict => ({
      excluded,
      top,
      ignored,
      isDependency,
    });
    if (byExclude !== null) return verdict(byExclude);
    if (!tracked && this.#sent.has(path, false)) return { ...SOURCE, ignored };
    if (isJunk) return verdict('cache');
    if (isIncluded || (scope.isSent && !isLeftOut)) return verdict(null, null);
    const excluded =
      scope.excluded ??
      this.#whyExcludedByRules(scope, path, false, isDependency, ignored !== null, isLeftOut);
    const isOutput = mayBeOutput(excluded) && !this.#outputs.isEmpty && this.#outputs.matches(path);
    return isOutput || isRemade(excluded)
      ? verdict(isOutput ? null : excluded, ignored ?? path)
      : verdict(excluded);
  }

  /**
   * Classifies a folder by its path and, once it has been listed, by what `#byContents` found in
   * it.
   */
  folder(
    scope: Scope,
    path: string,
    shown: 'ignored' | ExclusionReason | null = null,
  ): FolderVerdict {
    if (scope.isAboveParts) {
      return path === '' ||
        this.rules.parts.some(({ folder }) => `${folder}/`.startsWith(`${path}/`))
        ? ENTERED
        : NO_PART;
    }
    const isSubmodule = isTracked(scope, path, true);
    const byGit = isSubmodule
      ? null
      : (ignoredRoot(scope, path, true) ?? (shown === 'ignored' ? path : null));
    const marked = shown === 'ignored' ? null : shown;
    const byExclude = this.#whyExcluded(scope, path, true);
    const isIncluded = byExclude === null && this.#isIncluded(scope, path, true);
    const isNamed = leavesOut(scope.meshworkignore, scope, path, true);
    const isLeftOut = !isIncluded && (marked !== null || isNamed);
    // Only a folder that git or the project's rules set apart from the sources can hold
    // dependencies, or be decided on.
    const isApart =
      byGit !== null || (scope.repository === null && (isLeftOut || byExclude !== null));
    const isTopmost = scope.ignored === null && scope.excluded === null;
    const isDependency =
      isApart &&
      isTopmost &&
      !isIncluded &&
      (isDependencyFolder(path) || this.#hasLockBeside(path));
    const isDecided = isApart && !scope.isInDependency && this.#sent.has(path, true);
    const isSent = (isDecided || (scope.isSent && !isLeftOut)) && !isDependencyFolder(path);
    const isSource = isIncluded || isSent || (isSubmodule && !isLeftOut);
    const isMadeThere = isDependency && (isLeftOut || !isBuildFolder(path));
    const isListed =
      isDependency && !isSource && !isNamed && !isBuildFolder(path) && this.#listsFilesOf(path);
    const whyExcludedByRules = (): ExclusionReason | null =>
      this.#whyExcludedByRules(scope, path, true, isMadeThere, byGit !== null, isLeftOut);
    const excluded =
      byExclude ??
      (isSource || isListed ? null : (scope.excluded ?? marked ?? whyExcludedByRules()));
    const ignored = byGit ?? (isListed || isRemade(excluded) ? path : null);
    const isInstalled = isListed || scope.isInstalled;
    const mayInclude =
      (excluded === null && !isInstalled) ||
      (scope.mayInclude &&
        this.#mayIncludeBelow(path, scope.repository !== null && ignored === null));
    const hasExceptions = (): boolean =>
      this.#sent.hasBelow(path) ||
      (!isLeftOut && tracksBelow(scope, path)) ||
      (mayBeOutput(excluded) && this.#outputs.mayMatchBelow(path));
    const isEntered = byExclude === null && (excluded === null || mayInclude || hasExceptions());
    const top = isSource ? null : ignored;
    const overrules = isSent && isLeftOut;
    return {
      excluded,
      top,
      ignored,
      isDependency,
      isEntered,
      mayInclude,
      isSent,
      isInstalled,
      overrules,
    };
  }

  /**
   * Reclassifies a folder by its contents, and makes its inner scope.
   * @param before its scope in the last scan
   */
  enter(
    scope: Scope,
    path: string,
    first: FolderVerdict,
    own = NO_RULES,
    before: Scope | null = null,
  ): { readonly verdict: FolderVerdict; readonly inner: Scope } {
    const part = scope.isAboveParts ? this.kindOfPart(path) : undefined;
    if (scope.isAboveParts && part === undefined) return { verdict: first, inner: scope };
    // Ignore files within packages don't count.
    const ruled = first.isInstalled ? scope : withRules(scope, path, own, part === 'plain', before);
    const shown =
      part === undefined && first.ignored === null ? this.#byContents(ruled, path, own) : null;
    const classified = shown === null ? first : this.folder(scope, path, shown);
    const verdict = own.fault === null ? classified : { ...classified, excluded: own.fault };
    const inner: Scope = {
      ...ruled,
      meshworkignore: verdict.overrules ? null : ruled.meshworkignore,
      ignored: own.repository === null ? verdict.ignored : null,
      excluded: verdict.excluded,
      mayInclude: verdict.mayInclude,
      isSent: verdict.isSent,
      isInDependency:
        scope.isInDependency || (verdict.ignored !== null && isDependencyFolder(path)),
      isInstalled: verdict.isInstalled && verdict.excluded === null,
    };
    return { verdict, inner: [scope, before].find((one) => isShallowEqual(one, inner)) ?? inner };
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

  /**
   * Detects from a folder's contents that git ignores all of it, or that a tool's marker file lies
   * in it.
   */
  #byContents(
    inner: Scope,
    path: string,
    { names, gitignore, repository }: OwnRules,
  ): 'ignored' | ExclusionReason | null {
    if (inner.repository === null) {
      const mark = MADE_FOLDER_MARKS.find((name) => names.includes(name));
      return mark === undefined
        ? null
        : mark === 'CACHEDIR.TAG' && !isDependencyFolder(path)
          ? 'cache'
          : 'dependency';
    }
    if (
      repository !== null ||
      names.length === 0 ||
      (gitignore === '' && !isDependencyFolder(path))
    )
      return null;
    for (const name of names) {
      const child = childPath(path, name);
      if (isTracked(inner, child, false) || ignoredRoot(inner, child, true) === null) return null;
      if (
        ignoredRoot(inner, child, false) === null &&
        lstatOrNull(`${this.#root}/${child}`)?.isDirectory() !== true
      )
        return null;
    }
    return tracksBelow(inner, path) ? null : 'ignored';
  }

  #listsFilesOf(dependencies: string): boolean {
    return (
      !this.#prepared.has(dependencies) && this.#installed?.includes(nameOf(dependencies)) !== false
    );
  }

  #whyExcluded(scope: Scope, path: string, isFolder: boolean): ExclusionReason | null {
    if (!leavesOut(this.#exclude, scope, path, isFolder)) return null;
    return this.#typedExclude?.match(path, isFolder) === true ? 'option' : 'ignore_file';
  }

  #whyExcludedByRules(
    scope: Scope,
    path: string,
    isFolder: boolean,
    isDependency: boolean,
    isIgnored: boolean,
    isLeftOut: boolean,
  ): ExclusionReason | null {
    if (isDependency || this.#prepared.has(path)) return 'dependency';
    if (nameOf(path) === PNPM_STORE || (scope.isInstalled && isMachineSpecific(path)))
      return 'cache';
    // Tools keep their caches at the top of dependencies. Further down, such a name is part of a
    // package.
    const mayBeCache =
      !scope.isInstalled || folderOf(path) === scope.ignored || path.endsWith('/__pycache__');
    const isCache = this.rules.sendsCaches === true ? isSelfChecking : isCacheName;
    if ((isIgnored || isLeftOut) && mayBeCache && isCache(path)) return 'cache';
    if (isIgnored && this.#ofThisPlatform?.match(path, isFolder) === true) return 'dependency';
    return isLeftOut ? 'ignore_file' : null;
  }

  #isIncluded(scope: Scope, path: string, isFolder: boolean): boolean {
    return scope.mayInclude && this.#includes.some((patterns) => patterns.match(path, isFolder));
  }

  /**
   * Whether an include pattern may match below. In dependencies it must name their path; a bare
   * name finds sources.
   */
  #mayIncludeBelow(folder: string, holdsSources: boolean): boolean {
    return [...this.rules.include, ...this.rules.asIs].some((pattern) => {
      const plain = pattern.replace(/^\//, '');
      if (holdsSources && !pattern.slice(0, -1).includes('/')) return true;
      if (!plain.includes('/')) return false;
      const literal = plain.slice(0, plain.search(/[*?[\\]|$/));
      return (
        literal.startsWith(`${folder}/`) ||
        (!isDependencyFolder(folder) && `${folder}/`.startsWith(literal))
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

const isRemade = (excluded: ExclusionReason | null): boolean =>
  excluded === 'dependency' || excluded === 'cache';
const mayBeOutput = (excluded: ExclusionReason | null): boolean =>
  isRemade(excluded) || excluded === 'ignore_file';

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
  const { isInstalled, ignored } = scope;
  if (patterns?.match(path, isFolder) !== true) return false;
  return (
    !isInstalled ||
    ignored === null ||
    !patterns.match(`${ignored}\0${path.slice(ignored.length)}`, isFolder)
  );
}

const ignoredRoot = (scope: Scope, path: string, isFolder: boolean): string | null =>
  scope.ignored ?? (scope.gitignore?.match(path, isFolder) === true ? path : null);

/**
 * Whether a tracked path must be sent in `TreeRules.tracked`, since the executor would not take it
 * for a source.
 */
export const mustListAsTracked = (scope: Scope, path: string, isFolder: boolean): boolean =>
  ignoredRoot(scope, path, isFolder) !== null || FINDER_FILE.test(path) || isDependencyFolder(path);

/** Adds a folder's ignore files to the scope around it. */
function withRules(
  scope: Scope,
  folder: string,
  own: OwnRules,
  isPlainTop: boolean,
  before: Scope | null,
): Scope {
  const repository = own.repository ?? scope.repository;
  const hasFiles = own.gitignore !== '' || own.meshworkignore !== '';
  const beside =
    repository === null ? LOCKS_WITH_EXCLUDES.filter((name) => own.names.includes(name)) : [];
  if (own.repository === null && !hasFiles && beside.length === 0 && !scope.isAboveParts)
    return scope;
  const text = normalisedText(own.meshworkignore);
  const takenBack = text.replaceAll(/^[^!\n].*\n?/gm, '');
  const ofGit =
    repository === null
      ? [isPlainTop ? PLAIN_IGNORED : '', takenBack]
      : [own.repository?.excludes ?? '', own.gitignore];
  const ofProject = [
    isPlainTop ? PLAIN_EXCLUDES : '',
    ...beside.map((name) => excludesBeside(name) ?? ''),
    text,
  ];
  const isUnclear = (line: string): boolean =>
    !line.startsWith('#') && (line.includes('\0') || !isUtf8(line));
  const line = text.split('\n').findIndex(isUnclear) + 1;
  const outerGitignore = own.repository === null ? scope.gitignore : null;
  return {
    ...scope,
    isAboveParts: false,
    repository,
    outer: own.repository === null ? scope.outer : scope,
    gitignore: Patterns.below(
      outerGitignore,
      folder,
      ofGit,
      before?.gitignore,
      repository?.foldsCase,
    ),
    meshworkignore: Patterns.below(scope.meshworkignore, folder, ofProject, before?.meshworkignore),
    unclear:
      line === 0
        ? scope.unclear
        : `${shownPath(childPath(folder, IGNORE_FILE))}, line ${line}, is not saved as UTF-8`,
  };
}
