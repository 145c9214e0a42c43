// Tells the items of a `map` apart in lists, which have room only for the beginning of a command.
import { append } from '../../util/index.ts';
import type { Row } from '../api-types.ts';

/** A label is needed if the items of a batch begin with more equal characters than this. */
const SHARED_CHARS_MAX = 32;
/** A label keeps this much of the beginning, to name the program. */
const HEAD_CHARS = 20;

/** The items of each batch, by the batch's id. */
export function batchesOf(rows: readonly Row[]): Map<string, Row[]> {
  const batches = new Map<string, Row[]>();
  for (const row of rows) if (row.batch !== undefined) append(batches, row.batch, row);
  return batches;
}

/** Where the first word or file name begins in which the commands differ; 0 if none differs. */
function startOfItem(items: readonly Row[]): number {
  const [first = '', ...others] = new Set(items.map(({ command }) => command));
  if (others.length === 0) return 0;

  let shared = first;
  for (const command of others) while (!command.startsWith(shared)) shared = shared.slice(0, -1);
  return Math.max(0, shared.lastIndexOf(' '), shared.lastIndexOf('/'));
}

/** Gives each item of a batch with a long command a label that leaves out what all items share. */
export function withItemLabels(rows: readonly Row[]): Row[] {
  const starts = new Map([...batchesOf(rows)].map(([id, items]) => [id, startOfItem(items)]));
  return rows.map((row) => {
    const start = starts.get(row.batch ?? '') ?? 0;
    if (start <= SHARED_CHARS_MAX) return row;
    return { ...row, label: `${row.command.slice(0, HEAD_CHARS)}…${row.command.slice(start)}` };
  });
}
