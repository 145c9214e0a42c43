import { lstatSync, readlinkSync } from 'node:fs';
import { withOnlyInstallScripts } from '../rules/package-json.ts';
import { ifThere, whenThere } from '../../platform/files/if-there.ts';
import { WHOLE_FILE_BYTES_MAX } from '../../protocol/sync/chunks.ts';
import { nameOf } from '../../protocol/sync/tree-path.ts';
import { hashFileInSlices, hashOf, readRegular, withReadable } from '../files/file-content.ts';
import { TreeFolders } from '../files/tree-folders.ts';
import { TimeSlice } from '../files/time-slice.ts';
import { closingAsync } from '../../platform/files/descriptors.ts';

const FOLDER_DIGEST = 'folder';

/**
 * Hashes the inputs of an install in a tree: a file's content, or a link's target. An unreadable
 * one gives null.
 */
export async function digestsOf(
  tree: string,
  paths: readonly string[],
): Promise<(string | null)[]> {
  const folders = new TreeFolders(tree, null);
  const slice = new TimeSlice();
  return closingAsync(folders, async () => {
    const digests: (string | null)[] = [];
    for (const path of paths) digests.push(await digestOf(folders, path, slice));
    return digests;
  });
}

async function digestOf(
  folders: TreeFolders,
  path: string,
  slice: TimeSlice,
): Promise<string | null> {
  if (path === '') return FOLDER_DIGEST;
  const where = folders.find(path);
  const stat = where === null ? undefined : lstatSync(where, { throwIfNoEntry: false });
  if (where === null || stat === undefined) return null;
  if (stat.isDirectory()) return FOLDER_DIGEST;
  if (stat.isSymbolicLink()) return hashOf(readlinkSync(where, 'buffer'));

  const isManifest = nameOf(path) === 'package.json' && stat.size <= WHOLE_FILE_BYTES_MAX;
  if (!isManifest) return whenThere(hashFileInSlices(where, stat.mode, slice), ['EACCES']);

  // Of a package.json, only the fields count that affect an install.
  const read = () => withReadable(where, stat.mode, () => readRegular(where, WHOLE_FILE_BYTES_MAX));
  const text = ifThere(read, ['EACCES']);
  return text === null ? null : hashOf(Buffer.from(withOnlyInstallScripts(text.toString('utf8'))));
}
