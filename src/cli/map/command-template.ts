import { basename, dirname } from 'node:path';
import { LineTemplate } from '../../commands/rules/shell/line-template.ts';

export interface Item {
  readonly arg: string;
  /** From 1, in the order of the arguments. */
  readonly seq: number;
  /** A number from 1 to `-j`, chosen at the start, that is unique among the jobs in progress. */
  slot: number;
}

const SLASHES_BEFORE_LAST_NAME = /\/+(?=[^/]*\/*$)/;

const withoutExtension = (path: string): string => path.replace(/\.[^/.]*$/, '');

/**
 * GNU parallel's placeholders, except that `{/}` of `dir/` is `dir`, so that `rm -r out/{/}` can't
 * delete `out`.
 */
const VALUES: Readonly<Record<string, (item: Item) => string>> = {
  '{}': ({ arg }) => arg,
  '{.}': ({ arg }) => withoutExtension(arg),
  '{/}': ({ arg }) => basename(arg),
  '{//}': ({ arg }) => dirname(arg.replace(SLASHES_BEFORE_LAST_NAME, '/')),
  '{/.}': ({ arg }) => withoutExtension(basename(arg)),
  '{#}': ({ seq }) => String(seq),
  '{%}': ({ slot }) => String(slot),
};
/**
 * Matches `{}` anywhere, and the other placeholders only outside of `${…}`, where they would be
 * shell syntax.
 */
const PLACEHOLDER = /(\{\}|(?=\{)(?<!\$|\$\{(?:[^{}]|\{[^{}]*\})*)\{(?:[.#%]|\/[./]?)\})/;
/**
 * GNU parallel's placeholders that `map` does not support: `{1}`, `{2/.}`, `{= perl =}` and those
 * of `--plus`.
 */
const UNSUPPORTED =
  /(?<=^|[\s;&|<>(])(["']?)(\{(?:-?\d+[./]*|\d*=.*?=|[+#./]{2,})\})\1(?=$|[\s;&|<>)])/g;

/**
 * Appends `{}`. A line's trailing newlines are cut first, or the argument would run as a command.
 */
function withPlaceholder(command: readonly string[], line: string | undefined): string[] {
  return line === undefined ? [...command, '{}'] : [`${line.replace(/\n\s*$/, '')} {}`];
}

/** In a command of several words, only a whole word counts as such a placeholder. */
function unsupportedIn(command: readonly string[], line: string | undefined): string[] {
  const found = command.flatMap((word) =>
    [...word.matchAll(UNSUPPORTED)].map((match) => match[2] ?? ''),
  );
  return [...new Set(found)].filter(
    (word) => !(word in VALUES) && (line !== undefined || command.includes(word)),
  );
}

/**
 * The command of `map`. Each placeholder in it is replaced so that the program gets its value, byte
 * for byte.
 */
export class CommandTemplate {
  /** Words that look like placeholders but are not supported, and so are left unchanged. */
  readonly unsupported: readonly string[];
  readonly hasSlot: boolean;
  /** Each word in pieces: text at the even indexes, placeholders at the odd ones. */
  readonly #words: readonly (readonly string[])[];
  /** Null unless the command is a shell line. */
  readonly #line: LineTemplate | null;

  /** @throws MeshError if a placeholder stands where no value can be put */
  constructor(command: readonly string[]) {
    const line = command.length === 1 ? command[0] : undefined;
    const lacksPlaceholder = !command.some((word) => PLACEHOLDER.test(word));
    const words = lacksPlaceholder ? withPlaceholder(command, line) : command;
    this.#words = words.map((word) => word.split(PLACEHOLDER));
    this.#line =
      line === undefined ? null : new LineTemplate(this.#words[0] ?? [], lacksPlaceholder);

    this.hasSlot = this.#words.some((pieces) => pieces.includes('{%}'));
    this.unsupported = unsupportedIn(command, line);
  }

  /**
   * Says why the item's values can't be quoted safely where their placeholders stand; null if they
   * can.
   */
  faultOf(item: Item): string | null {
    return this.#line?.faultOf(this.#valuesInLine(item)) ?? null;
  }

  /**
   * The command with the item's values filled in. It must not be run if `faultOf` reports a fault
   * for the item.
   */
  wordsFor(item: Item): string[] {
    if (this.#line !== null) return [this.#line.filledWith(this.#valuesInLine(item))];
    return this.#words.map((pieces) =>
      pieces.map((piece, at) => (at % 2 === 0 ? piece : valueOf(piece, item))).join(''),
    );
  }

  #valuesInLine(item: Item): string[] {
    return (this.#words[0] ?? [])
      .filter((_, at) => at % 2 === 1)
      .map((name) => valueOf(name, item));
  }
}

const valueOf = (placeholder: string, item: Item): string => VALUES[placeholder]?.(item) ?? '';
