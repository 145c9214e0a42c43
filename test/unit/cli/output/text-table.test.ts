import { describe, expect, test } from 'vitest';
import {
  cutToWidth,
  displayWidth,
  fitted,
  painter,
  textTable,
} from '../../../../src/cli/output/text-table.ts';

describe('the cells of a terminal', () => {
  test.each([
    ['make test', 9],
    ['', 0],
    ['naïve', 5],
    ['e\u0301', 1],
    ['日本', 4],
    ['ﾊﾝ', 2],
    ['한글', 4],
    ['Ａ１', 4],
    ['コード', 6],
    ['😀', 2],
    ['👩‍👧', 2],
    ['❤️', 2],
    ['a\u200Bb', 2],
    ['→ ✓ …', 5],
  ])('the width of a text is counted in cells of a terminal: %s', (text, cells) => {
    expect(displayWidth(text)).toBe(cells);
  });

  test.each([
    ['start', 'x日'],
    ['end', '日y'],
  ] as const)('no wide character is cut in two if the %s of a text is kept', (kept, left) => {
    expect(cutToWidth('x日本日y', 4, kept)).toBe(left);
    expect(cutToWidth('x😀😀y', 3, kept)).toBe(kept === 'start' ? 'x😀' : '😀y');
  });
});

describe('a table with wide characters in 30 columns', () => {
  const rows = [
    [{ text: '日本' }, { text: 'make '.repeat(10) }],
    [{ text: 'plain' }, { text: '語'.repeat(30) }],
    [{ text: 'é' }, { text: 'ls' }],
  ];
  const shown = fitted(rows, 30, { charsMin: 5, kept: 'start' });
  const lines = textTable(shown, painter(false)).split('\n');

  test('columns stand below each other whatever their characters', () => {
    expect(lines).toEqual([
      `日本   ${'make '.repeat(4)}ma…`,
      `plain  ${'語'.repeat(11)}…`,
      'é      ls',
    ]);
  });

  test('the last column of a table is cut so that no line is wider than the terminal', () => {
    expect(Math.max(...lines.map(displayWidth))).toBeLessThanOrEqual(30);
  });
});
