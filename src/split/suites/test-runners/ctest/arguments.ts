// What meshwork has to know of ctest's options. Parts get all of them; of two equal options, ctest
// heeds the last.
import { divideArguments, optionIn } from '../../../../util/index.ts';
import { line, shellWords } from '../../../shell-lines.ts';
import type { TestRunnerCall } from '../../test-runner.ts';

const RUNS_NO_TESTS =
  /^(?:-N|-h|-H|-help|-usage|-version|--(?:show-only|print-labels|list-presets|version|help[\w-]*|launch)(?:=.*)?)$/;
/** In these modes ctest also builds, or runs a script, so it can be neither asked nor observed. */
const OTHER_MODES =
  /^(?:-[DMST].*|--(?:dashboard|test-model|test-action|script.*|build-and-test)(?:=.*)?)$/;
/**
 * These options choose tests in a way that numbers can't narrow, or write one file for the whole
 * run.
 */
const FOR_WHOLE_RUN =
  /^(?:-[FU]|-O.*|--(?:union|rerun-failed|tests-from-file|exclude-from-file|output-log|resource-spec-file)(?:=.*)?)$/;

export class CtestArguments {
  readonly #program: readonly string[];
  readonly #forCtest: readonly string[];
  /** From `--` on, the words are for the tests. */
  readonly #forTests: readonly string[];

  constructor({ program, args }: Pick<TestRunnerCall, 'program' | 'args'>) {
    const { own, rest } = divideArguments(args);
    this.#program = program;
    this.#forCtest = own;
    this.#forTests = rest;
  }

  get runsTests(): boolean {
    return !this.#forCtest.some((word) => RUNS_NO_TESTS.test(word));
  }

  get otherMode(): string | undefined {
    return this.#forCtest.find((word) => OTHER_MODES.test(word));
  }

  get optionForWholeRun(): string | undefined {
    return this.otherMode ?? this.#forCtest.find((word) => FOR_WHOLE_RUN.test(word));
  }

  /** The number after ctest's last `-j`. It is '' for a bare `-j`, and undefined without one. */
  get parallelLevel(): string | undefined {
    const found = this.#forCtest.join(' ').matchAll(/(?:^| )(?:-j|--parallel)[ =]?(\d*)/g);
    return [...found].at(-1)?.[1];
  }

  has(flag: string): boolean {
    return this.#forCtest.includes(flag);
  }

  /** The last value of a long option. */
  valueOf(option: string): string | undefined {
    return optionIn(this.#forCtest, option);
  }

  without({
    flags = [],
    valued = [],
  }: Partial<Record<'flags' | 'valued', readonly string[]>>): CtestArguments {
    const isDropped = (word: string, at: number): boolean =>
      flags.includes(word) ||
      valued.includes(word.split('=')[0] ?? '') ||
      valued.includes(this.#forCtest[at - 1] ?? '');
    const args = [...this.#forCtest.filter((word, at) => !isDropped(word, at)), ...this.#forTests];
    return new CtestArguments({ program: this.#program, args });
  }

  /** The words of the call, with further options of ctest. */
  with(...options: readonly string[]): string[] {
    return [...this.#program, ...this.#forCtest, ...options, ...this.#forTests];
  }

  /** The call as a shell line, with further options that are shell text. */
  lineWith(options: string): string {
    return line(
      shellWords([...this.#program, ...this.#forCtest]),
      options,
      shellWords(this.#forTests),
    );
  }
}
