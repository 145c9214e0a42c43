// Matches paths against ignore files, by the rules of gitignore(5).
import { folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { matchesPath, pathPattern, type PathPattern } from '../../util/index.ts';

/** The text of a pattern before its first wildcard. Git compares it as plain text. */
const LITERAL_START = /^[^\\*?[]*/;
/** The literal end of a pattern. Comparing it rules out most names quickly. */
const LITERAL_END = /[\w.-]*$/;
const LITERAL_END_CHARS_MAX = 16;
const BYTE_ORDER_MARK = /^\xef\xbb\xbf/;

interface FolderRules {
  readonly isIgnored: boolean;
  /** The ignore files that apply in the folder, the one with the highest precedence first. */
  readonly files: readonly RuleFile[];
}

/**
 * Ignore files of one kind, which match paths as `git check-ignore --no-index` does: deeper rules
 * win, but not within an ignored folder. Paths are bytes, from the project's root. The package
 * `ignore` would take five times as long, and never end for hostile patterns: it uses regular
 * expressions.
 */
export class Patterns {
  #foldsCase = false;
  #filesByFolder = new Map<string, readonly RuleFile[]>();
  readonly #rulesByFolder = new Map<string, FolderRules>();
  /** What `below` has made these patterns of, so that it can tell whether they are current. */
  #madeOf: { readonly above: Patterns | null; readonly own: string } | null = null;

  /**
   * Combines the rules of `above` with a folder's own ignore files (`texts`), which take
   * precedence. So that callers can compare by identity, it returns `above` if the texts are empty,
   * and the earlier result `before` if nothing changed.
   * @param foldsCase git's core.ignoreCase
   */
  static below(
    above: Patterns | null,
    folder: string,
    texts: readonly string[],
    before: Patterns | null = null,
    foldsCase = false,
  ): Patterns | null {
    if (texts.every((text) => text === '')) return above;

    const own = [folder, foldsCase, ...texts].join('\0');
    if (before !== null && before.#madeOf?.above === above && before.#madeOf.own === own)
      return before;

    const patterns = new Patterns();
    patterns.#madeOf = { above, own };
    patterns.#foldsCase = foldsCase;
    if (above !== null) patterns.#filesByFolder = new Map(above.#filesByFolder);
    for (const text of texts) if (text !== '') patterns.add(folder, text);
    return patterns;
  }

  /** Rules that are added later for the same folder win. The order of folders does not matter. */
  add(folder: string, text: string): this {
    const key = this.#fold(folder);
    const earlier = this.#filesByFolder.get(key) ?? [];
    this.#filesByFolder.set(key, [new RuleFile(key, this.#fold(text)), ...earlier]);
    this.#rulesByFolder.clear();
    return this;
  }

  /** Whether the rules match (ignore) the path, or any folder above it. */
  match(path: string, isFolder: boolean): boolean {
    const folded = this.#fold(path);
    const folder = folderOf(folded);
    const { isIgnored, files } = this.#rulesIn(folder);
    if (isIgnored) return true;

    const name = folder === '' ? folded : folded.slice(folder.length + 1);
    for (const file of files) {
      const rule = file.lastMatch(folded, name, isFolder);
      if (rule !== undefined) return !rule.isNegative;
    }
    return false;
  }

  #rulesIn(folder: string): FolderRules {
    const known = this.#rulesByFolder.get(folder);
    if (known !== undefined) return known;

    const above = folder === '' ? [] : this.#rulesIn(folderOf(folder)).files;
    const own = this.#filesByFolder.get(folder);
    const files = own === undefined ? above : [...own, ...above];
    const rules = { isIgnored: folder !== '' && this.match(folder, true), files };
    this.#rulesByFolder.set(folder, rules);
    return rules;
  }

  #fold(text: string): string {
    return this.#foldsCase ? text.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase()) : text;
  }
}

interface Rule {
  /** The rule's place in its file. Of the rules that match a path, the last one decides. */
  readonly order: number;
  /** The line begins with `!`. */
  readonly isNegative: boolean;
}

interface WildcardRule extends Rule {
  readonly foldersOnly: boolean;
  /**
   * True if the pattern is compared with the whole path below the file's folder, false if only with
   * the last name.
   */
  readonly isAnchored: boolean;
  readonly literalStart: string;
  readonly literalEnd: string;
  readonly patterns: readonly PathPattern[];
}

/**
 * The rules of one ignore file. It is asked about paths from the project's root, not from the
 * file's folder.
 */
class RuleFile {
  readonly #prefix: string;
  /**
   * Rules without wildcards, which are most, by the name that they match, or by a slash and the
   * path.
   */
  readonly #literal = new Map<string, Rule>();
  readonly #literalFolders = new Map<string, Rule>();
  /** The other rules, the last one first. */
  readonly #wildcardRules: WildcardRule[] = [];
  #hasAnchoredLiterals = false;

  constructor(folder: string, text: string) {
    this.#prefix = folder === '' ? '' : `${folder}/`;
    for (const [order, line] of patternLines(text).entries()) this.#addRule(line, order);
    this.#wildcardRules.reverse();
  }

  #addRule(line: string, order: number): void {
    const isNegative = line.startsWith('!');
    const foldersOnly = line.endsWith('/');
    const written = line.slice(isNegative ? 1 : 0, foldersOnly ? -1 : undefined);
    // gitignore(5): with a slash anywhere but at the end, a pattern is relative to the file's
    // folder.
    const isAnchored = written.includes('/');
    const text = written.replace(/^\//, '');

    const literalStart = LITERAL_START.exec(text)?.[0] ?? '';
    if (literalStart === text) {
      const literals = foldersOnly ? this.#literalFolders : this.#literal;
      literals.set(isAnchored ? `/${text}` : text, { order, isNegative });
      this.#hasAnchoredLiterals ||= isAnchored;
      return;
    }

    const literalEnd = LITERAL_END.exec(text.slice(-LITERAL_END_CHARS_MAX))?.[0] ?? '';
    const alternatives = isAnchored ? gitPatterns(text, literalStart) : [text];
    const patterns = alternatives.map((one) => pathPattern(one));
    if (!patterns.every(({ isWellFormed }) => isWellFormed)) return;
    const rule = { order, isNegative, foldersOnly, isAnchored, literalStart, literalEnd, patterns };
    this.#wildcardRules.push(rule);
  }

  /** The rule that decides about the path, if any. `name` is the path's last name. */
  lastMatch(path: string, name: string, isFolder: boolean): Rule | undefined {
    const below = path.slice(this.#prefix.length);
    let literal = this.#literalFor(name, isFolder);
    if (this.#hasAnchoredLiterals)
      literal = lastOf(literal, this.#literalFor(`/${below}`, isFolder));

    // The path is split only once a rule needs that.
    let namesBelow: readonly string[] | undefined;
    for (const rule of this.#wildcardRules) {
      const doesLiteralWin = rule.order < (literal?.order ?? 0);
      if (doesLiteralWin) break;
      if (rule.foldersOnly && !isFolder) continue;
      const subject = rule.isAnchored ? below : name;
      if (!name.endsWith(rule.literalEnd) || !subject.startsWith(rule.literalStart)) continue;

      const names = rule.isAnchored ? (namesBelow ??= below.split('/')) : [name];
      for (const pattern of rule.patterns) if (matchesPath(pattern, names)) return rule;
    }
    return literal;
  }

  #literalFor(key: string, isFolder: boolean): Rule | undefined {
    return lastOf(this.#literal.get(key), isFolder ? this.#literalFolders.get(key) : undefined);
  }
}

/**
 * Compares two texts of a folder's ignore file at a path below it. The result is negative if the
 * later text is looser there, and positive if it is stricter. Re-including a path with `!` is
 * looser than having no rule for it.
 */
export function ignoreChange(
  folder: string,
  before: string,
  after: string,
): (path: string, isFolder: boolean) => number {
  const old = new RuleFile(folder, before);
  const now = new RuleFile(folder, after);
  return (path, isFolder) => {
    const strictness = (file: RuleFile): number => {
      const rule = file.lastMatch(path, nameOf(path), isFolder);
      if (rule === undefined) return 0;
      return rule.isNegative ? -1 : 1;
    };
    return strictness(now) - strictness(old);
  };
}

/**
 * Whether an ignore file's new text keeps the old patterns in their order, and adds none that
 * begins with `!`.
 */
export function onlyIgnoresMore(before: string, after: string): boolean {
  const old = patternLines(before);
  let keptCount = 0;
  for (const line of patternLines(after)) {
    if (line === old[keptCount]) keptCount += 1;
    else if (line.startsWith('!')) return false;
  }
  return keptCount === old.length;
}

const lastOf = (one: Rule | undefined, other: Rule | undefined): Rule | undefined =>
  one === undefined || (other !== undefined && other.order > one.order) ? other : one;

// In git, `a**/b` also matches `ab`, so this returns `ab` and `a*/**/b` for it, and other patterns
// as they are.
function gitPatterns(text: string, textBeforeWildcard: string): readonly string[] {
  const beginsName = textBeforeWildcard === '' || textBeforeWildcard.endsWith('/');
  if (beginsName) return [text];
  const rest = text.slice(textBeforeWildcard.length);
  const stars = /^\*\*+(?=\/|$)/.exec(rest);
  if (stars === null) return [text];

  const after = rest.slice(stars[0].length);
  return [
    `${textBeforeWildcard}${after === '' ? '*' : after.slice(1)}`,
    `${textBeforeWildcard}*/**${after}`,
  ];
}

/**
 * The patterns of an ignore file as git reads them: no comments, empty lines, CR or unescaped
 * trailing spaces.
 */
export function patternLines(text: string): string[] {
  return text
    .replace(BYTE_ORDER_MARK, '')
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

/**
 * Rewrites patterns to mean the same in an ignore file further down.
 * @param names of the folders on the way
 */
export function patternsBelow(text: string, names: readonly string[]): string[] {
  return patternLines(text).flatMap((line) => {
    const negation = line.startsWith('!') ? '!' : '';
    const pattern = line.slice(negation.length);
    // gitignore(5): without a slash, or with one at the end only, a pattern matches names at any
    // depth.
    if (!pattern.slice(0, -1).includes('/')) return [line];

    const segments = pattern.replace(/^\//, '').split('/');
    const remainders = startsOfRest(segments, names).map((place) =>
      segments.slice(place).join('/'),
    );
    // An empty rest means that the pattern matches one of the folders on the way.
    return remainders.filter((rest) => rest !== '').map((rest) => `${negation}/${rest}`);
  });
}

/**
 * Matches folders with the first segments of a pattern.
 * @returns the places in `segments` at which its rest may begin
 */
function startsOfRest(segments: readonly string[], names: readonly string[]): number[] {
  let places = new Set([0]);
  for (const name of names) {
    const next = new Set<number>();
    // The loop also visits the places that it adds: a `**` may stand for no folder at all.
    for (const place of places) {
      const segment = segments[place] ?? '';
      const isAnyDepth = /^\*\*+$/.test(segment);
      if (isAnyDepth) {
        next.add(place);
        places.add(place + 1);
      } else if (matchesPath(pathPattern(segment), [name])) next.add(place + 1);
    }
    places = next;
  }
  return [...places];
}
