import { namesOf, cliCommand, pathWord, textOfBytes } from '../../../util/index.ts';
import { type MaybeEntry, isFileOrLink, isNewFolderMode } from '../../rules/round/path-states.ts';
import { hasDependencyName } from '../../rules/sent-dependencies.ts';
import { cappedChanges, type Changes, type LeftThere } from '../../../protocol/sync/changes.ts';
import { folderOf } from '../../../protocol/sync/tree-path.ts';

const NOTICES_MAX = 16;
const ADVISED_PATHS_MAX = 8;
/**
 * If more paths change in a folder of dependencies (their `top`), only it is listed, so they crowd
 * out no source.
 */
const PATHS_PER_INSTALL_MAX = 20;

/**
 * Collects what a round, `apply` or `undo` did, for people and for the `changes` of jobs. Paths
 * come as bytes.
 */
export class Report {
  readonly returned = new Set<string>();
  readonly deleted = new Set<string>();
  readonly conflicts = new Set<string>();
  readonly held = new Set<string>();
  leftThere: readonly LeftThere[] = [];
  /** Why files there were not fetched, as a message. */
  whyNoRoom: string | null = null;
  readonly notices = new Set<string>();
  /** The notices that ask the user to run `apply`. They are outdated as soon as it has run. */
  readonly advice: string[] = [];
  readonly #filled = new Set<string>();
  readonly #emptied = new Set<string>();
  /**
   * Whether each placed path existed before. A path that was created and deleted again is not
   * reported.
   */
  readonly #existed = new Map<string, boolean>();
  readonly #withNewMode = new Set<string>();
  readonly #placedByTop = new Map<string, Set<string>>();

  notify = (notice: string): void => {
    if (this.notices.size < NOTICES_MAX) this.notices.add(notice);
  };

  /**
   * Adds a notice about these paths, unless there are none. `notice` builds its text from their
   * names.
   */
  notifyOf(paths: readonly string[], notice: (names: string) => string, shownMax?: number): void {
    if (paths.length > 0) this.notify(notice(namesOfPaths(paths, shownMax)));
  }

  /**
   * Notes what was placed here. A folder is listed only if its mode has changed, or nothing in it
   * is listed.
   */
  notePlaced(path: string, before: MaybeEntry, after: MaybeEntry): void {
    const top = (after ?? before)?.top;
    if (top !== undefined)
      this.#placedByTop.set(top, (this.#placedByTop.get(top) ?? new Set<string>()).add(path));
    for (const list of [this.returned, this.deleted]) list.delete(path);
    const existed = this.#existed.get(path) ?? before !== undefined;
    this.#existed.set(path, existed);
    if (after !== undefined) {
      if (isNewFolderMode(before, after)) this.#withNewMode.add(path);
      if (!this.#withNewMode.has(folderOf(path))) this.returned.delete(folderOf(path));
      if (!this.#filled.has(path) || after.kind !== 'folder' || this.#withNewMode.has(path))
        this.returned.add(path);
      this.#filled.add(folderOf(path));
    } else if (existed && (isFileOrLink(before) || !this.#emptied.has(path)))
      this.deleted.add(path);
    if (after === undefined) this.#emptied.add(folderOf(path));
  }

  get changes(): Changes {
    const sorted = (paths: ReadonlySet<string>): string[] => [...paths].sort().map(textOfBytes);
    const returned = new Set(this.returned);
    const deleted = new Set(this.deleted);
    for (const [top, paths] of this.#placedByTop) {
      if (paths.size <= PATHS_PER_INSTALL_MAX || !hasDependencyName(top)) continue;
      const isGone = paths.has(top) && [...paths].every((path) => !returned.has(path));
      for (const path of paths) for (const list of [returned, deleted]) list.delete(path);
      (isGone ? deleted : returned).add(top);
    }
    return cappedChanges({
      returned: sorted(returned),
      deleted: sorted(deleted),
      conflicts: sorted(this.conflicts),
      held_back: [...this.held].map(textOfBytes),
      left_there: this.leftThere.map((left) => ({ ...left, path: textOfBytes(left.path) })),
    });
  }
}

export function namesOfPaths(paths: readonly string[], shownMax = 8): string {
  return namesOf(paths.slice(0, shownMax).map(textOfBytes), paths.length, shownMax);
}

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
