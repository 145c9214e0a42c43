/** JUnit reports as runners write them, and the one that is written for all parts. */
import { describe, expect, it } from 'vitest';
import { junitOf, readJunit } from '../../../src/split/suites/junit.ts';
import { failureOf } from '../../../src/split/suites/verdict.ts';

const BODY =
  '<testsuite><testcase name="Größe"><failure message="zu groß"/></testcase></testsuite>';
const declared = (encoding: string): string =>
  `<?xml version="1.0" encoding="${encoding}"?>\r\n${BODY}`;
const BOM = '\uFEFF';

describe('a JUnit report', () => {
  it.each([
    ['UTF-8 with a BOM', Buffer.from(BOM + declared('UTF-8'))],
    ['UTF-8 after an empty line', Buffer.from(`\n${declared('UTF-8')}`)],
    ['UTF-8 that calls itself UTF-16', Buffer.from(declared('utf-16'))],
    ['UTF-8 that calls itself Latin-1', Buffer.from(declared('ISO-8859-1'))],
    ['UTF-16 with a BOM', Buffer.from(BOM + declared('UTF-16'), 'utf16le')],
    ['UTF-16 that calls itself UTF-8', Buffer.from(BOM + declared('UTF-8'), 'utf16le')],
    ['big-endian UTF-16', Buffer.from(BOM + BODY, 'utf16le').swap16()],
    ['Latin-1', Buffer.from(declared('ISO-8859-1'), 'latin1')],
    ['a text with a BOM', BOM + BODY],
  ])('a JUnit report is read from %s', (_, report) => {
    expect(readJunit(report)).toMatchObject([
      { name: 'Größe', status: 'failed', message: 'zu groß' },
    ]);
  });

  it('a JUnit report in Latin-1 that does not say so still tells what has failed', () => {
    expect(readJunit(Buffer.from(BODY, 'latin1'))).toMatchObject([{ status: 'failed' }]);
  });

  it('a JUnit report is read without the colours and the characters that XML forbids', () => {
    const message =
      '&#27;[31mred&#x1B;[0m&#0;&#xD800;&#99999999; &#228;&#x1F600;\u001B[1;2m&amp;#27;';
    const report = `<testcase name="t"><failure message="${message}"/></testcase>`;
    expect(readJunit(report)).toMatchObject([{ message: 'red ä😀&#27;' }]);
  });

  it('a JUnit report is refused if it is cut short', () => {
    expect(() => readJunit(BODY.slice(0, -5))).toThrow(/testsuite/);
  });

  it('a JUnit report is written so that it holds any name and message', () => {
    const xml = junitOf([
      { ...failureOf(`<"it's">`, 'n', 'one\u001B\0\ntwo ]]>'), unit: 'a&b', file: 'a&b' },
    ]);
    expect(readJunit(xml)).toMatchObject([
      { name: `<"it's">`, status: 'failed', message: 'one\none\ntwo ]]>' },
    ]);
  });
});
