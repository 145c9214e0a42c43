import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { isShimFolder } from '../../util/index.ts';
import { ifThere, UNSEEN } from '../../platform/if-there.ts';
import type { Check } from '../../client/types.ts';
import { neededByShims } from '../shims/folder.ts';
import { startLine } from './by-hand.ts';

const NAMES_SHOWN_MAX = 5;

/** Tells `doctor` whether the shims can work, and come first in the PATH of the shell that called it. */
export function shimsFinding(env: Readonly<Record<string, string | undefined>>): Omit<Check, 'node'> {
  const { line, file } = startLine(env['SHELL']);
  const finding = (ok: boolean, found: string, remedy: string | null) => ({ name: 'shims', ok, found, remedy });
  const entries = (env['PATH'] ?? '').split(':');
  const folder = entries.find(isShimFolder);
  if (folder === undefined)
    return finding(true, `are not in this shell's PATH; \`${line}\` in ${file} puts them first`, null);
  const names = ifThere(() => readdirSync(folder), UNSEEN);
  if (names === null) return finding(false, `${folder} is in this shell's PATH, but is gone`, line);
  const gone = neededByShims(folder).find((path) => !existsSync(path));
  if (gone !== undefined)
    return finding(false, `run every command here, because they need ${gone}, which is gone`, line);
  const hiddenBy = (entry: string): string[] => names.filter((name) => existsSync(join(entry, name)));
  const earlier = entries.slice(0, entries.indexOf(folder)).filter((entry) => hiddenBy(entry).length > 0);
  if (earlier.length === 0) return finding(true, `come first in this shell's PATH: ${folder}`, null);
  const hidden = [...new Set(earlier.flatMap(hiddenBy))];
  const shown = `${hidden.slice(0, NAMES_SHOWN_MAX).join(', ')}${hidden.length > NAMES_SHOWN_MAX ? ' and others' : ''}`;
  const found = `do not come first in this shell's PATH: ${shown} of ${earlier.join(', ')} run without meshwork. Their line belongs at the end of ${file}`;
  // An environment that the user has just activated is no fault of the start file.
  const activated = [`${env['VIRTUAL_ENV']}/bin`, `${env['CONDA_PREFIX']}/bin`, env['NVM_BIN']];
  return finding(
    earlier.every((entry) => activated.includes(entry) || entry.endsWith('node_modules/.bin')),
    found,
    line,
  );
}
