// Fills the placeholders of `map`. In a shell line, a `Quoting` describes the place of each. `within` is the open quote
// or what else surrounds it: '' is nothing, `document` a here-document, `quoted document` one with a quoted delimiter.
// `isNested`: it is in backquotes, a here-document or `${…}`. `isSyntax`: bare letters may be a keyword, an operator or
// a pattern there. For parsing, and in `document.text`, a placeholder is a mark: a character of the private use area.
import { basename, dirname } from 'node:path';
import { MeshError } from '../../util/index.ts';
import { indexOfMark, markOf, MARKS, type Quoting, quotingsOf } from '../../commands/rules/quoting-contexts.ts';
import { quote } from '../argument-bytes.ts';

interface Item {
  readonly arg: string;
  /** From 1, in the order of the arguments. */
  readonly seq: number;
  /** A number from 1 to `-j` that is unique among the jobs in progress. */
  readonly slot: number;
}

const withoutExtension = (path: string): string => path.replace(/\.[^/.]*$/, '');

/** GNU parallel's placeholders, except that `{/}` of `dir/` is `dir`, so that `rm -r out/{/}` can't delete `out`. */
const VALUES: Readonly<Record<string, (item: Item) => string>> = {
  '{}': ({ arg }) => arg,
  '{.}': ({ arg }) => withoutExtension(arg),
  '{/}': ({ arg }) => basename(arg),
  '{//}': ({ arg }) => dirname(arg.replace(/\/+(?=[^/]*\/*$)/, '/')),
  '{/.}': ({ arg }) => withoutExtension(basename(arg)),
  '{#}': ({ seq }) => String(seq),
  '{%}': ({ slot }) => String(slot),
};
/** Matches `{}` anywhere, and the other placeholders only outside of `${…}`, where they would be shell syntax. */
const PLACEHOLDER = /(\{\}|(?=\{)(?<!\$|\$\{(?:[^{}]|\{[^{}]*\})*)\{(?:[.#%]|\/[./]?)\})/;
/** GNU parallel's placeholders that `map` does not support: `{1}`, `{2/.}`, `{= perl =}` and those of `--plus`. */
const UNSUPPORTED = /(?<=^|[\s;&|<>(])(["']?)(\{(?:-?\d+[./]*|\d*=.*?=|[+#./]{2,})\})\1(?=$|[\s;&|<>)])/g;

/** The command of `map`. Each placeholder in it is replaced so that the program gets its value, byte for byte. */
export class CommandTemplate {
  /** Words that look like placeholders but are not supported, and so are left unchanged. */
  readonly unsupported: readonly string[];
  readonly hasSlot: boolean;
  /** Each word, split: text at the even indexes, placeholders at the odd ones. */
  readonly #words: readonly (readonly string[])[];
  /** If the command is a shell line, the quoting context of each placeholder; else null. */
  readonly #places: readonly Quoting[] | null;

  /** @throws MeshError if a placeholder stands where no value can be put */
  constructor(command: readonly string[]) {
    const line = command.length === 1 ? command[0] : undefined;
    const isAdded = !command.some((word) => PLACEHOLDER.test(word));
    // Without a placeholder, append `{}`. Trailing newlines are cut first, or the argument would run as a command.
    const words = !isAdded ? command : line === undefined ? [...command, '{}'] : [`${line.replace(/\n\s*$/, '')} {}`];
    this.#words = words.map((word) => word.split(PLACEHOLDER));
    this.#places = line === undefined ? null : placesIn(this.#words[0] ?? [], isAdded);
    this.hasSlot = this.#words.some((parts) => parts.includes('{%}'));
    const found = command.flatMap((word) => [...word.matchAll(UNSUPPORTED)].map((match) => match[2] ?? ''));
    this.unsupported = [...new Set(found)].filter((word) => !(word in VALUES) && (line ?? command).includes(word));
  }

  /** Says why the item's values can't be quoted safely where their placeholders stand; null if they can. */
  faultOf(item: Item): string | null {
    const values = (this.#words[0] ?? []).filter((_, at) => at % 2 === 1).map((name) => VALUES[name]?.(item) ?? '');
    return this.#places?.map((place, at) => faultAt(place, values, at)).find((fault) => fault !== null) ?? null;
  }

  /** The command with the item's values filled in. It must not be run if `faultOf` reports a fault for the item. */
  wordsFor(item: Item): string[] {
    let variables = '';
    const words = this.#words.map(([first = '', ...rest]) => {
      let word = first;
      for (let at = 0; at < rest.length; at += 2) {
        const [value, after] = [VALUES[rest[at] ?? '']?.(item) ?? '', rest[at + 1] ?? ''];
        const place = this.#places?.[at / 2];
        if (place === undefined || !needsQuotes(place, value, word, after)) word += value;
        else if (place.within === 'comment') word += rest[at];
        else {
          // In nested contexts, pass the value in a variable: the shell never reads a variable's value as code.
          const name = `mw_arg_${at / 2}`;
          if (place.isNested) variables += `${name}=${quote(value)}; `;
          word = appended(word, place, place.isNested ? `"\${${name}}"` : inQuotes(value));
        }
        word += after;
      }
      return word;
    });
    return words.map((word) => variables + word);
  }
}

/** The last character of a text, unless it is escaped or the end of `$$`. */
const lastActive = (text: string): string | undefined => text.replaceAll(/\\[^]|\$\$/g, '_').at(-1);

function placesIn(parts: readonly string[], isAdded: boolean): Quoting[] {
  const marked = parts.map((part, at) => (at % 2 === 0 ? part.replaceAll(MARKS, '§') : markOf((at - 1) / 2)));
  const places = quotingsOf(marked.join(''), (parts.length - 1) / 2);
  const refuse = (why: string): never => {
    throw new MeshError('bad_command', `${why}; nothing was run`);
  };
  if (places === null)
    return refuse('the shell line has a syntax error or is too long to read, so no argument can be quoted for it');
  return places.map((place, at) => {
    if (isAdded && place?.within !== '' && place?.within !== 'comment')
      return refuse('the argument cannot be added at the end of this line: put {} where it belongs');
    const last = /^('|\$'|quoted document|comment)$/.test(place?.within ?? '') ? '' : lastActive(parts[2 * at] ?? '');
    if (place !== undefined && last !== '$' && !(last === '\\' && place.isNested)) return place;
    return refuse(`${parts[2 * at + 1]} stands where the shell takes no quoted text: put it into a word of a command`);
  });
}

const WHOLE_NUMBER = /^-?\d+$/;
const isPlain = (value: string): boolean => quote(value) === value;
const inQuotes = (value: string): string => (isPlain(value) ? `'${value}'` : quote(value));

function faultAt({ within, isNested, document }: Quoting, values: readonly string[], at: number): string | null {
  const value = values[at] ?? '';
  if (within === 'arithmetic' && !WHOLE_NUMBER.test(value))
    return 'it is no whole number, and stands in arithmetic or after `>&`, where the shell runs even quoted text';
  if (document === undefined) return null;
  const lines = (document.text.match(/^.*[\uE000-\uF8FF].*$/gm) ?? [])
    .flatMap((line) => line.replaceAll(MARKS, (mark) => values[indexOfMark(mark)] ?? '').split('\n'))
    .map((line) => line.replace(/^\t+/, ''));
  const isUnsafe = isNested ? !isPlain(value) : /^\t/m.test(value);
  if (!isUnsafe && !lines.some((line) => line.startsWith(document.delimiter))) return null;
  return 'a here-document with a quoted delimiter cannot hold it: take the quotes from the delimiter';
}

function needsQuotes({ within, isSyntax }: Quoting, value: string, before: string, after: string): boolean {
  if (within === 'arithmetic' || within === 'quoted document') return false;
  // Even plain text could end a here-document, or join an escape, a variable's name or a redirection.
  if (within === 'document' || within === "$'" || !isPlain(value)) return true;
  if (within !== "'" && (/(?:[$~]\w*|\\)$/.test(before) || /^[<>]/.test(after))) return true;
  return within === '' && isSyntax && !WHOLE_NUMBER.test(value);
}

/** Appends a quoted word to the line so far. An open quote is closed before the word, and reopened after it. */
function appended(before: string, { within }: Quoting, word: string): string {
  if (within === 'document') return before + word.slice(1, -1);
  // A backslash would escape the quote that follows. Outside of quotes it has only escaped the placeholder's brace.
  const isEscaping = within !== "'" && /(?<!\\)(?:\\\\)*\\$/.test(before);
  if (within === '') return (isEscaping ? before.slice(0, -1) : before) + word;
  return `${before}${isEscaping ? '\\' : ''}${within.at(-1)}${word}${within}`;
}
