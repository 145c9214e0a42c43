import type { Stats } from 'node:fs';
import { isLocked, isUnlockedForNow, OWNER_READS_FOLDER } from '../files/folder-modes.ts';
import { StoredMap } from '../files/stored-map.ts';

/**
 * The folders here to which a round has given a mode that keeps their owner from reading them. A
 * scan unlocks those for a moment. A folder that the user has locked is never entered.
 */
export class FoldersLockedByRounds {
  readonly #paths: StoredMap<true>;

  constructor(file: string) {
    this.#paths = new StoredMap(file);
  }

  has(path: string): boolean {
    return this.#paths.all.has(path);
  }

  noteMode(path: string, mode: number): void {
    const locksOwnerOut = (mode & OWNER_READS_FOLDER) !== OWNER_READS_FOLDER;
    if (locksOwnerOut === this.has(path)) return;
    this.#paths.set(path, locksOwnerOut ? true : null);
    this.#paths.flush();
  }

  /** Once the user has unlocked a folder, a later lock is the user's own. */
  forgetIfUnlocked(path: string, stat: Stats): void {
    const isUnlockedByUser = !isLocked(stat, OWNER_READS_FOLDER) && !isUnlockedForNow(stat);
    if (isUnlockedByUser) this.noteMode(path, OWNER_READS_FOLDER);
  }
}
