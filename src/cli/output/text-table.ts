import { firstThatFit, sumOf } from '../../util/index.ts';
import { eastAsianWidth } from 'get-east-asian-width';

/** The numbers of the terminal's SGR sequence. */
const COLOURS = { bold: 1, dim: 2, red: 31, green: 32, yellow: 33 } as const;

export type Colour = keyof typeof COLOURS;
export type Paint = (colour: Colour, text: string) => string;

export interface Cell {
  readonly text: string;
  readonly colour?: Colour;
  readonly right?: boolean;
}

export const painter =
  (isColourWanted: boolean): Paint =>
  (colour, text) =>
    isColourWanted ? `\u001B[${COLOURS[colour]}m${text}\u001B[0m` : text;

type Row = readonly Cell[];

/** @param right headers of columns that are flush right */
export const headerOf = (headers: readonly string[], right: readonly string[]): Row =>
  headers.map((text) => ({ text, colour: 'dim', right: right.includes(text) }));

const GAP = 2;

export function textTable(rows: readonly Row[], paint: Paint): string {
  const widths = widthsOf(rows);
  const cellText = ({ text, colour, right }: Cell, column: number): string => {
    const padding = ' '.repeat((widths[column] ?? 0) - displayWidth(text));
    const padded = right === true ? padding + text : text + padding;
    return colour === undefined ? padded : paint(colour, padded);
  };
  return rows.map((row) => row.map(cellText).join(' '.repeat(GAP)).trimEnd()).join('\n');
}

/**
 * Cuts texts of the last column so that the table fits `columns`, if `charsMin` allows. The `kept`
 * end stays.
 */
export function fitted(
  rows: readonly Row[],
  columns: number | null,
  { charsMin, kept }: { readonly charsMin: number; readonly kept: 'start' | 'end' },
): readonly Row[] {
  if (columns === null) return rows;

  const otherWidths = widthsOf(rows).slice(0, -1);
  const cellsTaken = sumOf(otherWidths, (width) => width + GAP);
  const widthLeft = Math.max(charsMin, columns - cellsTaken);

  const lastColumn = otherWidths.length;
  return rows.map((row) =>
    row.map((cell, column) => (column === lastColumn ? cutCell(cell, widthLeft, kept) : cell)),
  );
}

export function cutCell(cell: Cell, width: number, kept: 'start' | 'end'): Cell {
  if (displayWidth(cell.text) <= width) return cell;
  const keptText = cutToWidth(cell.text, width - 1, kept);
  return { ...cell, text: kept === 'start' ? `${keptText}…` : `…${keptText}` };
}

/**
 * Leaves out columns until the table is no wider than the terminal, first those at the start of
 * `leaveOut`.
 * @param cut shortens texts, which is tried before a column is left out; `isLastTry` if no more can
 *   be left out
 */
export function narrowed(
  rows: readonly Row[],
  columns: number | null,
  leaveOut: readonly string[],
  cut: (rows: readonly Row[], isLastTry: boolean) => readonly Row[] = (whole) => whole,
): readonly Row[] {
  const tried = cut(rows, false);
  if (columns === null || widthOf(tried) <= columns) return tried;

  const [leastNeeded, ...others] = leaveOut;
  if (leastNeeded === undefined) return cut(rows, true);
  return narrowed(withoutColumn(rows, leastNeeded), columns, others, cut);
}

export function withoutColumn(rows: readonly Row[], header: string): readonly Row[] {
  const at = rows[0]?.findIndex(({ text }) => text === header);
  return rows.map((row) => row.filter((_, column) => column !== at));
}

/**
 * Wraps a text at spaces. A word that is wider than the terminal stays whole, and the terminal
 * wraps it.
 */
export function wrapped(text: string, columns: number | null, indent = ''): string {
  if (columns === null || displayWidth(text) <= columns) return text;

  const lines: string[] = [];
  let line = '';
  for (const word of text.split(' ')) {
    if (line !== '' && displayWidth(`${line} ${word}`) > columns) {
      lines.push(line);
      line = indent + word;
    } else line = line === '' ? word : `${line} ${word}`;
  }
  return [...lines, line].join('\n');
}

/** The cells that a table takes. Empty columns at its end take none. */
export function widthOf(rows: readonly Row[]): number {
  const widths = widthsOf(rows);
  const lastUsed = widths.findLastIndex((width) => width > 0);
  return widths.slice(0, lastUsed + 1).reduce((sum, width) => sum + width + GAP, -GAP);
}

function widthsOf(rows: readonly Row[]): number[] {
  const columnCount = Math.max(0, ...rows.map((row) => row.length));
  return Array.from({ length: columnCount }, (_, column) =>
    Math.max(...rows.map((row) => displayWidth(row[column]?.text ?? ''))),
  );
}

/** Characters that take one cell in every terminal. */
const PLAIN = /^[\u0020-\u007E]*$/;

/** Created on first use, because creating it takes as long as laying out the rest of a table. */
let segmenter: Intl.Segmenter | null = null;

export function displayWidth(text: string): number {
  if (PLAIN.test(text)) return text.length;
  return sumOf(charactersOf(text), cellsOf);
}

/**
 * Cuts a text to a width, between characters as people see them, and adds no `…`.
 * @param kept which side stays
 */
export function cutToWidth(text: string, cells: number, kept: 'start' | 'end'): string {
  const characters = charactersOf(text);
  if (kept === 'start') return firstThatFit(characters, cells, cellsOf).join('');
  return firstThatFit(characters.toReversed(), cells, cellsOf).toReversed().join('');
}

/** Splits a text into characters as people see them, such as a letter with its accents. */
function charactersOf(text: string): string[] {
  segmenter ??= new Intl.Segmenter();
  return Array.from(segmenter.segment(text), ({ segment }) => segment);
}

/**
 * The width of one character. The regexes are local, since at module level they would slow each
 * start by 1 ms.
 */
function cellsOf(character: string): number {
  if (/^[\p{Mark}\p{Cf}]/u.test(character)) return 0;
  const isEmoji = /^(?:\p{Emoji_Presentation}|.\uFE0F)/u.test(character);
  return isEmoji ? 2 : eastAsianWidth(character.codePointAt(0) ?? 0);
}
