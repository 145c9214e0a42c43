import { canonicalName } from '../../../settings/rules/command-pattern.ts';
import { type InnerCommands, SHELLS } from './inner-commands.ts';
import { pathsFromInputOf, withPathsFromInput } from './printed-paths.ts';
import { type Argv, fork, type Scope, withParameters } from './shell-scope.ts';
import { withAssigned } from './word-expansion.ts';

/** These set the assignments among their words for the command that they run. */
const SETS_FOR_COMMAND = new Set(['env', 'cross-env', 'sudo']);

/** The scope of the commands that a program runs, which was called with these words in `outer`. */
export function scopeWithin(
  name: string,
  args: Argv,
  commands: InnerCommands,
  outer: Scope,
): Scope {
  const { parameters, launcher, assignsPath } = commands;
  const input = pathsFromInputOf(canonicalName(name), args, outer) ?? outer.pathsFromInput;
  // `xargs sh -c LINE` appends its input as the shell's parameters, so the commands of LINE are not
  // fed with it.
  const isInputUsedUp = parameters !== undefined && input?.token === null;

  const copy =
    parameters === undefined
      ? fork(outer)
      : withParameters(outer, withPathsFromInput(parameters, input));
  // A new shell knows only the functions that were exported.
  const exported = [...copy.functions].filter(([, defined]) => defined.exported === true);

  return {
    ...copy,
    depth: outer.depth + 1,
    via: outer.via ?? launcher,
    assigned: SETS_FOR_COMMAND.has(name) ? withAssigned(outer.assigned, args) : outer.assigned,
    functions: SHELLS.has(name) ? new Map(exported) : copy.functions,
    pathsFromInput: isInputUsedUp ? null : input,
    isPathUnknown: outer.isPathUnknown || assignsPath,
    hasOwnSearchPath: outer.hasOwnSearchPath || launcher !== null,
    isPiped: false,
  };
}
