// Matches glob patterns in bounded time. They may come from another node, and a regular expression
// could backtrack for years. Only the last `*` or `**` is ever tried again: everything before it
// was matched as early as possible.

const ANY_DEPTH = '**';
/** The token for `*`. Those for wildcards are numbers, since a string stands for itself. */
const ANY_CHARACTERS = 1;
/** The token for `?`. */
const ONE_CHARACTER = 2;
/**
 * Stands for `[…]`. `ranges` has the first and the last character of each range, one after the
 * other.
 */
interface CharacterClass {
  readonly isNegative: boolean;
  readonly ranges: string;
}
type Token = string | CharacterClass | typeof ANY_CHARACTERS | typeof ONE_CHARACTER;
/** What a pattern has between two slashes. */
type Segment = typeof ANY_DEPTH | readonly Token[];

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
  readonly segments: readonly Segment[];
  /**
   * False if a `[` is never closed or the last character is a backslash. Git ignores such patterns.
   */
  readonly isWellFormed: boolean;
}

/**
 * Compiles `*`, `?`, `[…]`, backslashes, and `**` for any number of folders. At the end, `**` needs
 * at least one name.
 * @param withAllBelow what matches a folder also matches all that is in it
 */
export function pathPattern(text: string, withAllBelow = false): PathPattern {
  const segments: Segment[] = [];
  let tokens: Token[] = [];
  let isWellFormed = true;
  let segmentStart = 0;

  for (let at = 0; at <= text.length; at++) {
    const character = text.charAt(at);
    if (character === '/' || at === text.length) {
      addSegment(segments, text.slice(segmentStart, at), tokens);
      tokens = [];
      segmentStart = at + 1;
    } else if (character === '*') {
      if (tokens.at(-1) !== ANY_CHARACTERS) tokens.push(ANY_CHARACTERS);
    } else if (character === '?') {
      tokens.push(ONE_CHARACTER);
    } else if (character === '[' && isWellFormed) {
      const found = classAt(text, at);
      isWellFormed = found !== null;
      tokens.push(found?.token ?? character);
      at = found?.end ?? at;
    } else if (character === '\\') {
      // A slash ends the segment even after a backslash.
      if (text.charAt(at + 1) === '/') continue;
      // A backslash at the very end has nothing to escape, and stands for itself.
      const isLast = at === text.length - 1;
      if (isLast) isWellFormed = false;
      else at += 1;
      tokens.push(text.charAt(at));
    } else {
      tokens.push(character);
    }
  }

  if (segments.at(-1) === ANY_DEPTH) segments.splice(-1, 0, [ANY_CHARACTERS]);
  else if (withAllBelow) segments.push(ANY_DEPTH);
  return { segments, isWellFormed };
}

function addSegment(segments: Segment[], text: string, tokens: readonly Token[]): void {
  // Git reads three or more stars as two.
  const isAnyDepth = /^\*\*+$/.test(text);
  if (!isAnyDepth) segments.push(tokens);
  else if (segments.at(-1) !== ANY_DEPTH) segments.push(ANY_DEPTH);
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
  // The last member, if a `-` can make a range of it.
  let rangeStart = '';

  for (let at = first; at < text.length; at++) {
    const character = text.charAt(at);
    // A `]` as the first character is a member of the class.
    if (character === ']' && at > first) return { token: { isNegative, ranges }, end: at };

    NAMED_RANGE.lastIndex = at;
    const named = character === '[' ? NAMED_RANGE.exec(text) : null;
    if (named !== null) {
      const [whole, name = ''] = named;
      if (!Object.hasOwn(NAMED_RANGES, name)) return null;
      ranges += NAMED_RANGES[name] ?? '';
      rangeStart = '';
      at += whole.length - 1;
      continue;
    }

    // A `-` before the closing `]` is a literal character.
    const isRange = character === '-' && rangeStart !== '' && text.charAt(at + 1) !== ']';
    if (isRange) at += 1;
    if (text.charAt(at) === '\\') at += 1;
    const member = text.charAt(at);
    ranges += (isRange ? rangeStart : member) + member;
    rangeStart = isRange ? '' : member;
  }
  return null;
}

export const matchesPath = ({ segments }: PathPattern, names: readonly string[]): boolean =>
  matchesAll(segments, names, ANY_DEPTH, matchesName);

/**
 * Whether a pattern that was compiled `withAllBelow` may match something in the folder that has
 * these names.
 */
export function mayMatchBelow({ segments }: PathPattern, folder: readonly string[]): boolean {
  for (const [index, name] of folder.entries()) {
    const segment = segments[index];
    if (segment === undefined || segment === ANY_DEPTH) return true;
    if (!matchesName(segment, name)) return false;
  }
  return true;
}

/** Matches a text that is no path. `*` stands for any text, and each other sign for itself. */
export const fitsWildcards = (
  pattern: string,
  text: string,
  fits = (sign: string, character: string): boolean => sign === character,
): boolean => matchesAll(pattern, text, '*', fits);

const matchesName = (tokens: readonly Token[], name: string): boolean =>
  matchesAll(tokens, name, ANY_CHARACTERS, matchesCharacter);

/**
 * Matches a path's names, or a name's characters. The step `star` matches any number of them, any
 * other step one.
 */
function matchesAll<Step, Star>(
  steps: ArrayLike<Step | Star>,
  subject: ArrayLike<string>,
  star: Star,
  fits: (step: Step, one: string) => boolean,
): boolean {
  let step = 0;
  let at = 0;
  let lastStarStep = -1;
  // Where in the subject the match of the last star ends.
  let lastStarEnd = 0;

  while (at < subject.length) {
    if (steps[step] === star) {
      lastStarStep = step;
      lastStarEnd = at;
      step++;
    } else if (step < steps.length && fits(steps[step] as Step, subject[at] ?? '')) {
      step++;
      at++;
    } else {
      if (lastStarStep < 0) return false;
      // The last star takes one more, and the steps after it are tried again.
      lastStarEnd++;
      step = lastStarStep + 1;
      at = lastStarEnd;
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
  if (token === ONE_CHARACTER) return true;
  for (let at = 0; at < token.ranges.length; at += 2) {
    if (character >= token.ranges.charAt(at) && character <= token.ranges.charAt(at + 1))
      return !token.isNegative;
  }
  return token.isNegative;
}
