import { describe, expect, it } from 'vitest';
import { err, ok } from '../../../../src/util/result.ts';
import { type EndedPart, failureOf, judgePart, junitOf, readJunit } from '../../../../src/client/split/verdict.ts';
import { goTest, customRunner } from '../../../../src/client/split/other-runners.ts';
import { PartOutput } from '../../../../src/client/split/part-jobs.ts';
import { reportOfCases, type ResultFiles, type TestCase } from '../../../../src/client/split/runner.ts';

const test = (unit: string, status: TestCase['status'] = 'passed'): TestCase => ({
  unit,
  file: unit,
  name: 't',
  status,
  ms: 1,
  message: '',
});
const of = (...cases: TestCase[]): EndedPart['report'] => ok(reportOfCases(cases));
const left = (text: string): ResultFiles => ({ report: () => text, relative: (path) => path });

describe('the failures of a part with the units a and b', () => {
  it.each<[string, number, EndedPart['report'], string[]]>([
    ['all is reported', 0, of(test('a'), test('b'), test('b', 'skipped')), []],
    ['a test fails, whatever the exit code', 0, of(test('a', 'failed'), test('b'), test('b')), ['a']],
    ['a unit is missing', 0, of(test('b'), test('b')), ['a']],
    ['a listed test is missing', 0, of(test('a'), test('b')), ['b']],
    ['another unit ran, too', 0, of(test('a'), test('b'), test('b'), test('c')), ['c']],
    ['the report is empty', 0, of(), ['a', 'b']],
    ['there is no report', 0, err('none'), ['a', 'b']],
    ['the runner fails after all has passed', 1, of(test('a'), test('b'), test('b')), ['the part with a, b']],
  ])('if %s', (_, exitCode, report, failed) => {
    const cases = judgePart({ node: 'n', units: [{ id: 'a' }, { id: 'b', tests: 2 }], exitCode, report });
    expect(cases.filter(({ status }) => status === 'failed').map(({ file, name }) => file || name)).toEqual(failed);
  });
});

describe('reports', () => {
  it('of go count a test that never ends, and a package that does not build, as failed', () => {
    const events = [
      { Action: 'run', Package: 'p', Test: 'TestDies' },
      { Action: 'fail', Package: 'p' },
      { Action: 'build-output', ImportPath: 'q [q.test]', Output: 'undefined: x\n' },
      { Action: 'fail', Package: 'q' },
      { Action: 'skip', Package: 'r' },
    ];
    const runner = goTest({ program: 'go test', words: [], settings: () => Promise.resolve('') });
    const { ran, cases } = runner.read(left(events.map((event) => JSON.stringify(event)).join('\n')), []);
    expect([...ran.keys()]).toEqual(['p', 'q', 'r']);
    expect(cases).toMatchObject([
      { name: 'TestDies', status: 'failed' },
      { unit: 'q', status: 'failed', message: 'undefined: x\n' },
    ]);
  });

  it.each([
    '<testcase name="t" file="spec/a.rb"/>',
    '<testcase name="t" classname="spec.a.Case"/>',
    '<testsuite name="spec/a.rb"><testcase name="t"/></testsuite>',
    '<testcase name="t" classname="a"/>',
  ])("of a project's own runner name their unit in %s", (xml) => {
    const runner = customRunner({ list: 'ls', run: 'x {}', junit: 'r.xml' });
    expect([...runner.read(left(`${xml}\0`), ['spec/a.rb', 'spec/b.rb']).ran.keys()]).toEqual(['spec/a.rb']);
  });

  it('are merged into XML that holds any name and message', () => {
    const xml = junitOf([failureOf('a&b', `<"it's">`, 'n', 'one\u001B\0\ntwo ]]>')]);
    expect(readJunit(xml)).toMatchObject([{ name: `<"it's">`, status: 'failed', message: 'one\none\ntwo ]]>' }]);
  });

  it('are told from the output wherever the stream is cut', async () => {
    for (let size = 1; size < 50; size += 7) {
      const output = new PartOutput(null);
      const bytes = Buffer.from(`text \u001E more${output.mark}#report\nH4sIAAAAAAAAA8vIBACsKpPYAgAAAA==\n`);
      for (let at = 0; at < bytes.length; at += size) await output.onStdout(bytes.subarray(at, at + size));
      let shown = '';
      await output.print((_, piece) => void (shown += Buffer.from(piece).toString()));
      expect([shown, output.files.report()]).toEqual(['text \u001E more', 'hi']);
    }
  });
});
