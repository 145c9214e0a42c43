// An install may have failed in a script of the project, which is none of its inputs.
import { resolve } from 'node:path';
import { z } from 'zod';
import { SmallFileReader } from '../../../platform/files/small-file-reader.ts';
import type { PrepareStep } from '../../../protocol/sync/tree-session.ts';
import { parseJson, textOfBytes } from '../../../util/index.ts';

const INSTALL_EVENTS = ['preinstall', 'install', 'postinstall', 'prepare'];
/** Only a word with the ending of a script is read, so that a log of the line does not count. */
const SCRIPT_PATHS = /[\w./@-]+\.(?:[cm]?[jt]s|sh|bash|py|rb)\b/g;
const manifestSchema = z.object({ scripts: z.record(z.string(), z.string()) });

/** The texts of the scripts that the steps name, in their lines or in their `package.json`. */
export async function scriptsOfInstall(
  root: string,
  steps: readonly PrepareStep[],
): Promise<(string | null)[]> {
  const reader = new SmallFileReader();
  const texts: (string | null)[] = [];
  for (const { folder, run } of steps) {
    const read = (path: string) => reader.text(resolve(root, textOfBytes(folder), path));
    const manifest = manifestSchema.safeParse(parseJson((await read('package.json')) ?? '')).data;
    const lines = [run, ...INSTALL_EVENTS.map((event) => manifest?.scripts[event] ?? '')];
    for (const path of lines.join(' ').match(SCRIPT_PATHS) ?? []) texts.push(await read(path));
  }
  return texts;
}
