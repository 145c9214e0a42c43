// Chooses the tests of the built product for `scripts/test --ci`, so that it ends in time whatever
// has changed.
import { createHash } from 'node:crypto';
import { builtTests, needsOf, readTable } from './test-files.mjs';

/** The commit of 1.8.0. */
export const LAST_RELEASE = '5ef010859';

/** The times of test/times.json are those of a slow machine on which this many files ran at once. */
const FILES_AT_ONCE = 4;
/**
 * What the tests of the built product may take there, in seconds. Installing, the static checks,
 * the tests in one process and those with the code for macOS add up to 22 minutes. The rest of the 45
 * is for days on which it is a tenth slower.
 */
export const BUDGET_S = 20 * 60;

/** Every run takes these, although they build an earlier release. */
const UPGRADES = ['e2e/upgrade-release'];

/**
 * @param {string[]} names of tests
 * @returns {number} the seconds that they take together. One without a time counts as the longest
 */
export function secondsOf(names) {
  const times = readTable('times');
  const longest = Math.max(...Object.values(times));
  return names.reduce((sum, name) => sum + (times[name] ?? longest), 0) / FILES_AT_ONCE;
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
 * Takes all tests but the costly ones, which test/tools.json lists. Of those it takes the
 * touched ones and then others, each in the order of the seed, as long as they fit.
 * @param {string[]} touched names of tests
 * @param {string} seed
 * @returns {{ chosen: string[], leftOut: string[] }}
 */
export function chooseWithinBudget(touched, seed) {
  const isCostly = (name) => needsOf([name]).length > 0 && !UPGRADES.includes(name);
  const costly = shuffled(builtTests().filter(isCostly), seed);
  const chosen = builtTests().filter((name) => !isCostly(name));

  const touchedFirst = [
    ...costly.filter((name) => touched.includes(name)),
    ...costly.filter((name) => !touched.includes(name)),
  ];
  for (const name of touchedFirst) if (secondsOf([...chosen, name]) <= BUDGET_S) chosen.push(name);
  return { chosen, leftOut: builtTests().filter((name) => !chosen.includes(name)) };
}
