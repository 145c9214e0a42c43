import { countOf, escapeControls, largestOf, sumOf } from '../../util/index.ts';
import type { DiffFile } from '../../client/types.ts';
import { cutCell, displayWidth, type Paint } from '../output/text-table.ts';

/** The width of the lines if stdout is no terminal. git uses the same. */
const USUAL_COLUMNS = 80;
const BAR_CELLS_MIN = 10;
const NAME_CELLS_MIN = 20;
const BINARY = 'Bin';

export interface FileStat extends Pick<DiffFile, 'path' | 'state'> {
  readonly insertions: number;
  readonly deletions: number;
  /** The file is binary or very large, so its lines are not counted. */
  readonly binary: boolean;
}

const REMARKS: Readonly<Record<DiffFile['state'], string>> = {
  applied: '',
  held: ' (held back)',
  conflict: ' (lost a conflict)',
  undone: ' (undone)',
};

export function statOf({ path, state, patch }: DiffFile): FileStat {
  const stat = { path, state, insertions: 0, deletions: 0, binary: false };
  // Only in a header does `--- x` name a file. A file that has become a link has two headers.
  let isHeader = true;
  for (const line of patch.split('\n')) {
    if (line.startsWith('diff ')) isHeader = true;
    else if (line.startsWith('@@')) isHeader = false;
    else if (isHeader) stat.binary ||= line.startsWith('Binary files ');
    else if (line.startsWith('+')) stat.insertions += 1;
    else if (line.startsWith('-')) stat.deletions += 1;
  }
  return stat;
}

const changedLines = ({ insertions, deletions }: FileStat): number => insertions + deletions;
const countText = (stat: FileStat): string => (stat.binary ? BINARY : String(changedLines(stat)));

/** @param columns the terminal's width. Without a terminal it is null, and no name is cut */
export function statView(stats: readonly FileStat[], columns: number | null, paint: Paint): string {
  const countCells = largestOf(stats.map((stat) => countText(stat).length));
  const remarkCells = largestOf(stats.map(({ state }) => REMARKS[state].length));
  const fixedCells = ' '.length + ' | '.length + countCells + ' '.length + remarkCells;
  const freeCells = (columns ?? USUAL_COLUMNS) - fixedCells;

  // Names and bars share the free cells, and the names choose first.
  const nameCellsMax =
    columns === null ? Infinity : Math.max(NAME_CELLS_MIN, freeCells - BAR_CELLS_MIN);
  const names = stats.map(
    ({ path }) => cutCell({ text: escapeControls(path) }, nameCellsMax, 'end').text,
  );
  const nameCells = largestOf(names.map((name) => displayWidth(name)));
  const barCells = Math.max(BAR_CELLS_MIN, freeCells - nameCells);
  const cellsPerLine = Math.min(1, barCells / largestOf(stats.map(changedLines)));

  const rows = stats.map((stat, at) => {
    const name = names[at] ?? '';
    const padding = ' '.repeat(nameCells - displayWidth(name));
    const count = countText(stat).padStart(countCells);
    return ` ${name}${padding} | ${count}${barOf(stat, cellsPerLine, paint)}${REMARKS[stat.state]}`;
  });
  return [...rows, totalsLine(stats)].join('\n');
}

/** Even a single changed line gets a sign. */
function barOf(stat: FileStat, cellsPerLine: number, paint: Paint): string {
  if (changedLines(stat) === 0) return '';
  const signs = (sign: string, lines: number): string =>
    lines === 0 ? '' : sign.repeat(Math.max(1, Math.floor(lines * cellsPerLine)));
  return ` ${paint('green', signs('+', stat.insertions))}${paint('red', signs('-', stat.deletions))}`;
}

function totalsLine(stats: readonly FileStat[]): string {
  const insertions = sumOf(stats, (stat) => stat.insertions);
  const deletions = sumOf(stats, (stat) => stat.deletions);

  const totals = [` ${countOf(stats.length, 'file')} changed`];
  if (insertions > 0 || deletions === 0) totals.push(`${countOf(insertions, 'insertion')}(+)`);
  if (deletions > 0 || insertions === 0) totals.push(`${countOf(deletions, 'deletion')}(-)`);
  return totals.join(', ');
}
