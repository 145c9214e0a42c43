// Separates meshwork's own options from the user's command, as in `meshwork run --on b make -j8`.
import type { Command, Option } from 'commander';

const TAKES_COMMAND: ReadonlySet<string> = new Set(['run', 'map', 'explain']);
/** Whether this command of meshwork is followed by a command of the user. */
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
 * Splits off the user's command. It begins after the first `--`, or, as with ssh(1) and docker run,
 * at the first word of `run`, `map` and `explain` that is neither an option nor its value. So
 * `run git checkout -- file` keeps its `--`, and `run npm test --json` its option.
 */
export function separateWords(program: Command, argv: readonly string[]): SeparatedWords {
  const own: string[] = [];
  let command: Command | undefined;
  let isNamed = false;
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] ?? '';
    const takesArguments = command !== undefined && !takesCommand(command);
    // For such commands, the words after `--` are arguments, such as a file name that begins with a
    // dash.
    if (word === '--' && takesArguments)
      return { command, own: [...own, ...argv.slice(at)], words: [] };
    if (word === '--') return { command, own, words: argv.slice(at + 1), isMarked: true };
    if (!isOption(word)) {
      if (command !== undefined && !takesArguments) return { command, own, words: argv.slice(at) };
      if (!isNamed)
        command = program.commands.find(
          (one) => one.name() === word || one.aliases().includes(word),
        );
      isNamed = true;
    }
    own.push(word);
    const option = isOption(word) ? optionOf(program, command, word) : undefined;
    const values = option === undefined ? [] : valuesOf(option, argv.slice(at + 1));
    for (const [index, value] of values.entries()) {
      if (index > 0 && option?.variadic !== true) own.push(word);
      own.push(value);
    }
    at += values.length;
  }
  return { command, own, words: [] };
}

const isOption = (word: string): boolean => word.startsWith('-') && word !== '-';

/**
 * The option whose value is the next word. Undefined if the word contains its value, takes none, or
 * is unknown.
 */
export function optionOf(
  program: Command,
  command: Command | undefined,
  word: string,
): Option | undefined {
  const known = [...(command?.options ?? []), ...program.options];
  return known.find(({ long, short, required }) => required && (word === long || word === short));
}

function valuesOf(option: Option, rest: readonly string[]): readonly string[] {
  const [first] = rest;
  // The value is missing, as in `run --on -- make`. The parser reports that.
  if (first === undefined || first === '--') return [];
  const isMore = option.variadic
    ? (word: string) => !isOption(word)
    : (word: string) => option.long === '--need' && CAPABILITY.test(word);
  const end = rest.findIndex((word, index) => index > 0 && !isMore(word));
  return rest.slice(0, end < 0 ? rest.length : end);
}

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
  const [program = ''] = words;
  const option = words.slice(1).find((word) => DISTINCTIVE_OPTIONS.has(word.split('=')[0] ?? ''));
  if (!takesCommand(command) || isMarked === true || option === undefined) return null;
  return `${option} stands behind \`${program}\`, so it went to that program. An option of meshwork stands before the command: \`meshwork ${command?.name()} ${option} … -- ${program} …\``;
}
