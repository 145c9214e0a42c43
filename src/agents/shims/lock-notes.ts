// A shim has to know within a millisecond whether its project gives a lock to a call or lists it as
// heavy, and a shell can't parse TOML. So `meshwork shim-locks ROOT` parses the project's settings
// and leaves a note: one line of names, then a copy of the settings. A note counts only while that
// copy equals the settings. `mw_may_lock` of shim.sh reads it, too.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, join } from 'node:path';
import { ifThere, UNREADABLE } from '../../platform/files/if-there.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { withoutNodeVariables } from '../../platform/own-node/node-variables.ts';
import type { Home } from '../../client/home-paths.ts';

/**
 * In a note's line, the programs with locks stand before this word, and the names from `heavy` after
 * it. Only the former get shims of their own. No call can match this word by mistake, since a shim
 * cuts the folders off each word before it compares.
 */
export const BEFORE_HEAVY_NAMES = '//';

export const settingsFileOf = (root: string): string => join(root, '.meshwork.toml');

/** Projects with the same name share a note, and replace it if their settings differ. */
export const noteFileOf = (home: Home, root: string): string =>
  join(home.shims, 'locks', basename(root));

/** A file's content with one character for each byte; null if it can't be read. */
export const contentOf = (file: string): string | null =>
  ifThere(() => readFileSync(file, 'latin1'), UNREADABLE);

/**
 * The programs to which the project of this folder gives locks. If its settings have a fault, that
 * is printed.
 */
export function lockedPrograms(home: Home, cliPath: string, folder: string): string[] {
  const root = rootWithSettings(folder);
  if (root === null) return [];
  const line = notedLine(home, root) ?? parsedLine(home, cliPath, root);
  const [locked = ''] = line.split(` ${BEFORE_HEAVY_NAMES} `);
  return locked.split(/\s/).filter((word) => word !== '');
}

/** The root of a folder's project, if that has settings. */
export function rootWithSettings(start: string): string | null {
  for (const folder of withParents(start)) {
    if (folder === '/' || folder === homedir()) return null;
    if (existsSync(settingsFileOf(folder))) return folder;
    if (existsSync(join(folder, '.git'))) return null;
  }
  return null;
}

function notedLine(home: Home, root: string): string | null {
  const note = contentOf(noteFileOf(home, root));
  if (note === null) return null;
  const lineEnd = note.indexOf('\n');
  return note.slice(lineEnd + 1) === contentOf(settingsFileOf(root))
    ? note.slice(0, lineEnd)
    : null;
}

/**
 * The parser runs in a process of its own, since each new shell would otherwise pay for loading it.
 */
function parsedLine(home: Home, cliPath: string, root: string): string {
  const words = [cliPath, 'shim-locks', home.path, root];
  const parser = spawnSync(process.execPath, words, {
    encoding: 'utf8',
    env: withoutNodeVariables(process.env),
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  if (parser.error !== undefined) throw parser.error;
  return parser.stdout;
}
