import { join } from 'node:path';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { scriptsOf } from '../rules/shell/script-texts.ts';
import { PIN_FILES, type PinFile } from '../rules/tools/compatible-versions.ts';

/** How many parent folders are searched. No real project is nested deeper. */
const LEVELS_UP_MAX = 32;

export async function existingAmong(
  paths: readonly string[],
  reader: SmallFileReader,
): Promise<string[]> {
  const exist = await Promise.all(paths.map((path) => reader.exists(path)));
  return paths.filter((_, at) => exist[at]);
}

/** The nearest folder at or above this one that has a file or folder of this name. */
export async function nearestWith(
  name: string,
  folder: string,
  reader: SmallFileReader,
): Promise<string | null> {
  for (const here of withParents(folder).slice(0, LEVELS_UP_MAX))
    if (await reader.exists(join(here, name))) return here;
  return null;
}

/** The scripts of the nearest package.json at or above `folder`, by name. */
export async function readScripts(
  folder: string,
  reader = new SmallFileReader(),
): Promise<Record<string, string>> {
  for (const here of withParents(folder).slice(0, LEVELS_UP_MAX)) {
    const manifest = await reader.text(join(here, 'package.json'));
    if (manifest !== null) return scriptsOf(manifest);
  }
  return {};
}

/** The files at or above `folder` that pin versions of tools, the nearest first. */
export async function readPins(folder: string, reader = new SmallFileReader()): Promise<PinFile[]> {
  const read = withParents(folder)
    .slice(0, LEVELS_UP_MAX)
    .flatMap((here) =>
      PIN_FILES.map(async (name) => ({ name, text: await reader.text(join(here, name)) })),
    );
  return (await Promise.all(read)).flatMap(({ name, text }) =>
    text === null ? [] : { name, text },
  );
}
