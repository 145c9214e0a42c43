// Finds the class of one call of a program, and the reason for it.
import type { CommandClass } from '../../../settings/rules/command-pattern.ts';
import type { Invocation, Walk } from '../shell/command-walk.ts';
import { asksForHelpOrVersion, type ClassWithReason } from './class-by-operands.ts';
import { type ClassLists, isStricter, matchClass } from './class-lists.ts';
import { hasWatchOption, watchesAtTerminal } from './servers-and-watchers.ts';

/**
 * The class of one command; null if it only runs other commands, which then decide, as with `env`.
 * The user's settings win over what its arguments say, and that wins over the built-in lists.
 * @param isAttended a person sits at the command's terminal
 */
export function classifyInvocation(
  invocation: Invocation,
  lists: ClassLists,
  isAttended = false,
): ClassWithReason | null {
  return (
    classBySettings(invocation, lists) ??
    invocation.classByArguments ??
    classOfHelpOrVersion(invocation) ??
    classByBuiltInLists(invocation, lists, isAttended)
  );
}

function classBySettings({ name, args }: Invocation, lists: ClassLists): ClassWithReason | null {
  const match = matchClass(lists.settings, name, args);
  if (match === null) return null;
  return { class: match.class, reason: `\`${match.pattern}\` is ${match.class} by settings` };
}

function classOfHelpOrVersion({ name, args }: Invocation): ClassWithReason | null {
  if (!asksForHelpOrVersion(args)) return null;
  return { class: 'light', reason: `\`${name} ${args[0]?.text ?? ''}\` is light` };
}

function classByBuiltInLists(
  invocation: Invocation,
  lists: ClassLists,
  isAttended: boolean,
): ClassWithReason | null {
  const { name, args, onlyRunsOthers } = invocation;
  const match = matchClass(lists.builtIn, name, args);
  // A wrapper has a class of its own only if that is a strict one, as that of `sudo` is.
  if (onlyRunsOthers && (match === null || !isStricter(match.class, 'other'))) return null;
  if (match === null)
    return { class: 'other', reason: reasonOf(invocation, name, 'is in no list') };

  const { pattern } = match;
  if (match.class === 'heavy' && hasWatchOption(invocation))
    return { class: 'bound', reason: `\`${pattern} --watch\` is bound` };
  if (isAttended && watchesAtTerminal(invocation)) {
    const reason = `\`${pattern}\` watches at a terminal, unless it is told \`run\``;
    return { class: 'bound', reason };
  }
  return { class: match.class, reason: reasonOf(invocation, pattern, `is ${match.class}`) };
}

const reasonOf = ({ via }: Invocation, program: string, predicate: string): string =>
  via === null
    ? `\`${program}\` ${predicate}`
    : `\`${via}\` runs \`${program}\`, which ${predicate}`;

/** A command of a line that does more than start other commands. */
export interface WorkingCommand {
  readonly invocation: Invocation;
  /** Its class if nobody sits at its terminal. */
  readonly class: CommandClass;
  /** The built-in pattern that fits it, if any. */
  readonly pattern: string | null;
}

export function workingCommandsOf({ invocations }: Walk, lists: ClassLists): WorkingCommand[] {
  return invocations.flatMap((invocation) => {
    const found = classifyInvocation(invocation, lists);
    if (found === null) return [];

    const match = matchClass(lists.builtIn, invocation.name, invocation.args);
    return { invocation, class: found.class, pattern: match?.pattern ?? null };
  });
}
