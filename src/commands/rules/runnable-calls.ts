// Tells which calls of a line this machine could run, although it lacks a program of the line.
import { isInKnownScript } from './classes/checks-and-builds.ts';
import type { Invocation, Step, Walk } from './shell/command-walk.ts';
import { toolsOf } from './tools/needed-tools.ts';
import { isOuterWrapper } from './work-form.ts';

/** The calls of a line, without each command whose own program is missing, and all that it runs. */
export function runnableCallsOf(
  { course, invocations }: Pick<Walk, 'course' | 'invocations'>,
  missingTools: readonly string[],
): Invocation[] {
  const lost = new Set(lostCallsOf(course, missingTools));
  return invocations.filter((call) => !lost.has(call));
}

function lostCallsOf(step: Step, missingTools: readonly string[]): Invocation[] {
  // A package script such as `build` earns its evidence as a whole, so it needs all of its tools.
  const ofScript = (step.calls.length === 0 ? [] : callsWithin(step)).filter(({ scripts }) =>
    isInKnownScript(scripts),
  );
  const own = [...step.calls, ...ofScript].filter((call) => !isOuterWrapper(call));
  if (toolsOf(own).some((tool) => missingTools.includes(tool))) return callsWithin(step);
  return step.steps.flatMap((inner) => lostCallsOf(inner, missingTools));
}

const callsWithin = ({ calls, steps }: Step): Invocation[] => [
  ...calls,
  ...steps.flatMap(callsWithin),
];
