import {
  closeSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { ifThere } from '../../../host/if-there.ts';
import { RECEIPT } from '../../../wire/tree-calls.ts';
import { lookAt } from '../files/byte-files.ts';

/**
 * A side's record of which placings of a call it has carried out. A receipt is a file with one character for each
 * placing, which is overwritten in place, so that a full disk does not keep it from being written.
 *
 * A process can die between a placing and its character. So before a finished file is linked or renamed into the
 * project, the receipt's second line names it as the witness: it is still as it was only if that has not happened.
 * What people do to the project's file afterwards does not matter. Without a witness, that one placing is in doubt.
 */

const NOT_YET = '-';
const WITNESS = /^(\d+) (\S+) (".*")$/;

/** A link and a rename both change this. @param path bytes */
function stateOf(path: string): string {
  const stat = lookAt(path);
  return stat === null ? 'gone' : `${stat.nlink}/${stat.ctimeMs}`;
}

export class Receipts {
  readonly #folder: string;
  /** A call may have been cut off, so that its receipt is not complete. */
  #mayBeCut = true;
  #open: { readonly fd: number; readonly count: number; done: number } | null = null;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Runs a call that makes `count` placings, and tells `note` of each in turn. Without an id it gets no receipt. */
  async during<T>(id: string | undefined, count: number, call: () => Promise<T>): Promise<T> {
    this.complete();
    if (id === undefined) return call();
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    const open = { fd: openSync(join(this.#folder, id), 'w', 0o600), count, done: 0 };
    try {
      const begin = (): void => writeFileSync(open.fd, `${NOT_YET.repeat(count)}\n`);
      // Deletions must go on when the disk is full. A file of zeros takes no room, and says that all is in doubt.
      if (ifThere(begin, ['ENOSPC', 'EDQUOT']) === null) for (const size of [0, count]) ftruncateSync(open.fd, size);
      else this.#open = open;
      return await call();
    } finally {
      [this.#open, this.#mayBeCut] = [null, open.done < count];
      closeSync(open.fd);
    }
  }

  note(isPlaced: boolean): void {
    if (this.#open === null) return;
    writeSync(this.#open.fd, isPlaced ? RECEIPT.placed : RECEIPT.unplaced, this.#open.done);
    this.#open.done += 1;
  }

  /** Runs the step that links or renames the file `ready` (bytes) into the project. */
  witnessed(ready: string, step: () => void): void {
    if (this.#open === null) return step();
    const { fd, count, done } = this.#open;
    const before = stateOf(ready);
    writeSync(fd, `${done} ${before} ${JSON.stringify(ready)}\n`, count + 1);
    try {
      step();
    } catch (error) {
      // The caller may remove the file and try another way.
      if (stateOf(ready) === before) writeSync(fd, '\n', count + 1);
      throw error;
    }
  }

  /** Completes the receipts of calls that were cut off. Call it before any witness is tidied away. */
  complete(): void {
    for (const id of this.#mayBeCut ? this.#ids() : []) {
      const [marks = '', witness = ''] = this.#read(id).split('\n');
      const cut = marks.indexOf(NOT_YET);
      if (cut === -1) continue;
      const [, at, before, path = ''] = WITNESS.exec(witness) ?? [];
      const hasMoved = at === String(cut) ? stateOf(String(JSON.parse(path))) !== before : null;
      const mark = hasMoved === null ? RECEIPT.doubt : hasMoved ? RECEIPT.placed : RECEIPT.unplaced;
      const whole = (marks.slice(0, cut) + mark).padEnd(marks.length, RECEIPT.unplaced);
      writeFileSync(join(this.#folder, id), whole, { flag: 'r+' });
    }
    this.#mayBeCut = false;
  }

  /** Gives the receipts of these calls, and forgets all others. A call that never began has an empty one. */
  keep(ids: readonly string[]): string[] {
    this.complete();
    for (const id of this.#ids()) if (!ids.includes(id)) rmSync(join(this.#folder, id));
    return ids.map((id) => this.#read(id).split('\n', 1)[0] ?? '');
  }

  #ids(): string[] {
    return ifThere(() => readdirSync(this.#folder)) ?? [];
  }

  #read(id: string): string {
    return ifThere(() => readFileSync(join(this.#folder, id), 'utf8')) ?? '';
  }
}
