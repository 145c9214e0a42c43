// Works out which names a list of targets or prerequisites may expand to, in any branch of its
// makefile. In such a name, `*` is any text. So is `{BUILD}`, but it is the same text in all names.
import type { Makefile } from './makefile.ts';
import { isReference, piecesOf, splitOutside } from './references.ts';

/** Beyond these, a list may hold any name. */
const DEPTH_MAX = 32;
const NAMES_MAX = 2048;
const NAME_CHARS_MAX = 512;

const ANY = '*';
const CALL = /^([a-z-]+)\s+(.*)$/s;
const SUBSTITUTION = /^([\w.-]+)(?::([^=]*)=(.*))?$/s;
/** These give some of the words of their last argument. */
const SELECTS = /^(?:wildcard|filter|filter-out|sort|strip)$/;

export const isExact = (name: string): boolean => !/[*%{]/.test(name);
const startOf = (name: string): string => name.replace(/[*%{].*/s, '');
const endOf = (name: string): string => name.replace(/^.*[*%}]/s, '');

/** Whether two names or patterns may mean the same file. Only their ends are compared. */
export function mayBeSame(one: string, other: string): boolean {
  if (isExact(one) && isExact(other)) return one === other;
  const startsLike = (a: string, b: string): boolean =>
    !isExact(b) && startOf(a).startsWith(startOf(b));
  const endsLike = (a: string, b: string): boolean => !isExact(b) && endOf(a).endsWith(endOf(b));
  return (
    (startsLike(one, other) || startsLike(other, one)) &&
    (endsLike(one, other) || endsLike(other, one))
  );
}

/** What the `%` of a pattern stands for in a name. Null unless the name surely fits. */
export function stemOf(pattern: string, name: string): string | null {
  const [start = '', end] = pattern.split('%');
  if (end === undefined || pattern.includes(ANY) || name.length < pattern.length) return null;
  const fits = name.startsWith(start) && name.endsWith(end);
  return fits ? name.slice(start.length, name.length - end.length) : null;
}

export const withStem = (pattern: string, stem: string | null): string =>
  pattern.replace('%', () => stem ?? ANY);

export class PossibleNames {
  readonly #values: ReadonlyMap<string, Makefile['assignments']>;
  readonly #env: Makefile['env'];
  readonly #ofVariables = new Map<string, readonly string[]>();

  constructor({ assignments, env }: Makefile) {
    this.#values = Map.groupBy(assignments, ({ name }) => name);
    this.#env = env;
  }

  of(list: string): string[] {
    return this.#ofList(list, 0).flatMap((name) => name.replace(/^(?:\.\/)+/, '') || []);
  }

  /** An empty list has the empty name, so that `app$(EXTENSION)` keeps its start. */
  #ofList(list: string, depth: number): readonly string[] {
    if (depth > DEPTH_MAX) return [ANY];
    const words = splitOutside(list.trim(), /\s+/);
    return bounded(words.flatMap((word) => this.#ofWord(word, depth + 1)));
  }

  #ofWord(word: string, depth: number): readonly string[] {
    const pieces = piecesOf(word);
    const namesOfPieces = pieces.map((piece) => {
      if (!isReference(piece)) return [/[$(]/.test(piece) ? ANY : piece.replace(/[?[].*/, ANY)];
      const names = /[)}]$/.test(piece) ? this.#ofReference(piece.slice(2, -1), depth) : [ANY];
      const isUnknownPart = pieces.length > 1 && names.join() === ANY;
      return isUnknownPart ? [`{${piece.replaceAll(/\W/g, '')}}`] : names;
    });
    return namesOfPieces.reduce(joined, ['']);
  }

  #ofReference(body: string, depth: number): readonly string[] {
    const namesOf = (list: string): readonly string[] => this.#ofList(list, depth);

    const [, variable, from, to = ''] = SUBSTITUTION.exec(body) ?? [];
    if (variable !== undefined) {
      const names = this.#ofVariable(variable, depth);
      if (from === undefined) return names;
      const stem = from.includes('%') ? '' : '%';
      return substituted(namesOf(stem + from), namesOf(stem + to), names);
    }

    const [, name = '', rest = ''] = CALL.exec(body) ?? [];
    const args = splitOutside(rest, ',').map(namesOf);
    const [first = [ANY], second = [ANY], third = [ANY]] = args;
    if (name === 'patsubst') return substituted(first, second, third);
    if (name === 'addprefix') return joined(first, second);
    if (name === 'addsuffix') return joined(second, first);
    return (SELECTS.test(name) ? args.at(-1) : undefined) ?? [ANY];
  }

  #ofVariable(name: string, depth: number): readonly string[] {
    const known = this.#ofVariables.get(name);
    if (known !== undefined) return known;

    const own = this.#values.get(name) ?? [];
    const inherited = Object.hasOwn(this.#env, name) ? this.#env[name] : undefined;
    const isSurelySet = own.some(({ place }) => place.length === 0);
    const values = own.map(({ value }) => value.replace(/#.*/, ''));
    // One that nobody sets may be make's own.
    if (inherited !== undefined || !isSurelySet)
      values.push(inherited ?? (own.length === 0 ? ANY : ''));

    // This is what the variable means within its own value.
    this.#ofVariables.set(name, [ANY]);
    const names = bounded(values.flatMap((value) => this.#ofList(value, depth)));
    this.#ofVariables.set(name, names);
    return names;
  }
}

function bounded(names: readonly string[]): readonly string[] {
  const distinct = [...new Set(names)];
  const isTooMuch =
    distinct.length > NAMES_MAX || distinct.some(({ length }) => length > NAME_CHARS_MAX);
  return isTooMuch ? [ANY] : distinct;
}

function joined(starts: readonly string[], ends: readonly string[]): readonly string[] {
  if (starts.length * ends.length > NAMES_MAX) return [ANY];
  return bounded(starts.flatMap((start) => ends.map((end) => start + end)));
}

/** As `patsubst` does, this leaves a name as it is if it does not fit. */
function substituted(
  [pattern = ANY, ...otherPatterns]: readonly string[],
  replacements: readonly string[],
  names: readonly string[],
): readonly string[] {
  if (otherPatterns.length > 0 || replacements.length * names.length > NAMES_MAX) return [ANY];
  return names.flatMap((name) => {
    const stem = stemOf(pattern, name);
    const replaced = mayBeSame(pattern, name) ? replacements.map((one) => withStem(one, stem)) : [];
    return stem === null ? [name, ...replaced] : replaced;
  });
}
