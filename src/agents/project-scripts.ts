// Reads a project's package scripts for a hook, which has no daemon and must answer at once.
import { join, resolve } from 'node:path';
import { kindOfEvidence } from '../commands/rules/classes/evidence.ts';
import { valuesOf } from '../commands/rules/classes/task-tools.ts';
import { tasksOf, unknownTasksOf } from '../commands/rules/classes/tasks.ts';
import type { ClassContext } from '../commands/rules/classify.ts';
import { walkCommand } from '../commands/rules/shell/command-walk.ts';
import { scriptCallOf } from '../commands/rules/shell/package-scripts.ts';
import { lookupIn, scriptsOf } from '../commands/rules/shell/script-texts.ts';
import { namesIn, textIn, UNREADABLE } from '../platform/files/if-there.ts';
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

const manifestIn = (folder: string) => textIn(join(folder, 'package.json'), UNREADABLE);
const packageAt = (folder: string): string => withParents(folder).find(manifestIn) ?? folder;

const nearestScripts = (folder: string): Lookup =>
  lookupIn(scriptsOf(manifestIn(packageAt(folder)) ?? '{}'));

const PACKAGE_DEPTH_MAX = 3;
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
 * Goals of make count by their names, and a workspace's script by each package below `cwd` that has
 * it. What `callsOfOtherFolders` finds is left out.
 */
export function runsOnlyWhatIsKnown(
  command: Command,
  context: ClassContext,
  cwd?: string,
): boolean {
  const { lists } = context;
  const isKnownBelow = (script: string): boolean => {
    const packages = cwd === undefined ? [] : packagesBelow(packageAt(cwd));
    const owners = packages.map(scriptsFrom).filter(({ scripts }) => scripts(script) !== null);
    const call = { kind: 'line', line: `npm run ${quoteWord(script)}` } as const;
    return owners.length > 0 && owners.every((one) => runsOnlyWhatIsKnown(call, { lists, ...one }));
  };

  // A walk takes the name of another package's script for a program.
  let knownScript: string | undefined;
  return walkCommand(command, context).invocations.every((invocation) => {
    const { name, args, scripts } = invocation;
    if (name === knownScript) return true;

    const script = scriptCallOf(name, args);
    const isLeftOut = scripts.length === 0 && valuesOf(FOLDER_OPTION, args).length > 0;
    const isKnown = isLeftOut || (script?.isOfOtherPackage && isKnownBelow(script.name));
    knownScript = isKnown ? script?.name : undefined;
    if (knownScript !== undefined) return true;

    const kind = kindOfEvidence({ invocation }, lists);
    if ((tasksOf(invocation) ?? script) === null) return kind === 'known';
    if (kind !== 'none') return kind !== 'acts';
    return (
      /^(?:turbo|nx|lerna)$/.test(name) && unknownTasksOf(invocation, lists).every(isKnownBelow)
    );
  });
}

const packagesBelow = (folder: string, depth = 0): string[] =>
  (depth < PACKAGE_DEPTH_MAX ? namesIn(folder, UNREADABLE) : [])
    .filter((name) => !name.includes('.') && name !== 'node_modules')
    .map((name) => join(folder, name))
    .flatMap((one) => (manifestIn(one) === null ? packagesBelow(one, depth + 1) : one));
