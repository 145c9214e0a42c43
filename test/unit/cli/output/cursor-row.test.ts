import { expect, test } from 'vitest';
import { CursorRow } from '../../../../src/cli/output/cursor-row.ts';

const COLUMNS = 4;
/** A row of blanks, which wraps only if the cursor is not at the start of its row. */
const BY_BLANKS = `${' '.repeat(COLUMNS)}\r\u001B[K`;

// In the output, `^` stands for ESC.
test.each([
  ['a whole line', 'a\n', ''],
  ['an unfinished line', 'a', '\n'],
  ['a line that ends with a carriage return', '50%\r', '\n'],
  ['colours and a title behind a whole line', 'a\n^[0m^]0;title\u0007^(B', ''],
  ['a spinner that was erased', '|^[1G^[0K', ''],
  ['an erasure that leaves the start of the row', 'ab^[K', '\n'],
  ['a row that was erased around the cursor', 'ab^[2K', '\r'],
  ['a move up into the output', 'a\nb\nc^[2A', '\n\n\n'],
  ['rows that were erased from below', 'a\nb\n^[1A^[K^[1A^[K', ''],
  ['a visit to the alternate screen', 'a\n^[?1049h^[Hb^[?1049l', ''],
  ['nothing but modes', '^[?25h', BY_BLANKS],
])('after %s (%j), the way to a free row is %j, however the output is cut', (_, output, way) => {
  const text = output.replaceAll('^', '\u001B');
  for (const pieces of [[text], text.split('')]) {
    const cursor = new CursorRow();
    for (const piece of pieces) cursor.read(piece);
    expect(cursor.moveToFreeRow(COLUMNS)).toBe(way);
  }
});

test('a terminal of unknown width gets a new row if its cursor may be anywhere', () => {
  expect(new CursorRow().moveToFreeRow(null)).toBe('\n');
});

test.each([
  { after: 'a whole line', output: 'a\n', way: '\r' },
  { after: 'an unfinished line', output: 'a', way: '\r\n' },
])('a raw terminal gets a carriage return after $after', ({ output, way }) => {
  const cursor = new CursorRow();
  cursor.moveToFreeRow(null);
  cursor.isRaw = true;
  cursor.read(output);
  expect(cursor.moveToFreeRow(null)).toBe(way);
});
