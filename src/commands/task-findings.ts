// Decides whether the tasks of make, just and their like may leave this machine. A task can act on
// the machine that it runs on, so only a check or a build leaves without being asked to. No task
// or shell script leaves if something that it is seen to run is bound.
import { basename, dirname, join, resolve } from 'node:path';
import { UNREADABLE, whenThere } from '../platform/files/if-there.ts';
import type { SmallFileReader } from '../platform/files/small-file-reader.ts';
import { userFiles } from '../platform/files/user-files.ts';
import { type JobSpec, leavesOnlyIfWorthIt } from '../protocol/jobs/job-spec.ts';
import type { Variables } from '../util/index.ts';
import { type ClassLists, matchClass } from './rules/classes/class-lists.ts';
import { whyAlsoBound } from './rules/classes/containers.ts';
import { classifyInvocation } from './rules/classes/invocation-class.ts';
import type { TaskCall } from './rules/classes/task-calls.ts';
import { tasksOf } from './rules/classes/tasks.ts';
import { asShortLine, type Classification } from './rules/classify.ts';
import type { ReasonToStay } from './rules/reasons-to-stay.ts';
import type { Invocation } from './rules/shell/command-walk.ts';
import { callsOf } from './tools/followed-calls.ts';
import type { ToolCall } from './tools/tool-calls.ts';

/** What `[classes]` lets go counts neither as `bound` nor as `unknown`. */
export interface TaskFindings {
  /** The first call that runs something bound, and why that is bound. */
  readonly bound: { readonly call: string; readonly reason: string } | null;
  /** The first task that is not known to be a check or a build, with its tool: `make migrate`. */
  readonly unknown: string | null;
  /** `Classification.isCheckOrBuild`, corrected by what the recipes show. */
  readonly isCheckOrBuild: boolean;
}

interface Surroundings {
  readonly cwd: string;
  readonly reader: SmallFileReader;
  readonly env: Variables;
}

export async function examineTasks(
  classified: Pick<Classification, 'invocations' | 'taskCalls' | 'isCheckOrBuildButForTasks'>,
  around: Surroundings,
  lists: ClassLists,
): Promise<TaskFindings> {
  const { invocations, taskCalls } = classified;
  const others = invocations.filter((one) => !taskCalls.some((call) => call.invocation === one));
  const all = await Promise.all([
    ...taskCalls.map((call) => examineCall(call, around, lists)),
    ...others.map((invocation) => examineScript(invocation, around, lists)),
  ]);
  return {
    bound: all.find(({ bound }) => bound !== null)?.bound ?? null,
    unknown: all.find(({ unknown }) => unknown !== null)?.unknown ?? null,
    isCheckOrBuild: classified.isCheckOrBuildButForTasks && all.every((one) => one.isCheckOrBuild),
  };
}

/** @param findings null if the user has chosen the node */
export function whyTaskStays(
  findings: TaskFindings | null,
  spec: Pick<JobSpec, 'target'>,
): ReasonToStay | null {
  const { bound = null, unknown = null } = findings ?? {};
  if (bound !== null)
    return { kind: 'bound recipe', text: `of what \`${bound.call}\` runs: ${bound.reason}` };
  if (unknown === null || !leavesOnlyIfWorthIt(spec)) return null;
  const text = `\`${unknown}\` is not known to be a check or a build ([classes] in config.toml can let it go)`;
  return { kind: 'unknown task', text };
}

async function examineCall(
  { invocation, unknownTasks, listedTasks, isClassedBySetting }: TaskCall,
  around: Surroundings,
  lists: ClassLists,
): Promise<TaskFindings> {
  const [ownCall, ...inner] = await seenToRun(invocation, around);
  const label = (tasks: readonly string[]): string =>
    asShortLine([invocation.name, ...tasks].join(' '));

  const boundReason = whyBound(inner, lists);
  const isHeldHere = boundReason !== undefined && !isClassedBySetting;
  const shownCall = label(tasksOf(invocation) ?? []);

  const areFiles = await Promise.all(
    unknownTasks.map(
      async (task) => ownCall !== undefined && makesFile(ownCall, task, around.reader),
    ),
  );
  const stillUnknown = unknownTasks.filter((_, at) => areFiles[at] !== true);
  const unlisted = stillUnknown.find((task) => !listedTasks.includes(task));

  return {
    bound: isHeldHere ? { call: shownCall, reason: asShortLine(boundReason) } : null,
    unknown: unlisted === undefined ? null : label([unlisted]),
    isCheckOrBuild: boundReason === undefined && stillUnknown.length === 0,
  };
}

/**
 * Looks into a shell script just as if a recipe called it. Other programs are seen to run
 * nothing.
 */
async function examineScript(
  invocation: Invocation,
  around: Surroundings,
  lists: ClassLists,
): Promise<TaskFindings> {
  const [, ...inner] = await seenToRun(invocation, around);
  const boundReason = whyBound(inner, lists);

  const { name, args } = invocation;
  const mayGo = boundReason === undefined || matchClass(lists.settings, name, args) !== null;
  return {
    bound: mayGo ? null : { call: asShortLine(name), reason: asShortLine(boundReason) },
    unknown: null,
    isCheckOrBuild: boundReason === undefined,
  };
}

/** A container tool is named last, since it alone would not keep the command from its engine. */
const whyBound = (calls: readonly ToolCall[], lists: ClassLists): string | undefined =>
  whyAlsoBound(calls, lists) ??
  calls
    .map((call) => classifyInvocation(call.invocation, lists))
    .find((found) => found?.class === 'bound')?.reason;

/** The call itself, and then what its recipes run, through further makefiles and scripts. */
const seenToRun = (invocation: Invocation, around: Surroundings): Promise<ToolCall[]> =>
  callsOf([invocation], around.cwd, around.reader, around.env);

const valueAfter = ({ words }: ToolCall, ...options: readonly string[]): string | undefined =>
  words.find((_, at) => options.includes(words[at - 1] ?? ''));

/** Whether a task makes the file of its name, and so is a build. */
async function makesFile(call: ToolCall, task: string, reader: SmallFileReader): Promise<boolean> {
  switch (call.program) {
    case 'make':
      return isFileOfMakefile(call, task, reader);
    case 'ninja':
    case 'cmake': {
      // Their rules are generated and large, so an earlier build has to show it.
      const path = resolve(call.folder, valueAfter(call, '-C', '--build') ?? '.', task);
      return (await whenThere(userFiles.stat(path), UNREADABLE))?.isFile() === true;
    }
    default:
      return false;
  }
}

/** The sources from which make builds a program or an object by a rule of its own. */
const SOURCE_EXTENSIONS = ['.c', '.cc', '.cpp'];

async function isFileOfMakefile(
  { folder, goalKinds, changes = [] }: ToolCall,
  goal: string,
  reader: SmallFileReader,
): Promise<boolean> {
  const kind = goalKinds?.get(goal);
  const path = resolve(folder, goal);
  if (kind === 'unsure')
    return changes.some((file) => file.access === 'write' && resolve(folder, file.path) === path);
  if (kind !== undefined) return kind === 'file';

  const stem = join(dirname(path), basename(path, '.o'));
  const hasSources = await Promise.all(SOURCE_EXTENSIONS.map((end) => reader.exists(stem + end)));
  return hasSources.includes(true);
}
