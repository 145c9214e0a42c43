import { operandsOf } from '../operands.ts';
import type { Variables } from '../../../util/index.ts';
import type { Invocation } from '../shell/command-walk.ts';
import { asksForHelpOrVersion } from './class-by-operands.ts';
import { scriptCallOf } from '../shell/package-scripts.ts';
import { saysLive } from './names.ts';
import { builtInPatterns, isListedAmong, matchClass } from './class-lists.ts';
import { isContainerServer } from './container-servers.ts';
import { namedTasksOf } from './task-tools.ts';

interface Circumstances {
  readonly isAttended?: boolean;
  readonly env?: Variables;
}

/** Whether a command is a known server or watcher, whatever class the settings give it. */
export function servesOrWatches(
  invocation: Invocation,
  { isAttended = false, env }: Circumstances,
): boolean {
  const { name, program, args } = invocation;
  if (asksForHelpOrVersion(args) || testsOnceInCi(invocation, env)) return false;
  if (isContainerServer(invocation)) return true;

  const script = scriptCallOf(program, args);
  if (script !== null) return saysLive(script.name);
  if (namedTasksOf(program, args).some(saysLive)) return true;

  const match = matchClass(builtInPatterns, name, args);
  if (match?.class === 'bound') return isLivePattern(match.pattern);
  if (match?.class !== 'light' && hasWatchOption(invocation)) return true;
  return isAttended && watchesAtTerminal(invocation);
}

/** A match has lost the `$` with which its pattern may end in the list. */
const isLivePattern = (pattern: string): boolean =>
  isListedAmong('live', pattern) || isListedAmong('live', `${pattern} $`);

/** `react-scripts test` watches, unless the variable CI is set. */
function testsOnceInCi({ name, args, assigned }: Invocation, env: Variables | undefined): boolean {
  const isInCi = (assigned['CI'] ?? env?.['CI'] ?? '') !== '';
  if (name !== 'react-scripts' || !isInCi) return false;

  const { operands, options } = operandsOf(name, args);
  return operands[0] === 'test' && !options.has('--watch') && !options.has('--watchAll');
}

/**
 * At a terminal, vitest keeps watching the project's files for changes, unless it is told to run
 * once.
 */
export function watchesAtTerminal({ name, args }: Invocation): boolean {
  if (name !== 'vitest') return false;

  const { operands, options } = operandsOf(name, args);
  const runsOnce = ['--run', '--no-watch', '--watch=false'].some((option) => options.has(option));
  return !runsOnce && operands[0] !== 'run' && operands[0] !== 'list';
}

/** The option also counts after `--`, where it is for a script or a task. */
export function hasWatchOption({ name, args }: Invocation): boolean {
  const words = args.filter(({ text }) => text !== '--');
  return operandsOf(name, words).options.has('--watch');
}
