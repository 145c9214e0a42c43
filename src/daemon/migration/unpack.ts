import { openSync } from 'node:fs';
import { copyFile, mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { closingAsync } from '../../platform/files/descriptors.ts';
import { NO_ROOM } from '../../platform/files/if-there.ts';
import { flushPath, temporaryOf } from '../../platform/files/replace-file.ts';
import { folderOf, shownPath } from '../../protocol/sync/tree-path.ts';
import { bytesOfText, messageOf, systemCodeOf } from '../../util/index.ts';
import { ChangePack, type PackedEntry } from './change-pack.ts';

/** Lists what could not be unpacked. */
export const DAMAGE_FILE = 'damaged.txt';
const PERMISSIONS = 0o777;

/**
 * Makes `folder` with a pack's files in `files/`, and the paths that its job deleted in
 * `deleted.txt`. The folder appears whole or not at all. If the pack is damaged, the folder gets all
 * that can be read, and a copy of the pack.
 * @throws the system's error, as on a full disk
 */
export async function unpack(packFile: string, folder: string): Promise<void> {
  const draft = temporaryOf(folder);
  await rm(draft, { recursive: true, force: true });
  await mkdir(draft, { recursive: true, mode: 0o700 });
  try {
    const damage = await closingAsync(openSync(packFile, 'r'), (fd) =>
      writeChanges(fd, draft).catch((error: unknown) => [damageOf(error)]),
    );
    if (damage.length > 0) {
      await writeLines(join(draft, DAMAGE_FILE), damage);
      await copyFile(packFile, join(draft, 'damaged.pack'));
      flushPath(join(draft, 'damaged.pack'));
    }
    await rename(draft, folder);
  } finally {
    await rm(draft, { recursive: true, force: true });
  }
}

/** @returns a line for each entry that could not be written */
async function writeChanges(fd: number, folder: string): Promise<string[]> {
  const pack = new ChangePack(fd);
  if (pack.deleted.length > 0)
    await writeLines(join(folder, 'deleted.txt'), pack.deleted.map(shownPath));

  const pathOf = (path: string): Buffer =>
    Buffer.from(`${bytesOfText(folder)}/files/${path}`, 'latin1');
  const makeFolder = ({ kind, path }: PackedEntry): Promise<unknown> =>
    mkdir(pathOf(kind === 'folder' ? path : folderOf(path)), { recursive: true });
  const makeFile = async (entry: PackedEntry): Promise<void> => {
    if (entry.kind !== 'file') return;
    const options = { flag: 'wx', mode: entry.mode & PERMISSIONS, flush: true };
    try {
      await writeFile(pathOf(entry.path), pack.contentOf(entry), options);
    } catch (error) {
      // Half a file must not pass for the job's version.
      if (systemCodeOf(error) !== 'EEXIST') await rm(pathOf(entry.path), { force: true });
      throw error;
    }
  };
  const makeLink = async (entry: PackedEntry): Promise<void> => {
    if (entry.kind === 'link')
      await symlink(Buffer.from(entry.target, 'latin1'), pathOf(entry.path));
  };

  // Links come last, so that nothing is written through one.
  const damage: string[] = [];
  for (const make of [makeFolder, makeFile, makeLink]) {
    for (const entry of pack.changed) {
      await make(entry).catch((error: unknown) =>
        damage.push(`${shownPath(entry.path)}: ${damageOf(error)}`),
      );
    }
  }
  return damage;
}

/** A full disk is no damage, since a later try may succeed. */
function damageOf(error: unknown): string {
  if (NO_ROOM.includes(systemCodeOf(error))) throw error;
  return messageOf(error);
}

const writeLines = (file: string, lines: readonly string[]): Promise<void> =>
  writeFile(file, `${lines.join('\n')}\n`, { flush: true });
