// Tells `doctor` whether the shims can work, and come first in the PATH of the shell that called it.
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { isShimFolder, namesOf } from '../../util/index.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import type { Check } from '../../client/types.ts';
import { programOfShims } from '../shims/folder.ts';
import { startLine } from './by-hand.ts';

const NAMES_SHOWN_MAX = 5;

type Finding = Omit<Check, 'node' | 'name'>;

export const shimsFinding = (env: NodeJS.ProcessEnv): Omit<Check, 'node'> => ({
  name: 'shims',
  ...examineShims(env),
});

function examineShims(env: NodeJS.ProcessEnv): Finding {
  const { line, file } = startLine(env['SHELL']);
  const entries = (env['PATH'] ?? '').split(':');
  const folder = entries.find(isShimFolder);
  if (folder === undefined) {
    const found = `are not in this shell's PATH; \`${line}\` in ${file} puts them first`;
    return { ok: true, found, remedy: null };
  }

  const shimNames = ifThere(() => readdirSync(folder), NO_ACCESS);
  if (shimNames === null)
    return { ok: false, found: `${folder} is in this shell's PATH, but is gone`, remedy: line };

  const program = programOfShims(folder);
  if (program !== undefined && !existsSync(program)) {
    const found = `run every command here, because they need ${program}, which is gone`;
    return { ok: false, found, remedy: line };
  }

  const hiddenBy = (entry: string): string[] =>
    shimNames.filter((name) => existsSync(join(entry, name)));
  const earlierEntries = entries.slice(0, entries.indexOf(folder));
  const hiding = earlierEntries.filter((entry) => hiddenBy(entry).length > 0);
  if (hiding.length === 0)
    return { ok: true, found: `come first in this shell's PATH: ${folder}`, remedy: null };

  const names = [...new Set(hiding.flatMap(hiddenBy))];
  const hidden = namesOf(names, names.length, NAMES_SHOWN_MAX);
  const found = `do not come first in this shell's PATH: ${hidden} of ${hiding.join(', ')} run without meshwork. Their line belongs at the end of ${file}`;
  return { ok: hiding.every((entry) => isOfActiveEnvironment(entry, env)), found, remedy: line };
}

/** It is normal that an activated environment (venv, conda, nvm) precedes the shims. */
function isOfActiveEnvironment(entry: string, env: NodeJS.ProcessEnv): boolean {
  const activated = [`${env['VIRTUAL_ENV']}/bin`, `${env['CONDA_PREFIX']}/bin`, env['NVM_BIN']];
  return activated.includes(entry) || entry.endsWith('node_modules/.bin');
}
