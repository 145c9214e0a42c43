// Finds the commands behind a task: in the packages of a workspace, or in the file of a task tool.
// They count as those of a package script do. What can't be read counts as an unknown program.
import { relative } from 'node:path';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { quoteWord, type Variables } from '../../util/index.ts';
import { type ClassLists, matchClass } from '../rules/classes/class-lists.ts';
import { TASK_TOOLS, type TaskFormat, UNREAD_VALUES } from '../rules/classes/task-tools.ts';
import { isInSettings } from '../rules/classes/tasks.ts';
import { choosesEngine } from '../rules/environment/variable-tables.ts';
import { isChange, type NamedFile, needsOf } from '../rules/line-needs.ts';
import {
  type Invocation,
  isCalledByPath,
  type Walk,
  walkCommand,
} from '../rules/shell/command-walk.ts';
import { ANY_MANAGER, MANAGERS, scriptCallOf } from '../rules/shell/package-scripts.ts';
import { UNKNOWN_DIRECTORY } from '../rules/shell/shell-scope.ts';
import { literal } from '../rules/shell/word-paths.ts';
import { lookupIn } from '../rules/shell/script-texts.ts';
import { readScripts } from '../tools/project-files.ts';
import { stepsOfComposer, stepsOfPoe } from './named-tasks.ts';
import { stepsOfNx } from './nx.ts';
import { stepsOfManager } from './workspace-scripts.ts';
import {
  MAY_LEAD_OUT,
  splitArguments,
  type StepReader,
  type TaskStep,
  UNKNOWN,
  UNKNOWN_WORD,
  UNREAD_KEYS,
  withWords,
} from './task-call.ts';
import { stepsOfTask } from './taskfile.ts';
import { stepsOfTox } from './tox.ts';
import { stepsOfTurbo } from './turbo.ts';

const READERS: Readonly<Record<TaskFormat, StepReader>> = {
  turbo: stepsOfTurbo,
  nx: stepsOfNx,
  poe: stepsOfPoe,
  task: stepsOfTask,
  tox: stepsOfTox,
  composer: stepsOfComposer,
};

const CALLS_SCRIPTS = new RegExp(`${ANY_MANAGER}|run-[sp]|--run`);

/** A step as it was walked. Its paths begin at the folder in which the call was started. */
export interface TaskWalk {
  readonly task: string;
  readonly asWalked: Walk;
  /** Its commands, as those of a package script. */
  readonly invocations: readonly Invocation[];
  /** Where it begins, and then where the steps begin for which it stands. */
  readonly directories: string[];
  readonly isGuess: boolean;
  readonly isUnread: boolean;
  readonly hasUnknownValues: boolean;
  readonly changes: readonly NamedFile[];
}

interface TaskContext {
  readonly folder: string;
  readonly reader: SmallFileReader;
  readonly env: Variables;
  readonly lists: ClassLists;
}

function readerOf(program: string, invocation: Invocation): StepReader | undefined {
  const script = MANAGERS.includes(program) ? scriptCallOf(program, invocation.args) : null;
  // The walk has followed the scripts of the package in which its line began.
  const isUnread = invocation.mayCallUnreadScript === true || !invocation.onlyRunsOthers;
  if (script !== null) return isUnread ? stepsOfManager : undefined;
  const format = TASK_TOOLS.get(program)?.format;
  return format && READERS[format];
}

/** A command's calls are listed several times, with one reader. */
const walksByReader = new WeakMap<SmallFileReader, Map<string, Promise<TaskWalk[]>>>();

export const keyOfTasks = ({ argv, assigned }: Invocation, folder: string): string =>
  JSON.stringify([folder, assigned, ...argv.map(({ text }) => text)]);

/** Empty if the call has no tasks that can be read, or if `[classes]` names it. */
export async function walkTasks(invocation: Invocation, context: TaskContext): Promise<TaskWalk[]> {
  const { folder, reader, env, lists } = context;
  const { program } = invocation;
  const readSteps = readerOf(program, invocation);
  const isUnclear =
    invocation.directory?.includes(UNKNOWN_DIRECTORY) === true ||
    invocation.pathsFromInput !== null;
  if (readSteps === undefined || isUnclear || isInSettings(invocation, lists)) return [];

  const call = { program, invocation, folder, reader, env, ...splitArguments(invocation) };
  const known = walksByReader.get(reader) ?? new Map<string, Promise<TaskWalk[]>>();
  const key = keyOfTasks(invocation, folder);
  const walks = known.get(key) ?? readSteps(call).then((steps) => walkSteps(steps, context));
  walksByReader.set(reader, known.set(key, walks));
  return walks;
}

/** Hundreds of packages have the same few scripts, so one stands for all that are alike. */
async function walkSteps(steps: readonly TaskStep[], context: TaskContext): Promise<TaskWalk[]> {
  const walks: TaskWalk[] = [];
  const walked = new Map<string, TaskWalk>();
  for (const step of steps) {
    const likeness = JSON.stringify({ ...step, folder: step.folder.split('/').length });
    const alike = walked.get(likeness);
    alike?.directories.push(directoryOf(step, context));
    if (alike !== undefined) continue;

    const walk = await walkStep(step, context);
    walks.push(walk);
    const callsScripts = step.lines.some((line) => CALLS_SCRIPTS.test(line));
    if (!callsScripts && !walk.invocations.some(dependsOnFolder)) walked.set(likeness, walk);
  }
  return walks;
}

