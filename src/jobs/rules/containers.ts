// An engine does not record which command has started a container. These rules decide whose it is:
// first at the executor, by its folders or else by the command's words and time, and then at the
// origin, which knows its other commands.
import type { FoundContainer } from '../../protocol/jobs/containers.ts';
import { cliCommand, holdsPath, type JobId, namesOf } from '../../util/index.ts';

interface ContainerFacts {
  readonly id: string;
  readonly name: string;
  readonly image: string;
  readonly isDetached: boolean;
  readonly startedAtMs: number;
  readonly mounts: readonly string[];
  readonly composeFolder: string | null;
}

/** All paths are real ones of the executor. */
export interface AttemptFacts {
  readonly startedAtMs: number;
  readonly cwd: string;
  /** The project's shared tree; null if it has none. */
  readonly tree: string | null;
  /** The folder that holds all trees of this node. */
  readonly allTrees: string;
  readonly startWords: readonly string[];
}

/** What shows that a container belongs to an attempt; null if nothing does. */
export function tieOf(container: ContainerFacts, attempt: AttemptFacts): 'tree' | 'words' | null {
  const { mounts, composeFolder } = container;
  const { cwd, tree, allTrees } = attempt;

  const folders = composeFolder === null ? mounts : [...mounts, composeFolder];
  const inTrees = folders.filter((folder) => holdsPath(allTrees, folder));
  if (inTrees.length > 0)
    return inTrees.some((folder) => holdsPath(tree ?? cwd, folder)) ? 'tree' : null;

  if (container.startedAtMs < attempt.startedAtMs) return null;
  const mayHaveStartedIt =
    composeFolder === null
      ? fitsWords(container, attempt.startWords)
      : holdsPath(cwd, composeFolder);
  return mayHaveStartedIt ? 'words' : null;
}

export const seesTree = (mounts: readonly string[], tree: string): boolean =>
  mounts.some((mount) => holdsPath(tree, mount) || holdsPath(mount, tree));

const DETACHES = /^(?:-[it]*d[it]*|--detach(?:=true)?|start|restart)$/;
/** A variable or a substitution that is no mount may stand for any image or container. */
const ANY_NAME = /^[$`](?!.*:\/)/;

/** Podman adds a registry and a tag to the name that was typed. */
const bareImage = (image: string): string => image.replace(/^.*\//, '').replace(/[:@].*/, '');

function fitsWords(
  { id, name, image, isDetached }: ContainerFacts,
  words: readonly string[],
): boolean {
  const namesIt = (word: string): boolean =>
    word === name ||
    (word.length > 2 && id.startsWith(word)) ||
    bareImage(word) === bareImage(image);
  const isNamed = words.some((word) => namesIt(word) || ANY_NAME.test(word));
  return isNamed && (!isDetached || words.some((word) => DETACHES.test(word)));
}

/** Another command of the origin that still runs on the same node, and may start any container. */
interface OtherCommand {
  readonly ageMs: number;
  readonly hasSameProject: boolean;
}

/** Such a container is looked at again when the other command ends. */
export function mayRunInForegroundOf(other: OtherCommand, container: FoundContainer): boolean {
  if (container.is_detached || container.age_ms > other.ageMs) return false;
  return other.hasSameProject || !container.is_of_tree;
}

type Named = Pick<FoundContainer, 'engine' | 'name'>;

export const namesOfContainers = (containers: readonly Pick<Named, 'name'>[]): string =>
  namesOf(containers.map(({ name }) => name));

/** @param follower null if no job follows the containers, as on this machine */
export function runOnNotice(
  containers: readonly Named[],
  node: string,
  follower: JobId | null,
  movesFiles = false,
): string {
  const [noun, verb, them] =
    containers.length === 1 ? ['container', 'runs', 'it'] : ['containers', 'run', 'them'];
  const what = `the ${noun} ${namesOfContainers(containers)} still ${verb} on ${node}`;
  if (follower === null) return `${what}: \`${containers[0]?.engine} stop\` there stops ${them}`;

  const cancel = cliCommand(`cancel ${follower}`);
  const kept = movesFiles ? 'files and ports' : 'ports';
  return `${what}, and a job keeps ${kept} in sync: \`${cancel}\` stops ${them}`;
}
