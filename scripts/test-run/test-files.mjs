// The files of tests, and the tables in `test` that say what each one tests, needs and costs.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';

const IN_PROCESS_SUITES = ['architecture', 'unit', 'simulation'];
const BUILT_SUITES = ['smoke', 'contract', 'mesh', 'netns', 'e2e'];

/** @param {'subjects' | 'tools' | 'times'} table */
export const readTable = (table) => JSON.parse(readFileSync(`test/${table}.json`, 'utf8'));

/**
 * The tables name `test/e2e/ui.test.ts` as `e2e/ui`.
 * @param {string} path
 */
const nameOf = (path) => path.replace(/^test\/|\.test\.ts$/g, '');
/** @param {string} name */
export const pathOf = (name) => `test/${name}.test.ts`;

/**
 * @param {string} folder
 * @returns {string[]} the paths of all that lies below it, sorted
 */
export const pathsBelow = (folder) =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => `${entry.parentPath}/${entry.name}`)
    .toSorted();

/** @param {string[]} suites */
const namesIn = (suites) =>
  suites
    .flatMap((suite) => pathsBelow(`test/${suite}`))
    .filter((path) => path.endsWith('.test.ts'))
    .map(nameOf);

export const builtTests = () => namesIn(BUILT_SUITES);
export const inProcessTests = () => namesIn(IN_PROCESS_SUITES);

/**
 * @param {string[]} patterns in which `*` stands for any text, slashes included
 * @returns {(text: string) => boolean} whether one of them matches a whole text
 */
export function matcherOf(patterns) {
  const sources = patterns.map((pattern) => pattern.replaceAll('.', '\\.').replaceAll('*', '.*'));
  const expression = new RegExp(`^(?:${sources.join('|')})$`);
  return (text) => expression.test(text);
}

/**
 * @param {string[]} names of tests
 * @returns {string[]} what test/tools.json says that any of them needs
 */
export const needsOf = (names) =>
  Object.entries(readTable('tools'))
    .filter(([, patterns]) => names.some(matcherOf(patterns)))
    .map(([need]) => need);

/**
 * Writes the times of a run to test/times.json. Files that have not run keep theirs.
 * @param {Map<string, number>} secondsByPath
 */
export function recordTimes(secondsByPath) {
  const earlier = readTable('times');
  const secondsOf = (name) => secondsByPath.get(pathOf(name)) ?? earlier[name];
  const timed = builtTests().filter((name) => secondsOf(name) !== undefined);
  const times = Object.fromEntries(timed.map((name) => [name, Math.ceil(secondsOf(name))]));
  writeFileSync('test/times.json', `${JSON.stringify(times, null, 2)}\n`);
}
