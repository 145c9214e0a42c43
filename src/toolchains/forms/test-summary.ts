// The form in which a toolchain says how its test runners sum up a run.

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
  readonly counts: RegExp;
  /** At a terminal it prints its summary again and again while it runs. */
  readonly isRedrawn?: true;
  /** Matches the start of a word that picks tests by name. A runner with a `TestSyntax` needs none. */
  readonly namesTests?: RegExp;
}
