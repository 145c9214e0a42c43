import type { Wrapper } from '../../../toolchains/forms/wrapper.ts';
import type { CommandArg } from '../../../settings/rules/command-pattern.ts';
import { nextOperand } from '../operands.ts';
import { splitAtEquals } from '../../../util/index.ts';
import { WRAPPERS } from './wrapper-table.ts';

export const wrappersThat = (trait: keyof Wrapper): readonly string[] =>
  [...WRAPPERS].flatMap(([key, wrapper]) =>
    wrapper[trait] === true ? (key.split(' ')[0] ?? []) : [],
  );

const WRAPPER_WORDS_MAX = 3;
const TOOL_IN_PACKAGE =
  /^(?:(?:nixpkgs|\.)#|[\w.-]+:)?(?:@[^/@]+\/)?([^/@#:=<>~![]+)(?:[@=<>~![][^/]*)?$/;

interface FoundWrapper {
  readonly wrapper: Wrapper;
  /** Where in the arguments the words after the wrapper's subcommands begin. */
  readonly from: number;
  /** Its name in the table, such as `uv run`. */
  readonly key: string;
}

/** Looks up a wrapper, by the longest name that fits. Null for other commands. */
export function wrapperOf(name: string, args: readonly CommandArg[]): FoundWrapper | null {
  let key = name;
  let from = 0;
  let found: FoundWrapper | null = null;
  for (let words = 1; words <= WRAPPER_WORDS_MAX; words++) {
    const wrapper = WRAPPERS.get(key);
    if (wrapper !== undefined) found = { wrapper, from, key };

    const next = nextOperand(name, args, from);
    key += ` ${args[next]?.text ?? ''}`;
    from = next + 1;
  }
  return found;
}

/**
 * Replaces a package by the tool in its name: `vitest@3`, `@biomejs/biome`, `nixpkgs#shellcheck`,
 * `py312:pytest`.
 */
export function withToolOfPackage(
  argv: readonly CommandArg[],
  toolInWord = TOOL_IN_PACKAGE,
): readonly CommandArg[] {
  const [first, ...rest] = argv;
  const name = toolInWord.exec(first?.text ?? '')?.[1];
  return first === undefined || name === undefined
    ? argv
    : [{ text: name, dynamic: first.dynamic }, ...rest];
}

/**
 * The inner command as an argv or as shell lines. Both are empty if the wrapper was given no
 * command.
 */
interface Unwrapped {
  readonly argv: readonly CommandArg[];
  readonly lines: readonly string[];
  /** The names of the variables that the wrapper sets for it. */
  readonly assigned: readonly string[];
}

const ASSIGNMENT = /^([A-Za-z_][A-Za-z0-9_]*)=/;
const VERSION = /^v?\d+(?:\.\d+)*$|^\+\w+=/;

/** Finds the inner command. `args` are the words after the wrapper's name. */
export function unwrap(wrapper: Wrapper, args: readonly CommandArg[]): Unwrapped {
  const { rest, lines, assigned } = readOwnWords(wrapper, args);
  if (wrapper.lines === undefined) return { argv: lines.length > 0 ? [] : rest, lines, assigned };
  // One word is a shell line. Several words stay an argv, which gives the same class.
  if (wrapper.lines === 'joined' && rest.length !== 1) return { argv: rest, lines, assigned };

  const asLines = wrapper.lines === 'first' ? rest.slice(0, 1) : rest;
  return { argv: [], lines: [...lines, ...asLines.map(({ text }) => text)], assigned };
}

interface OwnWords extends Omit<Unwrapped, 'argv'> {
  readonly rest: readonly CommandArg[];
}

function readOwnWords(wrapper: Wrapper, args: readonly CommandArg[]): OwnWords {
  const { valueOptions = [], lineOptions = [], commandOptions = [] } = wrapper;
  const knownOptions = new Set([...valueOptions, ...lineOptions, ...commandOptions]);
  const lines: string[] = [];
  const assigned: string[] = [];
  const endingAt = (at: number): OwnWords => ({ rest: args.slice(at), lines, assigned });
  const isVersion = (text: string): boolean =>
    wrapper.mayNameVersion === true && VERSION.test(text);

  let operandsLeft = wrapper.operands ?? 0;
  for (let at = 0; at < args.length; at++) {
    const text = args[at]?.text ?? '';
    if (text === '--') return endingAt(at + 1);

    if (text.startsWith('-') && text.length > 1) {
      const [option, attached] = splitOption(text, knownOptions);
      if (commandOptions.includes(option)) return endingAt(at + 1);
      if (attached === undefined && knownOptions.has(option)) at += 1;
      if (lineOptions.includes(option)) lines.push(attached ?? args[at]?.text ?? '');
    } else if (wrapper.assignments === true && ASSIGNMENT.test(text)) {
      assigned.push(splitAtEquals(text)[0]);
    } else if (operandsLeft > 0) {
      operandsLeft -= 1;
    } else if (!isVersion(text)) {
      return endingAt(at);
    }
  }
  return endingAt(args.length);
}

/**
 * Splits an option from its value: `--max-args=1`, `-n1`. The value is undefined if it is the next
 * word: `-0n 1`.
 */
function splitOption(
  text: string,
  knownOptions: ReadonlySet<string>,
): readonly [option: string, value: string | undefined] {
  const [option, value] = splitAtEquals(text);
  if (text.startsWith('--') || knownOptions.has(option)) return [option, value];

  for (let at = 1; at < text.length; at++) {
    const short = `-${text.charAt(at)}`;
    if (knownOptions.has(short)) return [short, text.slice(at + 1) || undefined];
  }
  return [option, value];
}
