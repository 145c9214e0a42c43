// Hashes a project's lockfiles by their contents, since their times differ among its work trees.
import { createHash } from 'node:crypto';
import { UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { bytesOfText, MIB } from '../../util/index.ts';

const FILES_MAX = 256;
const FILE_BYTES_MAX = 16 * MIB;

/** @param paths relative to the root, as bytes. A file that can't be read counts as empty */
export async function hashOfFiles(root: string, paths: readonly string[]): Promise<string> {
  const hash = createHash('sha256');
  for (const path of paths.slice(0, FILES_MAX)) {
    const absolute = Buffer.from(`${bytesOfText(root)}/${path}`, 'latin1');
    const start = await whenThere(userFiles.readStart(absolute, FILE_BYTES_MAX), UNREADABLE);
    hash.update(`\0${path}\0`).update(start?.bytes ?? '');
  }
  return hash.digest('hex');
}
