// Patterns such as `git push`, by which settings name commands, and how a command's words are
// matched against them.
import { err, ok, type Result } from '../../util/index.ts';

/** What a command's words say about where it should run. */
export type CommandClass =
  /** It acts on this machine's state, and so must stay. */
  | 'bound'
  /** It is worth sending to another node. */
  | 'heavy'
  /** Nothing is known of it. */
  | 'other'
  /** It is too quick to be worth sending. */
  | 'light';

export interface CommandArg {
  readonly text: string;
  /** A shell would still change the word, as it does with `$X` and `*.c`. */
  readonly dynamic: boolean;
  /** The word as it was typed, if it names a program by a variable: `$CC`. */
  readonly written?: string;
  /**
   * The word's possible expansions, if a shell reads it. NUL and a sign stand for text that the
   * shell fills in.
   */
  readonly paths?: readonly string[];
}

/**
 * A word-prefix pattern such as `git push`, `npm i -g`, `vite`, `git branch $`: the executable's
 * name without a folder, then the command's first operands in order. `publish*` matches by prefix,
 * and `*-flash` by suffix. Words that begin with `-` are options that the command must have among
 * others. A last word `$` means that no operand follows.
 */
export interface CommandPattern {
  readonly source: string;
  readonly name: string;
  readonly operands: readonly string[];
  readonly options: readonly string[];
  /** It ends with `$`. */
  readonly ends: boolean;
  /**
   * The number of words, one with a `*` counting half. The pattern with the highest weight wins.
   */
  readonly weight: number;
}

const PATTERN_WORDS_MAX = 8;
const PATTERN_CHARS_MAX = 256;

export function parsePattern(source: string): Result<CommandPattern, string> {
  const words = source.split(/\s+/).filter((word) => word !== '');
  const name = words[0];
  if (name === undefined) return err('a pattern is empty: give words such as "git push"');
  if (source.length > PATTERN_CHARS_MAX || words.length > PATTERN_WORDS_MAX) {
    return err(`the pattern "${source.slice(0, 40)}…" is longer than ${PATTERN_WORDS_MAX} words`);
  }
  if (name.startsWith('-') || name === '$')
    return err(`the pattern "${source}" begins with no command`);

  const ends = words.at(-1) === '$';
  const rest = words.slice(1, ends ? -1 : undefined);
  const operands = rest.filter((word) => !word.startsWith('-'));
  const options = rest.filter((word) => word.startsWith('-'));
  const weight = words.length - operands.filter((word) => word.includes('*')).length / 2;
  return ok({ source: words.join(' '), name, operands, options, ends, weight });
}

/** The patterns among these texts, without those that have a fault. */
export const patternsOf = (sources: readonly string[]): CommandPattern[] =>
  sources.map(parsePattern).flatMap((pattern) => (pattern.ok ? pattern.value : []));

export function patternFaults(patterns: readonly string[]): string[] {
  return patterns.flatMap((source) => {
    const pattern = parsePattern(source);
    return pattern.ok ? [] : [pattern.error];
  });
}

export interface Operands {
  readonly operands: readonly string[];
  readonly options: ReadonlySet<string>;
}

/**
 * Makes a table that is safe to index with any word. A plain object would have a value for
 * `constructor`.
 */
function lookupTable<T>(entries: Readonly<Record<string, T>>): ReadonlyMap<string, T> {
  return new Map(Object.entries(entries));
}

const OPTION_OFF = /=(?:false|0|no|off)$/;

/** These take a toolchain as their first word: `cargo +nightly test`. */
const RUSTUP_PROXIES = new Set(['cargo', 'rustc', 'rustdoc', 'rustfmt']);

/** How many first words only say where or with what a tool works, and not what it does. */
function leadingWordsOf(name: string, args: readonly CommandArg[]): number {
  const first = args[0]?.text ?? '';
  // `yarn workspace NAME add x` counts as `yarn add x`.
  if (name === 'yarn' && first === 'workspace') return 2;
  return RUSTUP_PROXIES.has(name) && first.startsWith('+') ? 1 : 0;
}

