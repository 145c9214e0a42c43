import type { OutReason } from '../../../wire/entry.ts';
import { foldedPath, folderOf } from '../../../wire/tree-path.ts';
import type { IgnoreRules } from '../../../wire/workspace.ts';
import { IgnoreMatcher } from '../patterns/ignore-matcher.ts';

const asItIs = (text: string): string => text;
const inSmallLetters = (text: string): string => text.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase());

/** The ignore files that hold in a folder: its own and those above it. */
export class Patterns {
  readonly #above: Patterns | null;
  readonly #own: string;
  readonly #files: IgnoreRules;
  readonly #fold: (text: string) => string;
  readonly #matcher: IgnoreMatcher;

  /** @param texts later ones win */
  constructor(above: Patterns | null, folder: string, texts: readonly string[], foldsCase = false) {
    const fold = foldsCase ? inSmallLetters : asItIs;
    const own = texts.map((text) => ({ folder: fold(folder), text: fold(text), source: 'project' as const }));
    this.#above = above;
    this.#own = [folder, ...texts].join('\0');
    this.#fold = fold;
    this.#files = above === null ? own : [...above.#files, ...own];
    this.#matcher = new IgnoreMatcher(false, this.#files);
  }

  /** Like the constructor, but returns `above` if the texts are empty, and `before` if that says the same. */
  static below(
    above: Patterns | null,
    { folder, texts, foldsCase }: { folder: string; texts: readonly string[]; foldsCase: boolean },
    before: Patterns | null,
  ): Patterns | null {
    if (texts.every((text) => text === '')) return above;
    const isSame = before !== null && before.#above === above && before.#own === [folder, ...texts].join('\0');
    return isSame && (before.#fold !== asItIs) === foldsCase ? before : new Patterns(above, folder, texts, foldsCase);
  }

  /** Also true for all that lies in a folder that matches. */
  match(path: string, isFolder: boolean): boolean {
    return this.#matcher.isIgnored(this.#fold(path), isFolder);
  }
}

/** Paths of files, and of folders with a slash at their end. */
export class PathSet {
  readonly paths: readonly string[];
  readonly #fold: (text: string) => string;
  readonly #set: ReadonlySet<string>;
  #folders: Set<string> | null = null;

  constructor(paths: readonly string[], foldsNames = false) {
    this.paths = paths;
    this.#fold = foldsNames ? foldedPath : asItIs;
    this.#set = new Set(foldsNames ? paths.map(foldedPath) : paths);
  }

  has(path: string, isFolder: boolean): boolean {
    return this.#set.size > 0 && this.#set.has(this.#fold(isFolder ? `${path}/` : path));
  }

  hasBelow(folder: string): boolean {
    if (this.#folders === null) {
      this.#folders = new Set();
      for (const path of this.#set)
        for (let at = folderOf(path); at !== '' && !this.#folders.has(at); at = folderOf(at)) this.#folders.add(at);
    }
    return this.#folders.has(this.#fold(folder));
  }
}

/** A folder at which the rules of git begin anew. It is the same object as long as nothing of it changes. */
export interface Repository {
  readonly folder: string;
  /** Patterns that hold besides the .gitignore files, which win over them. */
  readonly excludes: string;
  readonly foldsCase: boolean;
  /** Paths from the project's root. */
  readonly tracked: PathSet;
  /** It has a `.git` of a form that can travel. */
  readonly isCarried: boolean;
  readonly notices: readonly string[];
  readonly standing: readonly string[];
}

/** All that decides about the names in one folder. While it is the same object, they need not be judged again. */
export interface Scope {
  /** Stands for the options and settings under which the scope was made. */
  readonly request: symbol;
  /** The folder only leads to the parts of the project. */
  readonly isAboveParts: boolean;
  /** The nearest repository, and what is known in the folder at whose top it begins. */
  readonly repository: Repository | null;
  readonly outer: Scope | null;
  readonly gitignore: Patterns | null;
  readonly meshworkignore: Patterns | null;
  /** Says which `.meshworkignore` at or above the folder can't be understood. */
  readonly unclear: string | null;
  /** The topmost ignored folder at or above this one. */
  readonly ignored: string | null;
  /** Why all in the folder is out, except what is tracked, included, sent by a decision or an output. */
  readonly out: OutReason | null;
  readonly mayInclude: boolean;
  /** The user decided to send this ignored folder, or one above it. */
  readonly isSent: boolean;
  readonly isInDependency: boolean;
}

export function isTracked(scope: Scope | null, path: string, isFolder: boolean): boolean {
  return (
    scope?.repository?.tracked.has(path, isFolder) === true ||
    (scope !== null && isTracked(scope.outer, path, isFolder))
  );
}

export function tracksBelow(scope: Scope | null, folder: string): boolean {
  return scope?.repository?.tracked.hasBelow(folder) === true || (scope !== null && tracksBelow(scope.outer, folder));
}
