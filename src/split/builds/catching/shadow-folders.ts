// A build that has found a compiler in the PATH takes more from that path: `$(dir $(CC))objcopy`,
// or `../lib`. So a catcher lies in a shadow of its program's folder, where links lead to what lies
// beside and above the real program.
import { mkdirSync, symlinkSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isPlainPath } from '../../../util/index.ts';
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
 */
export function noteProgram(shadow: string, name: string, program: string): void {
  writeIfChanged(join(dirname(shadow) + PROGRAMS_ENDING, basename(shadow), name), `${program}\n`);
}

/**
 * The path for a shadow of the folder `real`.
 * @param root the folder of catchers
 * @param top names the shadow's top folder, which stands for the one above `real`. No other shadow
 *   may have that name, or it could be made through a link
 */
export const shadowIn = (root: string, top: string, real: string): string =>
  join(root, top, isPlainPath(real) ? basename(real) || 'bin' : 'bin');

/** Adds the links that a shadow lacks. Other runs may do the same meanwhile. */
function addLinks(shadow: string, real: string, names: readonly string[]): void {
  const present = new Set(namesIn(shadow, UNREADABLE));
  for (const name of names.filter((one) => !present.has(one)))
    ifThere(() => symlinkSync(join(real, name), join(shadow, name)), ['EEXIST']);
}

/** Makes a shadow with links of these names, and fills its top folder with links, too. */
export function makeShadow(shadow: string, real: string, links: readonly string[]): void {
  mkdirSync(shadow, { recursive: true, mode: 0o700 });
  writeIfChanged(dirname(shadow) + NOTE_ENDING, `${dirname(real).replace(/\/$/, '')}\n`);
  addLinks(shadow, real, links);

  const others = namesIn(dirname(real), UNREADABLE).filter((name) => name !== basename(shadow));
  if (others.length <= LINKS_MAX) addLinks(dirname(shadow), dirname(real), others);
}
