// Finds the tests of the built product that changed files touch. Vitest can't, because these tests
// import next to nothing of src.
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { builtTests, matcherOf, pathOf, pathsBelow, readTable } from './test-files.mjs';

const isOfEveryBuild = matcherOf(['package-lock.json', 'scripts/build.mjs', 'vitest.config.ts']);

/**
 * The changed files of `test`, and all files there that use them, also through others. A fixture
 * may be a program that is started and not imported, so any mention of its name counts as a use.
 * @param {string[]} changed
 * @returns {Set<string>}
 */
function usersInTests(changed) {
  const texts = pathsBelow('test').map((path) => ({ path, text: readFileSync(path, 'utf8') }));
  const users = new Set(changed.filter((path) => path.startsWith('test/')));
  // A loop over a set also visits what is added meanwhile.
  for (const used of users) {
    if (used.endsWith('.test.ts') || used.endsWith('.json')) continue;
    for (const { path, text } of texts) if (text.includes(basename(used))) users.add(path);
  }
  return users;
}

/**
 * @param {string} path
 * @returns {string[]} the tests that test/subjects.json lists for this file
 */
export function testsOfSource(path) {
  const subjects = Object.values(readTable('subjects'));
  const patterns = subjects
    .filter(({ source }) => matcherOf(source)(path))
    .flatMap(({ tests }) => tests);
  return builtTests().filter(matcherOf(patterns));
}

/**
 * Source that no subject lists, such as `src/util` and `src/settings`, is used by all of them, and
 * so touches every test. A new folder is thereby safe until it is listed.
 * @param {string[]} changed paths in the checkout
 * @returns {string[]} names of tests
 */
export function testsTouchedBy(changed) {
  const touched = new Set();
  for (const path of changed) {
    const listed = testsOfSource(path);
    if (isOfEveryBuild(path) || (path.startsWith('src/') && listed.length === 0))
      return builtTests();
    for (const name of listed) touched.add(name);
  }

  const users = usersInTests(changed);
  return builtTests().filter((name) => touched.has(name) || users.has(pathOf(name)));
}
