import type { Stats } from 'node:fs';
import { foldersAboveAll } from '../../../sync/rules/round/path-states.ts';
import { append, sumOf, textOfBytes } from '../../../util/index.ts';
import { isToolCache } from '../../../sync/rules/tool-caches.ts';
import type { OldJob } from '../../../sync/thread/executor-interface.ts';
import type { LeftThere } from '../../../protocol/sync/changes.ts';
import { insideGit, isGitObject, isWithin, shownPath } from '../../../protocol/sync/tree-path.ts';
import { mayHaveChangedSince } from '../../../platform/files/disk-clock.ts';
import { OutputGlobs } from '../../../sync/patterns/output-globs.ts';
import {
  fitsStamp,
  FOLDER,
  DELETED,
  type Ledger,
  mtimeMsIn,
  type Row,
  type Stamp,
  stampOf,
} from './tree-state.ts';
import { type Found, isDependency, isInGit, type TreeReader } from './tree-reader.ts';

/**
 * Files of `.git` that are not sent: temporary files, reflogs (except the stash's), and `info/refs`
 * of `git gc`.
 */
const GIT_NOISE =
  /(?:^|\/)(?:[^/]*\.lock|gc\.(?:log|pid)|tmp_obj_[^/]*|\.tmp-[^/]*)$|^info\/refs$|^logs\/(?!refs\/stash$)|^fsmonitor--daemon/;

/** The `.git/` that a path lies in, with its slash. */
const dotGitOf = (path: string): string =>
  path.slice(0, path.length - (insideGit(path) ?? '').length);
const isGitNoise = (path: string): boolean => GIT_NOISE.test(insideGit(path) ?? '');

/** Identifies a file by the metadata that stays the same when the file is moved. */
const identityOf = ({ size, mtimeMs, ino }: Pick<Stats, 'size' | 'mtimeMs' | 'ino'>): string =>
  `${size} ${mtimeMs} ${ino}`;
const identityIn = ([size, mtimeMs, , ino]: Stamp): string => identityOf({ size, mtimeMs, ino });

/** Changed products, by what `TreeReader.ignoredRootOf` says of them. */
type Products = Map<string, Found[]>;

interface Walked {
  readonly found: readonly Found[];
  /** The folders that were not entered, since nothing in them can go home. */
  readonly skipped: readonly string[];
}

/**
 * Finds what has changed in a tree compared with the versions that its old origin has, and chooses
 * which changes to send back.
 */
export class TreeChanges {
  changed: Found[] = [];
  deleted: string[] = [];
  /** The paths in `changed` that earlier jobs made. They go home because `--out` names them. */
  readonly earlier = new Set<string>();
  /** The changed products that stay in the tree. */
  readonly left: LeftThere[] = [];
  newestUnsentProductMs = 0;
  /** The patterns of `--out` that match nothing. */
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
    const walked = await this.#walkTree();
    this.deleted = this.#deletedPaths(walked);
    const deletedByIdentity = this.#byIdentity(this.deleted);

    const products = await this.#sortOutChanged(walked.found, deletedByIdentity);
    this.#spendBudget(products);
    if (this.#job.outputs.length > 0)
      this.unmatched = this.#outputs.unmatchedBy(walked.found.map(({ path }) => path));

    await this.#dropNeedlessDeletions(walked, deletedByIdentity);
    this.#dropHousekeeping();
  }

  async #walkTree(): Promise<Walked> {
    const { rows } = this.#ledger;
    const foldersInLedger = foldersAboveAll(Array.from(rows.all.keys(), (path) => `${path}/`));

