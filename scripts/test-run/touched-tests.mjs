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
 * A subject's tests are those that it lists, and those in whose text its expression `mentions` is
 * found.
 * @returns {{ hasSource: (path: string) => boolean, tests: string[] }[]}
 */
function subjectsOf(built) {
  return Object.values(readTable('subjects')).map(({ source, tests, mentions }) => {
    const isListed = matcherOf(tests);
    const mentionsIt = (name) =>
      mentions !== undefined && new RegExp(mentions).test(readFileSync(pathOf(name), 'utf8'));
    return {
      hasSource: matcherOf(source),
      tests: built.filter((name) => isListed(name) || mentionsIt(name)),
    };
  });
}

/** @param {string[]} built names of tests */
function testsWithoutSubject(built) {
  const isListed = matcherOf(Object.values(readTable('subjects')).flatMap(({ tests }) => tests));
  return built.filter((name) => !isListed(name));
}

/**
 * Source that no subject lists, such as `src/util` and `src/settings`, is used by all of them, and
 * so touches every test. Likewise, every change touches a test that no subject lists. A new folder
 * or test is thereby safe until it is listed.
 * @param {string[]} changed paths in the checkout
 * @param {string[]} built the names of the tests to choose from
 * @returns {string[]} names of tests
 */
export function testsTouchedBy(changed, built = builtTests()) {
  const subjects = subjectsOf(built);
  const touched = new Set(changed.length > 0 ? testsWithoutSubject(built) : []);
  for (const path of changed) {
    const listed = subjects
      .filter(({ hasSource }) => hasSource(path))
      .flatMap(({ tests }) => tests);
    if (isOfEveryBuild(path) || (path.startsWith('src/') && listed.length === 0)) return built;
    for (const name of listed) touched.add(name);
  }

  const users = usersInTests(changed);
  return built.filter((name) => touched.has(name) || users.has(pathOf(name)));
}
