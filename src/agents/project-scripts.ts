// Reads a project's package scripts for a hook, which has no daemon and must answer at once.
import { join, resolve } from 'node:path';
import { isListedWork } from '../commands/rules/classes/checks-and-builds.ts';
import { isNamedWork, kindOfEvidence } from '../commands/rules/classes/evidence.ts';
import { workingCommandsOf } from '../commands/rules/classes/invocation-class.ts';
import { valuesOf } from '../commands/rules/classes/task-tools.ts';
import { tasksOf } from '../commands/rules/classes/tasks.ts';
import type { ClassContext } from '../commands/rules/classify.ts';
import { type Invocation, walkCommand } from '../commands/rules/shell/command-walk.ts';
import { scriptCallOf } from '../commands/rules/shell/package-scripts.ts';
import { lookupIn, scriptsOf } from '../commands/rules/shell/script-texts.ts';
import { textIn, UNREADABLE } from '../platform/files/if-there.ts';
import { withParents } from '../platform/files/with-parents.ts';
import type { Command } from '../protocol/jobs/job-spec.ts';
import { quoteWord } from '../util/index.ts';

type Lookup = ClassContext['scripts'];

/** A package.json is read only when a script is asked for, so that other lines pay nothing. */
export function scriptsFrom(cwd: string): Pick<ClassContext, 'scripts' | 'scriptsAt'> {
  const lookups = new Map<string, Lookup>();
  const scriptsAt = (folder: string, name: string): string | null => {
    const lookup = lookups.get(folder) ?? nearestScripts(resolve(cwd, folder));
    lookups.set(folder, lookup);
    return lookup(name);
  };
  return { scripts: (name) => scriptsAt('.', name), scriptsAt };
}

function nearestScripts(folder: string): Lookup {
  for (const above of withParents(folder)) {
    const manifest = textIn(join(above, 'package.json'), UNREADABLE);
    if (manifest !== null) return lookupIn(scriptsOf(manifest));
  }
  return () => null;
}

const FOLDER_OPTION = /^(?:-C|--dir|--prefix|--cwd)(?:=|$)/;

/** A walk follows `cd web && npm run tc` but not `pnpm -C web tc`, so this rewrites such calls. */
export const callsOfOtherFolders = (command: Command): Command[] =>
  walkCommand(command).invocations.flatMap(({ name, args, directory }) => {
    const script = scriptCallOf(name, args);
    const [folder] = valuesOf(FOLDER_OPTION, args);
    if (script === null || folder === undefined) return [];
    const steps = [directory ?? '.', folder].map((one) => `cd ${quoteWord(one)}`);
    return { kind: 'line', line: [...steps, `npm run ${quoteWord(script.name)}`].join(' && ') };
  });

/**
 * Whether each program is a known tool, a runner of tasks, named as a check or a build, or only
 * prepares one.
 */
export function runsOnlyWhatIsKnown(command: Command, context: ClassContext): boolean {
  return walkCommand(command, context).invocations.every((invocation, at, all) => {
    // A walk takes the name of another package's script for a program.
    const before = all[at - 1];
    const script = before && scriptCallOf(before.name, before.args);
    if (script?.isOfOtherPackage && script.name === invocation.name) return true;

    const kind = kindOfEvidence({ invocation }, context.lists);
    if (kind !== 'none') return kind !== 'acts';
    return isTask(invocation) || preparesCheckOrBuild(invocation, all, context);
  });
}

const isTask = (call: Invocation): boolean =>
  (tasksOf(call) ?? scriptCallOf(call.name, call.args)) !== null;

/** A program of a script is no server if a check or build follows it by `&&`, and so awaits its end. */
function preparesCheckOrBuild(
  { args, scripts }: Invocation,
  all: readonly Invocation[],
  { lists }: ClassContext,
): boolean {
  if (scripts.length === 0) return false;

  // Each call has its own list of arguments, which tells it from others with the same words.
  const invocations = all.filter((one) => one.passedBefore?.some((call) => call.args === args));
  return workingCommandsOf({ invocations }, lists).some((one) =>
    isTask(one.invocation) ? isNamedWork(one.invocation, lists) : isListedWork(one),
  );
}
