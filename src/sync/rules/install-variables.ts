import type { VariableChanges } from '../../toolchains/forms/dependency-recipe.ts';
import { nameOf } from '../../protocol/sync/tree-path.ts';
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import { textOfBytes, type Variables } from '../../util/index.ts';
import { matchedSuffix, recipeOf } from './dependency-recipes.ts';

export function environmentAfter(steps: readonly PrepareStep[], env: Variables): Variables {
  return steps.reduce((before, step) => {
    const folder = folderMadeBy(step);
    const name = folder === null ? null : nameOf(folder);
    return changed(before, recipeOf(step)?.variables?.(name, step));
  }, env);
}

/**
 * The environment of a step's own lines.
 * @param root the project's root, as the step sees it
 */
export function environmentOfInstall(step: PrepareStep, root: string, env: Variables): Variables {
  const folder = folderMadeBy(step);
  const ofCommand = environmentAfter([step], env);
  if (folder === null) return ofCommand;

  const path = step.is_configured === true ? null : `${root}/${textOfBytes(folder)}`;
  return changed(ofCommand, recipeOf(step)?.installVariables?.(path));
}

/** A line from the project's settings may make no folder of its tool's recipe. */
function folderMadeBy(step: PrepareStep): string | null {
  const recipe = recipeOf(step);
  return step.makes.find((path) => recipe && matchedSuffix(recipe, path) !== undefined) ?? null;
}

function changed(env: Variables, changes: VariableChanges = {}): Variables {
  const entries = Object.entries({ ...env, ...changes });
  return Object.fromEntries(
    entries.filter((entry): entry is [string, string] => entry[1] !== null),
  );
}