/** Sorts a command's words into operands and options. The word after a `valued` one is neither. */
export function sortWords(
  name: string,
  valued: readonly string[],
  args: readonly CommandArg[],
): Operands {
  const operands: string[] = [];
  const options = new Set<string>();

  let isAfterDashes = false;
  for (let at = leadingWordsOf(name, args); at < args.length; at++) {
    const text = args[at]?.text ?? '';
    if (isAfterDashes || !text.startsWith('-') || text === '-') {
      operands.push(text);
    } else if (text === '--') {
      isAfterDashes = true;
    } else {
      // `--watch=false` does not count as `--watch`, but a pattern may name it in full.
      options.add(text);
      if (!OPTION_OFF.test(text)) options.add(text.split('=', 1)[0] ?? text);
      if (valued.includes(text)) at += 1;
    }
  }
  return { operands, options };
}

/** Whether a pattern fits a command. The caller has compared their names. */
export function patternMatches(pattern: CommandPattern, command: Operands): boolean {
  if (pattern.ends && command.operands.length > pattern.operands.length) return false;
  return (
    pattern.operands.every((word, i) => fits(word, command.operands[i])) &&
    pattern.options.every((option) => command.options.has(option))
  );
}

const fits = (word: string, operand: string | undefined): boolean =>
  word === operand ||
  (word.endsWith('*') && operand?.startsWith(word.slice(0, -1)) === true) ||
  (word.startsWith('*') && operand?.endsWith(word.slice(1)) === true);

/** Programs whose names may end with a version: `python3.12`. */
export const VERSIONED = [
  'python',
  'pip',
  'pypy',
  'gcc',
  'g++',
  'clang',
  'clang++',
  'cc',
  'c++',
  'ruby',
  'php',
  'perl',
  'node',
  'lua',
];
/** Programs whose names may begin with the machine that they build for: `aarch64-linux-gnu-gcc`. */
export const CROSS_TOOLS = ['gcc', 'g++', 'cc', 'c++', 'clang', 'clang++', 'ld', 'ar'];
const anyOf = (names: readonly string[]): string =>
  `(${names.join('|').replaceAll('+', String.raw`\+`)})`;
const WITH_VERSION = new RegExp(String.raw`^${anyOf(VERSIONED)}-?\d+(?:\.\d+)*$`);
const WITH_MACHINE = new RegExp(
  String.raw`^[a-z0-9_]+(?:-[a-z0-9_]+){1,3}-${anyOf(CROSS_TOOLS)}(?:-\d+)?$`,
);
export const ALIASES: ReadonlyMap<string, string> = lookupTable({
  gmake: 'make',
  bmake: 'make',
  nodejs: 'node',
  pypy: 'python',
  py: 'python',
  gtar: 'tar',
  bsdtar: 'tar',
  'ninja-build': 'ninja',
  gtimeout: 'timeout',
  gfind: 'find',
  gsed: 'sed',
  gawk: 'awk',
  mawk: 'awk',
  'docker-compose-v1': 'docker-compose',
  mvnd: 'mvn',
  mvnw: 'mvn',
  gradlew: 'gradle',
  gw: 'gradle',
  sbtn: 'sbt',
  platformio: 'pio',
  tsc6: 'tsc',
});

export const withAliases = (name: string): string[] => [
  name,
  ...[...ALIASES].flatMap(([alias, meant]) => (meant === name ? alias : [])),
];

export function baseName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

/**
 * A program's name in tables: `python3.12` becomes `python`, `aarch64-linux-gnu-gcc` `gcc`,
 * `git.exe` `git`.
 */
export function canonicalName(name: string): string {
  const mayHaveAffix = /[\d.-]/.test(name);
  if (!mayHaveAffix) return ALIASES.get(name) ?? name;
  const withoutExtension = name.replace(/\.(?:exe|cmd|bat)$/i, '');
  const program =
    WITH_VERSION.exec(withoutExtension)?.[1] ??
    WITH_MACHINE.exec(withoutExtension)?.[1] ??
    withoutExtension;
  return ALIASES.get(program) ?? program;
}
