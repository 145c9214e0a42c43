// Packs what a job has changed in a tree for an old origin, and notes it in the tree's ledger.
import { readlinkSync, type Stats } from 'node:fs';
import { bytesOfText, firstThatFit, GIB, systemCodeOf, textOfBytes } from '../../../util/index.ts';
import { system } from '../../../platform/system/this-system.ts';
import type { OldJob } from '../../../sync/thread/executor-interface.ts';
import type { ChangeList } from '../../packs/change-pack.ts';
import {
  CHANGE_PROBLEM_CHARS_MAX,
  type ChangePack,
  CHANGES_NAMED_MAX,
  CHANGES_SHOWN_CHARS_MAX,
  LEFT_THERE_MAX,
  NO_CHANGE_PACK,
} from '../../../protocol/sync/changes.ts';
import { type ManifestEntry, sortEntries } from '../../packs/manifest-codec.ts';
import { MANIFEST_ENTRIES_MAX, type TreePath } from '../../../protocol/sync/manifest.ts';
import { parseChangedPath, shownPath, kindProblem } from '../../../protocol/sync/tree-path.ts';
import { isSettled } from '../../../platform/files/disk-clock.ts';
import { isDiskFull } from '../../../sync/files/file-content.ts';
import { TreeChanges } from './changes.ts';
import { fitsStamp, DELETED, type Ledger, mtimeMsIn, type Row } from './tree-state.ts';
import { rowOf } from './plan.ts';
import { type Found, isInGit, TreeReader } from './tree-reader.ts';
import { closingAsync } from '../../../platform/files/descriptors.ts';
import { PackWriter } from './pack-writer.ts';

/**
 * How many earlier versions of a file a ledger row keeps. By the time one is dropped, the origin
 * has a later one.
 */
const EARLIER_MAX = 16;
const PROBLEMS_SHOWN_MAX = 5;
/** Larger files stay in the tree. A job can make a sparse file of any size in an instant. */
const FILE_BYTES_MAX = 16 * GIB;

interface CollectRequest {
  readonly ledger: Ledger;
  readonly job: OldJob;
  readonly attempt: string;
  /** The job was cancelled, timed out or lost, so its origin holds its changes back. */
  readonly wasInterrupted: boolean;
  /** The path of the pack to write. */
  readonly pack: string;
}

/**
 * Writes a tree's changes into a change pack, and records them in the ledger so that no other job
 * resends them.
 */
export const collectTree = (collecting: CollectRequest): Promise<ChangePack> =>
  closingAsync(new TreeReader(collecting.ledger.tree.root, collecting.job), (reader) =>
    closingAsync(new PackWriter(collecting.pack), (writer) =>
      new Collector(collecting, reader, writer).collect(),
    ),
  );

class Collector {
  readonly #collecting: CollectRequest;
  readonly #reader: TreeReader;
  readonly #writer: PackWriter;
  readonly #changes: TreeChanges;
  /** Other jobs are running in the tree. */
  readonly #isShared: boolean;
  readonly #entries: ManifestEntry[] = [];
  /** The ledger's new rows for the paths in the pack. */
  readonly #reported = new Map<string, Row>();
  /** Files were left for a later pack. */
  #hasPending = false;

  constructor(collecting: CollectRequest, reader: TreeReader, writer: PackWriter) {
    const { ledger, job, attempt } = collecting;
    this.#collecting = collecting;
    this.#reader = reader;
    this.#writer = writer;
    this.#changes = new TreeChanges(ledger, reader, job, attempt);
    this.#isShared = ledger.tree.running.some((other) => other !== attempt);
  }

  async collect(): Promise<ChangePack> {
    const { ledger, job, wasInterrupted } = this.#collecting;
    const changes = this.#changes;
    await changes.find();
    if (Math.max(changes.changed.length, changes.deleted.length) > MANIFEST_ENTRIES_MAX)
      throw new Error(`more than ${MANIFEST_ENTRIES_MAX} files changed there`);

    const list = await this.#addChanges();
    const isEmpty = list.changed.length + list.deleted.length === 0;
    const sizeAndHash = isEmpty ? {} : await this.#writer.finish(list);

    // In a shared tree it is unknown which job changed what. So the jobs that still run send the
    // changed sources.
    const othersBring = wasInterrupted && this.#isShared;
    this.#updateRows(list.deleted, othersBring);
    this.#saveFacts();

    const summary = { ...summaryOf(list, changes), ...sizeAndHash };
    if (job.bring === null) return summary;
    const { manifest } = ledger.facts;
    return {
      ...summary,
      ...(manifest !== null && { base: manifest }),
      ...(othersBring && { others_bring: true }),
    };
  }

