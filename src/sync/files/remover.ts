import {
  chmodSync,
  lstatSync,
  mkdirSync,
  realpathSync,
  renameSync,
  rmdirSync,
  unlinkSync,
} from 'node:fs';
import type { EngineAccount } from '../../platform/container-engines.ts';
import { DENIED, ifThere, namesIn, NO_ACCESS } from '../../platform/files/if-there.ts';
import { handBackForRemoval } from '../../platform/hand-back.ts';
import { bytesOfText, systemCodeOf } from '../../util/index.ts';
import { OWNER_ALL } from './folder-modes.ts';
import { TimeSlice } from './time-slice.ts';
import { entriesIn, pathIn } from './tree-folders.ts';

/**
 * Removes anything, without following links. Folders move to a trash first, so no tree shows a
 * half-deleted one.
 */
export class Remover {
  readonly #trash: string;
  #nextNumber = 0;

  /** @param trash private to this process, on the same file system */
  constructor(trash: string) {
    mkdirSync(trash, { recursive: true, mode: OWNER_ALL });
    this.#trash = bytesOfText(`${trash}/`);
  }

  /** Deletes with pauses for other operations. Another user's folders stay. */
  empty(): Promise<void> {
    const names = entriesIn(this.#trash).map((entry) => entry.name.toString('latin1'));
    return new TimeSlice().runInSlices(this.#removalSteps(names));
  }

  /** Moves the entries to the trash, without deleting them. */
  moveAway(prefix: string, names: readonly string[]): void {
    for (const name of names) if (exists(prefix, name)) this.#moveToTrash(prefix, name);
  }

  /**
   * Deletes entries of the trash, and yields after each file. Each subfolder is first moved to the
   * top of the trash, so that no path gets too long, however deep the folders are nested.
   */
  *#removalSteps(names: readonly string[]): Generator<void, void> {
    const foldersToEmpty: string[] = [];
    for (const name of names) {
      const stat = lstatSync(pathIn(this.#trash, name), { throwIfNoEntry: false });
      if (stat?.isDirectory() === true) foldersToEmpty.push(this.#moveToTrash(this.#trash, name));
      else if (stat !== undefined) yield unlinkSync(pathIn(this.#trash, name));
    }

    for (let folder = foldersToEmpty.pop(); folder !== undefined; folder = foldersToEmpty.pop()) {
      const prefix = `${this.#trash}${folder}/`;
      // This follows links, but nobody else can put one into the trash.
      const unlock = (): void => chmodSync(pathIn(this.#trash, folder), OWNER_ALL);
      if (ifThere(unlock, DENIED) === null) continue;

      for (const entry of entriesIn(this.#trash + folder)) {
        const child = entry.name.toString('latin1');
        // A process that outlived its job may remove the entry first.
        ifThere(() => {
          if (entry.isDirectory()) foldersToEmpty.push(this.#moveToTrash(prefix, child));
          else unlinkSync(pathIn(prefix, child));
        }, ['ENOENT', ...DENIED]);
        yield;
      }

      // If a process still writes into the folder, it stays in the trash until the next Remover.
      ifThere(() => rmdirSync(pathIn(this.#trash, folder)), ['ENOTEMPTY', 'EEXIST']);
      yield;
    }
  }

  /** @returns the entry's name in the trash */
  #moveToTrash(prefix: string, name: string): string {
    const nameInTrash = this.#freeName();
    const from = pathIn(prefix, name);
    const to = pathIn(this.#trash, nameInTrash);
    try {
      renameSync(from, to);
    } catch (error) {
      // rename(2) needs write permission on a folder that moves to another parent.
      const mayBeReadOnlyFolder = systemCodeOf(error) === 'EACCES' && lstatSync(from).isDirectory();
      if (!mayBeReadOnlyFolder) throw error;
      chmodSync(from, OWNER_ALL);
      renameSync(from, to);
    }
    return nameInTrash;
  }

  #freeName(): string {
    for (;;) {
      const name = String(this.#nextNumber++);
      if (!exists(this.#trash, name)) return name;
    }
  }
}

/**
 * Empties a trash. With an `account`, an engine hands back the folders of other users.
 * @param usedAt see `handBackForRemoval`
 * @returns whether nothing is left
 */
export async function emptyTrash(
  trash: string,
  usedAt: string,
  account: EngineAccount | null,
): Promise<boolean> {
  const isEmpty = (): boolean => namesIn(trash, NO_ACCESS).length === 0;
  if (!isEmpty()) await new Remover(trash).empty();
  if (isEmpty() || account === null) return isEmpty();

  await handBackForRemoval(realpathSync(trash), realpathSync(usedAt), account);
  await new Remover(trash).empty();
  return isEmpty();
}

const exists = (prefix: string, name: string): boolean =>
  lstatSync(pathIn(prefix, name), { throwIfNoEntry: false }) !== undefined;
