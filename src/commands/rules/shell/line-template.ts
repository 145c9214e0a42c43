// Puts values into the placeholders of a shell line, so that the shell reads each as text, whatever
// quotes are open there. `map` and the `run` line of `[split]` are filled this way.
import { MeshError, quoteArgument } from '../../../util/index.ts';
import { indexOfMark, markOf, MARKS, type Quoting, quotingsOf } from './quoting-contexts.ts';

export class LineTemplate {
  readonly #parts: readonly string[];
  readonly #places: readonly Quoting[];

  /**
   * @param parts the line, split: text at the even indexes, placeholders at the odd ones
   * @param isAdded its only placeholder was appended to what the user wrote
   * @throws MeshError if a placeholder stands where no value can be put
   */
  constructor(parts: readonly string[], isAdded = false) {
    this.#parts = parts;
    this.#places = placesIn(parts, isAdded);
  }

  /**
   * Says why these values, one for each placeholder, can't be quoted safely where they stand; null
   * if they can.
   */
  faultOf(values: readonly string[]): string | null {
    return (
      this.#places.map((place, at) => faultAt(place, values, at)).find((fault) => fault !== null) ??
      null
    );
  }

  /**
   * The line with these values filled in. It must not be run if `faultOf` reports a fault for them.
   */
  filledWith(values: readonly string[]): string {
    let variables = '';
    const line = this.#joined((before, place, at) => {
      const value = values[at] ?? '';
      if (!needsQuotes(place, value, before, this.#textAfter(at))) return before + value;
      if (place.within === 'comment') return before + (this.#parts[2 * at + 1] ?? '');
      if (!place.isNested) return appended(before, place, inQuotes(value));
      // In nested contexts, pass the value in a variable: the shell never reads a variable's value
      // as code.
      variables += `mw_arg_${at}=${quoteArgument(value)}; `;
      return appended(before, place, expansionOf(`mw_arg_${at}`));
    });
    return variables + line;
  }

  /**
   * The line with a variable in each place; null if the shell would not expand it there, or would
   * evaluate its value.
   */
  filledWithVariable(name: string): string | null {
    if (this.#places.some(({ within }) => within === 'arithmetic' || within === 'quoted document'))
      return null;
    return this.#joined((before, place) =>
      place.within === 'comment' ? before : appended(before, place, expansionOf(name)),
    );
  }

  /** @param fill returns the line so far, followed by what stands for the next placeholder */
  #joined(fill: (before: string, place: Quoting, at: number) => string): string {
    let line = this.#parts[0] ?? '';
    for (const [at, place] of this.#places.entries())
      line = fill(line, place, at) + this.#textAfter(at);
    return line;
  }

  #textAfter(placeholder: number): string {
    return this.#parts[2 * placeholder + 2] ?? '';
  }
}

const expansionOf = (name: string): string => `"\${${name}}"`;

/** The last character of a text, unless it is escaped or the end of `$$`. */
const lastActive = (text: string): string | undefined => text.replaceAll(/\\[^]|\$\$/g, '_').at(-1);

function placesIn(parts: readonly string[], isAdded: boolean): Quoting[] {
  const marked = parts.map((part, at) =>
    at % 2 === 0 ? part.replaceAll(MARKS, '§') : markOf((at - 1) / 2),
  );
  const places = quotingsOf(marked.join(''), (parts.length - 1) / 2);
  const refuse = (why: string): never => {
    throw new MeshError('bad_command', `${why}; nothing was run`);
  };
  if (places === null)
    return refuse(
      'the shell line has a syntax error or is too long to read, so no argument can be quoted for it',
    );
  return places.map((place, at) => {
    if (isAdded && place?.within !== '' && place?.within !== 'comment')
      return refuse(
        'the argument cannot be added at the end of this line: put {} where it belongs',
      );
    const last = /^('|\$'|quoted document|comment)$/.test(place?.within ?? '')
      ? ''
      : lastActive(parts[2 * at] ?? '');
    if (place !== undefined && last !== '$' && !(last === '\\' && place.isNested)) return place;
    return refuse(
      `${parts[2 * at + 1]} stands where the shell takes no quoted text: put it into a word of a command`,
    );
  });
}

const WHOLE_NUMBER = /^-?\d+$/;
const isPlain = (value: string): boolean => quoteArgument(value) === value;
const inQuotes = (value: string): string => (isPlain(value) ? `'${value}'` : quoteArgument(value));

function faultAt(
  { within, isNested, document }: Quoting,
  values: readonly string[],
  at: number,
): string | null {
  const value = values[at] ?? '';
  if (within === 'arithmetic' && !WHOLE_NUMBER.test(value))
    return 'it is no whole number, and stands in arithmetic or after `>&`, where the shell runs even quoted text';
  if (document === undefined) return null;
  const lines = (document.text.match(/^.*[\uE000-\uF8FF].*$/gm) ?? [])
    .flatMap((line) =>
      line.replaceAll(MARKS, (mark) => values[indexOfMark(mark)] ?? '').split('\n'),
    )
    .map((line) => line.replace(/^\t+/, ''));
  const isUnsafe = isNested ? !isPlain(value) : /^\t/m.test(value);
  if (!isUnsafe && !lines.some((line) => line.startsWith(document.delimiter))) return null;
  return 'a here-document with a quoted delimiter cannot hold it: take the quotes from the delimiter';
}

function needsQuotes(
  { within, isSyntax }: Quoting,
  value: string,
  before: string,
  after: string,
): boolean {
  if (within === 'arithmetic' || within === 'quoted document') return false;
  // Even plain text could end a here-document, or join an escape, a variable's name or a
  // redirection.
  if (within === 'document' || within === "$'" || !isPlain(value)) return true;
  if (within !== "'" && (/(?:[$~]\w*|\\)$/.test(before) || /^[<>]/.test(after))) return true;
  return within === '' && isSyntax && !WHOLE_NUMBER.test(value);
}

/**
 * Appends a quoted word to the line so far. An open quote is closed before the word, and reopened
 * after it.
 */
function appended(before: string, { within }: Quoting, word: string): string {
  if (within === 'document') return before + word.slice(1, -1);
  // A backslash would escape the quote that follows. Outside of quotes it has only escaped the
  // placeholder's brace.
  const isEscaping = within !== "'" && /(?<!\\)(?:\\\\)*\\$/.test(before);
  if (within === '') return (isEscaping ? before.slice(0, -1) : before) + word;
  return `${before}${isEscaping ? '\\' : ''}${within.at(-1)}${word}${within}`;
}
