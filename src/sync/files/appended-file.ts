// A file that grows by records at its end, so that storing a change costs little however large the
// file is. Records carry no checksum and are not forced to the disk; `platform/storage/journal.ts`
// is for what needs that.
import { appendFileSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { ifThere } from '../../platform/files/if-there.ts';
import { replaceFile } from '../../platform/files/replace-file.ts';

/** A file is written anew once its outdated items outnumber the current ones by this many. */
const OUTDATED_MIN = 1024;

/** Whether it pays to drop all but the current items. */
export const isMostlyOutdated = (items: number, currentItems: number): boolean =>
  items > 2 * currentItems + OUTDATED_MIN;

export type RecordSize = Record<'bytes' | 'items', number>;

/** Takes in the record at the start of these bytes, and returns its size; null if it is torn. */
type LoadRecord = (bytes: Buffer) => RecordSize | null;

export class AppendedFile {
  readonly #path: string;
  /** The file may end with half a record, so that nothing can be appended to it. */
  #isTorn: boolean;
  #items = 0;

  /**
   * Reads the file if there is one. A record that a crash has cut off is dropped, with all that
   * follows it.
   */
  constructor(path: string, loadRecord: LoadRecord) {
    this.#path = path;
    let rest = ifThere(() => readFileSync(path)) ?? Buffer.alloc(0);
    while (rest.length > 0) {
      const record = loadRecord(rest);
      if (record === null) break;
      this.#items += record.items;
      rest = rest.subarray(record.bytes);
    }
    this.#isTorn = rest.length > 0;
  }

  /**
   * Appends the new items, or writes the file anew if it is torn or mostly outdated.
   * @param recordsOf makes the records of the new items, or of all current ones
   * @throws the system's error, after which the file counts as torn
   */
  write(
    newItems: number,
    currentItems: number,
    recordsOf: (which: 'new' | 'all') => string | Uint8Array,
  ): void {
    if (newItems === 0) return;
    if (this.#items === 0) mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 });

    const mustRewrite = this.#isTorn || isMostlyOutdated(this.#items + newItems, currentItems);
    this.#isTorn = true;
    if (mustRewrite) replaceFile(this.#path, recordsOf('all'));
    else appendFileSync(this.#path, recordsOf('new'), { mode: 0o600 });
    this.#isTorn = false;
    this.#items = mustRewrite ? currentItems : this.#items + newItems;
  }

  remove(): void {
    rmSync(this.#path, { force: true });
    this.#isTorn = false;
    this.#items = 0;
  }
}
