import { folderOf, nameOf } from '../../../wire/tree-path.ts';
import type { IgnoreRules } from '../../../wire/workspace.ts';
import { matchesPath, pathPattern, type PathPattern } from './path-pattern.ts';

/** The part of a pattern before its first wildcard. Git compares it as plain text. */
const LITERAL = /^[^\\*?[]*/;
/** The last characters of a pattern that stand for themselves. Most names are told from it by these. */
const PLAIN_END = /[\w.-]*$/;
const PLAIN_END_CHARS_MAX = 16;

/**
 * Tells which files of a tree are ignored, as `git check-ignore --no-index` does. Paths are bytes, see TreePath.
 * The package `ignore` would take five times as long, and never end for hostile patterns: it uses regular expressions.
 */
export class IgnoreMatcher {
  readonly #project = new RuleStack('');
  /** Deepest first. A repository within another follows only its own rules. */
  #repositories: RuleStack[] = [];

  /** @param isGit true if .gitignore files count @param rules what counts besides those files */
  constructor(isGit: boolean, rules: IgnoreRules) {
    if (isGit) this.#repositories.push(new RuleStack(''));
    for (const { folder, text, source } of rules) {
      if (source === 'project') this.#project.addRules(folder, text);
      else this.#learnRepository(folder, text);
    }
  }

  /** Adds a .gitignore file that was found on the way. Call it before asking about anything in that folder. */
  learnGitignore(folder: string, text: string): void {
    this.#repositories.find(({ top }) => folder === top || isBelow(folder, top))?.addRules(folder, text);
  }

  learnProjectRules(folder: string, text: string): void {
    this.#project.addRules(folder, text);
  }

  /** True if git's rules or the project's own ignore the path or a folder above it. @param path relative to the root */
  isIgnored(path: string, isFolder: boolean): boolean {
    if (this.#project.isIgnored(path, isFolder)) return true;
    return this.#repositories.find(({ top }) => isBelow(path, top))?.isIgnored(path, isFolder) === true;
  }

  /** True if the project's own rules leave the path out: .meshworkignore, options, defaults. */
  isLeftOut(path: string, isFolder: boolean): boolean {
    return this.#project.isIgnored(path, isFolder);
  }

  #learnRepository(top: string, excludes: string): void {
    const known = this.#repositories.find((one) => one.top === top);
    const repository = known ?? new RuleStack(top);
    repository.addRules(top, excludes);
    if (known !== undefined) return;
    this.#repositories = [...this.#repositories, repository].toSorted((a, b) => b.top.length - a.top.length);
  }
}

const isBelow = (path: string, top: string): boolean => top === '' || path.startsWith(`${top}/`);

interface FolderRules {
  readonly isIgnored: boolean;
  readonly rules: readonly RuleFile[];
}

/** The ignore files of one repository, or the project's own. Deeper rules win, but not within an ignored folder. */
class RuleStack {
  readonly top: string;
  readonly #files = new Map<string, RuleFile>();
  readonly #known = new Map<string, FolderRules>();

  constructor(top: string) {
    this.top = top;
  }

  /** Rules added later for the same folder win. The order of folders does not matter. */
  addRules(folder: string, text: string): void {
    const file = this.#files.get(folder) ?? new RuleFile(folder);
    file.add(text);
    this.#files.set(folder, file);
    this.#known.clear();
  }

  isIgnored(path: string, isFolder: boolean): boolean {
    if (this.#files.size === 0) return false;
    const { isIgnored, rules } = this.#rulesAppliedIn(folderOf(path));
    return isIgnored || isIgnoredBy(rules, path, isFolder);
  }

  #rulesAppliedIn(folder: string): FolderRules {
    const known = this.#known.get(folder);
    if (known !== undefined) return known;
    const above = folder === this.top ? { isIgnored: false, rules: [] } : this.#rulesAppliedIn(folderOf(folder));
    const own = this.#files.get(folder);
    const found = {
      isIgnored: above.isIgnored || (folder !== this.top && isIgnoredBy(above.rules, folder, true)),
      rules: own === undefined ? above.rules : [own, ...above.rules],
    };
    this.#known.set(folder, found);
    return found;
  }
}

/** The first file with a matching rule decides. `files` are ordered from the deepest folder up. */
function isIgnoredBy(files: readonly RuleFile[], path: string, isFolder: boolean): boolean {
  for (const file of files) {
    const rule = file.lastMatch(path, isFolder);
    if (rule !== undefined) return !rule.isNegative;
  }
  return false;
}

interface Rule {
  readonly order: number;
  readonly isNegative: boolean;
}
interface PatternRule {
  readonly rule: Rule;
  readonly foldersOnly: boolean;
  /** True if the pattern is compared with the whole path below the file's folder, false if only with the last name. */
  readonly isTied: boolean;
  readonly start: string;
  readonly end: string;
  readonly patterns: readonly PathPattern[];
}

/** The rules of one ignore file. Asked about paths from the root of the tree, not from the file's folder. */
class RuleFile {
  readonly #folder: string;
  /** Rules without wildcards, which are most, by the name that they match, or by `/` and the path. */
  readonly #literal = new Map<string, Rule>();
  readonly #literalFolders = new Map<string, Rule>();
  readonly #patterns: PatternRule[] = [];
  #count = 0;
  #hasTied = false;

  constructor(folder: string) {
    this.#folder = folder;
  }

  add(text: string): void {
    for (const line of patternLines(text)) this.#addLine(line);
  }

  #addLine(line: string): void {
    const isNegative = line.startsWith('!');
    const foldersOnly = line.endsWith('/');
    let text = line.slice(isNegative ? 1 : 0, foldersOnly ? -1 : undefined);
    const rule = { order: this.#count++, isNegative };
    // gitignore(5): with a slash anywhere but at the end, a pattern is relative to the file's folder.
    const isTied = text.includes('/');
    if (text.startsWith('/')) text = text.slice(1);
    const start = LITERAL.exec(text)?.[0] ?? '';
    if (start === text) {
      this.#hasTied ||= isTied;
      (foldersOnly ? this.#literalFolders : this.#literal).set(isTied ? `/${text}` : text, rule);
      return;
    }
    const end = PLAIN_END.exec(text.slice(-PLAIN_END_CHARS_MAX))?.[0] ?? '';
    const patterns = (isTied ? gitPatterns(text, start) : [text]).map(pathPattern);
    if (patterns.every(({ isWhole }) => isWhole))
      this.#patterns.push({ rule, foldersOnly, isTied, start, end, patterns });
  }

  lastMatch(path: string, isFolder: boolean): Rule | undefined {
    const below = this.#folder === '' ? path : path.slice(this.#folder.length + 1);
    const name = nameOf(below);
    let last = lastOf(this.#literal.get(name), this.#hasTied ? this.#literal.get(`/${below}`) : undefined);
    if (isFolder) last = lastOf(last, lastOf(this.#literalFolders.get(name), this.#literalFolders.get(`/${below}`)));
    const lastName = [name];
    let names: readonly string[] | undefined;
    for (let index = this.#patterns.length - 1; index >= 0; index--) {
      const one = this.#patterns[index];
      if (one === undefined || one.rule.order < (last?.order ?? 0)) break;
      if (
        (one.foldersOnly && !isFolder) ||
        !name.endsWith(one.end) ||
        !(one.isTied ? below : name).startsWith(one.start)
      )
        continue;
      const subject = one.isTied ? (names ??= below.split('/')) : lastName;
      for (const { parts } of one.patterns) if (matchesPath(parts, subject, true)) return one.rule;
    }
    return last;
  }
}

const lastOf = (one: Rule | undefined, other: Rule | undefined): Rule | undefined =>
  one === undefined || (other !== undefined && other.order > one.order) ? other : one;

// In git, `a**/b` also matches `ab`, so this returns `ab` and `a*/**/b` for it, and other patterns as they are.
function gitPatterns(text: string, textBeforeWildcard: string): readonly string[] {
  const rest = text.slice(textBeforeWildcard.length);
  const stars = textBeforeWildcard === '' || textBeforeWildcard.endsWith('/') ? null : /^\*\*+(?=\/|$)/.exec(rest);
  if (stars === null) return [text];
  const after = rest.slice(stars[0].length);
  return [`${textBeforeWildcard}${after === '' ? '*' : after.slice(1)}`, `${textBeforeWildcard}*/**${after}`];
}

/** The patterns of an ignore file as git reads them: no comments, empty lines, CR or unescaped trailing spaces. */
export function patternLines(text: string): string[] {
  return text
    .replace(/^\xef\xbb\xbf/, '')
    .split('\n')
    .filter((line) => !line.startsWith('#'))
    .map((line) => withoutUnescapedTrailingSpaces(line.endsWith('\r') ? line.slice(0, -1) : line))
    .filter((line) => line !== '');
}

function withoutUnescapedTrailingSpaces(line: string): string {
  let end = 0;
  for (let at = 0; at < line.length; at++) {
    if (line.charAt(at) === '\\') at += 1;
    else if (line.charAt(at) === ' ') continue;
    end = at + 1;
  }
  return line.slice(0, end);
}
