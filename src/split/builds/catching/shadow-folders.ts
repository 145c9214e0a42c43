// A build that has found a compiler in the PATH takes more from that path: `$(dir $(CC))objcopy`,
// or `../lib`. So a catcher lies in a shadow of its program's folder, where links lead to what lies
// beside and above the real program.
import { mkdirSync, symlinkSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { ifThere, namesIn, UNREADABLE } from '../../../platform/files/if-there.ts';
import { writeIfChanged } from '../../../platform/pass-through.ts';

/** A folder with more entries, such as /nix/store, is not worth its links. */
const LINKS_MAX = 10_000;
/**
 * Beside the top folder of a shadow lies a note with this ending, which has the real folder without
 * a last slash. By it, catch-build.sh turns the paths in a program's arguments into the real ones.
 */
export const NOTE_ENDING = '.real';
/** The folder with this ending, beside the top folder of a shadow, has the notes of `noteProgram`. */
export const PROGRAMS_ENDING = '.programs';

/**
 * Notes the path that a plain run has in place of a catcher's. It may lead through links, and CMake
 * discards a tree's settings if its compiler's path is spelled in another way.
 * @param top the top folder of the catcher's shadow
 */
export function noteProgram(top: string, catcher: string, program: string): void {
  writeIfChanged(join(top + PROGRAMS_ENDING, relative(top, catcher)), `${program}\n`);
}

/** Adds the links that a shadow lacks. Other runs may do the same meanwhile. */
export function addLinks(shadow: string, real: string, names: readonly string[]): void {
  const present = new Set(namesIn(shadow, UNREADABLE));
  for (const name of names.filter((one) => !present.has(one)))
    ifThere(() => symlinkSync(join(real, name), join(shadow, name)), ['EEXIST']);
}

/**
 * Makes an empty shadow of a folder, and fills the folders above it with links.
 * @param shadow must be the only shadow in its top folder, or it could be made through a link.
 *   That top folder must lie right in the folder of catchers
 * @param parentCount how many folders above it stand for those above the real one
 */
export function makeShadow(shadow: string, real: string, parentCount: number): void {
  mkdirSync(shadow, { recursive: true, mode: 0o700 });
  if (parentCount === 0)
    return writeIfChanged(shadow + NOTE_ENDING, `${real.replace(/\/$/, '')}\n`);

  makeShadow(dirname(shadow), dirname(real), parentCount - 1);
  const others = namesIn(dirname(real), UNREADABLE).filter((name) => name !== basename(shadow));
  if (others.length <= LINKS_MAX) addLinks(dirname(shadow), dirname(real), others);
}
