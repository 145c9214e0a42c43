// Sums up the calls that a split command has made, for the run object and for people.
import { join, relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { joinedChanges, NO_CHANGES } from '../../protocol/sync/changes.ts';
import { formatDuration, groupedCountOf, sumOf } from '../../util/index.ts';
import type { NotedCall } from '../session.ts';
import { listOfNames, type SplitFacts, type Tests } from '../split-facts.ts';
import type { CallResult, Place, ReportedCase } from './call-result.ts';
import type { TestCase } from './test-runner.ts';
import { countsOf, failureOf, hasFailure } from './verdict.ts';

const FAILURES_MAX = 1000;
const MESSAGE_CHARS_MAX = 4000;
const NO_MESSAGE = "the runner's report does not say why: see its output";

export interface Summary {
  readonly facts: SplitFacts;
  /** For a JUnit report. A call without counts is one case there. */
  readonly cases: readonly ReportedCase[];
  /** How long all calls take on one node, as far as that is known. */
  readonly aloneMs: number;
}

/**
 * @param calls at least one
 * @param cwd the command's folder, with links resolved
 */
export function summaryOf(calls: readonly NotedCall[], cwd: string, tookMs: number): Summary {
  const results = resultsOf(calls);
  // Among several calls, each notice and file is told with the folder of its call.
  const folderOf = (call: NotedCall): string => (calls.length > 1 ? relative(cwd, call.cwd) : '');
  const notices = new Set(calls.flatMap((call) => noticesOf(call, folderOf(call))));
  const cases = calls.flatMap((call) => casesOf(call, folderOf(call)));
  const places = placesOf(results);
  const hasCounts = results.some((result) => result.cases !== null);
  const tests = hasCounts ? testsOf(cases) : undefined;
  const error = results.find((result) => result.error !== undefined)?.error;
  const allExplainedPaths = results.flatMap(({ explainedPaths = [] }) => explainedPaths);

  const facts: SplitFacts = {
    notices: [...notices],
    ...whereItRan(places),
    changes: results.reduce((all, { changes }) => joinedChanges(all, changes), NO_CHANGES),
    route: verdictLineOf(calls, places, tests, tookMs),
    auto_routed: true,
    ...(error === undefined ? {} : { error }),
    ...(allExplainedPaths.length === 0
      ? {}
      : { notice_facts: { explained_paths: allExplainedPaths } }),
    ...(tests === undefined ? {} : { tests }),
    parts: results.flatMap(({ parts }) => parts),
  };
  const aloneMs = sumOf(results, (result) => result.aloneMs ?? 0);
  return { facts, cases: [...cases, ...calls.flatMap(onlyInJunit)], aloneMs };
}

/** A call that was cut short has no result. */
const resultsOf = (calls: readonly NotedCall[]): CallResult[] =>
  calls.flatMap(({ result }) => result ?? []);

function placesOf(results: readonly CallResult[]): Place[] {
  const all = results.flatMap(({ places }) => places);
  const byName = new Map(all.map((place) => [place.name, place]));
  return [...byName.values()];
}

/** The run object has room for the id and the system of only one node. */
function whereItRan(places: readonly Place[]) {
  const only = places.length === 1 ? places[0] : undefined;
  return {
    executed_on: places.length === 0 ? null : places.map(({ name }) => name).join(', '),
    executed_on_id: only?.executed_on_id ?? null,
    os: only?.os ?? null,
    arch: only?.arch ?? null,
  };
}

const noticesOf = ({ result }: NotedCall, folder: string): string[] =>
  (result?.notices ?? []).map((notice) => (folder === '' ? notice : `${folder}: ${notice}`));

/**
 * A call that fails without a failed test counts as one failure, so that the counts never read as a
 * pass. If it has run no test at all, the last line says that instead.
 */
function casesOf({ result, line }: NotedCall, folder: string): ReportedCase[] {
  if (result === null) return [{ ...failureOf(line, '', 'it was cut short'), rerun: line }];

  const withFolder = (path: string): string =>
    path === '' || result.noun !== 'file' ? path : join(folder, path);
  const cases = (result.cases ?? []).map((one) => ({
    ...one,
    unit: withFolder(one.unit),
    file: withFolder(one.file),
  }));

  const isExplained = result.isCancelled === true || result.ranNoTest === true || hasFailure(cases);
  if (result.exitCode === 0 || isExplained) return cases;

  const why = result.error?.message ?? `it ended with exit ${result.exitCode}: see its output`;
  return [...cases, { ...failureOf(line, result.places[0]?.name ?? '', why), rerun: line }];
}

/**
 * A JUnit report has no last line. So a case stands for a call without counts, and for the rest of
 * a cancelled one.
 */
function onlyInJunit({ line, result }: NotedCall): ReportedCase[] {
  const node = result?.places[0]?.name ?? '';
  if (result?.isCancelled === true) return [failureOf(line, node, 'it was cancelled')];
  if (result?.ranNoTest === true) return [failureOf(line, node, 'it ran no test')];

  const hasPassedUncounted = result?.cases === null && result.exitCode === 0;
  return hasPassedUncounted ? [{ ...failureOf(line, node, ''), status: 'passed' }] : [];
}

function testsOf(cases: readonly ReportedCase[]): Tests {
  const failed = cases.filter(({ status }) => status === 'failed').slice(0, FAILURES_MAX);
  const failures = failed.map(({ name, file, node, message, rerun = '' }) => ({
    name: name || file,
    file,
    node,
    message: stripVTControlCharacters(message).trim().slice(0, MESSAGE_CHARS_MAX) || NO_MESSAGE,
    rerun,
  }));
  return { ...countsOf(cases), failures };
}

/**
 * Such as `321 files on desk and tower: 4,210 passed, 1 failed, in 38.0 s (about 1 min 44 s on desk
 * alone)`.
 */
function verdictLineOf(
  calls: readonly NotedCall[],
  places: readonly Place[],
  tests: Tests | undefined,
  tookMs: number,
): string {
  const results = resultsOf(calls);
  const where = places.length === 0 ? '' : ` on ${listOfNames(places)}`;
  const took = `in ${formatDuration(tookMs)}`;
  const suites = groupedCountOf(calls.length, 'suite');

  const only = calls.length === 1 ? results[0] : undefined;
  if (only?.ranNoTest === true)
    return `no test ran${where}: the runner ended with exit ${only.exitCode}`;
  if (tests === undefined) return `${suites}${where}: ${suiteCountsText(calls)}, ${took}`;

  const what = calls.length > 1 ? `${suites} with ${unitsText(results)}` : unitsText(results);
  return `${what}${where}: ${testCountsText(tests, results)}, ${took}${aloneText(results, places)}`;
}

/** If no call has counted its tests, the calls themselves are counted. */
function suiteCountsText(calls: readonly NotedCall[]): string {
  const results = resultsOf(calls);
  const cancelled = results.filter(({ isCancelled }) => isCancelled === true).length;
  const passed = results.filter((one) => one.exitCode === 0 && one.isCancelled !== true).length;

  const counts = [`${passed} passed`, `${calls.length - passed - cancelled} failed`];
  if (cancelled > 0) counts.push(`${cancelled} cancelled`);
  return counts.join(', ');
}

function testCountsText(tests: Tests, results: readonly CallResult[]): string {
  const textOf = (status: TestCase['status']): string =>
    `${tests[status].toLocaleString('en')} ${status}`;
  const counts = [textOf('passed'), textOf('failed')];
  if (tests.skipped > 0) counts.push(textOf('skipped'));

  const uncounted = results.filter((one) => one.cases === null && one.isCancelled !== true).length;
  const empty = results.filter(({ ranNoTest }) => ranNoTest === true).length;
  if (uncounted > 0) counts.push(`${groupedCountOf(uncounted, 'suite')} not counted`);
  if (empty > 0) counts.push(`${groupedCountOf(empty, 'suite')} ran no test`);
  if (results.some(({ isCancelled }) => isCancelled === true)) counts.push('the rest cancelled');
  return counts.join(', ');
}

function unitsText(results: readonly CallResult[]): string {
  const withCounts = results.filter(({ cases }) => cases !== null);
  const [noun = 'unit', otherNoun] = new Set(withCounts.map((result) => result.noun));
  const count = sumOf(withCounts, ({ units }) => units);
  return groupedCountOf(count, otherNoun === undefined ? noun : 'unit');
}

/** Calls may have run at once, so the time on one node is told only for a single call. */
function aloneText([result, other]: readonly CallResult[], places: readonly Place[]): string {
  if (result?.aloneMs == null || other !== undefined || places.length < 2) return '';
  return ` (about ${formatDuration(result.aloneMs)} on ${places[0]?.name} alone)`;
}
