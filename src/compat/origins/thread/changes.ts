import type { Stats } from 'node:fs';
import { foldersAboveAll } from '../../../sync/rules/round/path-states.ts';
import { append, textOfBytes } from '../../../util/index.ts';
import { isToolCache } from '../../../sync/rules/tool-caches.ts';
import type { OldJob } from '../../../sync/thread/executor-interface.ts';
import type { LeftThere } from '../../../protocol/sync/changes.ts';
import { isWithin, shownPath } from '../../../protocol/sync/tree-path.ts';
import { mayHaveChangedSince } from '../../../platform/files/disk-clock.ts';
import { OutputGlobs } from '../../../sync/patterns/output-globs.ts';
import { fitsStamp, FOLDER, DELETED, type Ledger, type Row, stampOf } from './tree-state.ts';
import { type Found, gitPartAt, isDependency, isInGit, type TreeReader } from './tree-reader.ts';

/**
 * Files of `.git` that are not sent: temporary files, reflogs (except the stash's), and `info/refs`
 * of `git gc`.
 */
const GIT_NOISE =
  /(?:^|\/)(?:[^/]*\.lock|gc\.(?:log|pid)|tmp_obj_[^/]*|\.tmp-[^/]*)$|^info\/refs$|^logs\/(?!refs\/stash$)|^fsmonitor--daemon/;

const repositoryOf = (path: string): string => path.slice(0, gitPartAt(path));
const isGitObject = (path: string): boolean =>
  isInGit(path) && path.startsWith('objects/', gitPartAt(path));
/** Identifies a file by the metadata that stays the same when the file is moved. */
const identityOf = ({ size, mtimeMs, ino }: Stats): string => `${size} ${mtimeMs} ${ino}`;

/**
 * Finds what has changed in a tree compared with the versions that its old origin has, and chooses
 * which changes to send back.
 */
export class TreeChanges {
  changed: Found[] = [];
  deleted: string[] = [];
  /** The paths in `changed` that earlier jobs made. They go home because `--out` names them. */
  readonly earlier = new Set<string>();
  readonly left: LeftThere[] = [];
  newestUnsentProductMs = 0;
  unmatched: string[] = [];
  readonly problems: string[] = [];
  readonly #ledger: Ledger;
  readonly #reader: TreeReader;
  readonly #job: OldJob;
  readonly #attempt: string;
  readonly #outputs: OutputGlobs;
  readonly #prepared: ReadonlySet<string>;
  readonly #unreadable = new Set<string>();

  constructor(ledger: Ledger, reader: TreeReader, job: OldJob, attempt: string) {
    this.#ledger = ledger;
    this.#reader = reader;
    this.#job = job;
    this.#attempt = attempt;
    this.#outputs = new OutputGlobs(job.outputs);
    this.#prepared = new Set(job.prepared);
  }

