// Tells `doctor` whether meshwork is installed in a place that fails projects with their own Node.js.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Check } from '../../client/types.ts';
import { isVersionedPath } from '../../platform/service/lasting-path.ts';
import { managerOf, quoteWord, VOLTA } from '../../util/index.ts';

const GLOBAL_PACKAGE = /^(.*)\/lib\/node_modules\/meshwork$/;
const HOW_TO_MOVE =
  "Put ~/.local/bin first in the PATH of your shell's start files, run this line, and restart your shells and agents. The node keeps its data. Entries that you added to agents by hand need the new path";

/** @param renewals the commands that lead the daemon and the agents to the program in the PATH */
export function installFinding(
  packageFolder: string,
  renewals: readonly string[],
): Omit<Check, 'node'> | null {
  const flaw = flawOf(packageFolder);
  if (flaw === null) return null;

  const steps = [
    // With these options npm copies the folder as it is, so nobody needs the package file.
    `npm install -g --prefix ~/.local --install-links --ignore-scripts ${quoteWord(packageFolder)}`,
    'export PATH="$HOME/.local/bin:$PATH"',
    ...renewals,
    flaw.remove,
  ];
  const found = `${flaw.text}. ${HOW_TO_MOVE}`;
  return { name: 'install', ok: true, found, remedy: steps.join(' && ') };
}

function flawOf(packageFolder: string): { text: string; remove: string } | null {
  if (managerOf(packageFolder) === VOLTA) {
    const text =
      "is Volta's, which gives commands the Node.js of meshwork instead of the project's";
    return { text, remove: VOLTA.remove };
  }

  const prefix = GLOBAL_PACKAGE.exec(packageFolder)?.[1];
  if (prefix === undefined || !isVersionedPath(packageFolder)) return null;
  if (!existsSync(join(prefix, 'bin/node'))) return null;
  return {
    text: 'belongs to one version of Node.js, so `meshwork` is not found in a project that pins another',
    remove: `npm uninstall -g --prefix ${quoteWord(prefix)} meshwork`,
  };
}
