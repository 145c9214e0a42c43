import { statfsSync } from 'node:fs';
import { lookAt, nativePath } from '../files/byte-files.ts';

/** On these, a folder's times always change with its names: ext2 to ext4, XFS, Btrfs, tmpfs, F2FS, ZFS, overlayfs. */
const TELLING_FILE_SYSTEMS: ReadonlySet<number> = new Set([
  0xef53, 0x58465342, 0x9123683e, 0x01021994, 0xf2f52010, 0x2fc12fc1, 0x794c7630,
]);

/** The device of a folder if times of folders there can be relied on; else null. */
export function tellingDevice(folder: string): number | null {
  const stat = lookAt(folder);
  if (stat === null) return null;
  const { type } = statfsSync(nativePath(folder));
  // macOS numbers file systems as it loads them. The one of its system disk tells.
  const isOwnDisk = process.platform === 'darwin' && type === statfsSync('/').type;
  return isOwnDisk || TELLING_FILE_SYSTEMS.has(type) ? stat.dev : null;
}
