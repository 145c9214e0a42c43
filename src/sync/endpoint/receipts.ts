// Lets the next round learn which files an interrupted call had written. A call's receipt is a file
// with one character for each path to place; overwriting these works even on a full disk.
//
// A process can die between a change and its character. So a path is marked as in doubt before it
// is changed, unless a staged file is linked or renamed into the project. Then the receipt's second
// line names that file as a witness: if it is unchanged, nothing was placed, whatever people did to
// the project since.
import {
  closeSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { bytesOfText } from '../../util/index.ts';
import { ifThere, namesIn, NO_ROOM, textIn } from '../../platform/files/if-there.ts';
import { RECEIPT } from '../../protocol/sync/tree-calls.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import { writeWhole } from '../../platform/files/descriptors.ts';
import { identityOf } from '../scan/disk-facts.ts';

/** The index of the placing, the `stateOf` its staged file before, and that file's path as JSON. */
const WITNESS = /^(\d+) (\S+) (".*")$/;

/**
 * A fingerprint that a link or a rename changes. For a copy from a backup, the text before the
 * first slash differs.
 */
function stateOf(path: string): string {
  const stat = lstatOrNull(bytesOfText(path));
  return stat === null ? 'gone' : `${identityOf(stat)}/${stat.nlink}/${stat.ctimeMs}`;
}

/** What the states of a witness, before its step and now, say about that step. */
function markByWitness(before: string, now: string): string {
  const isSameFile = now === 'gone' || now.split('/')[0] === before.split('/')[0];
  if (!isSameFile) return RECEIPT.doubt;
  return now === before ? RECEIPT.unplaced : RECEIPT.placed;
}

/**
 * Marks all placings as not made. Deletions must go on when the disk is full, so the receipt then
 * becomes a file of zeros, which takes no room and says that all is in doubt.
 * @returns false in that case
 */
function beginReceipt(fd: number, count: number): boolean {
  const writeMarks = (): void => writeFileSync(fd, `${RECEIPT.unplaced.repeat(count)}\n`);
  const hasRoom = ifThere(writeMarks, NO_ROOM) !== null;
  if (hasRoom) return true;

  ftruncateSync(fd, 0);
  ftruncateSync(fd, count);
  return false;
}

export class Receipts {
  #index = 0;
  /** The results of the placings just before that one, which the file does not have yet. */
  #unwritten = '';
  readonly #folder: string;
  /** A call may have been interrupted while it had a witness. */
  #mayBeIncomplete = true;
  #open: { readonly fd: number; readonly count: number } | null = null;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Runs a call that makes `count` placings. Without an id it gets no receipt. */
  async withReceipt<T>(id: string | undefined, count: number, call: () => Promise<T>): Promise<T> {
    if (id === undefined) return call();

    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    const fd = openSync(join(this.#folder, id), 'w', 0o600);
    try {
      const canBeMarked = beginReceipt(fd, count);
      if (canBeMarked) this.#open = { fd, count };
      this.#index = 0;
      this.#unwritten = '';
      return await call().finally(() => this.flush());
    } catch (error) {
      this.#mayBeIncomplete = true;
      throw error;
    } finally {
      this.#open = null;
      closeSync(fd);
    }
  }

  mark(state: keyof typeof RECEIPT): void {
    this.#write(RECEIPT[state]);
  }

  /**
   * Goes on to the next placing. The result is written with the next mark or by `flush`, so a row
   * of new files takes one write for each. Until then the earlier mark or the witness holds.
   */
  noteResult(state: 'placed' | 'unplaced'): void {
    this.#unwritten += RECEIPT[state];
    this.#index += 1;
  }

  flush(): void {
    if (this.#unwritten !== '') this.#write('');
  }

  #write(mark: string): void {
    const position = this.#index - this.#unwritten.length;
    if (this.#open !== null) writeSync(this.#open.fd, this.#unwritten + mark, position);
    this.#unwritten = '';
  }

  /** Runs the step that links or renames this staged file into the project. */
  witnessed(stagedFile: string, step: () => void): void {
    if (this.#open === null) return step();

    // The new witness replaces the last one, whose result must therefore be written first.
    this.flush();
    const { fd, count } = this.#open;
    const secondLineAt = count + 1;
    const before = stateOf(stagedFile);
    try {
      const witness = `${this.#index} ${before} ${JSON.stringify(stagedFile)}\n`;
      writeWhole(fd, Buffer.from(witness), secondLineAt);
      step();
    } catch (error) {
      // The line may be half written, or the caller may remove the file and try another way.
      if (stateOf(stagedFile) === before) writeSync(fd, '\n', secondLineAt);
      throw error;
    }
  }

  /**
   * Completes the receipts of interrupted calls from their witnesses. Call it before staged files
   * are removed.
   */
  complete(): void {
    if (!this.#mayBeIncomplete) return;
    for (const id of this.#ids()) this.#completeFromWitness(id);
    this.#mayBeIncomplete = false;
  }

  #completeFromWitness(id: string): void {
    const [marks = '', witness = ''] = this.#lines(id);
    const [, index, before = '', pathAsJson] = WITNESS.exec(witness) ?? [];
    if (pathAsJson === undefined) return;

    const mark = markByWitness(before, stateOf(String(JSON.parse(pathAsJson))));
    const completed = marks.split('').with(Number(index), mark).join('');
    writeFileSync(join(this.#folder, id), `${completed}\n\n`, { flag: 'r+' });
  }

  /**
   * Gives the receipts of these calls, and deletes all others. A call that never began has an empty
   * one.
   */
  readAndPrune(ids: readonly string[]): string[] {
    this.complete();
    for (const id of this.#ids()) if (!ids.includes(id)) rmSync(join(this.#folder, id));
    return ids.map((id) => this.#lines(id)[0] ?? '');
  }

  /** Call this once no intention is open that a receipt could settle. */
  deleteAll(): void {
    this.readAndPrune([]);
  }

  #ids(): string[] {
    return namesIn(this.#folder);
  }

  #lines(id: string): string[] {
    return textIn(join(this.#folder, id))?.split('\n') ?? [];
  }
}