    const skipped: string[] = [];
    const found = await this.#walk('', (folder) => {
      const isSkipped =
        !foldersInLedger.has(folder) &&
        this.#isNeverSent(folder, true) &&
        !this.#outputs.mayMatchBelow(folder);
      if (isSkipped) skipped.push(folder);
      return !isSkipped;
    });
    return { found, skipped };
  }

  #walk(start: string, enters: (folder: string) => boolean): Promise<Found[]> {
    return this.#reader.walk(start, enters, (path, why) => {
      this.#unreadable.add(path);
      this.problems.push(`${shownPath(path)} ${why}`);
    });
  }

  /** An attempt's own rows are ignored when it is collected again after a restart. */
  #isByThisAttempt(row: Row): boolean {
    return row.by === this.#attempt;
  }

  /** The paths of the ledger that are gone, or that have become a folder or ceased to be one. */
  #deletedPaths({ found, skipped }: Walked): string[] {
    const isRootUnreadable = this.#unreadable.has('');
    if (isRootUnreadable) return [];

    const isFolderNow = new Map(found.map(({ path, stat }) => [path, stat.isDirectory()]));
    const skippedFolders = new Set(skipped);

    const deleted: string[] = [];
    for (const [path, row] of this.#ledger.rows.all) {
      const isUnseen = isWithin(path, this.#unreadable) || skippedFolders.has(path);
      const isReportedAlready = row.content === DELETED && !this.#isByThisAttempt(row);
      if (isUnseen || isReportedAlready) continue;

      const wasFolder = row.content === FOLDER;
      if (isFolderNow.get(path) !== wasFolder) deleted.push(path);
    }
    return deleted;
  }

  /** Lists files by their identity in the ledger, so that a moved one is recognised. */
  #byIdentity(paths: readonly string[]): ReadonlyMap<string, string> {
    const byIdentity = new Map<string, string>();
    for (const path of paths) {
      const stamp = this.#ledger.rows.get(path)?.stamp;
      if (stamp !== undefined) byIdentity.set(identityIn(stamp), path);
    }
    return byIdentity;
  }

  /**
   * Adds to `changed` what goes home in any case.
   * @returns the changed products that go home only if the budget allows
   */
  async #sortOutChanged(
    found: readonly Found[],
    deletedByIdentity: ReadonlyMap<string, string>,
  ): Promise<Products> {
    const products: Products = new Map();
    for (const one of found) {
      if (this.#reader.timeSlice.isOver()) await this.#reader.timeSlice.pause();
      if (!(await this.#differs(one))) continue;

      const isMoved = deletedByIdentity.has(identityOf(one.stat));
      this.#classify(one, isMoved, products);
    }
    return products;
  }

  /** If a file had to be read and is unchanged, its row gets the new stamp. */
  async #differs({ path, stat, isEmptyFolder }: Found): Promise<boolean> {
    const { rows } = this.#ledger;
    const row = rows.get(path);
    const isFilledFolder = stat.isDirectory() && !isEmptyFolder;
    if (isFilledFolder || isGitNoise(path)) return false;

    const isSpecial = !stat.isDirectory() && !stat.isFile() && !stat.isSymbolicLink();
    if (isSpecial) {
      if (row !== undefined)
        this.problems.push(`${shownPath(path)} is no file or link there any more`);
      return false;
    }

    if (row === undefined || row.content === DELETED || this.#isByThisAttempt(row)) return true;
    if (stat.isFile() && fitsStamp(row.stamp, stat)) return false;
    if ((await this.#reader.contentAt(path, stat, row)) !== row.content) return true;
    if (!stat.isFile()) return false;

    const mode = stat.mode & 0o777;
    const hasNewMode = (row.mode ?? mode) !== mode;
    const hasNewTime = (mtimeMsIn(row.stamp) ?? stat.mtimeMs) !== stat.mtimeMs;
    const originTakesTimes = this.#job.bring !== null;
    const isTouched = originTakesTimes && hasNewTime;
    if (!isInGit(path) && (isTouched || hasNewMode)) return true;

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
  #classify(one: Found, isMoved: boolean, products: Products): void {
    const { path, stat, isEmptyFolder } = one;
    const ignoredRoot = this.#reader.ignoredRootOf(path, isEmptyFolder);
    const isAtOrigin = (this.#ledger.rows.get(path)?.content ?? DELETED) !== DELETED;
    const isNews =
      isAtOrigin || isMoved || mayHaveChangedSince(stat.ctimeMs, this.#ledger.facts.sinceMs);
    const isOutput = !isEmptyFolder && this.#outputs.matches(path);
    const needsNoBudget = isOutput || (isAtOrigin && this.#job.bring === null);

    if (ignoredRoot === null || needsNoBudget) {
      this.changed.push(one);
      if (ignoredRoot !== null && !isNews) this.earlier.add(path);
    } else if (isNews && (isAtOrigin || !this.#isNeverSent(path, isEmptyFolder))) {
      append(products, ignoredRoot, one);
    }
  }

  /**
   * Spends the budget for ignored files: each folder is sent whole or not at all, fewest changed
   * bytes first.
   */
  #spendBudget(products: Products): void {
    const { bring: budget } = this.#job;
    // Without a budget nothing fits, not even a folder whose changes have no files.
    let filesLeft = budget?.filesMax ?? -1;
    let bytesLeft = budget?.bytesMax ?? -1;

    const groups = [...products].map(([ignoredRoot, all]) => {
      const sendable = all.filter((one) => this.#mayGoHome(one, ignoredRoot));
      return { ignoredRoot, all, sendable, ...sizeOf(sendable) };
    });
    const smallestFirst = groups.toSorted((one, other) => one.bytes - other.bytes);

    for (const { ignoredRoot, all, sendable, files, bytes } of smallestFirst) {
      const fits = files <= filesLeft && bytes <= bytesLeft;
      if (fits) {
        filesLeft -= files;
        bytesLeft -= bytes;
      } else if (ignoredRoot !== '' && budget !== null) {
        // A folder that stays is not changed at the origin at all, so nothing in it is deleted.
        this.deleted = this.deleted.filter((path) => !path.startsWith(`${ignoredRoot}/`));
      }

      const going = new Set(fits ? sendable : []);
      for (const one of going) this.changed.push(one);
      const staying = all.filter((one) => !going.has(one) && !one.isEmptyFolder);
      this.#noteLeft(ignoredRoot, staying);
    }
  }

  /** Dependencies, and what the project's rules leave out, go home only if the ledger has them. */
  #mayGoHome({ path, isEmptyFolder }: Found, ignoredRoot: string): boolean {
    if (this.#ledger.rows.all.has(path)) return true;
    return !isDependency(ignoredRoot) && !this.#reader.matcher.isLeftOut(path, isEmptyFolder);
  }

  /** An ignored folder is named as a whole, and ignored files outside of one by themselves. */
  #noteLeft(ignoredRoot: string, staying: readonly Found[]): void {
    for (const { stat } of staying)
      this.newestUnsentProductMs = Math.max(this.newestUnsentProductMs, stat.mtimeMs);

    if (ignoredRoot === '') {
      for (const one of staying) this.left.push({ path: textOfBytes(one.path), ...sizeOf([one]) });
    } else if (staying.length > 0) {
      this.left.push({ path: textOfBytes(ignoredRoot), ...sizeOf(staying) });
    }
  }

  /**
   * A path that goes home as changed needs no deletion. And if a moved file does not go home under
   * its new name, the origin keeps it under the old one.
   */
  async #dropNeedlessDeletions(
    { found, skipped }: Walked,
    deletedByIdentity: ReadonlyMap<string, string>,
  ): Promise<void> {
    const mayHoldMoved = deletedByIdentity.size === 0 ? [] : skipped;
    const inSkipped = await Promise.all(
      mayHoldMoved.map((folder) => this.#walk(folder, () => true)),
    );

    const going = new Set(this.changed.map(({ path }) => path));
    const staying = [...found, ...inSkipped.flat()].filter(
      ({ path }) => !going.has(path) && !this.#ledger.rows.all.has(path),
    );
    const oldNames = new Set(staying.map(({ stat }) => deletedByIdentity.get(identityOf(stat))));
    this.deleted = this.deleted.filter((path) => !oldNames.has(path) && !going.has(path));
  }

  /**
   * Drops git's housekeeping: deleted objects, emptied folders, and new objects if nothing else in
   * `.git` changed.
   */
  #dropHousekeeping(): void {
    const newPaths = new Set(
      this.changed.flatMap(({ path }) => (this.#ledger.rows.all.has(path) ? [] : [path])),
    );
    // Git takes a folder for a repository only if it has `objects` and `refs`, which are empty in a
    // new one.
    const worthSending = this.changed.filter(
      ({ path, isEmptyFolder }) =>
        !isEmptyFolder || !isInGit(path) || newPaths.has(`${dotGitOf(path)}HEAD`),
    );
    this.deleted = this.deleted.filter((path) => !isGitObject(path));

    const paths = [...worthSending.map(({ path }) => path), ...this.deleted];
    const changedDotGits = new Set(
      paths.filter((path) => isInGit(path) && !isGitObject(path)).map(dotGitOf),
    );
    this.changed = worthSending.filter(
      ({ path }) => !isGitObject(path) || changedDotGits.has(dotGitOf(path)),
    );
  }
}

function sizeOf(found: readonly Found[]): { readonly files: number; readonly bytes: number } {
  const files = found.filter(({ isEmptyFolder }) => !isEmptyFolder);
  return { files: files.length, bytes: sumOf(files, ({ stat }) => stat.size) };
}
