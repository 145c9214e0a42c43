// Tells whether a line needs packages that nobody has installed yet. It would fail, or install them.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { ToolCall } from '../../commands/tools/tool-calls.ts';
import { textIfReadable } from '../../platform/files/if-there.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { fromToolchains } from '../../toolchains/tables/collect.ts';

const hasOneOf = (folder: string, names: readonly string[]): boolean =>
  names.some((name) => existsSync(join(folder, name)));

export function lacksDependencies({ program, folder }: ToolCall, root: string): boolean {
  const recipes = fromToolchains(({ dependencies }) => dependencies).filter(
    ({ tool, declaredIn }) => tool === program || declaredIn?.alsoFor === program,
  );
  const locks = recipes.flatMap((one) => one.locks);
  const made = recipes.flatMap(({ makes }) => makes);

  // The packages of a workspace share the install beside its lockfile.
  const parents = withParents(folder);
  const top = parents.findIndex((one) => one === root || hasOneOf(one, locks));
  const folders = parents.slice(0, top + 1);

  const declaresSome = (one: string): boolean =>
    recipes.some(({ declaredIn }) =>
      declaredIn?.holding.test(textIfReadable(join(one, declaredIn.file)) ?? ''),
    );
  return !folders.some((one) => hasOneOf(one, made)) && folders.some(declaresSome);
}
