import { realpathSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { ifThere, namesIn, NO_ACCESS, textIn } from '../platform/files/if-there.ts';
import type { SessionShell } from './shell-call.ts';

/**
 * Reads the newest shell state that an agent saved in `folder`. Without one, the user's `shell`
 * tells if it is zsh.
 */
export function readSessionShell(folder: string, shell: string): SessionShell {
  const newest = newestSnapshot(folder);
  const text = newest === null ? '' : (textIn(join(folder, newest)) ?? '');

  return {
    isZsh: (newest ?? shell).includes('zsh'),
    defines: (name) =>
      [`\n${name} ()`, `\nalias -- ${name}=`, `\nalias ${name}=`].some((start) =>
        text.includes(start),
      ),
  };
}

function newestSnapshot(folder: string): string | null {
  const names = namesIn(folder).filter((name) => name.endsWith('.sh'));
  const [newest] = names
    .map((name) => ({ name, atMs: ifThere(() => statSync(join(folder, name)).mtimeMs) ?? 0 }))
    .toSorted((a, b) => b.atMs - a.atMs);
  return newest?.name ?? null;
}

/** The text of an agent's file; '' if the file is missing or out of this process's reach. */
export const textOrEmpty = (file: string): string => textIn(file, NO_ACCESS) ?? '';

/** A folder with all links followed; null if there is none. */
export const realFolder = (folder: string): string | null =>
  ifThere(() => (statSync(folder).isDirectory() ? realpathSync(folder) : null), NO_ACCESS);
