// Finds out what a line does with docker and its like. Such a line is bound, but it may go to
// another node if this one has no such tool, and later ones have to follow the images that it makes.
import { canonicalName, operandsOf } from '../../../settings/rules/command-pattern.ts';
import { CONTAINER_CLIENTS } from '../environment/server-tools.ts';
import type { Invocation, Walk } from '../shell/command-walk.ts';
import { itemsBefore, wordSet } from '../word-lists.ts';
import { type ClassLists, matchClass } from './class-lists.ts';
import type { WorkingCommand } from './invocation-class.ts';

export const CONTAINER_TOOLS: ReadonlySet<string> = new Set([...CONTAINER_CLIENTS, 'buildah']);
/** The subcommands that leave images on their machine, which later commands will look for. */
export const MAKES_IMAGES = wordSet('build buildx bud bake pull load import commit tag up');

export interface Containers {
  /** The names by which the command calls these tools on the PATH. */
  readonly tools: readonly string[];
  readonly makesImages: boolean;
  /** True if the container tools are the only reason why the command is bound. */
  readonly areAllThatBinds: boolean;
}

/** Null if the line runs no container tool. */
export function containersOf(
  { invocations, hasHitLimit }: Walk,
  working: readonly WorkingCommand[],
  lists: ClassLists,
): Containers | null {
  const used = invocations.filter(
    (one) => isContainerTool(one) && (one.onPath || one.hasOwnSearchPath),
  );
  if (used.length === 0) return null;

  const bound = working.filter((one) => one.class === 'bound').map((one) => one.invocation);
  // If the user's settings list the tool as bound, the user wants it to stay here.
  const isOnlyBoundByItsEngine = (one: Invocation): boolean =>
    isContainerTool(one) && matchClass(lists.settings, one.name, one.args) === null;
  return {
    tools: [...new Set(used.map(({ name }) => name))],
    makesImages: used.some(makesImages),
    areAllThatBinds: !hasHitLimit && bound.every(isOnlyBoundByItsEngine),
  };
}

const isContainerTool = ({ name }: Invocation): boolean => CONTAINER_TOOLS.has(canonicalName(name));

function makesImages({ name, args }: Invocation): boolean {
  const { operands } = operandsOf(name, args);
  // What follows `run` and `exec` is the command of a container.
  const own = itemsBefore(operands, (word) => word === 'run' || word === 'exec');
  return own.some((word) => MAKES_IMAGES.has(word));
}
