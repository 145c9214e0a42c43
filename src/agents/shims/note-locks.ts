// `meshwork shim-locks HOME ROOT`, which only shims call: writes the note that lock-notes.ts
// describes, and prints its line of names.
import { mkdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { escapeControls } from '../../util/index.ts';
import {
  baseName,
  canonicalName,
  type CommandPattern,
  patternsOf,
  withAliases,
} from '../../settings/rules/command-pattern.ts';
import { ifThere, namesIn, UNREADABLE } from '../../platform/files/if-there.ts';
import { resolveHome } from '../../client/home-paths.ts';
import { checkProjectSettings } from '../../client/settings/project-settings.ts';
import { namesInLine } from '../../commands/rules/project-classes.ts';
import { BEFORE_HEAVY_NAMES, contentOf, noteFileOf, settingsFileOf } from './lock-notes.ts';

/** With more notes than this, all are removed. Each comes back when it is needed. */
const NOTES_MAX = 256;
/** Without a note, as in a sandbox or on a full disk, the settings are parsed at each call. */
const UNWRITABLE = [...UNREADABLE, 'EROFS', 'ENOSPC', 'EDQUOT'];
/** These words become names of files and of shell functions, so they must be plain. */
const PLAIN_NAME = /^\w[\w.+-]*$/;
const PLAIN_PATH = /^(?:\.\/)?\w[\w./+-]*$/;
/** The name of a package script may have further signs, as in `gen:api`. */
const ONE_WORD = /^[!-~]+$/;

export async function noteLocksCommand([
  homePath = '',
  root = '',
]: readonly string[]): Promise<number> {
  const file = settingsFileOf(root);
  // The copy is taken first. If the file changes before it is parsed, the note is then out of date
  // rather than wrong.
  const copy = ifThere(() => statSync(file).isFile(), UNREADABLE) === true ? contentOf(file) : null;

  const settings = await checkProjectSettings(root);
  if (!settings.ok) {
    const fault = escapeControls(settings.error);
    process.stderr.write(
      `meshwork: ${fault} No command gets a lock of this project until that is corrected\n`,
    );
    return 1;
  }

  const patterns = patternsOf(Object.values(settings.value.locks).flat());
  const locked = [...new Set(patterns.flatMap(wordsFor))].join(' ');
  const heavy = settings.value.classes.heavy
    .flatMap(namesInLine)
    .flatMap(withAliases)
    .filter((name) => ONE_WORD.test(name));
  const line = heavy.length === 0 ? locked : [locked, BEFORE_HEAVY_NAMES, ...heavy].join(' ');
  const noteFile = noteFileOf(resolveHome(homePath, process.env), root);
  if (copy !== null) ifThere(() => writeNote(noteFile, `${line}\n${copy}`), UNWRITABLE);
  process.stdout.write(`${line}\n`);
  return 0;
}

/** The program of a pattern as it is written, and all names by which it may be called. */
function wordsFor({ name: path }: CommandPattern): string[] {
  const name = baseName(path);
  if (!PLAIN_NAME.test(name)) return [];
  return [...(PLAIN_PATH.test(path) ? [path] : []), ...withAliases(name), canonicalName(name)];
}

/** The write is atomic, since other shims may write or read the note. */
function writeNote(noteFile: string, content: string): void {
  const folder = dirname(noteFile);
  if (namesIn(folder).length >= NOTES_MAX) rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  writeFileSync(`${noteFile}.${process.pid}`, content, { encoding: 'latin1', mode: 0o600 });
  renameSync(`${noteFile}.${process.pid}`, noteFile);
}
