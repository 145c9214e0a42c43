// A file that has several names at one endpoint is to be one file at the other, too. So a path whose
// twin is there already becomes a hard link to that twin.
import { linkSync, lstatSync, type Stats } from 'node:fs';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import { type FileEntry, hashOfEntry } from '../../protocol/sync/file-entry.ts';
import { copyWithHoles } from '../files/sparse-files.ts';
import { pathIn, type TreeFolders, type TreeOwner } from '../files/tree-folders.ts';
import { timeUsOf } from '../scan/disk-facts.ts';
import type { Scanner } from '../scan/scanners.ts';
import { NO_LINKS, OTHER_DISK, type ReplacedFiles } from './replaced-files.ts';

interface TwinOptions {
  readonly folders: TreeFolders;
  readonly scanCache: Pick<Scanner<never, never>, 'entryIfUnchanged' | 'otherNamesOf'>;
  readonly replacedFiles: ReplacedFiles;
  readonly owner: TreeOwner;
  readonly stagedPath: () => string;
}

export class TwinLinks {
  readonly #options: TwinOptions;

  constructor(options: TwinOptions) {
    this.#options = options;
  }

  isLinkedTo(stat: Stats | undefined, twin: string | undefined): boolean {
    return twin !== undefined && stat !== undefined && this.#inodeAt(twin) === stat.ino;
  }

  #inodeAt(path: string): number | undefined {
    return ifThere(() => this.#options.folders.lstat(path), NO_ACCESS)?.ino;
  }

  /**
   * Makes a staged hard link to the entry's twin, which is another name of the same file, or a copy
   * if that is a file of a package store. Null if there is no twin to link the path to.
   */
  stage(path: string, entry: FileEntry): string | null {
    const { folders, scanCache, stagedPath, replacedFiles } = this.#options;
    const { twin } = entry;
    if (twin === undefined) return null;
    const twinStat = this.#statOfLinkableTwin(path, twin, entry);
    if (twinStat === null) return null;

    const stagedFile = stagedPath();
    // The root stays open while other folders are entered.
    const rootPrefix = folders.enter('') ?? '';
    const isInStore = scanCache.otherNamesOf(twin, twinStat) === 'store';
    if (!isInStore) {
      if (this.#tryLink(twin, stagedFile)) return stagedFile;
      // Staged files may lie on another disk.
      const inRoot = replacedFiles.temporaryBeside('', pathIn(rootPrefix, ''));
      if (this.#tryLink(twin, inRoot)) return inRoot.toString();
    }

    copyWithHoles(folders.find(twin) ?? '', stagedFile);
    return stagedFile;
  }

  /**
   * Null if the path is linked to the twin already, or the twin is missing, another account's, or
   * not the version that the entry describes.
   */
  #statOfLinkableTwin(path: string, twin: string, entry: FileEntry): Stats | null {
    const { folders, scanCache, owner } = this.#options;
    const diskPath = folders.find(twin);
    if (diskPath === null) return null;
    const stat = lstatSync(diskPath, { throwIfNoEntry: false });
    if (stat?.isFile() !== true) return null;

    if (stat.ino === this.#inodeAt(path)) return null;
    if (owner !== null && stat.uid !== owner.uid) return null;

    const isSameVersion =
      hashOfEntry(scanCache.entryIfUnchanged(twin, stat)) === entry.hash ||
      timeUsOf(diskPath, stat) === entry.timeUs;
    return isSameVersion ? stat : null;
  }

  #tryLink(path: string, newName: string | Buffer): boolean {
    const link = (): void => linkSync(this.#options.folders.find(path) ?? '', newName);
    return ifThere(link, [...NO_LINKS, OTHER_DISK, 'EACCES']) !== null;
  }
}
