// Sums up the calls that a split command has made, for the run object and for people.
import { join, relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { append, formatDuration, namesOf, groupedCountOf } from '../util/index.ts';
import { joinedChanges, NO_CHANGES } from '../protocol/sync/changes.ts';
import type { CallResult, Place, ReportedCase } from './suites/call-result.ts';
import { listOfNames } from './suites/lanes.ts';
import type { Failure, SplitFacts, Tests } from './own-run.ts';
import type { NotedCall } from './session.ts';
import { countsOf, failureOf, hasFailure } from './suites/verdict.ts';

const FAILURES_MAX = 1000;
const MESSAGE_CHARS_MAX = 4000;
const NO_MESSAGE = "the runner's report does not say why: see its output";
const MESSAGES_SHOWN_MAX = 20;
const MESSAGE_CHARS_SHOWN_MAX = 200;
const ALIKE_NAMED_MAX = 3;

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
  const results = calls.flatMap(({ result }) => result ?? []);
  const folderOf = (call: NotedCall): string => (calls.length > 1 ? relative(cwd, call.cwd) : '');
  const cases = calls.flatMap((call) => casesOf(call, folderOf(call)));
  const places = [
    ...new Map(results.flatMap((result) => result.places).map((one) => [one.name, one])).values(),
  ];
  const tests = results.some((result) => result.cases !== null) ? testsOf(cases) : undefined;
  const [only] = places.length === 1 ? places : [];
  const error = results.find((result) => result.error !== undefined)?.error;
  const facts: SplitFacts = {
    notices: [...new Set(calls.flatMap((call) => noticesOf(call, folderOf(call))))],
    executed_on: places.length === 0 ? null : places.map(({ name }) => name).join(', '),
    executed_on_id: only?.executed_on_id ?? null,
    os: only?.os ?? null,
    arch: only?.arch ?? null,
    changes: results.reduce((all, { changes }) => joinedChanges(all, changes), NO_CHANGES),
    route: verdictLineOf(calls, places, tests, tookMs),
    auto_routed: true,
    ...(error === undefined ? {} : { error }),
    ...(tests === undefined ? {} : { tests }),
    parts: results.flatMap(({ parts }) => parts),
  };
  const aloneMs = results.reduce((sum, result) => sum + (result.aloneMs ?? 0), 0);
  return { facts, cases: [...cases, ...calls.flatMap(onlyInJunit)], aloneMs };
}

const noticesOf = ({ result }: NotedCall, folder: string): string[] =>
  (result?.notices ?? []).map((notice) => (folder === '' ? notice : `${folder}: ${notice}`));

/**
 * A call that fails without a failed test counts as one failure, so that the counts never read as a
 * pass. If it has run no test at all, the last line says that instead.
 */
function casesOf({ result, line }: NotedCall, folder: string): ReportedCase[] {
  if (result === null) return [{ ...failureOf(line, '', 'it was cut short'), rerun: line }];
  const below = (path: string): string =>
    path === '' || result.noun !== 'file' ? path : join(folder, path);
  const cases = (result.cases ?? []).map((one) => ({
    ...one,
    unit: below(one.unit),
    file: below(one.file),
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
  return result?.cases === null && result.exitCode === 0
    ? [{ ...failureOf(line, node, ''), status: 'passed' }]
    : [];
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
  const results = calls.flatMap(({ result }) => result ?? []);
  const where = places.length === 0 ? '' : ` on ${listOfNames(places)}`;
  const took = `in ${formatDuration(tookMs)}`;
  const [only] = calls.length === 1 ? results : [];
  if (only?.ranNoTest === true)
    return `no test ran${where}: the runner ended with exit ${only.exitCode}`;

  const completed = results.filter(({ isCancelled }) => isCancelled !== true);
  const cancelled = results.length - completed.length;
  if (tests === undefined) {
    const passed = completed.filter(({ exitCode }) => exitCode === 0).length;
    const ends = [`${passed} passed`, `${calls.length - passed - cancelled} failed`];
    if (cancelled > 0) ends.push(`${cancelled} cancelled`);
    return `${groupedCountOf(calls.length, 'suite')}${where}: ${ends.join(', ')}, ${took}`;
  }
  const suites = calls.length > 1 ? `${groupedCountOf(calls.length, 'suite')} with ` : '';
  const counts = (['passed', 'failed', 'skipped'] as const)
    .filter((status) => status !== 'skipped' || tests.skipped > 0)
    .map((status) => `${tests[status].toLocaleString('en')} ${status}`);
  const uncounted = completed.filter(({ cases }) => cases === null).length;
  const notCounted = uncounted === 0 ? [] : [`${groupedCountOf(uncounted, 'suite')} not counted`];
  const rest = cancelled === 0 ? [] : ['the rest cancelled'];
  const empty = results.filter(({ ranNoTest }) => ranNoTest === true).length;
  const ranNone = empty === 0 ? [] : [`${groupedCountOf(empty, 'suite')} ran no test`];
  const all = [...counts, ...notCounted, ...ranNone, ...rest, took].join(', ');
  return `${suites}${unitsText(results)}${where}: ${all}${aloneText(results, places)}`;
}

function unitsText(results: readonly CallResult[]): string {
  const withCounts = results.filter(({ cases }) => cases !== null);
  const [noun = 'unit', other] = new Set(withCounts.map((result) => result.noun));
  const count = withCounts.reduce((sum, { units }) => sum + units, 0);
  return groupedCountOf(count, other === undefined ? noun : 'unit');
}

/** Calls may have run at once, so the time on one node is told only for a single call. */
function aloneText([result, other]: readonly CallResult[], places: readonly Place[]): string {
  if (result?.aloneMs == null || other !== undefined || places.length < 2) return '';
  return ` (about ${formatDuration(result.aloneMs)} on ${places[0]?.name} alone)`;
}

/** Describes the failures for people. Those with one message are told once. */
export function failureLinesOf({ failed, failures }: Tests): string[] {
  const byMessage = new Map<string, Failure[]>();
  for (const failure of failures) append(byMessage, gistOf(failure.message), failure);
  const shown = [...byMessage].slice(0, MESSAGES_SHOWN_MAX);
  const lines = shown.flatMap(([gist, [first, ...alike]]) => {
    if (first === undefined) return [];
    const names = namesOf(alike.map(titleOf), alike.length, ALIKE_NAMED_MAX);
    const details = [gist, `to run it here: ${first.rerun}`];
    if (alike.length > 0) details.push(`${alike.length} more failed with this message: ${names}`);
    return [
      [`failed${first.node === '' ? '' : ` on ${first.node}`}: ${titleOf(first)}`, ...details].join(
        '\n    ',
      ),
    ];
  });
  const notShown = failed - shown.reduce((sum, [, group]) => sum + group.length, 0);
  return notShown > 0 ? [...lines, `${notShown} more failed`] : lines;
}

const titleOf = ({ file, name }: Failure): string =>
  file === '' || file === name ? name : `${file}: ${name}`;

/** The first line of a message, or of the error that pytest marks within its traceback. */
function gistOf(message: string): string {
  const lines = message.split('\n');
  return (lines.find((line) => line.startsWith('E  ')) ?? lines[0] ?? '').slice(
    0,
    MESSAGE_CHARS_SHOWN_MAX,
  );
}
