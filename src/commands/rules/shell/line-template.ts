// Puts values into the placeholders of a shell line, so that the shell reads each as text, whatever
// quotes are open there. `map` and the `run` line of `[split]` are filled this way.
import { MeshError, quoteArgument } from '../../../util/index.ts';
import { indexOfMarker, markerOf, MARKERS, type Quoting, quotingsOf } from './quoting-contexts.ts';

export class UnfitLineError extends MeshError {
  /** What is wrong with the line, for callers that run it in another way. */
  readonly why: string;

  constructor(why: string) {
    super('bad_command', `${why}; nothing was run`);
    this.why = why;
  }
}

export class LineTemplate {
  readonly #pieces: readonly string[];
  readonly #places: readonly Quoting[];

  /**
   * @param pieces the line, split: text at the even indexes, placeholders at the odd ones
   * @param isAdded its only placeholder was appended to what the user wrote
   * @throws UnfitLineError if a placeholder stands where no value can be put
   */
  constructor(pieces: readonly string[], isAdded = false) {
    this.#pieces = pieces;
    this.#places = placesIn(pieces, isAdded);
  }

  /**
   * Says why these values, one for each placeholder, can't be quoted safely where they stand; null
   * if they can.
   */
  faultOf(values: readonly string[]): string | null {
    const faults = this.#places.map((place, at) => faultAt(place, values, at));
    return faults.find((fault) => fault !== null) ?? null;
  }

  /**
   * The line with these values filled in. It must not be run if `faultOf` reports a fault for them.
   */
  filledWith(values: readonly string[]): string {
    let assignments = '';
    const line = this.#joined((before, place, at) => {
      const value = values[at] ?? '';
      if (!needsQuotes(place, value, before, textBefore(this.#pieces, at + 1)))
        return before + value;
      if (place.within === 'comment') return before + placeholderAt(this.#pieces, at);
      if (!place.isNested) return appended(before, place, inQuotes(value));

      // In nested contexts, pass the value in a variable: the shell never reads a variable's value
      // as code.
      assignments += `mw_arg_${at}=${quoteArgument(value)}; `;
      return appended(before, place, expansionOf(`mw_arg_${at}`));
    });
    return assignments + line;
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
    let line = textBefore(this.#pieces, 0);
    for (const [at, place] of this.#places.entries())
      line = fill(line, place, at) + textBefore(this.#pieces, at + 1);
    return line;
  }
}

const textBefore = (pieces: readonly string[], placeholder: number): string =>
  pieces[2 * placeholder] ?? '';

const placeholderAt = (pieces: readonly string[], placeholder: number): string =>
  pieces[2 * placeholder + 1] ?? '';

const expansionOf = (name: string): string => `"\${${name}}"`;

/** The last character of a text, unless it is escaped or the end of `$$`. */
const lastActive = (text: string): string | undefined => text.replaceAll(/\\[^]|\$\$/g, '_').at(-1);

function placesIn(pieces: readonly string[], isAdded: boolean): Quoting[] {
  // A marker that the user's own text holds must not be taken for a placeholder.
  const marked = pieces.map((piece, at) =>
    at % 2 === 0 ? piece.replaceAll(MARKERS, '§') : markerOf((at - 1) / 2),
  );
  const places = quotingsOf(marked.join(''), (pieces.length - 1) / 2);
  if (places === null) {
    throw new UnfitLineError(
      'the shell line has a syntax error or is too long to read, so no argument can be quoted for it',
    );
  }

  return places.map((place, at) => {
    if (isAdded && place?.within !== '' && place?.within !== 'comment')
      throw new UnfitLineError(
        'the argument cannot be added at the end of this line: put {} where it belongs',
      );
    if (place === undefined || !takesQuotedText(place, textBefore(pieces, at))) {
      throw new UnfitLineError(
        `${placeholderAt(pieces, at)} stands where the shell takes no quoted text: put it into a word of a command`,
      );
    }
    return place;
  });
}

/** In these, the shell expands nothing. */
const LITERAL_CONTEXTS: readonly Quoting['within'][] = ["'", "$'", 'quoted document', 'comment'];

/** A `$` would join the quote that follows it, and so would a backslash in a nested context. */
function takesQuotedText({ within, isNested }: Quoting, before: string): boolean {
  if (LITERAL_CONTEXTS.includes(within)) return true;
  const last = lastActive(before);
  return last !== '$' && !(last === '\\' && isNested);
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

  // `<<-` strips the tabs from the beginning of each line.
  const mayBeAltered = isNested ? !isPlain(value) : /^\t/m.test(value);
  if (!mayBeAltered && !wouldEndDocument(document, values)) return null;
  return 'a here-document with a quoted delimiter cannot hold it: take the quotes from the delimiter';
}

/** Whether a line of a here-document would begin with its delimiter once the values are in it. */
function wouldEndDocument(
  { text, delimiter }: NonNullable<Quoting['document']>,
  values: readonly string[],
): boolean {
  const markedLines = text.match(/^.*[\uE000-\uF8FF].*$/gm) ?? [];
  return markedLines
    .map((line) => line.replaceAll(MARKERS, (marker) => values[indexOfMarker(marker)] ?? ''))
    .flatMap((filled) => filled.split('\n'))
    .some((line) => line.replace(/^\t+/, '').startsWith(delimiter));
}

function needsQuotes(
  { within, isSyntax }: Quoting,
  value: string,
  before: string,
  after: string,
): boolean {
  if (within === 'arithmetic' || within === 'quoted document') return false;
  // Even plain text could end a here-document, or join an escape.
  if (within === 'document' || within === "$'" || !isPlain(value)) return true;
  if (within === "'") return false;

  const joinsNameOrEscape = /(?:[$~]\w*|\\)$/.test(before);
  const joinsRedirection = /^[<>]/.test(after);
  const mayBeSyntax = within === '' && isSyntax && !WHOLE_NUMBER.test(value);
  return joinsNameOrEscape || joinsRedirection || mayBeSyntax;
}

/**
 * Appends a quoted word to the line so far. An open quote is closed before the word, and reopened
 * after it.
 */
function appended(before: string, { within }: Quoting, word: string): string {
  // In a here-document, the quotes around the word would be text.
  if (within === 'document') return before + word.slice(1, -1);

  // A backslash would escape the quote that follows. Outside of quotes it has only escaped the
  // placeholder's brace.
  const isEscaping = within !== "'" && /(?<!\\)(?:\\\\)*\\$/.test(before);
  if (within === '') return (isEscaping ? before.slice(0, -1) : before) + word;

  const closed = `${before}${isEscaping ? '\\' : ''}${within.at(-1)}`;
  return closed + word + within;
}
