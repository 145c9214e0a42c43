import { dirname, join } from 'node:path';
import { droppedByShell, fillScript, quoted, wrapInShell } from '../../../util/index.ts';
import { cookieOf } from '../../attempt-cookie.ts';
import { IGNORE_SIGNALS } from '../../views/view-scripts.ts';
import type { RunnerRun } from '../../../protocol/runner.ts';
import { optionLines } from '../../launch-description.ts';
import BEGIN from './begin.sh' with { type: 'text' };
import CHECK_TREE from './check-tree.sh' with { type: 'text' };

/**
 * The script makes this folder before it starts the command. `mkdir` succeeds only once, on
 * whatever machine.
 */
export const BEGUN = 'begun';
/**
 * The runner asks the script to signal the command by making a file of this prefix plus the
 * signal's name.
 */
export const SIGNAL_PREFIX = 'signal.';
/** The launch's own copy of the tree's list of changes. No host has cached a file of a new name. */
export const CHANGES = 'changes';
/** In this file, the script says why it has not started the command. */
export const REFUSAL = 'refusal';
const NAMES = { begun: BEGUN, signalPrefix: SIGNAL_PREFIX, ignoreSignals: IGNORE_SIGNALS };

/**
 * Builds the script that a cluster's machine runs, and that ends by `exec` of the command. The
 * script itself sets the environment variables: the launcher would take some for its own options,
 * and everybody on a login machine can read the arguments of a process.
 */
export function jobScript(
  order: RunnerRun,
  { folder, command, env: commandEnv, change_list: changeList }: NonNullable<RunnerRun['launch']>,
): string {
  const env = { ...commandEnv, ...cookieOf(order) };
  const words = wrapInShell(command, { carried: droppedByShell(env) });
  return [
    ...(changeList === undefined ? [] : [treeCheck(folder, changeList)]),
    fillScript(BEGIN, { folder: quoted(folder), cwd: quoted(order.cwd), ...NAMES }),
    ...linesToReplaceEnvironment(order.env, env),
    ...optionLines(order, 'script'),
    `exec ${words.map(quoted).join(' ')}\n`,
  ].join('\n');
}

const treeCheck = (folder: string, changeList: string): string =>
  fillScript(CHECK_TREE, {
    records: quoted(dirname(changeList)),
    list: quoted(join(folder, CHANGES)),
    refusal: quoted(join(folder, REFUSAL)),
  });

/**
 * The script inherits the launcher's environment, and keeps of it only Slurm's variables. The prefix
 * `command` keeps the shell from exiting if a variable is read-only.
 */
function linesToReplaceEnvironment(
  ofLauncher: RunnerRun['env'],
  ofCommand: RunnerRun['env'],
): string[] {
  const unwanted = Object.keys(ofLauncher).filter(
    (name) => isShellName(name) && !(name in ofCommand) && !name.startsWith('SLURM'),
  );
  const wanted = Object.entries(ofCommand).filter(([name]) => isShellName(name));
  return [
    // The `cd` of begin.sh has set OLDPWD.
    ...['OLDPWD', ...unwanted].map((name) => `command unset ${name} 2>/dev/null`),
    ...wanted.map(([name, value]) => `command export ${name}=${quoted(value)} 2>/dev/null`),
  ];
}

const isShellName = (name: string): boolean => /^[A-Za-z_]\w*$/.test(name);
