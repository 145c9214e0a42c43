// Keeps a tree's note of its install steps true while steps begin and end. `prepare-stamps.ts`
// declares what the note holds.
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import type { JobId, Logger } from '../../util/index.ts';
import type { OpenedTree } from '../thread/executor-interface.ts';
import type { ExecutorFiles } from '../thread/executor-operations.ts';
import {
  ENTRIES_MAX,
  entryOf,
  keyOf,
  NO_NOTE,
  type NoteEntry,
  parseNote,
  type PrepareNote,
} from './prepare-stamps.ts';

type NoteFiles = Pick<ExecutorFiles, 'readNote' | 'writeNote'>;
type NotedTree = Pick<OpenedTree, 'id' | 'tree'>;

export class NoteKeeper {
  readonly #files: NoteFiles;
  readonly #openedTree: NotedTree;
  #note: PrepareNote;

  /** A damaged note counts as an empty one, so that all steps run again. */
  static async read(files: NoteFiles, openedTree: NotedTree, log: Logger): Promise<NoteKeeper> {
    const { id, tree } = openedTree;
    const note = parseNote(await files.readNote(id));
    if (note === null)
      log.warn('a note of what was prepared is damaged: it is prepared again', { tree });
    return new NoteKeeper(files, openedTree, note ?? NO_NOTE);
  }

  private constructor(files: NoteFiles, openedTree: NotedTree, note: PrepareNote) {
    this.#files = files;
    this.#openedTree = openedTree;
    this.#note = note;
  }

  /** The step that has begun in this tree, and whose end is not noted. */
  get begun(): PrepareNote['begun'] {
    const { begun } = this.#note;
    // A note that was copied from another tree names that tree.
    return begun?.tree === this.#openedTree.tree ? begun : null;
  }

  entryOf(step: PrepareStep): NoteEntry | undefined {
    return entryOf(this.#note, step);
  }

  /**
   * The step's output may be incomplete from now on, so its entry is removed until the step has
   * succeeded. Entries of earlier commands that made the same folders are removed, too.
   */
  begin(step: PrepareStep, job: JobId): Promise<void> {
    const key = keyOf(step);
    const entries = this.#note.entries.filter(
      (entry) => entry.key !== key && !entry.made.some((path) => step.makes.includes(path)),
    );
    return this.#write({ v: 1, begun: { job, tree: this.#openedTree.tree, key }, entries });
  }

  /**
   * Notes that no process of the begun step runs any more.
   * @param entry what the step has left; null if later runs can't rely on that
   */
  end(entry: NoteEntry | null): Promise<void> {
    const entries = entry === null ? this.#note.entries : [...this.#note.entries, entry];
    return this.#write({ v: 1, begun: null, entries: entries.slice(-ENTRIES_MAX) });
  }

  replace(earlier: NoteEntry, later: NoteEntry): Promise<void> {
    const entries = this.#note.entries.map((entry) => (entry === earlier ? later : entry));
    return this.#write({ ...this.#note, entries });
  }

  #write(note: PrepareNote): Promise<void> {
    this.#note = note;
    return this.#files.writeNote(this.#openedTree.id, JSON.stringify(note));
  }
}