  /** Hands the changed files to the writer, and makes the pack's list. */
  async #addChanges(): Promise<ChangeList> {
    const { returns } = this.#collecting.job;
    const changes = this.#changes;
    if (returns)
      for (const found of this.#withoutOpenFiles(changes.changed)) await this.#add(found);
    const deleted = (returns ? changes.deleted.toSorted() : []) as TreePath[];
    const touched = await this.#addRaisedSources();

    const changed = sortEntries(this.#entries);
    const earlier = changed.map(({ path }) => path).filter((path) => changes.earlier.has(path));
    return { changed, deleted, earlier, ignored: this.#ignoredRoots(deleted), touched };
  }

  /** @param othersBring sources keep their rows, so that the next job's pack has them, too */
  #updateRows(deleted: readonly string[], othersBring: boolean): void {
    const { ledger, attempt } = this.#collecting;
    for (const path of deleted) this.#reported.set(path, { content: DELETED });

    for (const [path, row] of this.#reported) {
      if (othersBring && this.#reader.ignoredRootOf(path, false) === null) continue;
      const before = ledger.rows.get(path);
      const earlier = [before?.content ?? DELETED, ...(before?.earlier ?? [])];
      ledger.rows.set(path, { ...row, by: attempt, earlier: earlier.slice(0, EARLIER_MAX) });
    }
  }

  #saveFacts(): void {
    const { ledger, attempt, wasInterrupted } = this.#collecting;
    const { newestUnsentProductMs, awaitedPacks } = ledger.facts;
    const stillAwaited = awaitedPacks.filter((other) => ledger.isPending(other));

    ledger.save({
      // A job that still waits for its files has a manifest without these changes.
      mayHaveUncollectedChanges: this.#hasPending || ledger.tree.leases.size > 1,
      newestUnsentProductMs: Math.max(newestUnsentProductMs, this.#changes.newestUnsentProductMs),
      awaitedPacks: wasInterrupted ? stillAwaited : [...stillAwaited, attempt],
    });
  }

  /**
   * Leaves out files that another job in the tree has open for writing. They are sent when that job
   * ends.
   */
  #withoutOpenFiles(changed: readonly Found[]): readonly Found[] {
    if (!this.#isShared) return changed;

    const root = bytesOfText(this.#collecting.ledger.tree.root);
    const regular = changed.filter(({ stat }) => stat.isFile());
    const files = regular.map((found) => ({
      found,
      path: `${root}/${found.path}`,
      stat: found.stat,
    }));
    const beingWritten = new Set(system.filesBeingWritten(files).map(({ found }) => found));
    return changed.filter((found) => !beingWritten.has(found));
  }

  /** Adds a path to the pack, or else notes why it stays in the tree. */
  async #add({ path: name, stat }: Found): Promise<void> {
    const { problems } = this.#changes;
    const parsed = parseChangedPath(name);
    if (!parsed.ok) return void problems.push(parsed.error);

    const path = parsed.value;
    const kind = kindOf(stat);
    const wrong = kindProblem(path, kind) ?? (stat.size > FILE_BYTES_MAX ? 'is too large' : null);
    if (wrong !== null) return void problems.push(`${shownPath(path)} ${wrong}: it stays there`);

    const startedMs = Date.now();
    let entry: ManifestEntry | null;
    try {
      if (kind === 'file') entry = await this.#writer.add(this.#reader, path, stat);
      else if (kind === 'folder') entry = { kind, path };
      else entry = { kind, path, target: this.#targetOf(path) };
    } catch (error) {
      if (systemCodeOf(error) === '' || isDiskFull(error)) throw error;
      return void problems.push(`${shownPath(path)} cannot be read there (${systemCodeOf(error)})`);
    }

    if (entry === null) {
      this.#hasPending = true;
      if (!this.#isShared)
        problems.push(`${shownPath(path)} changed while it was read: it stays there`);
      return;
    }

    this.#entries.push(entry);
    this.#reported.set(path, rowAfterReading(entry, stat, startedMs));
  }

  #targetOf(link: string): string {
    return readlinkSync(this.#reader.folders.find(link) ?? '', 'latin1');
  }

  /**
   * Adds unchanged sources that are newer than a packed product by their times in this tree, but
   * not by those at the origin. Without the times from here, the origin would take the stale
   * product for up to date.
   */
  async #addRaisedSources(): Promise<TreePath[]> {
    const { ledger, job } = this.#collecting;
    const packedTimesMs = this.#entries.flatMap((entry) =>
      entry.kind === 'file' ? [entry.mtimeMs] : [],
    );
    if (job.bring === null || packedTimesMs.length === 0) return [];

    const touched: TreePath[] = [];
    for (const entry of ledger.placedManifest()?.entries ?? []) {
      const row = ledger.rows.get(entry.path);
      const treeMs = Math.floor(mtimeMsIn(row?.stamp) ?? 0);
      if (entry.kind !== 'file' || isInGit(entry.path)) continue;
      const isRaised = treeMs > entry.mtimeMs && row?.by === undefined;
      if (!isRaised) continue;

      const isNewerThanProduct = packedTimesMs.some((ms) => ms >= entry.mtimeMs && ms < treeMs);
      const stat = isNewerThanProduct ? this.#reader.statAt(entry.path) : undefined;
      if (stat === undefined || !fitsStamp(row?.stamp, stat)) continue;

      await this.#add({ path: entry.path, stat, isEmptyFolder: false });
      if (this.#reported.has(entry.path)) touched.push(entry.path);
    }
    return touched;
  }

  /**
   * The topmost ignored paths with changes; all of them if sources were deleted, so the origin can
   * count sources.
   */
  #ignoredRoots(deleted: readonly string[]): TreePath[] {
    const { ledger, job } = this.#collecting;
    if (job.bring === null) return [];
    const ignoredRootOf = (path: string, isFolder = false): string[] => {
      const ignoredRoot = this.#reader.ignoredRootOf(path, isFolder);
      return ignoredRoot === null ? [] : [ignoredRoot || path];
    };

    const hasDeletedSources = deleted.some((path) => ignoredRootOf(path).length === 0);
    const otherPaths = hasDeletedSources ? [...ledger.rows.all.keys()] : deleted;
    const ofChanged = this.#entries.flatMap(({ path, kind }) =>
      ignoredRootOf(path, kind === 'folder'),
    );
    const ofOthers = otherPaths.flatMap((path) => ignoredRootOf(path));
    return [...new Set([...ofChanged, ...ofOthers])].toSorted() as TreePath[];
  }
}

/**
 * Another change within the same tick of the disk's clock would not show. So a file that was read
 * that soon gets a stamp without its ctime, and is read again.
 */
function rowAfterReading(entry: ManifestEntry, stat: Stats, readAtMs: number): Row {
  const row = rowOf(entry, stat);
  const isRacy = row.stamp !== undefined && !isSettled(stat, readAtMs);
  return isRacy ? { ...row, stamp: [stat.size, stat.mtimeMs, 0, stat.ino] } : row;
}

function summaryOf({ changed, deleted, earlier }: ChangeList, changes: TreeChanges): ChangePack {
  const own = changed.map(({ path }) => path).filter((path) => !changes.earlier.has(path));
  const named = [...own, ...deleted].slice(0, CHANGES_NAMED_MAX).map(textOfBytes);
  const left = changes.left.toSorted((one, other) => other.bytes - one.bytes);
  const leftShown = firstThatFit(
    left.slice(0, LEFT_THERE_MAX),
    CHANGES_SHOWN_CHARS_MAX,
    ({ path }) => path.length,
  );

  return {
    ...NO_CHANGE_PACK,
    changed: changed.length - earlier.length,
    deleted: deleted.length,
    named: firstThatFit(named, CHANGES_SHOWN_CHARS_MAX, (name) => name.length),
    left_there: leftShown,
    left_more: left.length - leftShown.length,
    unmatched: changes.unmatched,
    problem: problemText(changes.problems),
  };
}

function problemText(problems: readonly string[]): string | null {
  const shown = problems.slice(0, PROBLEMS_SHOWN_MAX);
  if (problems.length > PROBLEMS_SHOWN_MAX)
    shown.push(`and ${problems.length - PROBLEMS_SHOWN_MAX} more`);

  const text = shown.join('; ').slice(0, CHANGE_PROBLEM_CHARS_MAX);
  return text === '' ? null : text;
}

function kindOf(stat: Found['stat']): 'folder' | 'file' | 'link' {
  if (stat.isDirectory()) return 'folder';
  return stat.isFile() ? 'file' : 'link';
}
