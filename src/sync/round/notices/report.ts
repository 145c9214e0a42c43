import type { DoubtKind } from '../../../commands/rules/doubts.ts';
import {
  cappedChanges,
  type Changes,
  type FolderCounts,
  type LeftThere,
  summaryOfChanges,
} from '../../../protocol/sync/changes.ts';
import { type Entry, ignoredRootOfEntry } from '../../../protocol/sync/file-entry.ts';
import { folderOf } from '../../../protocol/sync/tree-path.ts';
import { cliCommand, type JobId, namesOf, pathWord, textOfBytes } from '../../../util/index.ts';
import { isFileOrLink, isNewFolderMode, type MaybeEntry } from '../../rules/round/path-states.ts';
import { NO_REWRITES } from '../../rules/round/rewrites.ts';
import { hasDependencyName } from '../../rules/sent-dependencies.ts';
import type { NoticeFact, RoundOutcome } from '../../thread/origin-interface.ts';

const NOTICES_MAX = 16;
export const NAMED_PATHS_MAX = 8;
const ADVISED_PATHS_MAX = 8;
/**
 * If more paths change in a folder of dependencies, they are summed up, so that they crowd out no
 * source.
 */
const PATHS_PER_INSTALL_MAX = 20;
/** If more products change, people and models are told only how many. */
const NAMED_PRODUCTS_MAX = 3;

type PlacedPaths = Pick<Changes, 'returned' | 'deleted'>;

const sorted = (paths: Iterable<string>): string[] => [...paths].sort();

/**
 * Collects what a round, `apply` or `undo` did, for people and for the `changes` of jobs. Paths
 * come as bytes.
 */
export class Report {
  /** The paths that were made or changed here. */
  readonly returned = new Set<string>();
  readonly deleted = new Set<string>();
  readonly conflicts = new Set<string>();
  readonly held = new Set<string>();
  /** The newest text for each kind of doubt, also if the notices have no room for it. */
  readonly doubts = new Map<DoubtKind, string>();
  /** Only the write logs of split suites are told of these. */
  rewrites = NO_REWRITES;
  leftThere: readonly LeftThere[] = [];
  /** A file that git tracks is among those that were returned or deleted. */
  hasChangedTracked = false;
  /** Why files there were not fetched, as a message. */
  whyNoRoom: string | null = null;
  sent = { files: 0, bytes: 0 };
  copiedThere: RoundOutcome['copiedThere'];
  /** The jobs that still ran when the tree was last scanned. */
  runningJobs: readonly JobId[] = [];
  readonly notices = new Set<string>();
  readonly advice: string[] = [];
  readonly noticeFacts: NoticeFact[] = [];
  /** Like `deleted`, but also with the folders whose files are listed there. */
  readonly #gone = new Set<string>();
  readonly #foldersWithWrites = new Set<string>();
  readonly #foldersWithDeletions = new Set<string>();
  /**
   * Whether each path existed before it was first placed. A path that was created and deleted again
   * is not reported.
   */
  readonly #existedAtFirst = new Map<string, boolean>();
  readonly #foldersWithNewMode = new Set<string>();
  readonly #placedByIgnoredRoot = new Map<string, Set<string>>();
  readonly #placedFolders = new Set<string>();

  countAsSent({ files, bytes }: Report['sent']): void {
    this.sent = { files: this.sent.files + files, bytes: this.sent.bytes + bytes };
  }

  notify = (kind: DoubtKind, notice: string, facts?: Omit<NoticeFact, 'notice'>): void => {
    if (this.notices.size < NOTICES_MAX) this.notices.add(notice);
    if (facts !== undefined) this.noticeFacts.push({ notice, ...facts });
    if (kind !== 'only informs') this.doubts.set(kind, notice);
  };

  /** Adds a notice that says why these paths stayed on the node, so that clients need not. */
  notifyOfLeft(
    kind: DoubtKind,
    namedPaths: readonly string[],
    notice: string,
    { isRoutine = false } = {},
  ): void {
    this.notify(kind, notice, { explainedPaths: namedPaths.map(textOfBytes), isRoutine });
  }

  /**
   * Adds a notice about these paths, unless there are none. `wordNotice` builds its text from
   * their names.
   */
  informIfAny(
    paths: readonly string[],
    wordNotice: (names: string) => string,
    shownMax?: number,
  ): void {
    if (paths.length > 0) this.notify('only informs', wordNotice(namesOfPaths(paths, shownMax)));
  }

