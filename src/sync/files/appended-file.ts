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

/** Takes in the record at the start of these bytes, and returns its length; null if it is torn. */
type LoadRecord = (bytes: Buffer) => number | null;

export class AppendedFile {
  readonly #path: string;
  #isTorn = false;

  constructor(path: string) {
    this.#path = path;
  }

  /** Whether the file may end with half a record, so that nothing can be appended to it. */
  get isTorn(): boolean {
    return this.#isTorn;
  }

  /**
   * Reads the file if there is one. A record that a crash has cut off is dropped, with all that
   * follows it.
   */
  load(loadRecord: LoadRecord): void {
    let rest = ifThere(() => readFileSync(this.#path)) ?? Buffer.alloc(0);
    while (rest.length > 0) {
      const recordBytes = loadRecord(rest);
      if (recordBytes === null) break;
      rest = rest.subarray(recordBytes);
    }
    this.#isTorn = rest.length > 0;
  }

  makeFolder(): void {
    mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 });
  }

  /** @throws the system's error, after which the file counts as torn */
  append(records: string | Uint8Array): void {
    this.#isTorn = true;
    appendFileSync(this.#path, records, { mode: 0o600 });
    this.#isTorn = false;
  }

  /** @throws the system's error, after which the file counts as torn */
  rewrite(records: string | Uint8Array): void {
    this.#isTorn = true;
    replaceFile(this.#path, records);
    this.#isTorn = false;
  }

  remove(): void {
    rmSync(this.#path, { force: true });
    this.#isTorn = false;
  }
}
