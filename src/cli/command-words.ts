import type { Command, Option } from 'commander';

const TAKES_COMMAND: ReadonlySet<string> = new Set(['run', 'map', 'explain', 'compare']);

export const takesCommand = (command: Command | undefined): boolean =>
  command !== undefined && TAKES_COMMAND.has(command.name());

/**
 * Further values of `--need` look like this. Any other word after its first value begins the user's
 * command.
 */
export const CAPABILITY = /^(?:gpu$|tool:|label:)/;

export interface SeparatedWords {
  readonly command: Command | undefined;
  /** The words that are meant for meshwork itself. */
  readonly own: readonly string[];
  /** The user's command. None of its words is an option of meshwork, even if it looks like one. */
  readonly words: readonly string[];
  /**
   * Whether `--` stood before the user's command, so that all of its words are certainly meant for
   * it.
   */
  readonly isMarked?: boolean;
}

/**
 * Finds the user's command. It begins after the first `--`, or, as with ssh(1) and docker run,
 * at the first word of `run`, `map` and `explain` that is neither an option nor its value. So
 * `run git checkout -- file` keeps its `--`, and `run npm test --json` its option.
 */
export function separateWords(program: Command, argv: readonly string[]): SeparatedWords {
  const own: string[] = [];
  let command: Command | undefined;
  let hasSeenName = false;

  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] ?? '';
    if (word === '--') return separateAtDashes(command, own, argv.slice(at + 1));

    if (isOption(word)) {
      const option = optionAwaitingValue(program, command, word);
      const values = option === undefined ? [] : valuesOf(option, argv.slice(at + 1));
      for (const one of wordsForParser(word, values, option?.variadic === true)) own.push(one);
      at += values.length;
    } else if (takesCommand(command)) {
      return { command, own, words: argv.slice(at) };
    } else {
      if (!hasSeenName) command = commandNamed(program, word);
      hasSeenName = true;
      own.push(word);
    }
  }
  return { command, own, words: [] };
}

function separateAtDashes(
  command: Command | undefined,
  before: readonly string[],
  after: readonly string[],
): SeparatedWords {
  // Where no command of the user follows, the words after `--` are arguments, such as a file name
  // that begins with a dash.
  const takesArguments = command !== undefined && !takesCommand(command);
  if (takesArguments) return { command, own: [...before, '--', ...after], words: [] };
  return { command, own: before, words: after, isMarked: true };
}

const commandNamed = (program: Command, name: string): Command | undefined =>
  program.commands.find((one) => one.name() === name || one.aliases().includes(name));

/** Repeats the flag before each value, unless the parser takes several values for that option. */
function wordsForParser(flag: string, values: readonly string[], takesSeveral: boolean): string[] {
  if (takesSeveral || values.length === 0) return [flag, ...values];
  return values.flatMap((value) => [flag, value]);
}

const isOption = (word: string): boolean => word.startsWith('-') && word !== '-';

/**
 * The option whose value is the next word. Undefined if the word contains its value, takes none, or
 * is unknown.
 */
export function optionAwaitingValue(
  program: Command,
  command: Command | undefined,
  word: string,
): Option | undefined {
  const options = [...(command?.options ?? []), ...program.options];
  return options.find(
    ({ long, short, required: needsValue }) => needsValue && (word === long || word === short),
  );
}

function valuesOf(option: Option, rest: readonly string[]): readonly string[] {
  const [first] = rest;
  // The value is missing, as in `run --on -- make`. The parser reports that.
  if (first === undefined || first === '--') return [];

  const isFurtherValue = option.variadic
    ? (word: string) => !isOption(word)
    : (word: string) => option.long === '--need' && CAPABILITY.test(word);
  const end = rest.findIndex((word, index) => index > 0 && !isFurtherValue(word));
  return rest.slice(0, end < 0 ? rest.length : end);
}

/** Whether `--json` was given to meshwork. After `--` it is an argument instead. */
export const wantsJson = ({ own }: SeparatedWords): boolean =>
  own.find((word) => word === '--json' || word === '--') === '--json';

/**
 * Options of meshwork that hardly any other program has. `--trace` is not listed: pytest and others
 * have it.
 */
const DISTINCTIVE_OPTIONS: ReadonlySet<string> = new Set(['--on', '--need', '--no-sync']);

/**
 * A hint for a command that failed with an option that was probably meant for meshwork; null if
 * there is none.
 */
export function misplacedOption({ command, words, isMarked }: SeparatedWords): string | null {
  if (!takesCommand(command) || isMarked === true) return null;

  const [program = '', ...ofProgram] = words;
  const option = ofProgram.find((word) => DISTINCTIVE_OPTIONS.has(word.split('=')[0] ?? ''));
  if (option === undefined) return null;

  const meant = `meshwork ${command?.name()} ${option} … -- ${program} …`;
  return `${option} comes after \`${program}\`, so it went to that program. Put options of meshwork before the command: \`${meant}\``;
}
