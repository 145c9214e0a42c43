// The record of the folders that meshwork has made around its files, such as ~/.local/share for the
// node's home or ~/.codex for `setup`. Only these are ever removed, and only while they are empty:
// any other one is the user's.
import { appendFileSync, existsSync, readdirSync, rmdirSync, rmSync } from 'node:fs';
import { dirname, isAbsolute } from 'node:path';
import { holdsPath } from '../util/index.ts';
import { ifThere, NO_ACCESS, textIn, UNREADABLE } from '../platform/files/if-there.ts';
import { replaceFile } from '../platform/files/replace-file.ts';
import { withParents } from '../platform/files/with-parents.ts';

type WithRecord = {
  /** The record's file in MESHWORK_HOME, with one absolute path on each line. */
  readonly madeFolders: string;
};

const FOLDER_STAYS = [...UNREADABLE, 'ENOTEMPTY', 'EEXIST', 'EBUSY', 'EROFS'];

const textOf = (folders: readonly string[]): string =>
  folders.map((folder) => `${folder}\n`).join('');

/** The folder and those above it, as far as they don't exist. Ask this before making it. */
export const missingFolders = (folder: string): string[] =>
  withParents(folder).filter((path) => !existsSync(path));

/** Records those of `missingFolders` that exist now. MESHWORK_HOME must exist. */
export function noteMadeFolders({ madeFolders }: WithRecord, wereMissing: readonly string[]): void {
  const made = wereMissing.filter((folder) => existsSync(folder) && !folder.includes('\n'));
  if (made.length > 0) appendFileSync(madeFolders, textOf(made), { mode: 0o600 });
}

export function readMadeFolders({ madeFolders }: WithRecord): string[] {
  const text = textIn(madeFolders, NO_ACCESS) ?? '';
  return [...new Set(text.split('\n'))].filter((line) => isAbsolute(line));
}

/**
 * Removes those that are empty, the deepest first.
 * @returns those that stay
 */
export function removeEmptyFolders(folders: readonly string[]): string[] {
  for (const folder of folders.toSorted((a, b) => b.length - a.length))
    ifThere(() => rmdirSync(folder), FOLDER_STAYS);
  return folders.filter((folder) => existsSync(folder));
}

/**
 * Removes the recorded folders that are empty. If the others stay only because the record lies in
 * them, the record is removed, and then they are.
 */
export function tidyMadeFolders(home: WithRecord): void {
  const made = readMadeFolders(home);
  if (made.length === 0) return;
  const remaining = removeEmptyFolders(made);
  const folderOfRecord = dirname(home.madeFolders);
  const holdOnlyRecord =
    readdirSync(folderOfRecord).length === 1 &&
    remaining.every((one) => holdsPath(one, folderOfRecord));
  if (remaining.length > 0 && !holdOnlyRecord)
    return replaceFile(home.madeFolders, textOf(remaining));
  rmSync(home.madeFolders);
  removeEmptyFolders(remaining);
}
