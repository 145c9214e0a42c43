import {
  bytesOfText,
  matchesPath,
  mayMatchBelow,
  type PathPattern,
  pathPattern,
} from '../../util/index.ts';

const ALTERNATIVES_MAX = 64;

interface Glob extends PathPattern {
  /** The glob as the user gave it, before its braces were expanded. */
  readonly source: string;
  readonly isNegative: boolean;
}

/**
 * The globs of `--out`, as a shell with `globstar` reads them. But a glob that matches a folder
 * matches everything in it, a later `!glob` excludes again, and names with a leading dot match,
 * too.
 */
export class OutputGlobs {
  readonly #globs: readonly Glob[];

  constructor(globs: readonly string[]) {
    this.#globs = globs.flatMap((glob) =>
      expandBraces(bytesOfText(glob)).flatMap((one) => parseGlob(glob, one)),
    );
  }

  get isEmpty(): boolean {
    return this.#globs.length === 0;
  }

  matches(path: string): boolean {
    const names = path.split('/');
    return this.#globs.findLast((glob) => matchesPath(glob, names))?.isNegative === false;
  }

  /** The globs that match none of the paths, for a notice. Globs with `!` don't count. */
  unmatchedBy(paths: Iterable<string>): string[] {
    let unmatched = this.#globs.filter(({ isNegative }) => !isNegative);
    for (const path of paths) {
      if (unmatched.length === 0) break;
      const names = path.split('/');
      const matched = unmatched
        .filter((glob) => matchesPath(glob, names))
        .map(({ source }) => source);
      unmatched = unmatched.filter(({ source }) => !matched.includes(source));
    }
    return [...new Set(unmatched.map(({ source }) => source))];
  }

  mayMatchBelow(folder: string): boolean {
    const names = folder.split('/');
    return this.#globs.some((glob) => !glob.isNegative && mayMatchBelow(glob, names));
  }
}

function parseGlob(source: string, expanded: string): Glob[] {
  const isNegative = expanded.startsWith('!');
  const path = isNegative ? expanded.slice(1) : expanded;
  const names = path.split('/').filter((name) => name !== '' && name !== '.');
  if (names.length === 0) return [];

  const withAllBelow = true;
  return [{ source, ...pathPattern(names.join('/'), withAllBelow), isNegative }];
}

/**
 * Each `{a,b}` multiplies the number of globs. Braces that would make more than ALTERNATIVES_MAX
 * stay literal.
 */
function expandBraces(glob: string): string[] {
  let globs = [glob];
  for (;;) {
    const next = globs.flatMap(expandFirstBraces);
    if (next.length === globs.length || next.length > ALTERNATIVES_MAX) return globs;
    globs = next;
  }
}

/** Expands the first innermost braces. Braces without a comma are literal, as in a shell. */
function expandFirstBraces(glob: string): string[] {
  const match = /\{([^{}]*,[^{}]*)\}/.exec(glob);
  if (match === null) return [glob];

  const [whole, choices = ''] = match;
  const before = glob.slice(0, match.index);
  const after = glob.slice(match.index + whole.length);
  return choices.split(',').map((choice) => before + choice + after);
}
