// A kernel that is registered in the home stands for an environment of this machine. Another node has
// none of that name, or its own.
import { resolve } from 'node:path';
import {
  KERNEL_OF_NOTEBOOK,
  KERNEL_OPTION,
  OWN_KERNELS,
  RUNS_NOTEBOOKS,
  USUAL_KERNEL,
} from '../../toolchains/tables/jupyter.ts';
import type { NeedSearch, OutsideNeed } from './outside-needs.ts';
import type { ToolCall } from './tool-calls.ts';
import { settingsPaths } from './user-settings.ts';

export async function kernelInHome(
  { program, words, folder }: ToolCall,
  { env, reader }: NeedSearch,
): Promise<OutsideNeed | null> {
  const line = [program, ...words].join(' ');
  if (!RUNS_NOTEBOOKS.test(line)) return null;

  const paths = words.filter((word) => word.endsWith('.ipynb'));
  const texts = await Promise.all(paths.map((path) => reader.text(resolve(folder, path))));
  const ofNotebooks = texts.flatMap((text) => (text ? [KERNEL_OF_NOTEBOOK.exec(text)?.[1]] : []));
  const named = KERNEL_OPTION.exec(line)?.slice(1) ?? ofNotebooks;
  // A glob or a folder may have any notebook, and the end of a large one is not read.
  const isUnknown = named.length === 0 || named.includes(undefined);

  const registered = await Promise.all(
    settingsPaths(OWN_KERNELS, env).map((place) => reader.names(place)),
  );
  const kernel = registered
    .flat()
    .find((name) => name !== USUAL_KERNEL && (isUnknown || named.includes(name)));
  if (kernel === undefined) return null;
  return { text: `a notebook may use the kernel ${kernel}, which is registered in your home` };
}