  async find(): Promise<void> {
    const { rows } = this.#ledger;
    const known = foldersAboveAll(Array.from(rows.all.keys(), (path) => `${path}/`));
    const skipped: string[] = [];
    const found = await this.#walk('', (folder) => {
      const isSkipped =
        !known.has(folder) &&
        this.#isNeverSent(folder, true) &&
        !this.#outputs.mayMatchBelow(folder);
      if (isSkipped) skipped.push(folder);
      return !isSkipped;
    });
    this.#findDeleted(found, new Set(skipped));
    const moved = new Map(
      this.deleted.flatMap((path) => {
        const stamp = rows.get(path)?.stamp;
        return stamp === undefined ? [] : [[`${stamp[0]} ${stamp[1]} ${stamp[3]}`, path]];
      }),
    );
    const products = new Map<string, Found[]>();
    for (const one of found) {
      if (this.#reader.timeSlice.isOver()) await this.#reader.timeSlice.pause();
      if (await this.#differs(one)) this.#classify(one, moved.has(identityOf(one.stat)), products);
    }
    this.#spendBudget(products);
    if (this.#job.outputs.length > 0)
      this.unmatched = this.#outputs.unmatchedBy(found.map(({ path }) => path));
    // If a moved file does not go home under its new name, the origin keeps it under the old one.
    const inside = await Promise.all(
      (moved.size === 0 ? [] : skipped).map((folder) => this.#walk(folder, () => true)),
    );
    const going = new Set(this.changed.map(({ path }) => path));
    const staying = [...found, ...inside.flat()].filter(
      ({ path }) => !going.has(path) && !rows.all.has(path),
    );
    const kept = new Set(staying.map(({ stat }) => moved.get(identityOf(stat))));
    this.deleted = this.deleted.filter((path) => !kept.has(path) && !going.has(path));
    this.#dropHousekeeping();
  }

  #walk(start: string, enters: (folder: string) => boolean): Promise<Found[]> {
    return this.#reader.walk(start, enters, (path, why) => {
      this.#unreadable.add(path);
      this.problems.push(`${shownPath(path)} ${why}`);
    });
  }

  /**
   * Whether this attempt wrote the ledger row. Such rows are ignored when it is collected again
   * after a restart.
   */
  #isOwn(row: Row): boolean {
    return row.by === this.#attempt;
  }

  #findDeleted(found: readonly Found[], skipped: ReadonlySet<string>): void {
    if (this.#unreadable.has('')) return;
    const isFolder = new Map(found.map(({ path, stat }) => [path, stat.isDirectory()]));
    for (const [path, row] of this.#ledger.rows.all) {
      if (
        isWithin(path, this.#unreadable) ||
        skipped.has(path) ||
        (row.content === DELETED && !this.#isOwn(row))
      )
        continue;
      if (isFolder.get(path) !== (row.content === FOLDER)) this.deleted.push(path);
    }
  }

  async #differs({ path, stat, isEmpty }: Found): Promise<boolean> {
    const { rows } = this.#ledger;
    const row = rows.get(path);
    if (
      (stat.isDirectory() && !isEmpty) ||
      (isInGit(path) && GIT_NOISE.test(path.slice(gitPartAt(path))))
    )
      return false;
    if (!stat.isDirectory() && !stat.isFile() && !stat.isSymbolicLink()) {
      if (row !== undefined)
        this.problems.push(`${shownPath(path)} is no file or link there any more`);
      return false;
    }
    if (row === undefined || row.content === DELETED || this.#isOwn(row)) return true;
    if (stat.isFile() && fitsStamp(row.stamp, stat)) return false;
    if ((await this.#reader.contentAt(path, stat, row)) !== row.content) return true;
    if (!stat.isFile()) return false;
    const isTouched = this.#job.bring !== null && (row.stamp?.[1] ?? stat.mtimeMs) !== stat.mtimeMs;
    if (!isInGit(path) && (isTouched || (row.mode ?? stat.mode & 0o777) !== (stat.mode & 0o777)))
      return true;
    rows.set(path, { ...row, stamp: stampOf(stat) });
    return false;
  }

  /**
   * Whether a path is an ignored dependency or tool cache. These are neither sent back nor reported
   * as left behind.
   */
  #isNeverSent(path: string, isFolder: boolean): boolean {
    return (
      this.#reader.ignoredRootOf(path, isFolder) !== null &&
      (isToolCache(path) || isWithin(path, this.#prepared))
    );
  }

  /**
   * Adds a changed path to `changed`, or to `products` (by `ignoredRootOf`) if it is ignored and
   * needs budget.
   */
  #classify(one: Found, isMoved: boolean, products: Map<string, Found[]>): void {
    const { path, stat, isEmpty } = one;
    const ignoredRoot = this.#reader.ignoredRootOf(path, isEmpty);
    const isSent = (this.#ledger.rows.get(path)?.content ?? DELETED) !== DELETED;
    const isNews =
      isSent || isMoved || mayHaveChangedSince(stat.ctimeMs, this.#ledger.facts.sinceMs);
    const isOutput = !isEmpty && this.#outputs.matches(path);
    if (ignoredRoot === null || isOutput || (isSent && this.#job.bring === null)) {
      this.changed.push(one);
      if (ignoredRoot !== null && !isNews) this.earlier.add(path);
    } else if (isNews && (isSent || !this.#isNeverSent(path, isEmpty))) {
      append(products, ignoredRoot, one);
    }
  }

  /**
   * Spends the budget for ignored files: each folder is sent whole or not at all, fewest changed
   * bytes first.
   */
  #spendBudget(products: ReadonlyMap<string, readonly Found[]>): void {
    const { bring: productBudget } = this.#job;
    const budget = { files: productBudget?.filesMax ?? -1, bytes: productBudget?.bytesMax ?? -1 };
    const groups = [...products].map(([ignoredRoot, all]) => {
      const isSent = ({ path }: Found): boolean => this.#ledger.rows.all.has(path);
      const isLeftOut = (one: Found): boolean =>
        isDependency(ignoredRoot) || this.#reader.matcher.isLeftOut(one.path, one.isEmpty);
      const free = all.filter((one) => isSent(one) || !isLeftOut(one));
      return { ignoredRoot, all, free, ...sizeOf(free) };
    });
    for (const { ignoredRoot, all, free, files, bytes } of groups.toSorted(
      (one, other) => one.bytes - other.bytes,
    )) {
      const fits = files <= budget.files && bytes <= budget.bytes;
      if (fits) {
        budget.files -= files;
        budget.bytes -= bytes;
      } else if (ignoredRoot !== '' && productBudget !== null)
        this.deleted = this.deleted.filter((path) => !path.startsWith(`${ignoredRoot}/`));
      const going = new Set(fits ? free : []);
      for (const one of going) this.changed.push(one);
      const staying = all.filter((one) => !going.has(one) && !one.isEmpty);
      this.newestUnsentProductMs = staying.reduce(
        (newest, { stat }) => Math.max(newest, stat.mtimeMs),
        this.newestUnsentProductMs,
      );
      if (ignoredRoot === '')
        for (const one of staying)
          this.left.push({ path: textOfBytes(one.path), ...sizeOf([one]) });
      else if (staying.length > 0)
        this.left.push({ path: textOfBytes(ignoredRoot), ...sizeOf(staying) });
    }
  }

  /**
   * Drops git's housekeeping: deleted objects, emptied folders, and new objects if nothing else in
   * `.git` changed.
   */
  #dropHousekeeping(): void {
    const made = new Set(
      this.changed.flatMap(({ path }) => (this.#ledger.rows.all.has(path) ? [] : [path])),
    );
    // Git takes a folder for a repository only if it has `objects` and `refs`, which are empty in a
    // new one.
    const news = this.changed.filter(
      ({ path, isEmpty }) => !isEmpty || !isInGit(path) || made.has(`${repositoryOf(path)}HEAD`),
    );
    this.deleted = this.deleted.filter((path) => !isGitObject(path));
    const paths = [...news.map(({ path }) => path), ...this.deleted];
    const touched = new Set(
      paths.filter((path) => isInGit(path) && !isGitObject(path)).map(repositoryOf),
    );
    this.changed = news.filter(({ path }) => !isGitObject(path) || touched.has(repositoryOf(path)));
  }
}

function sizeOf(found: readonly Found[]): { readonly files: number; readonly bytes: number } {
  const files = found.filter(({ isEmpty }) => !isEmpty);
  return { files: files.length, bytes: files.reduce((sum, { stat }) => sum + stat.size, 0) };
}
