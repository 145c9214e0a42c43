// Reads the few settings of CMake's presets that neither cmake nor ctest tells.
import { dirname, resolve } from 'node:path';
import { z } from 'zod';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { parseJson } from '../../util/index.ts';

const USUAL_FILES: readonly string[] = ['CMakePresets.json', 'CMakeUserPresets.json'];
const INCLUDE_DEPTH_MAX = 8;

const presetSchema = z.object({
  name: z.string(),
  inherits: z.union([z.string(), z.array(z.string())]).default([]),
  binaryDir: z.string().optional(),
  configurePreset: z.string().optional(),
  jobs: z.number().optional(),
  nativeToolOptions: z.array(z.string()).optional(),
  output: z
    .object({ outputJUnitFile: z.string().optional(), outputLogFile: z.string().optional() })
    .optional(),
});
const presetsSchema = z.array(presetSchema).default([]);
const fileSchema = z.object({
  include: z.array(z.string()).default([]),
  configurePresets: presetsSchema,
  buildPresets: presetsSchema,
  testPresets: presetsSchema,
});
type Preset = z.infer<typeof presetSchema>;
type Kind = 'configurePresets' | 'buildPresets' | 'testPresets';
/** Gives the text of a file, or null if it can't be read. */
type TextOf = (file: string) => string | null;

/**
 * A preset and all that it inherits from. Of those that have a setting, the first one counts.
 * @returns null if one of them is not found, as in a file that is included by a macro
 */
export function presetWithParents(
  kind: Kind,
  chosen: string,
  folder: string,
  textOf: TextOf,
  files = USUAL_FILES,
): Preset[] | null {
  const presets = presetsIn(
    kind,
    files.map((file) => resolve(folder, file)),
    textOf,
  );
  const found = new Set<Preset>();
  const addWithParents = (name: string): boolean => {
    const preset = presets.get(name);
    if (preset === undefined) return false;
    if (found.has(preset)) return true;
    found.add(preset);
    return [preset.inherits].flat().every(addWithParents);
  };
  const areAllFound = addWithParents(chosen);
  return areAllFound ? [...found] : null;
}

function presetsIn(kind: Kind, firstFiles: readonly string[], textOf: TextOf): Map<string, Preset> {
  const presets = new Map<string, Preset>();
  // The loop also visits the files that it adds.
  const files = new Set(firstFiles);
  for (const file of files) {
    const text = textOf(file) ?? '';
    // `trimStart` also removes a byte order mark, which JSON does not allow.
    const content = fileSchema.safeParse(parseJson(text.trimStart())).data;
    for (const other of content?.include ?? []) files.add(resolve(dirname(file), other));
    for (const preset of content?.[kind] ?? []) presets.set(preset.name, preset);
  }
  return presets;
}

/** The build tree of a configure preset; null if it names none, or names it by a rarer macro. */
export function treeOfPreset(name: string, source: string, textOf: TextOf): string | null {
  const tree = presetWithParents('configurePresets', name, source, textOf)
    ?.find(({ binaryDir }) => binaryDir !== undefined)
    ?.binaryDir?.replaceAll('${sourceDir}', () => source)
    .replaceAll('${presetName}', () => name);
  return tree === undefined || tree.includes('$') ? null : resolve(source, tree);
}

/** The same for a test preset. The daemon must not block, so it reads includes level by level. */
export async function treeOfTestPreset(
  name: string,
  source: string,
  reader: SmallFileReader,
): Promise<string | null> {
  const texts = new Map<string, string | null>();
  const wanted = new Set<string>();
  const textOf: TextOf = (file) => {
    wanted.add(file);
    return texts.get(file) ?? null;
  };

  for (let depth = 0; depth <= INCLUDE_DEPTH_MAX; depth += 1) {
    const configured = presetWithParents('testPresets', name, source, textOf)?.find(
      ({ configurePreset }) => configurePreset !== undefined,
    )?.configurePreset;
    if (wanted.size === texts.size)
      return configured === undefined ? null : treeOfPreset(configured, source, textOf);
    for (const file of wanted) texts.set(file, await reader.text(file));
  }
  return null;
}
