import { droppedByShell, fillScript, quoted, wrapInShell } from '../../../util/index.ts';
import { cookieOf } from '../../process-tree.ts';
import { IGNORE_SIGNALS } from '../../views/view-scripts.ts';
import type { RunnerRun } from '../../../protocol/runner.ts';
import { optionLines } from '../../launch-description.ts';
import BEGIN from './begin.sh' with { type: 'text' };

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
const NAMES = { begun: BEGUN, signalPrefix: SIGNAL_PREFIX, ignoreSignals: IGNORE_SIGNALS };

/**
 * Builds the script that a cluster's machine runs, and that ends by `exec` of the command. The
 * script itself sets the environment variables: the launcher would take some for its own options,
 * and everybody on a login machine can read the arguments of a process.
 */
export function jobScript(
  order: RunnerRun,
  { folder, command, env: given }: NonNullable<RunnerRun['launch']>,
): string {
  const env = { ...given, ...cookieOf(order) };
  const isName = (name: string): boolean => /^[A-Za-z_]\w*$/.test(name);
  // `order.env` is the launcher's environment, which the script inherits. The command's own is
  // `env`.
  const unwanted = Object.keys(order.env).filter(
    (name) => isName(name) && !(name in env) && !name.startsWith('SLURM'),
  );
  const words = wrapInShell(command, { carried: droppedByShell(env) });
  return [
    fillScript(BEGIN, { folder: quoted(folder), cwd: quoted(order.cwd), ...NAMES }),
    // The prefix `command` keeps the shell from exiting if a variable is read-only.
    ...['OLDPWD', ...unwanted].map((name) => `command unset ${name} 2>/dev/null`),
    ...Object.entries(env).flatMap(([name, value]) =>
      isName(name) ? `command export ${name}=${quoted(value)} 2>/dev/null` : [],
    ),
    ...optionLines(order, 'script'),
    `exec ${words.map(quoted).join(' ')}\n`,
  ].join('\n');
}
