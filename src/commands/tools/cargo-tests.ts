// Cargo builds a crate's programs for its integration tests, since those may start them. So a user
// counts on a current `target/debug/app` after `cargo test`. This reads what such a call selects.
import { itemsBefore } from '../../util/index.ts';
import { reachedAmong } from './program-use.ts';
import type { ToolCall } from './tool-calls.ts';

export interface CargoTest {
  /** The absolute path of the folder in which it looks for its manifest. */
  readonly folder: string;
  /** The crates that it names. With none, its folder decides. */
  readonly crates: readonly string[] | 'all';
  /** The name of the folder that gets its programs; null if it may be any. */
  readonly profile: string | null;
}

const RUNS_TESTS = /^(?:\+\S+ )?(?:t|test|nextest (?:r|run))(?: |$)/;
const SELECTS_OTHER_TARGETS = / --(?:lib|doc|bins?|examples?)[ =]/;
const SELECTS_INTEGRATION_TESTS = / --(?:tests?|bench(?:es)?|all-targets)[ =]/;
const CRATE_OPTION = / (?:-p ?|--package[ =])(\S+)/g;

/** The calls that build integration tests, if their crates have any. */
export function cargoTestsAmong(calls: readonly ToolCall[]): CargoTest[] {
  return reachedAmong(calls).flatMap(({ program, operands, words, folder, isGuess }) => {
    if (program !== 'cargo' || isGuess === true || !RUNS_TESTS.test(operands.join(' '))) return [];

    const options = ` ${itemsBefore(words, (word) => word === '--').join(' ')} `;
    if (SELECTS_OTHER_TARGETS.test(options) && !SELECTS_INTEGRATION_TESTS.test(options)) return [];
    return { folder, crates: cratesOf(options), profile: profileOf(options) };
  });
}

function cratesOf(options: string): CargoTest['crates'] {
  const names = [...options.matchAll(CRATE_OPTION)].map(([, name = '']) => name);
  // A glob, a version or a variable may stand for any crate.
  const arePlain = names.every((name) => /^[\w-]+$/.test(name));
  return arePlain && !/ --(?:workspace|all) /.test(options) ? names : 'all';
}

function profileOf(options: string): string | null {
  if (/ --(?:cargo-)?profile[ =]/.test(options)) return null;
  return / (?:-r|--release) /.test(options) ? 'release' : 'debug';
}
