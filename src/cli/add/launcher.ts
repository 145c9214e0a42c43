// The script ~/.local/bin/meshwork, by which `add` makes the package a command.
import { chmodSync, existsSync, renameSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { NO_ACCESS, textIn } from '../../platform/files/if-there.ts';
import { temporaryOf, writeTemporary } from '../../platform/files/replace-file.ts';
import { finderOf, nodeSearch } from '../../platform/service/lasting-node.ts';
import { quote } from '../argument-bytes.ts';
import type { MachineSurvey } from './survey/machine-survey.ts';

const HEADING = '# Made by `meshwork add`.';
const NODE_TEST = '[ -x "$node" ]';

const nodeFallback = (cliPath: string): string =>
  `${NODE_TEST} || ${nodeSearch(cliPath)} || node=node`;

/** It also works without Node.js in the PATH or MESHWORK_HOME, as with `ssh HOST`. */
export function launcherOf(cliPath: string, { node, meshworkHome }: MachineSurvey): string {
  return [
    HEADING,
    `node=${quote(node ?? 'node')}; ${nodeFallback(cliPath)}`,
    ...(meshworkHome === ''
      ? []
      : [`[ -n "$MESHWORK_HOME" ] || MESHWORK_HOME=${quote(meshworkHome)}; export MESHWORK_HOME`]),
    `exec "$node" ${quote(cliPath)} "$@"`,
    '',
  ].join('\n');
}

/**
 * Gives a launcher that lacks it the search for another Node.js, since `upgrade` replaces only the
 * package. All else in the file stays.
 */
export function renewLauncher(home = homedir()): void {
  const file = join(home, '.local/bin/meshwork');
  const cliPath = join(home, '.local/lib/meshwork/dist/cli.js');
  const text = textIn(file, NO_ACCESS) ?? '';
  const renewed = text.replace(`${NODE_TEST} || node=node`, () => nodeFallback(cliPath));
  if (!text.includes(HEADING) || renewed === text || !existsSync(finderOf(cliPath))) return;

  writeTemporary(file, renewed);
  chmodSync(temporaryOf(file), statSync(file).mode);
  renameSync(temporaryOf(file), file);
}
