import { phrasesIn } from '../../util/index.ts';

/**
 * Patterns by class. A pattern is a program's name and the first operands, such as `go mod vendor`.
 * A word with `-` is an option that must be there, `*` stands for any text, and a last `$` means that
 * no operand follows. The longest pattern that fits wins. A command that none fits stays here until
 * it has passed and computed for long. See CommandPattern.
 */
export interface Commands {
  /**
   * Heavy work that is worth sending. One whose subcommand is named like a check, as `test`, `lint`
   * and `analyze` are, counts as a check.
   */
  readonly builds: readonly string[];
  /** Heavy commands that are run to pass or fail, and not for the files that they make. */
  readonly checks: readonly string[];
  /** Checks that start no program of the project. Formatters are among them. */
  readonly linters?: readonly string[];
  /** Compilers that a script such as `./configure` calls hundreds of times. They get no shim. */
  readonly compileSteps?: readonly string[];
  /** Heavy commands that neither build nor check. */
  readonly benchmarks?: readonly string[];
  /** Too quick to be worth sending. */
  readonly light: readonly string[];
  /**
   * They stay here: installs and downloads, whose result would stay on the other node, and all that
   * publishes, or uses a device or a login.
   */
  readonly bound: readonly string[];
  /** Servers and watchers. They stay here, too, and run until somebody ends them. */
  readonly live: readonly string[];
  /** Exceptions from shorter patterns above. What they will run is unknown. */
  readonly other?: readonly string[];
}

/** The patterns for some subcommands of one program, which commas or line breaks separate. */
export const of = (program: string, subcommands: string): string[] =>
  phrasesIn(subcommands).map((words) => `${program} ${words}`);

export const INSTALL = /(?:^| )(?:un)?install\b/;

/** The checks and builds that people run in a project with certain files. `init` offers them. */
export interface UsualLines {
  /** One of these lies in the project's root, or in that of a part. A name may begin with `*`. */
  readonly files: string;
  /** If given, that file's text must match. */
  readonly holding?: RegExp;
  readonly lines: readonly string[];
  /** If that file's text matches, it names the tool's paths, and a line's last word `.` is left out. */
  readonly namesPaths?: RegExp;
  /**
   * A glob for a file that marks a build folder. `BUILD` in a line stands for that folder, and no line
   * is offered unless the user has made one.
   */
  readonly buildMark?: string;
  /** What replaces the first word of each line if the project has one of these files. */
  readonly startedBy?: Readonly<Record<string, string>>;
}

/** How a package manager runs the scripts of a package.json. */
export interface PackageScripts {
  /** These are never a script's name. npm needs none, since it takes such a name only after `run`. */
  readonly subcommands?: string;
  /** With these options, it runs the script of another package. */
  readonly otherPackageBy: string;
}

/** How a program such as make or Gradle runs tasks. */
export interface Tasks {
  /**
   * Which of its words are tasks. A name of a tool stands for that tool's own reader in
   * `src/commands/rules/classes/task-tools.ts`.
   */
  readonly are: 'all operands' | 'first operand' | 'make' | 'cmake' | 'composer';
  /** If given, it runs tasks only after one of these, and `are` is about its other words. */
  readonly subcommands?: readonly string[];
  /** The list of `Commands` to which its calls with tasks are added. */
  readonly listedAmong?: 'builds' | 'checks' | 'other';
  /**
   * It knows goals such as `test`, and such as `install*` and `deploy*`, which are bound. Otherwise,
   * only a task's name tells its class.
   */
  readonly isBuildTool?: boolean;
  /** It counts as a build of machine code, unless all its tasks are checks. */
  readonly makesMachineCode?: boolean;
  /** Its tasks may start a program of any language. */
  readonly runsAnything?: boolean;
  /** A task's name without its project or plugin. */
  readonly plainName?: (task: string) => string;
  /** Tasks of usual plugins that only check, although their names don't say so. */
  readonly checksOfPlugins?: RegExp;
}

/**
 * How the words of a test runner choose among its tests. The patterns for options match a single
 * word, or else two words with a blank between them.
 */
export interface TestSyntax {
  /** The words of a call without those that ask for tests, such as `test`. Null if it runs none. */
  readonly wordsForTests: (words: readonly string[]) => readonly string[] | null;
  /** These options only change what is printed, when the run stops, or how many tests run at once. */
  readonly prints: RegExp;
  readonly namesTests: RegExp;
  /** These options choose tests as a path does. */
  readonly namesTargets?: RegExp;
  /** These options choose no tests, but need more than those do, as measuring coverage does. */
  readonly extras?: RegExp;
  /** These options may choose other tests, and are known to take no value. */
  readonly flags?: RegExp;
  readonly operands: 'paths' | 'names';
  /** An option such as `--selectProjects` takes all the operands that follow it. */
  readonly hasListOptions?: true;
  /** Matches the name of a file with which a folder within a package has a suite of its own. */
  readonly settingsFile?: RegExp;
  /** The runner makes this assignment by itself. */
  readonly defaultVariable?: string;
}

export const afterSubcommand =
  (...names: string[]): TestSyntax['wordsForTests'] =>
  ([first = '', ...rest]) =>
    names.includes(first) ? rest : null;

/** Matches each of these options as a whole. Commas or line breaks separate them, and `=` may be a blank. */
export const anyOption = (options: string): RegExp =>
  new RegExp(`^(?:${phrasesIn(options).join('|').replaceAll('=', '[= ]')})$`, 's');

/**
 * Behind a shim, the call of an editor runs here at once. Each of `linters` is known to be one with `-`,
 * `--stdin…` or `--lsp`, and needs no entry for that. A command is a program and its subcommand or
 * option, and commas separate commands.
 */
export interface EditorCalls {
  /** Further commands for which those words count. */
  readonly likeLinters?: string;
  /** Language servers, and commands that read stdin by a word of their own. */
  readonly always?: string;
  /** The commands that read stdin unless they get a file, each with its options that take the next word. */
  readonly withoutFile?: Readonly<Record<string, string>>;
}

export interface TestSummary {
  /**
   * The calls that run tests, which commas separate. Each is a program, and words that must be among
   * its own. The output is searched whatever the line calls, since a script may hide the runner.
   */
  readonly of: string;
  /**
   * Matches the summary, also if no test was skipped. Each group has a number of skipped tests, or a
   * word that stands for one such test. Colours are removed first. A task runner may put the name of
   * a package before each line, so `^` is of no use.
   */
  readonly counts: RegExp | readonly RegExp[];
  /** If the summary does not say "3 passed": its group has the number of tests that have run. */
  readonly ran?: RegExp;
  /** Matches once for each skipped test or suite, if the summary omits some. The larger count holds. */
  readonly listsSkipped?: RegExp;
  /** At a terminal it prints its summary again and again while it runs. */
  readonly isRedrawn?: true;
  /** Its usual output has no count, so the catcher of `src/split/counting.ts` has to make one. */
  readonly hidesSkips?: true;
  /** Matches the start of a word that picks tests by name. A runner with a `TestSyntax` needs none. */
  readonly namesTests?: RegExp;
}
