// Guesses from the name of a package script or a task what it does, for when its text is unknown.
import type { CommandClass } from '../../../settings/rules/command-pattern.ts';
import { wordSet } from '../word-lists.ts';

/** Names of servers and watchers. */
const LIVE_NAMES = wordSet('dev develop start serve server watch preview storybook');
/** Script names that make a command `bound`, as those in LIVE_NAMES (servers and watchers) do. */
const BOUND_NAMES =
  wordSet(`deploy publish release up down stop restart install migrate seed prepare postinstall
  preinstall test-storybook open studio ios android electron docker`);
const HEAVY_NAMES =
  wordSet(`build test tests lint typecheck type-check types check compile bench benchmark coverage
  cover cov format fmt ci unit integration e2e bundle spec verify validate all build-all test-all dist`);

/**
 * The word in a name that decides: `deploy-prod` deploys, `docs-serve` serves, `build-server`
 * builds.
 */
const DECISIVE_WORD = /^[a-z]+(?=[-_])|(?<=[-_])(?:serve|watch)$/g;

const wordsOf = (name: string): string[] =>
  name.split(/[:.]/).flatMap((word) => [word, ...(word.match(DECISIVE_WORD) ?? [])]);

/**
 * Whether a script's name says that it serves or watches: `dev` and `test:watch` do, `build:dev`
 * does not.
 */
export function servesByName(name: string): boolean {
  const words = wordsOf(name);
  if (words.includes('watch') || words.includes('serve')) return true;
  return (
    words.some((word) => LIVE_NAMES.has(word)) &&
    !words.some((word) => BOUND_NAMES.has(word) || HEAVY_NAMES.has(word))
  );
}

/**
 * Guesses the class of a script from its name: `dev` and `test:watch` are bound, `build` and `test`
 * heavy.
 */
export function classOfScriptName(name: string): CommandClass {
  const words = wordsOf(name);
  if (words.some((word) => LIVE_NAMES.has(word) || BOUND_NAMES.has(word))) return 'bound';
  return words.some((word) => HEAVY_NAMES.has(word)) ? 'heavy' : 'other';
}
