/**
 * A wrapper is a program that runs another command, such as `timeout`, `env` or `npx`. These fields
 * say where that command stands among the wrapper's words.
 */
export interface Wrapper {
  /** Options whose value is the next word. */
  readonly valueOptions?: readonly string[];
  /** Options whose value is a shell line, such as `-c` of su. */
  readonly lineOptions?: readonly string[];
  /** Options that the inner command follows, such as `-m` of `uv run`. */
  readonly commandOptions?: readonly string[];
  /** Number of words before the inner command, such as the duration of timeout. */
  readonly operands?: number;
  /**
   * A version may stand before the command, as in `nvm exec 22 npm test` and
   * `hatch run +py=3.12 test`.
   */
  readonly mayNameVersion?: boolean;
  /** Assignments may stand before the command, as in `env A=1 make`. */
  readonly assignments?: boolean;
  /** Absent if the inner command is always an argv. */
  readonly lines?: WordsAsLines;
  /**
   * The inner command may come from node_modules, a virtualenv or the like, so PATH need not have
   * it.
   */
  readonly hasOwnSearchPath?: boolean;
  /** That environment also has its own compilers and other basic tools. */
  readonly bringsTools?: boolean;
  /** The inner word may name a task from the project's settings, as in `poetry run`. */
  readonly runsTasks?: boolean;
  /**
   * The inner word may as well be a subcommand or any program of that name, so it counts only if it
   * is a known check or a known tool's subcommand.
   */
  readonly needsKnownTool?: boolean;
  /** Without options, it starts a command as any other way would, so a check behind it is the same. */
  readonly isTransparent?: boolean;
  /** It puts the project's `.venv` first in the PATH, or the environment that this variable names. */
  readonly environmentBy?: string;
  /** Finds the tool's name in the inner word. Without it, that word is a tool or its package. */
  readonly toolInWord?: RegExp;
}

/** Which of a wrapper's words a shell reads as lines. */
type WordsAsLines =
  /** All words together are one line. */
  | 'joined'
  /** Each word is a line. */
  | 'each'
  /** The first word is a line. */
  | 'first';

export const TASKS = { hasOwnSearchPath: true, runsTasks: true } as const;

export const inVirtualenv = (environmentBy: string) => ({ isTransparent: true, environmentBy });
