// Lists a line's calls of make, just and their like, with what is known of their tasks before any
// makefile is read.
import type { Invocation, Walk } from '../shell/command-walk.ts';
import type { Argv } from '../shell/shell-scope.ts';
import { type ClassLists, matchClass } from './class-lists.ts';
import { classifyInvocation } from './invocation-class.ts';
import { isKnownTask, tasksOf } from './tasks.ts';

export interface TaskCall {
  readonly invocation: Invocation;
  /** The tasks whose names don't say that they check or build. */
  readonly unknownTasks: readonly string[];
  /** The tasks that `[classes]` names. */
  readonly listedTasks: readonly string[];
  /** `[classes]` names all of its tasks, so what they run does not count. */
  readonly isClassedBySetting: boolean;
}

/** Light calls, such as `make -n`, run no task and are left out. */
export function taskCallsOf({ invocations }: Walk, lists: ClassLists): TaskCall[] {
  return invocations.flatMap((invocation) => {
    const tasks = tasksOf(invocation);
    if (tasks === null || classifyInvocation(invocation, lists)?.class === 'light') return [];
    return taskCallOf(invocation, tasks, lists);
  });
}

function taskCallOf(invocation: Invocation, tasks: readonly string[], lists: ClassLists): TaskCall {
  const { name, args } = invocation;
  const distinct = new Set(tasks);
  const hasSetting = (words: Argv): boolean => matchClass(lists.settings, name, words) !== null;

  // A setting for `make a` must not let `make a b` go, so each task is looked up alone.
  const withOnly = (task: string): Argv =>
    args.filter(({ text }) => text === task || !distinct.has(text));
  const listedTasks = [...distinct].filter((task) => hasSetting(withOnly(task)));

  const runsDefaultTask = distinct.size === 0;
  return {
    invocation,
    unknownTasks: tasks.filter((task) => !isKnownTask(name, task)),
    listedTasks,
    isClassedBySetting: runsDefaultTask ? hasSetting(args) : listedTasks.length === distinct.size,
  };
}
