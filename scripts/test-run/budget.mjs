// Chooses the tests of the built product for `scripts/test --ci`, so that it ends in time whatever
// has changed.
import { createHash } from 'node:crypto';
import { builtTests, needsOf, readTable } from './test-files.mjs';

/** The commit of 2.1.0. */
export const LAST_RELEASE = '5ef0d3097';

/** The times of test/times.json are those of a slow machine on which this many files ran at once. */
const FILES_AT_ONCE = 4;
/**
 * What the tests of the built product may take there, in seconds. Installing, the static checks,
 * the tests in one process and those with the code for macOS add up to 22 minutes. The rest of the 45
 * is for days on which it is a tenth slower.
 */
export const BUDGET_S = 19 * 60;

/** Every run takes these, although they build the last release. */
const UPGRADES = ['e2e/upgrade-release'];

/** What a new file counts as, unless it is listed as costly. Nine in ten such files take less. */
const NEW_FILE_S = 65;

const isCostly = (name) => needsOf([name]).length > 0 && !UPGRADES.includes(name);

/**
 * @param {string[]} names of tests
 * @returns {number} the seconds that they take together. A costly one without a time counts as the
 *   longest
 */
export function secondsOf(names) {
  const times = readTable('times');
  const longest = Math.max(...Object.values(times));
  const timeOf = (name) => times[name] ?? (isCostly(name) ? longest : NEW_FILE_S);
  return names.reduce((sum, name) => sum + timeOf(name), 0) / FILES_AT_ONCE;
}

/**
 * The tests that every run takes: those that are not costly, and whose time is known.
 * @param {string[]} built names of tests
 */
function alwaysChosen(built) {
  const times = readTable('times');
  return built.filter((name) => name in times && !isCostly(name));
}

/**
 * @param {string[]} names
 * @param {string} seed
 */
function shuffled(names, seed) {
  const lotOf = (name) => createHash('sha256').update(`${seed} ${name}`).digest().readUInt32BE();
  return names.toSorted((a, b) => lotOf(a) - lotOf(b));
}

/**
 * Takes all tests but the costly ones, which test/tools.json lists, and the new ones, which have no
 * time yet. Then it takes the new ones, the costly ones that are touched, and others, each in the
 * order of the seed, as long as they fit.
 * @param {string[]} touched names of tests
 * @param {string} seed
 * @param {string[]} built the names of the tests to choose from
 * @returns {{ chosen: string[], leftOut: string[] }}
 */
export function chooseWithinBudget(touched, seed, built = builtTests()) {
  const chosen = alwaysChosen(built);
  const others = shuffled(
    built.filter((name) => !chosen.includes(name)),
    seed,
  );
  const costly = others.filter(isCostly);

  const inOrder = [
    ...others.filter((name) => !costly.includes(name)),
    ...costly.filter((name) => touched.includes(name)),
    ...costly.filter((name) => !touched.includes(name)),
  ];
  for (const name of inOrder) if (secondsOf([...chosen, name]) <= BUDGET_S) chosen.push(name);
  return { chosen, leftOut: built.filter((name) => !chosen.includes(name)) };
}
