import { type TaskStep, UNREAD } from './task-call.ts';
import { asGuesses, type Package } from './workspace.ts';

/** Enough for some hundred packages with a few tasks each. */
const TASKS_MAX = 4096;

export interface Task<Owner extends Package> {
  readonly owner: Owner;
  readonly name: string;
  readonly isGuess: boolean;
}

interface Definition<Owner extends Package> {
  readonly steps: readonly TaskStep[];
  readonly dependsOn: readonly Task<Owner>[];
}

export const unreadStep = ({ owner, name }: Task<Package>): TaskStep => ({
  name,
  folder: owner.folder,
  lines: [UNREAD],
});

export function stepsOfGraph<Owner extends Package>(
  asked: readonly Task<Owner>[],
  definitionOf: (task: Task<Owner>) => Definition<Owner>,
): TaskStep[] {
  const keyOf = ({ owner, name }: Task<Owner>): string => `${owner.folder}\0${name}`;
  const tasks = new Map(asked.map((task) => [keyOf(task), task]));
  const steps: TaskStep[] = [];

  // The loop also reaches the tasks that it adds.
  for (const task of tasks.values()) {
    if (tasks.size > TASKS_MAX) return [...steps, unreadStep(task)];
    const definition = definitionOf(task);
    steps.push(...asGuesses(definition.steps, task.isGuess));
    for (const next of definition.dependsOn) {
      if (!tasks.has(keyOf(next)))
        tasks.set(keyOf(next), { ...next, isGuess: next.isGuess || task.isGuess });
    }
  }
  return steps;
}
