// Tells what the name of a package script, a task or a file says that it does. A name that says
// check or build counts as one, unless it also says more, as `build-and-deploy` does.
import { wordSet } from '../../../util/index.ts';
import type { CommandClass } from '../../../settings/rules/command-pattern.ts';

const CHECKS = wordSet(`test tests check checks lint typecheck typing spec unit integration e2e
  verify validate coverage cov clippy vet nextest runtest analyze fmt format`);
const BUILDS = wordSet('build rebuild compile assemble');
/** These say what is done if they begin or end a name: `test-api`, `spotlessCheck`. */
export const VERBS: ReadonlySet<string> = new Set([...CHECKS, ...BUILDS, 'bench', 'benchmark']);
const BUILD_NOUNS = wordSet('all dist bundle package');
/** These say so only as the whole name, unlike in `reset-all`, and not of a file: `bundle.js`. */
const NOUNS = new Set([
  ...BUILD_NOUNS,
  ...wordSet('ci type types style cover distcheck unittests'),
]);

/** Tasks that do no harm by custom, although their names don't say check or build. */
const USUAL_TASKS = wordSet('default jar classes docs doc html javadoc clean distclean');

/** A goal of one word, or one that Gradle or sbt derives from such a goal: `assembleRelease`. */
export const isUsualGoal = (goal: string): boolean =>
  isHeavy(goal) ||
  USUAL_TASKS.has(goal) ||
  (/^(?:assemble|compile|test|lint)[A-Z]\w*$/.test(goal) && saysCheckOrBuild(goal));

const LIVE = wordSet('dev develop start serve server watch preview storybook');
/** Names of other work that acts on this machine, or on the world. */
const BOUND = wordSet(`deploy publish release upload push up down stop restart install migrate
  migration seed prepare postinstall preinstall test-storybook open studio ios android electron docker`);
/** `db:reset:test` is no check. Such a word binds nothing, since `run` has always sent it. */
const DISCARDS = /(?:^|:)(?:reset|drop|rollback)(?::|$)/;
/** In `build-release` or `test-server`, these say what is built or tested. */
export const VARIANTS = wordSet('release dev server android ios electron storybook');
/** Tests that a person looks at. `build:ui` and `build:debug` are ordinary builds. */
const WATCHED_TESTS = /(?:test|e2e).*:(?:ui|dev|debug|headed)$/;

const wordsOf = (name: string): string[] =>
  name
    .replaceAll(/(?<=[a-z]{2})(?=[A-Z])/g, '-')
    .toLowerCase()
    .match(/[a-z][a-z\d]*/g) ?? [];

/** The word of a part that decides: `deploy-prod` deploys, and `docs-serve` serves. */
const DECISIVE_WORD = /^[a-z]+(?=[-_])|(?<=[-_])(?:serve|watch)$/g;

const decisiveWordsOf = (name: string): string[] =>
  name.split(/[:.]|[-_]and[-_]/).flatMap((part) => [part, ...(part.match(DECISIVE_WORD) ?? [])]);

const isBoundWord = (word: string): boolean => LIVE.has(word) || BOUND.has(word);

/** Whether a name says that something else than a check or a build is done, or is done besides. */
export const saysMore = (name: string): boolean =>
  WATCHED_TESTS.test(name) ||
  DISCARDS.test(name) ||
  wordsOf(name).some((word, at) => isBoundWord(word) && (at === 0 || !VARIANTS.has(word)));

/** Whether each step of a name, as in `lint-and-test`, begins or ends with a verb. */
function hasVerbs(name: string): boolean {
  const steps = wordsOf(name).join(' ').split(' and ');
  return steps
    .map((step) => step.split(' '))
    .every((step) => VERBS.has(step[0] ?? '') || VERBS.has(step.at(-1) ?? ''));
}

export const saysCheckOrBuild = (name: string): boolean =>
  NOUNS.has(name) || (hasVerbs(name) && !saysMore(name));

export const saysBuild = (name: string): boolean => wordsOf(name).some((word) => BUILDS.has(word));

/** Whether something of this name is run for what it makes, as `build:web`, `dist` and `docs` are. */
export const saysMakes = (name: string): boolean =>
  saysBuild(name) || BUILD_NOUNS.has(name) || USUAL_TASKS.has(name);

/** `build-tests` is run for what it builds, and so is no check. */
export const saysCheck = (name: string): boolean =>
  wordsOf(name).some((word) => CHECKS.has(word)) && !saysBuild(name);

/** `test-server` may test a server or start one for tests, so only what it runs can tell. */
export const mayStartServer = (name: string): boolean =>
  wordsOf(name).includes('server') && !saysBuild(name);

/** `dev` and `test:watch` serve or watch, and `build:dev` does not. */
export function saysLive(name: string): boolean {
  const words = decisiveWordsOf(name);
  if (words.includes('watch') || words.includes('serve')) return true;
  return (
    words.some((word) => LIVE.has(word)) && !words.some((word) => BOUND.has(word) || isHeavy(word))
  );
}

const isHeavy = (word: string): boolean => VERBS.has(word) || NOUNS.has(word);

/**
 * The class of a script or a task whose text is not known. In doubt it is bound, as `build:dev` is.
 * A verb at the end does not count, since the word may be a program: `yarn svelte-check`.
 */
export function classOfName(name: string): CommandClass {
  const words = decisiveWordsOf(name).filter((word) => word !== 'server' || saysMore(name));
  if (words.some(isBoundWord) || WATCHED_TESTS.test(name)) return 'bound';
  return !saysMore(name) && words.some(isHeavy) ? 'heavy' : 'other';
}

/** Whether a name says check or build but for a later part `dev`, as `build:dev` does. */
export const isWorkButForDev = (name: string): boolean =>
  classOfName(name.replace(/:dev(?=:|$)/, '')) === 'heavy';

/** `db:seed` and `db_migrate.py` act on something, and `test_migrate.py` does not. */
export const saysActs = (name: string): boolean =>
  DISCARDS.test(name) || (saysMore(name) && (classOfName(name) === 'bound' || !saysCheck(name)));

const SURE_ACTS = wordSet('deploy publish release install upload migrate seed');

/** Fewer words count in the name of a file, since `prepare_data.py` may be any program. */
export const surelyActs = (name: string): boolean =>
  saysActs(name) && wordsOf(name).some((word) => SURE_ACTS.has(word));

/**
 * The class of a file that is run. Few names bind it, since tests start a `server.js` of their own,
 * and `seed.py` may be any program.
 */
export function classOfFileName(file: string): CommandClass {
  const stem = /^([\w.-]+?)(?:\.\w+)?$/.exec(file)?.[1] ?? '';
  if (/^(?:deploy|publish|release|install)$/.test(stem)) return 'bound';
  if (saysMore(stem) || mayStartServer(stem)) return 'other';
  return stem === 'ci' || hasVerbs(stem) ? 'heavy' : 'other';
}

const LINTS = wordSet('lint typecheck typing clippy vet fmt format');
/** Of the name of a check: whether it says that sources are only read, unlike `lint-and-test`. */
export function saysLint(name: string): boolean {
  const checks = wordsOf(name).filter((word) => CHECKS.has(word) && word !== 'check');
  return checks.length > 0 && checks.every((word) => LINTS.has(word));
}
