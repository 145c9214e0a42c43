/** A suite passes only if each listed unit is in the report of its own part and of no other, and no test failed. */
import { stripVTControlCharacters } from 'node:util';
import { parseXml, XmlElement } from '@rgrove/parse-xml';
import { append, MS_PER_SECOND, namesOf, type Result } from '../../util/index.ts';
import type { Report, TestCase, Unit } from './runner.ts';

const FAILURES_MAX = 1000;
const MESSAGE_CHARS_MAX = 4000;
const NAMED_MAX = 5;
const NO_MESSAGE = "the runner's report does not say why: see its output";

export interface JudgedCase extends TestCase {
  readonly node: string;
}

interface Failure extends Pick<JudgedCase, 'name' | 'file' | 'node' | 'message'> {
  /** The shell line that runs only this test, on this machine. */
  readonly rerun: string;
}

/** `tests` of the run object. Beyond FAILURES_MAX, failures are only counted. */
export interface Tests extends Readonly<Record<TestCase['status'], number>> {
  readonly failures: readonly Failure[];
}

/** A failure that no test has reported. @param unit empty if it concerns no single unit */
export function failureOf(unit: string, name: string, node: string, message: string): JudgedCase {
  return { unit, file: unit, name, node, message, status: 'failed', ms: 0 };
}

export interface EndedPart {
  readonly node: string;
  readonly units: readonly Unit[];
  readonly exitCode: number;
  /** The part's report, or the reason why it can't be read. */
  readonly report: Result<Report, string>;
}

/** The tests of a part, and a failure for each thing that its report does not account for. */
export function judgePart({ node, units, exitCode, report }: EndedPart): JudgedCase[] {
  const end = `its part ended with exit ${exitCode}`;
  if (!report.ok) return units.map(({ id }) => failureOf(id, '', node, `no report: ${end}, and ${report.error}`));
  const { ran, cases } = report.value;
  const reported = new Map<string, number>();
  for (const { unit } of cases) reported.set(unit, (reported.get(unit) ?? 0) + 1);
  const ids = new Set(units.map(({ id }) => id));
  const missing = units.flatMap(({ id, tests = 0 }) => {
    const count = reported.get(id) ?? 0;
    if (!ran.has(id)) return failureOf(id, '', node, `no report: ${end} without one for it`);
    return count < tests ? failureOf(id, '', node, `only ${count} of its ${tests} tests have a report: ${end}`) : [];
  });
  const strays = [...ran.keys()].filter((id) => !ids.has(id));
  const all = [
    ...cases.map((one) => ({ ...one, node })),
    ...missing,
    ...strays.map((id) => failureOf(id, '', node, 'it ran in a part that was not given it, so maybe twice')),
  ];
  if (exitCode === 0 || all.some(({ status }) => status === 'failed')) return all;
  return [
    ...all,
    failureOf('', `the part with ${namesOf([...ids], ids.size, NAMED_MAX)}`, node, `no test failed, but ${end}`),
  ];
}

export function countsOf(cases: readonly TestCase[]): Record<TestCase['status'], number> {
  const counts = { passed: 0, failed: 0, skipped: 0 };
  for (const { status } of cases) counts[status] += 1;
  return counts;
}

export function testsOf(cases: readonly JudgedCase[], rerunOf: (test: TestCase) => string): Tests {
  const failed = cases.filter(({ status }) => status === 'failed').slice(0, FAILURES_MAX);
  const failures = failed.map((test) => ({
    name: test.name || test.file,
    file: test.file,
    node: test.node,
    message: stripVTControlCharacters(test.message).trim().slice(0, MESSAGE_CHARS_MAX) || NO_MESSAGE,
    rerun: rerunOf(test),
  }));
  return { ...countsOf(cases), failures };
}

export interface JunitCase extends Pick<TestCase, 'name' | 'status' | 'ms' | 'message'> {
  /** The attributes (file, class, suite, name) that may identify the case's unit, the most exact first. */
  readonly places: readonly string[];
}

/** Characters that XML 1.0 does not allow, even if they are escaped. Runners write them all the same. */
const NOT_XML = /[^\t\n\r\u0020-\uD7FF\uE000-\uFFFD\u{10000}-\u{10FFFF}]/gu;

/** @throws if the text is not well-formed */
export function readJunit(text: string): JunitCase[] {
  const { root } = parseXml(text.replaceAll(NOT_XML, ''));
  return root === null ? [] : casesIn(root, []);
}

function casesIn(element: XmlElement, above: readonly string[]): JunitCase[] {
  const { name = '', file = '', classname = '', time = '', status: state = '' } = element.attributes;
  const children = element.children.filter((child) => child instanceof XmlElement);
  const child = (...names: string[]): XmlElement | undefined => children.find((one) => names.includes(one.name));
  const fault = child('failure', 'error');
  const own = [file, classname, ...above, name].filter((place) => place !== '');
  const inner = children.flatMap((one) => casesIn(one, own));
  // A suite has a failure of its own if it could not be loaded.
  if (element.name !== 'testcase' && fault === undefined) return inner;
  const skip = child('skipped');
  const isSkipped = skip !== undefined || state === 'disabled' || state === 'notrun';
  const status = fault !== undefined || state === 'fail' ? 'failed' : isSkipped ? 'skipped' : 'passed';
  const details = fault === undefined ? '' : fault.text.trim() || child('system-out')?.text.trim();
  const message = [(fault ?? skip)?.attributes['message'], details].filter(Boolean).join('\n');
  return [...inner, { name, status, ms: (Number(time) || 0) * MS_PER_SECOND, message, places: own }];
}

const escaped = (text: string): string =>
  text.replaceAll(NOT_XML, '').replaceAll(/[<>&"\n\r\t]/g, (char) => `&#${char.charCodeAt(0)};`);

function totalsOf(cases: readonly JudgedCase[]): string {
  const { failed, skipped } = countsOf(cases);
  const seconds = cases.reduce((sum, { ms }) => sum + ms, 0) / MS_PER_SECOND;
  return `tests="${cases.length}" failures="${failed}" errors="0" skipped="${skipped}" time="${seconds.toFixed(3)}"`;
}

function caseXml({ name, file, ms, status, message }: JudgedCase): string {
  const failure = `<failure message="${escaped(message.split('\n')[0] ?? '')}">${escaped(message)}</failure>`;
  const inner = { passed: '', skipped: '<skipped/>', failed: failure }[status];
  const place = `classname="${escaped(file)}" file="${escaped(file)}"`;
  return `    <testcase name="${escaped(name || file)}" ${place} time="${(ms / MS_PER_SECOND).toFixed(3)}">${inner}</testcase>`;
}

/** One JUnit document, with a suite for each unit. `hostname` is the node that ran it. */
export function junitOf(cases: readonly JudgedCase[]): string {
  const byUnit = new Map<string, JudgedCase[]>();
  for (const one of cases) append(byUnit, one.unit, one);
  const suites = [...byUnit].flatMap(([unit, own]) => [
    `  <testsuite name="${escaped(unit)}" hostname="${escaped(own[0]?.node ?? '')}" ${totalsOf(own)}>`,
    ...own.map(caseXml),
    '  </testsuite>',
  ]);
  const lines = ['<?xml version="1.0" encoding="UTF-8"?>', `<testsuites ${totalsOf(cases)}>`, ...suites];
  return `${lines.join('\n')}\n</testsuites>\n`;
}
