/** Reads the arguments that a user gives to a test runner. */
import { CannotSplit, type Word } from './runner.ts';
import { line } from './shell-lines.ts';

/** Each list holds option names, separated by spaces. A name that ends with `*` matches all names with that prefix. */
interface Syntax {
  /** Options without a value (`flags`) and with one (`valued`). A word after any other may be a value or a filter. */
  readonly flags: string;
  readonly valued: string;
  /** Options that prevent a split. */
  readonly whole: string;
  /** The filters stay in the line of each part, so it does not matter which words are filters. */
  readonly keepsFilters?: boolean;
}

/** The pseudo option name under which `Arguments` stores positional arguments, which select the tests. */
export const FILTERS = 'FILTERS';

const isAmong = (names: string, name: string): boolean =>
  names.split(/\s+/).some((one) => (one.endsWith('*') ? name.startsWith(one.slice(0, -1)) : one === name));

export class Arguments {
  readonly #all: { readonly name: string; readonly value: string; readonly text: string }[] = [];

  /** @throws CannotSplit */
  constructor(words: readonly Word[], { flags, valued, whole, keepsFilters = false }: Syntax) {
    for (let rest = [...words], word = rest.shift(); word !== undefined; word = rest.shift()) {
      const [, name = FILTERS, inline] = /^(-[^=]*)(?:=(.*))?$/s.exec(word.value) ?? [];
      if (word.isDynamic && inline === undefined) throw new CannotSplit(`only the shell knows what ${word.text} is`);
      if (isAmong(`-- --help -h --version ${whole}`, name) && inline !== 'false')
        throw new CannotSplit(`the parts of a suite can't keep \`${name}\``);
      const [next] = rest;
      const isOpen = name !== FILTERS && inline === undefined && next !== undefined;
      const isKnown = isAmong(valued, name);
      const mayBeValue = isOpen && !next.value.startsWith('-') && !isAmong(flags, name);
      const takesNext = isOpen && (isKnown || /^(?:\d+%?|true|false)$/.test(next.value));
      if (mayBeValue && !takesNext && !keepsFilters)
        throw new CannotSplit(`${next.text} may be a filter or a value: write ${name}=VALUE, or put filters first`);
      const value = takesNext ? rest.shift() : undefined;
      const text = value === undefined ? word.text : `${word.text} ${value.text}`;
      this.#all.push({ name, value: name === FILTERS ? word.value : (value?.value ?? inline ?? ''), text });
    }
  }

  values(names: string): string[] {
    return this.#all.filter(({ name }) => isAmong(names, name)).map(({ value }) => value);
  }

  has(names: string): boolean {
    return this.values(names).some((value) => value !== 'false');
  }

  /** The arguments with these names, as the user wrote them. */
  only(names: string): string {
    return line(...this.#all.filter(({ name }) => isAmong(names, name)).map(({ text }) => text));
  }

  without(names: string): string {
    return line(...this.#all.filter(({ name }) => !isAmong(names, name)).map(({ text }) => text));
  }
}
