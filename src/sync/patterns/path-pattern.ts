/**
 * Matches glob patterns in bounded time. They may come from another node, and a regular expression
 * could backtrack for years. Only the last `*` or `**` is ever tried again: everything before it
 * was matched as early as possible.
 */
const ANY_DEPTH = '**';
const ANY_CHARACTERS = 1;
const ANY_CHARACTER = 2;
/**
 * Stands for `[…]`. `ranges` has the first and the last character of each range, one after the
 * other.
 */
interface CharacterClass {
  readonly isNegative: boolean;
  readonly ranges: string;
}
type Token = string | CharacterClass | typeof ANY_CHARACTERS | typeof ANY_CHARACTER;
type PathPart = typeof ANY_DEPTH | readonly Token[];

/** Ranges of `[[:digit:]]` and the like, ASCII only, as in git. */
const NAMED_RANGES: Readonly<Record<string, string>> = {
  alnum: '09AZaz',
  alpha: 'AZaz',
  blank: '  \t\t',
  cntrl: '\0\x1f\x7f\x7f',
  digit: '09',
  graph: '!~',
  lower: 'az',
  print: ' ~',
  punct: '!/:@[`{~',
  space: '  \t\n\r\r',
  upper: 'AZ',
  xdigit: '09AFaf',
};
const NAMED_RANGE = /\[:([a-z]{0,9}):\]/y;

export interface PathPattern {
  readonly parts: readonly PathPart[];
  /**
   * False if a `[` is never closed or the last character is a backslash. Git ignores such patterns.
   */
  readonly isWhole: boolean;
}

/**
 * Compiles `*`, `?`, `[…]`, backslashes, and `**` for any number of folders. At the end, `**` needs
 * at least one name.
 * @param withAllBelow what matches a folder also matches all that is in it
 */
export function pathPattern(text: string, withAllBelow = false): PathPattern {
  const parts: PathPart[] = [];
  let tokens: Token[] = [];
  let isWhole = true;
  let start = 0;
  for (let at = 0; at <= text.length; at++) {
    const character = text.charAt(at);
    if (character === '/' || at === text.length) {
      // Git reads three or more stars as two.
      const isAnyDepth = /^\*\*+$/.test(text.slice(start, at));
      if (!isAnyDepth) parts.push(tokens);
      else if (parts.at(-1) !== ANY_DEPTH) parts.push(ANY_DEPTH);
      tokens = [];
      start = at + 1;
    } else if (character === '*') {
      if (tokens.at(-1) !== ANY_CHARACTERS) tokens.push(ANY_CHARACTERS);
    } else if (character === '?') tokens.push(ANY_CHARACTER);
    else if (character === '[' && isWhole) {
      const found = classAt(text, at);
      isWhole = found !== null;
      tokens.push(found?.token ?? character);
      at = found?.end ?? at;
    } else if (character === '\\' && text.charAt(at + 1) !== '/') {
      at += 1;
      isWhole &&= at < text.length;
      tokens.push(text.charAt(at) || character);
    } else if (character !== '\\') tokens.push(character);
  }
  if (parts.at(-1) === ANY_DEPTH) parts.splice(-1, 0, [ANY_CHARACTERS]);
  else if (withAllBelow) parts.push(ANY_DEPTH);
  return { parts, isWhole };
}

/**
 * Parses the class whose `[` is at `start`.
 * @returns `end`: where its `]` is; null if the class is malformed
 */
function classAt(
  text: string,
  start: number,
): { readonly token: CharacterClass; readonly end: number } | null {
  const isNegative = /[!^]/.test(text.charAt(start + 1));
  const first = isNegative ? start + 2 : start + 1;
  let ranges = '';
  let previous = '';
  // A `]` as the first character is a member of the class.
  for (let at = first; at < text.length; at++) {
    let character = text.charAt(at);
    if (character === ']' && at > first) return { token: { isNegative, ranges }, end: at };
    NAMED_RANGE.lastIndex = at;
    const named = character === '[' ? NAMED_RANGE.exec(text) : null;
    // A `-` before the closing `]` is a literal character.
    const isRange = character === '-' && previous !== '' && text.charAt(at + 1) !== ']';
    if (isRange) at += 1;
    if (text.charAt(at) === '\\') at += 1;
    character = text.charAt(at);
    if (named !== null) {
      if (!Object.hasOwn(NAMED_RANGES, named[1] ?? '')) return null;
      ranges += NAMED_RANGES[named[1] ?? ''] ?? '';
      at += named[0].length - 1;
    } else ranges += (isRange ? previous : character) + character;
    previous = isRange || named !== null ? '' : character;
  }
  return null;
}

export const matchesPath = ({ parts }: PathPattern, names: readonly string[]): boolean =>
  matchesAll(parts, names, ANY_DEPTH, matchesName);

/**
 * Whether a pattern that was compiled `withAllBelow` may match something in the folder that has
 * these names.
 */
export function mayMatchBelow({ parts }: PathPattern, folder: readonly string[]): boolean {
  for (const [index, name] of folder.entries()) {
    const part = parts[index];
    if (part === undefined || part === ANY_DEPTH) return true;
    if (!matchesName(part, name)) return false;
  }
  return true;
}

const matchesName = (tokens: readonly Token[], name: string): boolean =>
  matchesAll(tokens, name, ANY_CHARACTERS, matchesCharacter);

/**
 * Matches a path's names, or a name's characters. The step `star` matches any number of them, any
 * other step one.
 */
function matchesAll<Step, Star>(
  steps: readonly (Step | Star)[],
  subject: ArrayLike<string>,
  star: Star,
  fits: (step: Step, one: string) => boolean,
): boolean {
  let step = 0;
  let at = 0;
  let lastStar = -1;
  let lastStarAt = 0;
  while (at < subject.length) {
    if (steps[step] === star) {
      lastStar = step++;
      lastStarAt = at;
    } else if (step < steps.length && fits(steps[step] as Step, subject[at] ?? '')) {
      step++;
      at++;
    } else if (lastStar < 0) return false;
    else {
      step = lastStar + 1;
      at = ++lastStarAt;
    }
  }
  while (steps[step] === star) step++;
  return step === steps.length;
}

function matchesCharacter(
  token: Exclude<Token, typeof ANY_CHARACTERS>,
  character: string,
): boolean {
  if (typeof token === 'string') return token === character;
  if (token === ANY_CHARACTER) return true;
  for (let at = 0; at < token.ranges.length; at += 2) {
    if (character >= token.ranges.charAt(at) && character <= token.ranges.charAt(at + 1))
      return !token.isNegative;
  }
  return token.isNegative;
}
