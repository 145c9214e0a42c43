import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { LogSearch, patternOf, prefixOf, textOfLine } from '../../../src/client/log-search.ts';
import { thorough } from '../../fixtures/soak.ts';

function found(pieces: readonly string[], pattern: string, contextLines = 0): string[] {
  const search = new LogSearch({ pattern: patternOf(pattern, 'grep'), contextLines }, 0);
  const lines = [...pieces.flatMap((piece) => search.take(Buffer.from(piece))), ...search.finish()];
  return lines.map((line) => `${prefixOf(line)}${textOfLine(line)}`);
}

it.each([
  { what: 'offsets count bytes', text: 'é\nx\n', pattern: 'x', lines: ['3:x'] },
  { what: 'a last line needs no newline', text: 'a\nx', pattern: 'x$', lines: ['2:x'] },
  { what: 'a line ends before CR LF', text: 'x\r\n', pattern: 'x$', lines: ['0:x'] },
  {
    what: 'colours do not count',
    text: '\u001b[31ma\u001b[0m: b',
    pattern: 'a: b',
    lines: ['0:a: b'],
  },
  { what: 'case counts', text: 'Error\n', pattern: 'error', lines: [] },
  { what: '(?i) ignores case', text: 'Error\n', pattern: '(?i)error', lines: ['0:Error'] },
])('in a search of output, $what', ({ text, pattern, lines }) => {
  expect(found([text], pattern)).toEqual(lines);
});

it('a search gives context as grep does: each line once, with a mark at each break', () => {
  expect(found(['a\nx\nb\nx\nc\nd\ne\nx\n'], 'x', 1)).toEqual([
    '0-a',
    '2:x',
    '4-b',
    '6:x',
    '8-c',
    '--\n12-e',
    '14:x',
  ]);
});

it('a search finds the same lines in whatever pieces the output comes', async () => {
  const piece = fc.string({ unit: fc.constantFrom('a', 'x', '\n') });
  await fc.assert(
    fc.property(fc.array(piece), (pieces) => {
      expect(found(pieces, 'ax', 1)).toEqual(found([pieces.join('')], 'ax', 1));
    }),
    { numRuns: 30 },
  );
});

it('a search goes on behind a gap, at the offsets of the output', () => {
  const search = new LogSearch({ pattern: /x/, contextLines: 1 }, 0);
  search.take(Buffer.from('before\n'));
  search.skipTo(100);
  expect(search.take(Buffer.from('x\n')).map(prefixOf)).toEqual(['100:']);
});

// A long line is searched in windows of 2000 characters, which overlap by 200.
it.each([0, 1799, 1998, 3599, 5000])(
  'a match at character %i of a long line is found there',
  (at) => {
    const search = new LogSearch({ pattern: /needle/, contextLines: 0 }, 0);
    const line = Buffer.from(`${'a'.repeat(at)}needle${'a'.repeat(5000 - at)}\n`);
    expect(search.take(line).map(({ matchAt }) => matchAt)).toEqual([at]);
  },
);

it('a search takes an endless line in parts of 64 KiB, and does not wait for its end', () => {
  const search = new LogSearch({ pattern: /x/, contextLines: 0 }, 0);
  search.take(Buffer.alloc(200_000, 'a'));
  expect(search.searchedUpTo).toBe(3 * 65_536);
});

it.each([
  { flaw: 'is empty', pattern: '' },
  { flaw: 'is malformed', pattern: 'foo(' },
  { flaw: 'has over 1000 characters', pattern: 'x'.repeat(1001) },
])('a pattern that $flaw is refused', ({ pattern }) => {
  expect(() => patternOf(pattern, 'grep')).toThrow(/^grep: .*; nothing was read$/);
});

it.runIf(thorough)('a pattern that would take years is given up', () => {
  expect(() => found([`${'a'.repeat(80)}!\n`], '(a+)+$')).toThrow('the pattern takes too long');
});
