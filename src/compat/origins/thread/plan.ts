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
  /** The origin's request. It lacks `ignored` if no ignored files travel, as in protocol 1. */
  readonly open: WsOpen;
  readonly manifest: HashedManifest;
  /** The manifest that was placed before, by path. */
  readonly before: ReadonlyMap<string, ManifestEntry>;
  readonly ledger: Ledger;
  readonly reader: TreeReader;
  readonly mayHaveUncollectedChanges: boolean;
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
  const { manifest, ledger, reader, mayHaveUncollectedChanges } = planning;
  const { deletions, forgotten } = await deletionsOf(planning);
  const rows = new Map<string, Row | null>(forgotten.map((path) => [path, null]));
  // A file whose name changes only in case is deleted first, since the file system may ignore case.
  const respelled = new Set(deletions.map(foldedPath));

  const steps: Step[] = [];
  for (const entry of manifest.entries) {
    if (reader.timeSlice.isOver()) await reader.timeSlice.pause();
    const { path } = entry;
    const row = ledger.rows.get(path);
    const isNews = isNewsOfOrigin(entry, row, planning);
    if (mayHaveUncollectedChanges && !isNews) continue;

    const stat = reader.statAt(path);
    const expectedSize = entry.kind === 'file' ? entry.size : -1;
    const content = await reader.contentAt(path, stat, row, expectedSize);
    const isChangedOnlyByJob = content !== contentOf(entry) && row?.content === contentOf(entry);
    if (mayHaveUncollectedChanges && isChangedOnlyByJob) continue;

    const isRespelled = respelled.has(foldedPath(path));
    const step = stepFor(entry, { stat, content, row, isRespelled }, planning);
    if (step !== null) steps.push(step);
    else if (JSON.stringify(row) !== JSON.stringify(rowOf(entry, stat)))
      rows.set(path, rowOf(entry, stat));
  }
  return { steps, deletions, rows };
}

/**
 * An entry is no news if the last manifest had it, too, or if a pack that the origin has not
 * fetched yet replaces that very version.
 */
function isNewsOfOrigin(
  entry: ManifestEntry,
  row: Row | undefined,
  { before, ledger }: PlanContext,
): boolean {
  if (row === undefined) return true;

  const sentBefore = before.get(entry.path);
  const isOvertaken = ledger.isPending(row.by) && row.earlier?.includes(contentOf(entry)) === true;
  const isUnchanged =
    sentBefore !== undefined &&
    isSameContent(sentBefore, entry) &&
    mtimeOf(sentBefore) === mtimeOf(entry);
  return !isOvertaken && !isUnchanged;
}

/** What the tree and its ledger have at a path. */
interface InTree {
  readonly stat: Stats | undefined;
  /** As `TreeReader.contentAt` gives it. */
  readonly content: string;
  readonly row: Row | undefined;
  /** The plan deletes a path that differs from this one only in its spelling. */
  readonly isRespelled: boolean;
}

/** Null if the tree has the entry as it should be. */
function stepFor(
  entry: ManifestEntry,
  { stat, content, row, isRespelled }: InTree,
  planning: PlanContext,
): Step | null {
  const differs = content !== contentOf(entry);
  const isWritten = differs || isRespelled;
  const keepsTime = !isWritten && (entry.kind !== 'file' || canKeepTime(entry, stat, planning));
  const hasRightMode =
    entry.kind !== 'file' || isInGit(entry.path) || ((stat?.mode ?? 0) & 0o7777) === entry.mode;
  if (keepsTime && hasRightMode) return null;

  const isChangedByJob = content !== DELETED && content !== row?.content;
  const overwritesChangeOfJob = planning.mayHaveUncollectedChanges && differs && isChangedByJob;
  return { entry, stat, isWritten, keepsTime, overwritesChangeOfJob };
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
  const sentBefore = planning.before.get(path);
  const row = planning.ledger.rows.get(path);
  if (isInGit(path) || Math.floor(stat?.mtimeMs ?? -1) === mtimeMs) return true;

  const mayBeOfProtocol1 = planning.open.ignored === undefined;
  const wasReturnedWithoutTime = mayBeOfProtocol1 && row?.by !== undefined;
  if (wasReturnedWithoutTime) return true;
  return sentBefore?.kind === 'file' && sentBefore.hash === hash && sentBefore.mtimeMs === mtimeMs;
}

/**
 * Finds the paths that the origin no longer has. All of them are `forgotten` by the ledger, and
 * those in `deletions` are removed from the tree, too.
 */
