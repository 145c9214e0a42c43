// Plans what to write and delete so that a tree matches an old origin's manifest. An idle tree is
// made equal to it. In a tree that jobs use, only what the origin has changed is placed, and
// nothing that jobs have changed is lost.
import type { Stats } from 'node:fs';
import { foldedPath, isProtected, isWithin } from '../../../protocol/sync/tree-path.ts';
import type { WsOpen } from '../../../protocol/sync/tree-session.ts';
import { CLOCK_SKEW_MS_MAX } from '../../../platform/files/disk-clock.ts';
import {
  contentOf,
  FOLDER,
  DELETED,
  type HashedManifest,
  type Ledger,
  type Row,
  stampOf,
} from './tree-state.ts';
import { isInGit, type TreeReader } from './tree-reader.ts';
import { type FileEntry, isSameContent, type ManifestEntry } from '../../packs/manifest-codec.ts';

/**
 * New mtimes (see `timesOf`) lie 1 ms apart, or less to fit in this span, since the command
 * waits for the last one.
 */
const SPREAD_MS_MAX = 200;

export interface Step {
  readonly entry: ManifestEntry;
  /** What is at the path in the tree now; undefined if nothing is. */
  readonly stat: Stats | undefined;
  /** Whether the content must be written. If false, only the file's mode or mtime must be set. */
  readonly isWritten: boolean;
  /** The file keeps the time that it has here. */
  readonly keepsTime: boolean;
  /** A job has changed what is at the path, and no change pack has that change yet. */
  readonly overwritesChangeOfJob: boolean;
}

export interface Plan {
  readonly steps: readonly Step[];
  readonly deletions: readonly string[];
  /** Updates of the ledger that need no change in the tree. Null removes a path's row. */
  readonly rows: ReadonlyMap<string, Row | null>;
}

export interface PlanContext {
  /** The origin's request. It lacks `ignored` if the origin sends no ignored files. */
  readonly open: WsOpen;
  readonly manifest: HashedManifest;
  /** The manifest that was placed before, by path. */
  readonly before: ReadonlyMap<string, ManifestEntry>;
  readonly ledger: Ledger;
  readonly reader: TreeReader;
  readonly mayHaveUnpackedChanges: boolean;
}

export const rowOf = (entry: ManifestEntry, stat: Stats | undefined): Row =>
  entry.kind === 'file'
    ? {
        content: entry.hash,
        mode: entry.mode,
        stamp: stat === undefined ? undefined : stampOf(stat),
      }
    : { content: contentOf(entry) };

const mtimeOf = (entry: ManifestEntry): number => (entry.kind === 'file' ? entry.mtimeMs : 0);

export async function planOf(planning: PlanContext): Promise<Plan> {
  const { manifest, before, ledger, reader, mayHaveUnpackedChanges } = planning;
  const rows = new Map<string, Row | null>();
  const deletions = await deletionsOf(planning, rows);
  // A file whose name changes only in case is deleted first, since the file system may ignore case.
  const respelled = new Set(deletions.map(foldedPath));
  const steps: Step[] = [];
  for (const entry of manifest.entries) {
    if (reader.timeSlice.isOver()) await reader.timeSlice.pause();
    const { path } = entry;
    const row = ledger.rows.get(path);
    const was = before.get(path);
    const content = contentOf(entry);
    const isOvertaken = ledger.isPending(row?.by) && row?.earlier?.includes(content) === true;
    const isUnchanged =
      was !== undefined && isSameContent(was, entry) && mtimeOf(was) === mtimeOf(entry);
    if (mayHaveUnpackedChanges && row !== undefined && (isOvertaken || isUnchanged)) continue;
    const stat = reader.statAt(path);
    const now = await reader.contentAt(path, stat, row, entry.kind === 'file' ? entry.size : -1);
    const isWritten = now !== content || respelled.has(foldedPath(path));
    if (mayHaveUnpackedChanges && now !== content && row?.content === content) continue;
    const keepsTime = !isWritten && (entry.kind !== 'file' || canKeepTime(entry, stat, planning));
    const hasMode =
      entry.kind !== 'file' || isInGit(path) || ((stat?.mode ?? 0) & 0o7777) === entry.mode;
    const overwritesChangeOfJob =
      mayHaveUnpackedChanges && now !== content && now !== DELETED && now !== row?.content;
    if (!keepsTime || !hasMode)
      steps.push({ entry, stat, isWritten, keepsTime, overwritesChangeOfJob });
    else if (JSON.stringify(row) !== JSON.stringify(rowOf(entry, stat)))
      rows.set(path, rowOf(entry, stat));
  }
  return { steps, deletions, rows };
}

