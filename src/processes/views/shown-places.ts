// The paths at which a command finds its tree, and the proof that links at those paths still lead
// there.
import { holdsPath } from '../../util/index.ts';
import { realPathOrNull } from '../../platform/files/user-files.ts';

/** A path that leads into the tree for a command. */
export interface ShownPlace {
  readonly path: string;
  /** The path of the same folder for every other process of this machine. */
  readonly real: string;
}

/**
 * Leaves out each path that lies in another. That is a link of the project itself, which commands
 * may change.
 */
export const outermost = <Place extends ShownPlace>(places: readonly Place[]): Place[] =>
  places.filter(
    ({ path }) => !places.some((other) => other.path !== path && holdsPath(other.path, path)),
  );

export const lostPlaceMessage = (path: string): string =>
  `${path} was just removed or replaced on this node, and no longer leads to its copy of the project. Nothing was run. Run the command again`;

/**
 * For a node without views.
 * @returns why a command must not start, or null if each link leads to its folder
 */
export async function whyNotLinked(links: readonly ShownPlace[]): Promise<string | null> {
  for (const { path, real } of links) {
    const [reached, wanted] = await Promise.all([realPathOrNull(path), realPathOrNull(real)]);
    if (reached === null || reached !== wanted) return lostPlaceMessage(path);
  }
  return null;
}
