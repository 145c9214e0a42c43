// A reporter for vitest that names each skipped test with its reason. Vitest keeps no reason for
// `skipIf` and `runIf`, so the condition is quoted from the test's source. That needs the option
// `--includeTaskLocation`.
import { readFileSync } from 'node:fs';
import { needsLackedBy } from './skipped.mjs';

const IS_SHORT_RUN = process.env.TEST_SHORT === '1';
const indentOf = (line) => line.search(/\S|$/);

/** The first call in a text that begins with `opening`, on one line; null if there is none. */
function callIn(text, opening) {
  const start = text.search(opening);
  if (start < 0) return null;
  let depth = 0;
  for (const { 0: bracket, index } of text.slice(start).matchAll(/[()]/g)) {
    depth += bracket === '(' ? 1 : -1;
    if (depth === 0) return text.slice(start, start + index + 1).replaceAll(/\s+/g, ' ');
  }
  return null;
}

/**
 * The `skipIf(…)` or `runIf(…)` with which a test or suite is declared; null without one. Its
 * location is that of the last call, which may follow a long table. In formatted code, only the
 * first line of such a statement begins with a word at the statement's indent.
 */
function conditionAt(lines, { line, column }) {
  let first = line - 1;
  for (let above = first - 1; above >= 0 && /^\s*[.)\]}]/.test(lines[first]); above -= 1)
    if (lines[above] !== '' && indentOf(lines[above]) <= indentOf(lines[first])) first = above;
  const head = [...lines.slice(first, line - 1), lines[line - 1].slice(0, column)];
  return callIn(head.join('\n'), /\b(skipIf|runIf)\(/);
}

/** The test, and the suites and the file around it, from the outside in. */
const withParents = (task) => [...(task.parent ? withParents(task.parent) : []), task];

/** @param {string[]} lines of the test's file */
function reasonOf(test, lines) {
  const { note } = test.result();
  if (note !== undefined) return note;
  const tasks = withParents(test);
  if (tasks.some((task) => task.errors?.().length > 0)) return 'a hook before it has failed';

  const hasSkippedItself = test.task.result?.pending === true;
  if (hasSkippedItself)
    return callIn(lines.slice((test.location?.line ?? 1) - 1).join('\n'), /\bskip\(/) ?? 'skip()';

  // A suite also counts as skipped if all its tests are, so nested conditions can't be told apart.
  const conditions = tasks
    .filter(({ location, options }) => location !== undefined && options.mode === 'skip')
    .flatMap(({ location }) => conditionAt(lines, location) ?? [])
    .filter((condition) => IS_SHORT_RUN || condition !== 'runIf(thorough)');
  return conditions.join(' or ') || 'a condition in the fixture that declares it';
}

/** The short run leaves out hundreds of these. They are only counted, since longer runs have them. */
const isOnlyTooLong = ({ reason }) => IS_SHORT_RUN && /\bthorough\b/.test(reason);

function skippedIn(module) {
  const tests = [...module.children.allTests('skipped')];
  const lines = tests.length === 0 ? [] : readFileSync(module.moduleId, 'utf8').split('\n');
  const file = module.relativeModuleId;
  return tests.map((test) => ({ file, title: test.fullName, reason: reasonOf(test, lines) }));
}

function printByFile(skipped) {
  for (const file of [...new Set(skipped.map((test) => test.file))].toSorted()) {
    const needs = needsLackedBy(process.env.TEST_SKIPPED_LIST, file);
    console.log(
      `Skipped in ${file}${needs.length > 0 ? `, which lacks ${needs.join(', ')}` : ''}:`,
    );
    const ofFile = skipped.filter((test) => test.file === file);
    for (const reason of new Set(ofFile.map((test) => test.reason))) {
      console.log(`  Reason: ${reason}`);
      for (const test of ofFile) if (test.reason === reason) console.log(`    ${test.title}`);
    }
  }
}

export default class SkipReasons {
  onTestRunEnd(modules, _errors, end) {
    if (end === 'interrupted') return;
    const skipped = modules.flatMap(skippedIn);
    printByFile(skipped.filter((test) => !isOnlyTooLong(test)));
    const count = skipped.filter(isOnlyTooLong).length;
    if (count > 0) console.log(`Skipped as \`thorough\`, since this step is a short run: ${count}`);
  }
}
