import { type Dirent, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { ifThere, UNREADABLE } from '../platform/files/if-there.ts';

const NOT_SEARCHED: readonly string[] = ['.git', 'CMakeFiles', 'node_modules', 'site-packages'];
/** The search goes no deeper once it has found this many folders. */
const FOLDERS_MAX = 2000;

export const entriesOf = (folder: string): Dirent[] =>
  ifThere(() => readdirSync(folder, { withFileTypes: true }), UNREADABLE) ?? [];

/** Lists a folder and those below it, level by level. A link counts, since it may lead to one. */
export function foldersFrom(top: string): string[] {
  // The loop also visits the folders that it adds.
  const folders = [top];
  for (const folder of folders) {
    if (folders.length >= FOLDERS_MAX) break;
    for (const { name } of entriesOf(folder).filter(isSearched)) folders.push(join(folder, name));
  }
  return folders;
}

const isSearched = (entry: Dirent): boolean =>
  !entry.isFile() && !NOT_SEARCHED.includes(entry.name);
