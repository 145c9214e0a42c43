// Makes the folders of catchers. They outlast the run, so that a build goes on working if it has
// noted the path of a program, as by `which gcc`.
import { hash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { ifThere } from '../platform/files/if-there.ts';
import { homeAt } from '../settings/home-paths.ts';
import { folderForPath } from '../settings/path-folder.ts';
import type { Home } from '../client/types.ts';

const NAME_CHARS = 12;

export const digestOf = (inputs: unknown): string =>
  hash('sha256', JSON.stringify(inputs)).slice(0, NAME_CHARS);

/**
 * Makes a folder once for each set of inputs, and never shows it half filled.
 * @param fill writes into `draft` what will lie in `folder`
 */
export function installCatcherFolder(
  home: Home,
  inputs: unknown,
  fill: (draft: string, folder: string) => void,
): string {
  const { catchers } = homeAt(folderForPath(home, process.env));
  // Catchers name their own folder, so a home that was moved needs new ones.
  const folder = join(catchers, digestOf([catchers, inputs]));
  if (existsSync(folder)) return folder;

  mkdirSync(catchers, { recursive: true, mode: 0o700 });
  const draft = mkdtempSync(`${folder}-`);
  try {
    fill(draft, folder);
    // Another run may have made the same folder meanwhile.
    ifThere(() => renameSync(draft, folder), ['ENOTEMPTY', 'EEXIST']);
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
  return folder;
}
