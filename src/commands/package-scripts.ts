// Reads a project's package.json scripts and the files that pin its tool versions, such as `.nvmrc`.
import { join } from 'node:path';
import { z } from 'zod';
import { parseJson } from '../util/index.ts';
import { PIN_FILES, type PinFile } from './rules/tools/compatible-versions.ts';
import { withParents } from '../platform/with-parents.ts';
import { SmallFileReader } from '../platform/small-file-reader.ts';

/** No real project lies deeper. */
const LEVELS_UP_MAX = 32;

/** The scripts of the nearest package.json at or above `folder`, by name. */
export async function readScripts(folder: string, reader = new SmallFileReader()): Promise<Record<string, string>> {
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
    .flatMap((here) => PIN_FILES.map(async (name) => ({ name, text: await reader.text(join(here, name)) })));
  return (await Promise.all(read)).flatMap(({ name, text }) => (text === null ? [] : { name, text }));
}

const manifestSchema = z.object({ scripts: z.record(z.string(), z.unknown()) });

function scriptsOf(manifest: string): Record<string, string> {
  const all = Object.entries(manifestSchema.safeParse(parseJson(manifest)).data?.scripts ?? {});
  return Object.fromEntries(all.flatMap(([name, line]) => (typeof line === 'string' ? [[name, line]] : [])));
}
