// Reads the JUnit reports of test runners, and writes one for all parts.
import { isUtf8 } from 'node:buffer';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { parseXml, XmlElement } from '@rgrove/parse-xml';
import { markedEncoding } from '../../platform/files/saved-text.ts';
import { append, MS_PER_SECOND, sumOf } from '../../util/index.ts';
import type { JudgedCase } from './call-result.ts';
import type { TestCase } from './test-runner.ts';
import { countsOf } from './verdict.ts';

export interface JunitCase extends Pick<TestCase, 'name' | 'status' | 'ms' | 'message'> {
  /**
   * The attributes (file, class, suite, name) that may identify the case's unit, the most exact
   * first.
   */
  readonly places: readonly string[];
}

/**
 * Characters that XML 1.0 does not allow, even if they are escaped. Test runners write them all the
 * same.
 */
const NOT_XML = /[^\t\n\r\u0020-\uD7FF\uE000-\uFFFD\u{10000}-\u{10FFFF}]/gu;
const CHARACTER_REFERENCE = /&#(x[\dA-Fa-f]+|\d+);/g;
const CODE_POINT_MAX = 0x10_ff_ff;
/** A colour of a terminal, whose escape character may be written as a reference. */
const COLOUR = new RegExp(String.raw`(?:\x1B|&#0*27;|&#x0*1[Bb];)\[[\d;]*m`, 'g');
/** A declaration of UTF-16 that can be read as ASCII is left over from a conversion. */
const DECLARED_ENCODING = /^\s*<\?xml[^>]*\sencoding\s*=\s*["'](?!utf)([^"']+)/i;
const DECLARATION_BYTES_MAX = 200;

/**
 * @param report bytes that are not UTF-8 need a mark or a declaration of their encoding
 * @throws if it is not well-formed
 */
export function readJunit(report: string | Buffer): JunitCase[] {
  const text = typeof report === 'string' ? report : decodeXml(report);
  const { root } = parseXml(withoutForbiddenCharacters(text).trimStart());
  return root === null ? [] : casesIn(root, []);
}

/** @throws RangeError if the document declares an encoding that is not known */
function decodeXml(bytes: Buffer): string {
  // Some runners write UTF-8 whatever they declare.
  if (isUtf8(bytes)) return new TextDecoder().decode(bytes);
  const declared = DECLARED_ENCODING.exec(bytes.toString('latin1', 0, DECLARATION_BYTES_MAX))?.[1];
  return new TextDecoder(markedEncoding(bytes) ?? declared).decode(bytes);
}

function withoutForbiddenCharacters(text: string): string {
  const ifAllowed = (reference: string, digits: string): string => {
    const code = Number(digits.replace('x', '0x'));
    return code <= CODE_POINT_MAX && String.fromCodePoint(code).search(NOT_XML) < 0
      ? reference
      : '';
  };
  return text
    .replaceAll(COLOUR, '')
    .replaceAll(NOT_XML, '')
    .replaceAll(CHARACTER_REFERENCE, ifAllowed);
}

/** @param above the places of the elements around this one */
function casesIn(element: XmlElement, above: readonly string[]): JunitCase[] {
  const { name = '', file = '', classname = '', time = '' } = element.attributes;
  const places = [file, classname, ...above, name].filter((place) => place !== '');
  const inner = childrenOf(element).flatMap((child) => casesIn(child, places));

  // A suite has a failure of its own if it could not be loaded.
  if (element.name !== 'testcase' && faultIn(element) === undefined) return inner;

  const ms = (Number(time) || 0) * MS_PER_SECOND;
  return [...inner, { name, status: statusOf(element), ms, message: messageIn(element), places }];
}

const childrenOf = ({ children }: XmlElement): XmlElement[] =>
  children.filter((child) => child instanceof XmlElement);

const childNamed = (element: XmlElement, ...names: readonly string[]): XmlElement | undefined =>
  childrenOf(element).find(({ name }) => names.includes(name));

const faultIn = (test: XmlElement): XmlElement | undefined => childNamed(test, 'failure', 'error');

/** Most reports tell it by a child element, and some by the attribute `status`. */
function statusOf(test: XmlElement): TestCase['status'] {
  const { status } = test.attributes;
  if (faultIn(test) !== undefined || status === 'fail') return 'failed';

  const isSkipped =
    childNamed(test, 'skipped') !== undefined || status === 'disabled' || status === 'notrun';
  return isSkipped ? 'skipped' : 'passed';
}

function messageIn(test: XmlElement): string {
  const fault = faultIn(test);
  if (fault === undefined) return childNamed(test, 'skipped')?.attributes['message'] ?? '';

  const details = fault.text.trim() || childNamed(test, 'system-out')?.text.trim();
  return [fault.attributes['message'], details].filter(Boolean).join('\n');
}

const escaped = (text: string): string =>
  text.replaceAll(NOT_XML, '').replaceAll(/[<>&"\n\r\t]/g, (char) => `&#${char.charCodeAt(0)};`);

function totalsOf(cases: readonly JudgedCase[]): string {
  const { failed, skipped } = countsOf(cases);
  const seconds = sumOf(cases, ({ ms }) => ms) / MS_PER_SECOND;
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
  const suites = [...byUnit].flatMap(([unit, unitCases]) => [
    `  <testsuite name="${escaped(unit)}" hostname="${escaped(unitCases[0]?.node ?? '')}" ${totalsOf(unitCases)}>`,
    ...unitCases.map(caseXml),
    '  </testsuite>',
  ]);
  const lines = [
    '<?xml version="1.0" encoding="UTF-8"?>',
    `<testsuites ${totalsOf(cases)}>`,
    ...suites,
  ];
  return `${lines.join('\n')}\n</testsuites>\n`;
}

/** @throws the system's error */
export function writeJunit(file: string, cases: readonly JudgedCase[]): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, junitOf(cases));
}