/**
 * Whether the file can keep its time. Origins of protocol 1 give returned files a new time, which
 * is no change.
 */
function canKeepTime(
  { path, hash, mtimeMs }: FileEntry,
  stat: Stats | undefined,
  planning: PlanContext,
): boolean {
  const was = planning.before.get(path);
  const row = planning.ledger.rows.get(path);
  if (isInGit(path) || Math.floor(stat?.mtimeMs ?? -1) === mtimeMs) return true;
  if (planning.open.ignored === undefined && row?.by !== undefined) return true;
  return was?.kind === 'file' && was.hash === hash && was.mtimeMs === mtimeMs;
}

/**
 * Finds the paths that the origin has deleted.
 * @param rows gets a null for each path that leaves the ledger
 */
async function deletionsOf(
  planning: PlanContext,
  rows: Map<string, Row | null>,
): Promise<string[]> {
  const { open, manifest, before, ledger, reader, mayHaveUnpackedChanges } = planning;
  const wanted = new Set<string>(manifest.entries.map(({ path }) => path));
  const keptByTree = new Set(open.ignored?.apart);
  const deletions: string[] = [];
  for (const [path, row] of ledger.rows.all) {
    if (wanted.has(path)) continue;
    // The origin lacks such a path only because its change pack is not fetched yet, or waits there
    // for `apply`.
    const isAhead =
      ledger.isPending(row.by) || (row.by !== undefined && !before.has(path) && isProtected(path));
    if (mayHaveUnpackedChanges && isAhead) continue;
    rows.set(path, null);
    const ignoredRoot = reader.ignoredRootOf(path, false);
    const isOwnProduct =
      ignoredRoot !== null && row.by !== undefined && (open.ignored === undefined || isAhead);
    if (isOwnProduct || isWithin(path, keptByTree) || (ignoredRoot === '' && keptByTree.has('')))
      continue;
    const stat = reader.statAt(path);
    if (stat === undefined || (stat.isDirectory() && row.content !== FOLDER)) continue;
    if (!mayHaveUnpackedChanges || (await reader.contentAt(path, stat, row)) === row.content)
      deletions.push(path);
  }
  return deletions;
}

/**
 * Chooses the mtimes of placed files. Files keep the origin's, so that build tools on both nodes
 * agree. But a source must be newer than every product that was built here without it. Such a
 * source is "raised" to the present time, and so are all newer sources, in order. `reader` may know
 * the manifest's .gitignore files or the earlier ones.
 */
export function timesOf(
  steps: readonly Step[],
  { open, before, ledger, reader, mayHaveUnpackedChanges }: PlanContext,
) {
  const nowMs = Date.now() + 1;
  const files = steps.flatMap(({ entry, stat, keepsTime }) =>
    entry.kind === 'file' &&
    !keepsTime &&
    !isInGit(entry.path) &&
    reader.ignoredRootOf(entry.path, false) === null
      ? [{ path: entry.path, ownMs: entry.mtimeMs, hereMs: stat?.mtimeMs ?? 0 }]
      : [],
  );
  const hasUnseenProducts =
    mayHaveUnpackedChanges || (open.ignored === undefined && before.size > 0);
  const mustBeRaised = ({ ownMs, hereMs }: (typeof files)[number]): boolean =>
    hasUnseenProducts ||
    ownMs <= Math.max(ledger.facts.newestUnsentProductMs, hereMs) ||
    ownMs > nowMs + CLOCK_SKEW_MS_MAX;
  const firstMs = files
    .filter(mustBeRaised)
    .reduce((least, { ownMs }) => Math.min(least, ownMs), Infinity);
  const late = files.filter(({ ownMs }) => ownMs >= firstMs);
  const order = [...new Set(late.map(({ ownMs }) => ownMs))].toSorted((one, other) => one - other);
  const ranks = new Map(
    order.map((ownMs, rank) => [ownMs, rank * Math.min(1, SPREAD_MS_MAX / order.length)]),
  );
  const raised = new Map(late.map(({ path, ownMs }) => [path, nowMs + (ranks.get(ownMs) ?? 0)]));
  return ({ path, mtimeMs }: FileEntry): number =>
    raised.get(path) ?? (mtimeMs > nowMs + CLOCK_SKEW_MS_MAX ? nowMs : mtimeMs);
}
