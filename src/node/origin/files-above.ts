import { join } from 'node:path';
import { isSettled } from '../../adapters/workspace/files/disk-clock.ts';
import { systemCodeOf } from '../../base/errors.ts';
import { RecentMap } from '../../base/recent-map.ts';
import { PIN_FILE_CHARS_MAX, PIN_FILES, type PinFile } from '../../core/policy/tool-versions.ts';
import { UNSEEN, whenThere } from '../../host/if-there.ts';
import { withParents } from '../../host/with-parents.ts';
import { userFiles } from '../../host/user-files.ts';

/** Limits for reading a project's files; no real project needs more. */
const LEVELS_UP_MAX = 32;
const MANIFEST_BYTES_MAX = 1024 * 1024;

const FOLDERS_KNOWN_MAX = 1024;

/** Names that a folder lacked when it had these times. Jobs ask for dozens of files, of which hardly one exists. */
const missing = new RecentMap<string, { readonly stamp: string; readonly names: Set<string> }>(FOLDERS_KNOWN_MAX);

/** Reads these files of a folder. Left out are those that are missing, unreadable or too large. */
async function readThere(folder: string, names: readonly string[], bytesMax: number): Promise<Map<string, string>> {
  const startedMs = Date.now();
  const times = await whenThere(userFiles.stat(folder), UNSEEN);
  if (times === null) return new Map();
  const stamp = `${times.ino} ${times.mtimeMs} ${times.ctimeMs}`;
  const known = missing.get(folder);
  const unseen = known?.stamp === stamp ? known.names : new Set<string>();
  const found = new Map<string, string>();
  await Promise.all(
    names.map(async (name) => {
      if (unseen.has(name)) return;
      const text = await readSmall(join(folder, name), bytesMax);
      if (text !== null) found.set(name, text);
      else if ((await whenThere(userFiles.lstat(join(folder, name)), UNSEEN)) === null) unseen.add(name);
    }),
  );
  if (isSettled(times, startedMs)) missing.set(folder, { stamp, names: unseen });
  return found;
}

/** The scripts of the nearest package.json at or above `folder`, by name. */
export async function readScripts(folder: string): Promise<Readonly<Record<string, string>>> {
  for (const here of withParents(folder).slice(0, LEVELS_UP_MAX)) {
    const manifest = (await readThere(here, ['package.json'], MANIFEST_BYTES_MAX)).get('package.json');
    if (manifest !== undefined) return scriptsOf(manifest);
  }
  return {};
}

/** The files at or above `folder` that pin versions of tools. Of several with one name, the nearest counts. */
export async function readPins(folder: string): Promise<PinFile[]> {
  const found = new Map<string, string>();
  for (const here of withParents(folder).slice(0, LEVELS_UP_MAX)) {
    const wanted = PIN_FILES.filter((name) => !found.has(name));
    for (const [name, text] of await readThere(here, wanted, PIN_FILE_CHARS_MAX)) found.set(name, text);
  }
  return [...found].map(([name, text]) => ({ name, text }));
}

/** Null if the file is missing, unreadable, or larger than such a file can reasonably be. */
async function readSmall(path: string, bytesMax: number): Promise<string | null> {
  try {
    const file = await userFiles.readStart(path, bytesMax);
    return file?.isWhole === true ? file.bytes.toString() : null;
  } catch (error) {
    if (systemCodeOf(error) === '') throw error;
    return null;
  }
}

/** Empty if the text is no valid package.json. */
function scriptsOf(manifest: string): Record<string, string> {
  const scripts: Record<string, string> = {};
  let parsed: unknown;
  try {
    parsed = JSON.parse(manifest);
  } catch (error) {
    if (error instanceof SyntaxError) return scripts;
    throw error;
  }
  if (typeof parsed !== 'object' || parsed === null || !('scripts' in parsed)) return scripts;
  const section = parsed.scripts;
  if (typeof section !== 'object' || section === null) return scripts;
  for (const [name, line] of Object.entries(section)) if (typeof line === 'string') scripts[name] = line;
  return scripts;
}
