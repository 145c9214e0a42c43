// Takes the arguments of `cargo test` apart. Parts get all of them, so the table of options below
// decides only where the command stands, and what the line that runs one test keeps.

const OPTIONS_WITH_VALUE = new Set([
  '-C',
  '-F',
  '-Z',
  '-j',
  '-p',
  '--bench',
  '--bin',
  '--color',
  '--config',
  '--example',
  '--exclude',
  '--features',
  '--jobs',
  '--lockfile-path',
  '--manifest-path',
  '--message-format',
  '--package',
  '--profile',
  '--target',
  '--target-dir',
  '--test',
]);

/** The name of a word that is no option, and so filters the names of tests. */
export const FILTER = '';

interface Option {
  /** Such as `--features`, or FILTER. */
  readonly name: string;
  readonly words: readonly string[];
}

export interface CargoArguments {
  /** The word for rustup, such as `+nightly`, if there is one. */
  readonly toolchain: readonly string[];
  /** `test`, or its alias `t`. */
  readonly command: string;
  /** Those before the command and those after it. */
  readonly options: readonly Option[];
  /** What follows `--`. */
  readonly forTests: readonly string[];
}

/**
 * @param args those of the program `cargo`
 * @returns null if its command is not `test`
 */
export function cargoArgumentsOf(args: readonly string[]): CargoArguments | null {
  const toolchain = args.slice(0, args[0]?.startsWith('+') === true ? 1 : 0);
  const end = args.includes('--') ? args.indexOf('--') : args.length;
  const all = optionsOf(args.slice(toolchain.length, end));

  const commandOption = all.find(({ name }) => name === FILTER);
  const command = commandOption?.words[0];
  if (command !== 'test' && command !== 't') return null;
  return {
    toolchain,
    command,
    options: all.filter((option) => option !== commandOption),
    forTests: args.slice(end + 1),
  };
}

function optionsOf(words: readonly string[]): Option[] {
  const options: Option[] = [];
  for (let at = 0; at < words.length;) {
    const word = words[at] ?? '';
    const count = OPTIONS_WITH_VALUE.has(word) ? 2 : 1;
    options.push({
      name: word.startsWith('-') ? word.replace(/=.*/s, '') : FILTER,
      words: words.slice(at, at + count),
    });
    at += count;
  }
  return options;
}

export const hasOption = ({ options }: CargoArguments, ...names: readonly string[]): boolean =>
  options.some(({ name }) => names.includes(name));

export const wordsWithout = ({ options }: CargoArguments, names: readonly string[]): string[] =>
  options.filter(({ name }) => !names.includes(name)).flatMap(({ words }) => words);
