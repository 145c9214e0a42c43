// What meshwork has to know of ctest's options. Parts get all of them; of two equal options, ctest
// heeds the last.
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
  readonly #own: readonly string[];
  /** From `--` on, the words are for the tests. */
  readonly #forTests: readonly string[];

  constructor({ program, args }: Pick<TestRunnerCall, 'program' | 'args'>) {
    const end = args.includes('--') ? args.indexOf('--') : args.length;
    this.#program = program;
    this.#own = args.slice(0, end);
    this.#forTests = args.slice(end);
  }

  get runsTests(): boolean {
    return !this.#own.some((word) => RUNS_NO_TESTS.test(word));
  }

  get otherMode(): string | undefined {
    return this.#own.find((word) => OTHER_MODES.test(word));
  }

  get optionForWholeRun(): string | undefined {
    return this.otherMode ?? this.#own.find((word) => FOR_WHOLE_RUN.test(word));
  }

  get isParallel(): boolean {
    return this.#own.some((word) => /^(?:-j|--parallel)/.test(word));
  }

  has(flag: string): boolean {
    return this.#own.includes(flag);
  }

  /** The last value of a long option. */
  valueOf(option: string): string | undefined {
    const at = this.#own.findLastIndex((word) => word === option || word.startsWith(`${option}=`));
    const word = this.#own[at];
    return word === option ? this.#own[at + 1] : word?.slice(option.length + 1);
  }

  without({
    flags = [],
    valued = [],
  }: Partial<Record<'flags' | 'valued', readonly string[]>>): CtestArguments {
    const isDropped = (word: string, at: number): boolean =>
      flags.includes(word) ||
      valued.includes(word.split('=')[0] ?? '') ||
      valued.includes(this.#own[at - 1] ?? '');
    const args = [...this.#own.filter((word, at) => !isDropped(word, at)), ...this.#forTests];
    return new CtestArguments({ program: this.#program, args });
  }

  /** The words of the call, with further options of ctest. */
  with(...options: readonly string[]): string[] {
    return [...this.#program, ...this.#own, ...options, ...this.#forTests];
  }

  /** The call as a shell line, with further options that are shell text. */
  lineWith(options: string): string {
    return line(shellWords([...this.#program, ...this.#own]), options, shellWords(this.#forTests));
  }
}
