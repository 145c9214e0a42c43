// Tells what is known of the tasks of a call before any makefile is read. A task can do anything,
// so it is unknown unless its name says that it checks or builds.
import type { Invocation } from '../shell/command-walk.ts';
import { type ClassLists, isListedAmong, matchClass } from './class-lists.ts';
import { classifyInvocation } from './invocation-class.ts';
import { isUsualGoal, saysCheckOrBuild, saysMore } from './names.ts';
import { plainNameOf, TASK_TOOLS, tasksIn } from './task-tools.ts';

/** Stands for the tasks that `xargs make` gets from its input. */
const FROM_INPUT = '…';

/** The tasks that a call asks for: none for its default task, and null if it runs no tasks. */
export function tasksOf({ program, args, pathsFromInput }: Invocation): readonly string[] | null {
  const tasks = tasksIn(program, args);
  const isInputAppended = pathsFromInput?.token === null;
  return tasks?.length === 0 && isInputAppended ? [FROM_INPUT] : tasks;
}

/** The environments of tox that run the tests with one Python: `py`, `py312-django5`, `3.12`. */
export const PYTHON_VERSION = /^(?:(?:py){1,2}[\d.]*|\d\.\d+)(?=-|$)/;

export function namesCheckOrBuild(name: string): boolean {
  const isComputed = /[$`]/.test(name);
  const isChecker = isListedAmong('checks', name);
  const isUsual = isChecker || isUsualGoal(name) || PYTHON_VERSION.test(name);
  return !isComputed && (isUsual || saysCheckOrBuild(name));
}

/** `cmake --build` says itself that it builds, so its target only has to say nothing else. */
const isPlainTarget = (target: string): boolean =>
  /^\w[\w.+/-]*$/.test(target) && !/^run|[-_]run(?:$|[-_])/i.test(target) && !saysMore(target);

/** Whether a build tool itself says what a goal does, as of `mvn verify`. */
export function isOwnGoal(tool: string, task: string): boolean {
  const goal = plainNameOf(tool, task);
  if (tool === 'cmake' && isPlainTarget(goal)) return true;
  if (TASK_TOOLS.get(tool)?.checksOfPlugins?.test(goal) === true) return true;

  const isListed = isListedAmong('builds', `${tool} ${goal}`);
  return TASK_TOOLS.get(tool)?.isBuildTool === true && (isListed || isUsualGoal(goal));
}

export const isKnownTask = (tool: string, task: string): boolean =>
  isOwnGoal(tool, task) || namesCheckOrBuild(plainNameOf(tool, task));

/** Light calls, such as `make -n`, run no task. */
export function unknownTasksOf(invocation: Invocation, lists: ClassLists): string[] {
  const unknown = [...new Set(tasksOf(invocation))].filter(
    (task) => !isKnownTask(invocation.program, task),
  );
  const isLight = unknown.length > 0 && classifyInvocation(invocation, lists)?.class === 'light';
  return isLight ? [] : unknown;
}

export function withOnlyTask(invocation: Invocation, task: string): Invocation {
  const others = [...new Set(tasksOf(invocation))].filter((one) => one !== task);
  const args = invocation.args.filter(
    ({ text }) => text === task || !others.some((other) => text.includes(other)),
  );
  return { ...invocation, args };
}

/** Whether `[classes]` names a call with these tasks. One for `make a` does not name `make a b`. */
export function isInSettings(
  invocation: Invocation,
  lists: ClassLists,
  tasks = tasksOf(invocation) ?? [],
): boolean {
  const isNamed = ({ name, args }: Invocation): boolean =>
    matchClass(lists.settings, name, args) !== null;
  return isNamed(invocation) && tasks.every((task) => isNamed(withOnlyTask(invocation, task)));
}
