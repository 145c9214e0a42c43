// A test preset may name files for ctest's JUnit report and its log. ctest tells nobody of them,
// and the report that meshwork asks for would take the place of the user's. So this one setting is
// read from the presets themselves.
import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { z } from 'zod';
import { parseJson } from '../../../../util/index.ts';
import { ifThere, UNREADABLE } from '../../../../platform/if-there.ts';
import type { CtestArguments } from './arguments.ts';

const presetSchema = z.object({
  name: z.string(),
  inherits: z.union([z.string(), z.array(z.string())]).default([]),
  output: z
    .object({ outputJUnitFile: z.string().optional(), outputLogFile: z.string().optional() })
    .optional(),
});
const fileSchema = z.object({
  include: z.array(z.string()).default([]),
  testPresets: z.array(presetSchema).default([]),
});
type Preset = z.infer<typeof presetSchema>;

/**
 * Also true if the preset, or one that it inherits from, is not found, as in a file that is
 * included by a macro.
 */
export function presetMayWriteFiles(args: CtestArguments, cwd: string): boolean {
  const chosen = args.valueOf('--preset');
  if (chosen === undefined) return false;
  const own = args.valueOf('--presets-file');
  const files = own === undefined ? ['CMakePresets.json', 'CMakeUserPresets.json'] : [own];
  const presets = presetsIn(files.map((file) => resolve(cwd, file)));
  // The loop also visits the names that it adds.
  const names = new Set([chosen]);
  for (const name of names) {
    const preset = presets.get(name);
    if (preset === undefined || preset.output?.outputJUnitFile || preset.output?.outputLogFile)
      return true;
    for (const parent of [preset.inherits].flat()) names.add(parent);
  }
  return false;
}

function presetsIn(first: readonly string[]): Map<string, Preset> {
  const presets = new Map<string, Preset>();
  const files = new Set(first);
  for (const file of files) {
    const text = ifThere(() => readFileSync(file, 'utf8'), UNREADABLE) ?? '';
    const { include = [], testPresets = [] } =
      fileSchema.safeParse(parseJson(text.trimStart())).data ?? {};
    for (const other of include) files.add(resolve(dirname(file), other));
    for (const preset of testPresets) presets.set(preset.name, preset);
  }
  return presets;
}