  /**
   * Notes what was placed here. A folder is listed only if its mode has changed, or nothing in it
   * is listed.
   */
  notePlaced(path: string, before: MaybeEntry, after: MaybeEntry): void {
    const ignoredRoot = ignoredRootOfEntry(after ?? before);
    if (ignoredRoot !== null) {
      const placed = this.#placedByIgnoredRoot.get(ignoredRoot) ?? new Set<string>();
      this.#placedByIgnoredRoot.set(ignoredRoot, placed.add(path));
    }
    if (!isFileOrLink(after ?? before)) this.#placedFolders.add(path);
    if (!this.#existedAtFirst.has(path)) this.#existedAtFirst.set(path, before !== undefined);

    this.returned.delete(path);
    this.deleted.delete(path);
    this.#gone.delete(path);
    if (after === undefined) this.#noteDeleted(path, before);
    else this.#noteWritten(path, before, after);
  }

  #noteWritten(path: string, before: MaybeEntry, after: Entry): void {
    const parent = folderOf(path);
    if (isNewFolderMode(before, after)) this.#foldersWithNewMode.add(path);
    if (!this.#foldersWithNewMode.has(parent)) this.returned.delete(parent);

    const isImpliedByContents = after.kind === 'folder' && this.#foldersWithWrites.has(path);
    if (!isImpliedByContents || this.#foldersWithNewMode.has(path)) this.returned.add(path);
    this.#foldersWithWrites.add(parent);
  }

  #noteDeleted(path: string, before: MaybeEntry): void {
    const isImpliedByContents = !isFileOrLink(before) && this.#foldersWithDeletions.has(path);
    if (this.#existedAtFirst.get(path) === true) this.#gone.add(path);
    if (this.#gone.has(path) && !isImpliedByContents) this.deleted.add(path);
    this.#foldersWithDeletions.add(folderOf(path));
  }

  /** How many of the paths that were returned or deleted are not ignored. */
  get sourcesBrought(): number {
    const ignored = new Set([...this.#placedByIgnoredRoot.values()].flatMap((paths) => [...paths]));
    return [...this.returned, ...this.deleted].filter((path) => !ignored.has(path)).length;
  }

  get changes(): Changes {
    const changes = this.#listsWith(this.#withInstallsSummedUp());
    const summary = this.#summary();
    return summary === null ? changes : { ...changes, summary };
  }

  /**
   * Counts the products for each folder, and leaves out ignored folders that hold no changed file,
   * such as a tool's temporary one. Null if the lists can be shown as they are.
   */
  #summary(): Changes['summary'] | null {
    const products = [...this.#placedByIgnoredRoot]
      .flatMap(([root, paths]) => [...paths].map((path) => ({ root, path })))
      .filter(({ path }) => this.returned.has(path) || this.deleted.has(path));
    const files = products.filter(({ path }) => !this.#placedFolders.has(path));
    const counted = files.length > NAMED_PRODUCTS_MAX ? files : [];
    const folders = products.filter(({ path }) => this.#placedFolders.has(path));
    const hidden = new Set([...counted, ...folders].map(({ path }) => path));
    if (hidden.size === 0) return null;

    const shownOf = (paths: Set<string>) => sorted(paths).filter((path) => !hidden.has(path));
    const countsOf = (paths: Set<string>): FolderCounts =>
      counted
        .filter(({ path }) => paths.has(path))
        .map(({ root, path }) => [
          `${textOfBytes(root === path ? folderOf(path) : root) || '.'}/`,
          1,
        ]);
    const shown = { returned: shownOf(this.returned), deleted: shownOf(this.deleted) };
    return summaryOfChanges(
      this.#listsWith(shown),
      countsOf(this.returned),
      countsOf(this.deleted),
    );
  }

  #listsWith({ returned, deleted }: PlacedPaths): Changes {
    return cappedChanges({
      returned: returned.map(textOfBytes),
      deleted: deleted.map(textOfBytes),
      conflicts: sorted(this.conflicts).map(textOfBytes),
      held_back: [...this.held].map(textOfBytes),
      left_there: this.leftThere.map((left) => ({ ...left, path: textOfBytes(left.path) })),
    });
  }

  /**
   * The placed paths. A much changed folder of dependencies stands for the files that were written
   * in it. Of what was deleted there, the topmost paths are listed, after all others.
   */
  #withInstallsSummedUp(): PlacedPaths {
    const returned = new Set(this.returned);
    const deleted = new Set(this.deleted);
    const topmost: string[] = [];
    for (const [folder, paths] of this.#placedByIgnoredRoot) {
      if (paths.size <= PATHS_PER_INSTALL_MAX || !hasDependencyName(folder)) continue;

      for (const path of paths) {
        returned.delete(path);
        deleted.delete(path);
        const isTopmost = path === folder || !this.#gone.has(folderOf(path));
        if (this.#gone.has(path) && isTopmost) topmost.push(path);
      }
      if ([...paths].some((path) => this.returned.has(path))) returned.add(folder);
    }
    return { returned: sorted(returned), deleted: [...sorted(deleted), ...sorted(topmost)] };
  }
}

export function namesOfPaths(paths: readonly string[], shownMax = NAMED_PATHS_MAX): string {
  return namesOf(paths.slice(0, shownMax).map(textOfBytes), paths.length, shownMax);
}

/** A command of meshwork with these arguments, in backticks, as notices show it. */
export const quotedCommand = (words: string): string => `\`${cliCommand(words)}\``;

/**
 * The `meshwork apply` command that restores the losing versions of conflicts at these paths, or at
 * the first few.
 */
export function applyCommand(job: string, paths: readonly string[]): string {
  const words = paths.slice(0, ADVISED_PATHS_MAX).map((path) => pathWord(textOfBytes(path)));
  return quotedCommand(`apply ${job} ${words.join(' ')}`);
}

export const pluralize = ({ length }: readonly unknown[], one: string, several: string): string =>
  length === 1 ? one : several;