const directoryOf = (step: TaskStep, { folder }: TaskContext): string =>
  `./${relative(folder, step.folder)}`;

/** The call by which `[classes]` names a package script, with whichever manager. */
function listedCallOf({ name, isPackageScript }: TaskStep, lists: ClassLists): string | undefined {
  if (isPackageScript !== true) return undefined;
  const spellings = MANAGERS.flatMap((manager) =>
    [['run', name], [name]].map((args) => ({ manager, args })),
  );
  const tables = [lists.settings, lists.boundByProject ?? []].flat();
  const listed = spellings.find(
    ({ manager, args }) =>
      scriptCallOf(manager, args.map(literal)) !== null &&
      tables.some((table) => matchClass(table, manager, args.map(literal))?.pattern.includes(' ')),
  );
  return listed && withWords(listed.manager, listed.args);
}

const ADDRESS_OR_COMPUTED = /:\/\/|\$/;
const VARIABLE_NAME = /^[A-Za-z_]\w*$/;

/** Any program may heed any variable, so one is known only if it names no path outside, and no engine. */
function isUnreadStep({ isUnread = false, lines, folder, variables = {} }: TaskStep): boolean {
  const isPlain = ([name, value]: [string, string]): boolean =>
    VARIABLE_NAME.test(name) &&
    !choosesEngine(name) &&
    !MAY_LEAD_OUT.test(value.replaceAll(folder, '.'));
  const hasUnknownTemplate = [folder, ...lines].some((text) =>
    text.replaceAll(UNKNOWN_WORD, '').includes(UNKNOWN),
  );
  return isUnread || hasUnknownTemplate || !Object.entries(variables).every(isPlain);
}

const hasUnknownValues = (step: TaskStep): boolean =>
  step.hasUnknownValues === true ||
  step.lines.some((line) => line.includes(UNKNOWN_WORD)) ||
  Object.values(step.variables ?? {}).some((value) => ADDRESS_OR_COMPUTED.test(value));

/** The step as a shell script, in which each line has a shell of its own. */
function scriptOf(step: TaskStep): string {
  const assignments = Object.entries(step.variables ?? {})
    .filter(([name]) => VARIABLE_NAME.test(name))
    .map(([name, value]) => `${name}=${quoteWord(value)}`);
  // One command sets them all, since only so many commands of a line are followed.
  const exports = assignments.length === 0 ? [] : [`export ${assignments.join(' ')}`];
  const lines = [...step.lines];
  if (isUnreadStep(step)) lines.push(UNREAD_KEYS);
  else if (hasUnknownValues(step)) lines.push(UNREAD_VALUES);
  return [...exports, ...lines.map((line) => `(${line}\n)`)].join('\n');
}

async function walkStep(step: TaskStep, context: TaskContext): Promise<TaskWalk> {
  const { reader, env, lists } = context;
  const text = listedCallOf(step, lists) ?? scriptOf(step);
  const scripts = lookupIn(CALLS_SCRIPTS.test(text) ? await readScripts(step.folder, reader) : {});
  const directory = directoryOf(step, context);

  const walk = walkCommand(
    { kind: 'line', line: `cd ${quoteWord(directory)}\n${text}` },
    {
      env,
      scripts,
      scriptsAt: (at, name) => (at === directory ? scripts(name) : undefined),
      isClassedBySetting: (name, args) => matchClass(lists.settings, name, args) !== null,
    },
  );
  const invocations = walk.invocations.slice(1).map((one) => ({
    ...one,
    scripts: [step.name, ...one.scripts],
    onPath: false,
    hasOwnSearchPath: one.onPath || one.hasOwnSearchPath,
  }));
  const changes = needsOf(walk).files.filter(isChange);
  // A word may be empty on another node, and then `rm -r {{.DIR}}/cache` leads out of the project.
  const changesUnknownPlace = changes.some(({ path }) => path.startsWith('…'));
  if (changesUnknownPlace && hasUnknownValues(step) && !isUnreadStep(step))
    return walkStep({ ...step, isUnread: true }, context);

  return {
    task: step.name,
    asWalked: walk,
    invocations,
    directories: [directory],
    changes,
    isGuess: step.isGuess === true,
    isUnread: isUnreadStep(step),
    hasUnknownValues: hasUnknownValues(step),
  };
}

/** Whether it runs files or tasks of its folder that the walk has not followed. */
function dependsOnFolder(invocation: Invocation): boolean {
  const { name } = invocation;
  const runsFile = isCalledByPath(invocation) || name === 'source' || name === '.';
  return runsFile || TASK_TOOLS.has(name) || readerOf(name, invocation) !== undefined;
}

/** Is the same for the commands of different packages of which one can stand for all. */
export function likenessOf(invocation: Invocation): string {
  const { argv, scripts, assigned, directory } = invocation;
  const place = dependsOnFolder(invocation) ? directory : directory?.split('/').length;
  return JSON.stringify([place, scripts, assigned, argv.map(({ text }) => text)]);
}
