// The script ~/.local/bin/meshwork, by which `add` makes the package a command.
import { linesToSetAside } from '../../platform/own-node/node-variables.ts';
import { nodeSearch } from '../../platform/service/lasting-node.ts';
import { quote } from '../argument-bytes.ts';
import type { MachineSurvey } from './survey/machine-survey.ts';

/** It also works without Node.js in the PATH or MESHWORK_HOME, as with `ssh HOST`. */
export function launcherOf(cliPath: string, { node, meshworkHome }: MachineSurvey): string {
  return [
    '# Made by `meshwork add`.',
    `node=${quote(node ?? 'node')}; [ -x "$node" ] || ${nodeSearch(cliPath)} || exit 125`,
    ...(meshworkHome === ''
      ? []
      : [`[ -n "$MESHWORK_HOME" ] || MESHWORK_HOME=${quote(meshworkHome)}; export MESHWORK_HOME`]),
    ...linesToSetAside(),
    `exec "$node" ${quote(cliPath)} "$@"`,
    '',
  ].join('\n');
}
