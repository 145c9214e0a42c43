import { fchmodSync, fstatSync, futimesSync, type Stats, statSync } from 'node:fs';
import { AHEAD_WAIT_MS_MAX } from '../../platform/files/disk-clock.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { type FileEntry, isProductEntry } from '../../protocol/sync/file-entry.ts';
import { bufferOf } from '../files/byte-files.ts';
import { secondsToSet } from '../files/file-time.ts';
import { ownerFor, type TreeOwner } from '../files/tree-folders.ts';

export const SET_GROUP_ID = 0o2000;
/** Tells chown(2) to leave an id as it is. */
const UNCHANGED_ID = -1;

export interface AttributeOptions {
  readonly side: 'here' | 'there';
  readonly owner: TreeOwner;
  /**
   * Gives the latest time that a file may get, since a later one comes from a clock that is far
   * ahead. Null if the clocks agree.
   */
  readonly latestUsOf: ((entry: FileEntry) => number) | null;
}

export class FileAttributes {
  /** The latest time that a file has got on the disk, of those that are worth waiting for. */
  newestMs = 0;
  readonly #options: AttributeOptions;

  constructor(options: AttributeOptions) {
    this.#options = options;
  }

  /** Only a file's owner, or root, can set its modification time. */
  canSetTime({ uid }: Stats): boolean {
    const ownUid = this.#options.owner?.uid ?? process.geteuid?.();
    return ownUid === uid || ownUid === 0;
  }

  ownerOfFile(diskPath: Buffer, replaced: Stats | undefined): TreeOwner {
    if (this.#options.side === 'there') return this.#options.owner;
    const prefix = diskPath.toString('latin1', 0, diskPath.lastIndexOf('/') + 1);
    return this.ownerIn(prefix, replaced);
  }

  /**
   * The owner that a new file would get if a command made it in that folder; null if that is this
   * process.
   */
  ownerIn(prefix: string, replaced?: Stats): TreeOwner {
    if (this.#options.side === 'there') return this.#options.owner;

    const folder = statSync(bufferOf(prefix));
    const ownerSetByRoot = ownerFor(replaced ?? folder);
    if (ownerSetByRoot !== null) return ownerSetByRoot;

    const handsDownGroup = (folder.mode & SET_GROUP_ID) !== 0;
    return handsDownGroup ? { uid: UNCHANGED_ID, gid: folder.gid } : null;
  }

  setTimeAndMode(fd: number, entry: FileEntry): Stats {
    const { mode, timeUs } = entry;
    const wantedUs = Math.min(timeUs, this.#options.latestUsOf?.(entry) ?? timeUs);
    const seconds = secondsToSet(wantedUs);
    futimesSync(fd, seconds, seconds);

    let stat = fstatSync(fd);
    if ((stat.mode & 0o7777) !== mode) {
      // Some file systems have no permission bits.
      ifThere(() => fchmodSync(fd, mode), ['ENOTSUP', 'EOPNOTSUPP', 'ENOSYS']);
      stat = fstatSync(fd);
    }

    // On a disk that stores whole seconds, round up: a source must not get the same time as an
    // older product.
    const wasRoundedDown = stat.mtimeMs % 1000 === 0 && stat.mtimeMs * 1000 < wantedUs;
    if (wasRoundedDown && !isProductEntry(entry)) {
      const nextSecond = Math.floor(seconds) + 1;
      futimesSync(fd, nextSecond, nextSecond);
      stat = fstatSync(fd);
    }

    const isWorthWaitingFor = stat.mtimeMs <= Date.now() + AHEAD_WAIT_MS_MAX;
    if (isWorthWaitingFor) this.newestMs = Math.max(this.newestMs, stat.mtimeMs);
    return stat;
  }
}
