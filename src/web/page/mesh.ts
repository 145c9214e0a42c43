// The page's state: it merges the server's updates into a `Mesh`, and derives from it what the
// lists show.
import type { MeshUpdate, Result, Row } from '../api-types.ts';
import { append } from '../../util/index.ts';
import { batchesOf, withItemLabels } from './batches.ts';

/** The most jobs that the page keeps. The server has the same limit (`feed.ts`). */
const ROWS_MAX = 20_000;

/** All that the page knows of the mesh. */
export interface Mesh extends Omit<MeshUpdate, 'rows' | 'gone' | 'hasMore' | 'isNew'> {
  /** Unfinished jobs first, then the newest. It is the same list for as long as no job changes. */
  readonly rows: readonly Row[];
}

export const NO_MESH: Mesh = {
  version: 0,
  rows: [],
  samples: {},
  self: '',
  machines: [],
  nearby: [],
  notices: [],
  fault: null,
  nowMs: 0,
};

function rankOf({ endMs, result }: Row): number {
  if (endMs !== null) return 2;
  return result === 'waiting' ? 1 : 0;
}

/** Running jobs come first, then waiting ones, then ended ones. Ids sort by age. */
const inListOrder = (a: Row, b: Row): number => rankOf(a) - rankOf(b) || (a.id < b.id ? 1 : -1);

export function withChanges(
  mesh: Mesh,
  { rows: changed, gone, isNew, ...reported }: MeshUpdate,
): Mesh {
  const before = isNew ? NO_MESH : mesh;
  const rows = withChangedRows(before.rows, changed, gone);
  return { ...reported, rows, samples: { ...before.samples, ...reported.samples } };
}

function withChangedRows(
  rows: readonly Row[],
  changed: readonly Row[],
  gone: readonly string[],
): readonly Row[] {
  const replaced = new Set([...gone, ...changed.map(({ id }) => id)]);
  if (replaced.size === 0) return rows;

  const unchanged = rows.filter(({ id }) => !replaced.has(id));
  return withItemLabels([...changed, ...unchanged].sort(inListOrder).slice(0, ROWS_MAX));
}

export const nameOfFolder = (path: string): string => path.slice(path.lastIndexOf('/') + 1) || path;

/** A shorter word would be the beginning of nearly all ids, since these begin with the time. */
const ID_CHARS_MIN = 6;

/**
 * Whether a job fits all words of a search, which are in lower case. The list shows neither its id
 * nor its project's path, so only words that look like these are compared with them.
 */
export function matches(row: Row, words: readonly string[]): boolean {
  const { id, command, project, nodeName, result, text } = row;
  const shown = `${command} ${nameOfFolder(project)} ${nodeName} ${result} ${text}`.toLowerCase();
  return words.every(
    (word) =>
      shown.includes(word) ||
      (word.length >= ID_CHARS_MIN && id.toLowerCase().startsWith(word)) ||
      (word.includes('/') && project.toLowerCase().includes(word)),
  );
}

/**
 * Whether a job counts as work. An interactive shell does not, since it mostly waits for its user.
 */
export const isWork = ({ command }: Row): boolean => command !== 'shell';

/**
 * The last failure of each command in each project, unless it has succeeded there since. The latest
 * comes first.
 */
export function failuresOf(rows: readonly Row[], sinceMs: number): Row[] {
  const batches = batchesOf(rows);
  // A single command that is not found was most likely mistyped. In a `map`, that may be one item.
  const hasFailed = ({ isFailure, isNotFound, batch = '' }: Row): boolean =>
    isFailure === true || (isNotFound === true && (batches.get(batch)?.length ?? 0) > 1);

  const ended = withOneJobPerSplitRun(rows)
    .filter((row) => (hasFailed(row) || row.result === 'ok') && (row.endMs ?? 0) > sinceMs)
    .sort((a, b) => (a.endMs ?? 0) - (b.endMs ?? 0));

  const keyOf = ({ origin, project, split, command }: Row): string =>
    JSON.stringify([origin, project, split?.command ?? command]);
  const lastByCommand = new Map(ended.map((row) => [keyOf(row), row]));
  return [...lastByCommand.values()]
    .filter((row) => row.result !== 'ok')
    .sort((a, b) => (b.endMs ?? 0) - (a.endMs ?? 0));
}

function splitRunsOf(rows: readonly Row[]): Map<string, Row[]> {
  const runs = new Map<string, Row[]>();
  for (const row of rows) if (row.split !== undefined) append(runs, row.split.run, row);
  return runs;
}

/** Keeps of each split test suite only the job that has its result. */
function withOneJobPerSplitRun(rows: readonly Row[]): Row[] {
  const deciding = [...splitRunsOf(rows).values()].flatMap(
    (jobs) =>
      jobs.find(({ split }) => split?.isWhole === true) ??
      jobs.find(({ result }) => result !== 'ok') ??
      jobs.slice(0, 1),
  );
  return [...rows.filter(({ split }) => split === undefined), ...deciding];
}

/**
 * A split test suite gets the first of these results that any of its jobs has, and otherwise `ok`.
 */
const RESULTS: readonly Result[] = ['running', 'waiting', 'failed', 'unknown', 'cancelled'];

export interface ListedRow extends Row {
  /** The sign in front of the command of a split suite, or of one of its parts. */
  readonly mark?: string;
  /** Only the row of a split suite has this: whether the rows of its parts follow. */
  readonly isOpen?: boolean;
}

/**
 * Folds the jobs of each split test suite into one row. For suites in `open`, the jobs' rows follow
 * that row.
 */
export function withSplitRuns(rows: readonly Row[], open: ReadonlySet<string>): ListedRow[] {
  const runs = splitRunsOf(rows);
  return rows.flatMap((row): ListedRow[] => {
    if (row.split === undefined) return [row];
    const { run, command } = row.split;
    const parts = runs.get(run) ?? [];
    // The suite stands where its first part would.
    if (parts[0] !== row) return [];

    const suite = { ...row, id: run, command, ...sumOfParts(parts) };
    if (!open.has(run)) return [{ ...suite, mark: '▸ ', isOpen: false }];

    const partRows = parts.toReversed().map((part) => ({ ...part, mark: '└ ' }));
    return [{ ...suite, mark: '▾ ', isOpen: true }, ...partRows];
  });
}

function sumOfParts(parts: readonly Row[]) {
  const nodeNames = [...new Set(parts.map(({ nodeName }) => nodeName))].filter(Boolean);
  const result = RESULTS.find((one) => parts.some((part) => part.result === one)) ?? 'ok';
  const startMs = Math.min(...parts.map(({ submittedMs }) => submittedMs));
  const haveAllEnded = parts.every(({ endMs }) => endMs !== null);

  return {
    nodeName: nodeNames.toSorted().join(', '),
    result,
    text: parts.find((part) => part.result === result)?.text ?? '',
    submittedMs: startMs,
    startMs,
    endMs: haveAllEnded ? Math.max(...parts.map(({ endMs }) => endMs ?? 0)) : null,
  };
}
