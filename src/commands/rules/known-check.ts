// Says what a check is to the track record, whichever line has led to it. `tools/known-checks.ts` finds
// those of a line.
import { wordSet } from '../../util/index.ts';
import { variablesOfToolchains } from '../../toolchains/tables/collect.ts';

type Words = readonly string[];

/** Some tests of a package. A *scope* is a text that stands for such a set, as a folder's path does. */
export interface TestPath {
  readonly own: string;
  /** The wider scopes whose runs surely include these tests. */
  readonly within: Words;
  /** The scopes from the whole package down to this one. Two paths overlap if one ends in the other. */
  readonly place: Words;
  /** Its `conftest.py` may keep the path out of the wider scopes, until a file of this folder has passed. */
  readonly doubtedFolder?: { readonly path: string; readonly isSettledByPass: boolean };
}

export const WHOLE_PACKAGE = '';
export const ALL_TESTS: TestPath = { own: WHOLE_PACKAGE, within: [], place: [WHOLE_PACKAGE] };

export interface KnownCheck {
  /**
   * The runner, its environment, the folder of its package, and the options and variables that may
   * choose other tests. Of any other program, these are all words.
   */
  readonly identity: Words;
  /** A `tool` is known to run no tests, as a linter is. */
  readonly kind: 'tests' | 'tool' | 'unknown';
  /** At least one. Null if only the shell will know them. */
  readonly paths: readonly TestPath[] | null;
  /** The words that pick tests by name. */
  readonly names: Words;
  /** Options that need more than the tests do. A pass with them also holds without them. */
  readonly extras: Words;
  /** It has run and passed if its line has. */
  readonly isSure: boolean;
}

const OUTPUT_VARIABLES = new Set([
  ...wordSet('CI NO_COLOR FORCE_COLOR CLICOLOR CLICOLOR_FORCE TERM COLUMNS LINES'),
  ...variablesOfToolchains('printing'),
]);

export const onlyShapesOutput = (variable: string): boolean => OUTPUT_VARIABLES.has(variable);
