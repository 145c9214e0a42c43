import type { Result, Row } from '../api-types.ts';

/** The first of these that a part has is the result of the whole. */
const RESULTS: readonly Result[] = ['running', 'waiting', 'failed', 'cancelled'];

export type ListedRow = Row & { readonly mark?: string; readonly isOpen?: boolean };

/** Makes one row of the jobs of each split run. Those of the runs in `open` follow it. */
export function withSplitRuns(rows: readonly Row[], open: ReadonlySet<string>): ListedRow[] {
  const runs = new Map<string, Row[]>();
  for (const row of rows)
    if (row.split !== undefined) runs.set(row.split.run, [...(runs.get(row.split.run) ?? []), row]);
  return rows.flatMap((row): ListedRow[] => {
    if (row.split === undefined) return [row];
    const { run, command } = row.split;
    const parts = runs.get(run) ?? [];
    if (parts[0] !== row) return [];
    const result = RESULTS.find((one) => parts.some((part) => part.result === one)) ?? 'ok';
    const startMs = Math.min(...parts.map((part) => part.submittedMs));
    const whole: ListedRow = {
      ...row,
      id: run,
      command,
      nodeName: [...new Set(parts.map(({ nodeName }) => nodeName))].filter(Boolean).toSorted().join(', '),
      result,
      text: parts.find((part) => part.result === result)?.text ?? '',
      submittedMs: startMs,
      startMs,
      endMs: parts.some(({ endMs }) => endMs === null) ? null : Math.max(...parts.map(({ endMs }) => endMs ?? 0)),
      mark: open.has(run) ? '▾ ' : '▸ ',
      isOpen: open.has(run),
    };
    return [whole, ...(open.has(run) ? parts.toReversed().map((part) => ({ ...part, mark: '└ ' })) : [])];
  });
}
