// Hashes a project's lockfiles by their contents, since their times differ among its work trees.
import { createHash } from 'node:crypto';
import { MIB } from '../../util/index.ts';
import { readHead } from './installs/install-plan.ts';

const FILES_MAX = 256;
const FILE_BYTES_MAX = 16 * MIB;

/** @param paths relative to the root, as bytes. A file that can't be read counts as empty */
export async function hashOfFiles(root: string, paths: readonly string[]): Promise<string> {
  const hash = createHash('sha256');
  for (const path of paths.slice(0, FILES_MAX)) {
    const start = await readHead(root, path, FILE_BYTES_MAX);
    hash.update(`\0${path}\0`).update(start?.bytes ?? '');
  }
  return hash.digest('hex');
}