async function deletionsOf(
  planning: PlanContext,
): Promise<{ readonly deletions: string[]; readonly forgotten: string[] }> {
  const { open, manifest, before, ledger, reader, mayHaveUncollectedChanges } = planning;
  const wanted = new Set<string>(manifest.entries.map(({ path }) => path));
  const keptByTree = new Set(open.ignored?.apart);

  const deletions: string[] = [];
  const forgotten: string[] = [];
  for (const [path, row] of ledger.rows.all) {
    if (wanted.has(path)) continue;

    const isMadeByJob = row.by !== undefined;
    // The origin lacks such a path only because its change pack is not fetched yet, or waits there
    // for `apply`.
    const isAhead =
      ledger.isPending(row.by) || (isMadeByJob && !before.has(path) && isProtected(path));
    if (mayHaveUncollectedChanges && isAhead) continue;
    forgotten.push(path);

    const ignoredRoot = reader.ignoredRootOf(path, false);
    const isOwnProduct =
      ignoredRoot !== null && isMadeByJob && (open.ignored === undefined || isAhead);
    const isKeptApart = isWithin(path, keptByTree) || (ignoredRoot === '' && keptByTree.has(''));
    if (isOwnProduct || isKeptApart) continue;

    const stat = reader.statAt(path);
    const hasBecomeFolder = stat?.isDirectory() === true && row.content !== FOLDER;
    if (stat === undefined || hasBecomeFolder) continue;
    if (!mayHaveUncollectedChanges || (await reader.contentAt(path, stat, row)) === row.content)
      deletions.push(path);
  }
  return { deletions, forgotten };
}

/**
 * Chooses the mtimes of placed files. Files keep the origin's, so that build tools on both nodes
 * agree. But a source must be newer than every product that was built here without it. Such a
 * source is "raised" to the present time, and so are all newer sources, in order. `reader` may know
 * the manifest's .gitignore files or the earlier ones.
 */
export function timesOf(
  steps: readonly Step[],
  planning: PlanContext,
): (entry: FileEntry) => number {
  const { open, before, ledger, reader, mayHaveUncollectedChanges } = planning;
  const nowMs = Date.now() + 1;
  const isInFuture = (timeMs: number): boolean => timeMs > nowMs + CLOCK_SKEW_MS_MAX;
  const sources = sourcesWithNewTime(steps, reader);

  const hasUnseenProducts =
    mayHaveUncollectedChanges || (open.ignored === undefined && before.size > 0);
  const mustBeRaised = ({ originMs, treeMs }: Source): boolean =>
    hasUnseenProducts ||
    originMs <= Math.max(ledger.facts.newestUnsentProductMs, treeMs) ||
    isInFuture(originMs);
  const oldestToRaiseMs = sources
    .filter(mustBeRaised)
    .reduce((least, { originMs }) => Math.min(least, originMs), Infinity);

  const toRaise = sources.filter(({ originMs }) => originMs >= oldestToRaiseMs);
  const raised = timesInOrderFrom(nowMs, toRaise);
  return ({ path, mtimeMs }) => raised.get(path) ?? (isInFuture(mtimeMs) ? nowMs : mtimeMs);
}

/** A source with its mtimes at the origin and in the tree. The latter is 0 for a new file. */
interface Source {
  readonly path: string;
  readonly originMs: number;
  readonly treeMs: number;
}

function sourcesWithNewTime(steps: readonly Step[], reader: TreeReader): Source[] {
  return steps.flatMap(({ entry, stat, keepsTime }) => {
    if (entry.kind !== 'file' || keepsTime) return [];

    const { path } = entry;
    const isSource = !isInGit(path) && reader.ignoredRootOf(path, false) === null;
    return isSource ? [{ path, originMs: entry.mtimeMs, treeMs: stat?.mtimeMs ?? 0 }] : [];
  });
}

/** New mtimes by path, from `startMs` on, in the same order as those at the origin. */
function timesInOrderFrom(startMs: number, sources: readonly Source[]): Map<string, number> {
  const distinct = new Set(sources.map(({ originMs }) => originMs));
  const ascending = [...distinct].toSorted((one, other) => one - other);

  const gapMs = Math.min(1, SPREAD_MS_MAX / ascending.length);
  const delays = new Map(ascending.map((originMs, rank) => [originMs, rank * gapMs]));
  return new Map(
    sources.map(({ path, originMs }) => [path, startMs + (delays.get(originMs) ?? 0)]),
  );
}
