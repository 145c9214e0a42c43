// Finds out what a command does with docker and its like. Such a command is bound, but it may go to
// another node if this one has no such tool, and later ones have to follow the images that it makes.
import { ARCH_NAMES, type ArchName, IMAGE_PLATFORMS } from '../../../protocol/mesh/facts.ts';
import { wordSet } from '../../../util/index.ts';
import { localPortsInWords } from '../environment/local-ports.ts';
import { CONTAINER_CLIENTS } from '../environment/server-tools.ts';
import type { Invocation } from '../shell/command-walk.ts';
import { FETCHERS } from './class-by-operands.ts';
import { type ClassLists, matchClass } from './class-lists.ts';
import {
  type EngineUse,
  engineUseOf,
  hasOwnWordOf,
  isCompose,
  type SeenCall,
} from './engine-use.ts';
import { boundPatternOfProject, classifyInvocation } from './invocation-class.ts';
import { UNREAD_VALUES } from './task-tools.ts';

export const CONTAINER_TOOLS: ReadonlySet<string> = new Set([...CONTAINER_CLIENTS, 'buildah']);
/** The subcommands that leave images on their machine, which later commands will look for. */
export const MAKES_IMAGES = wordSet('build buildx bud bake pull load import commit tag up');
const BUILDS = wordSet('build bud bake up watch');
const MAKES_CONTAINER = wordSet('run create');
const STARTS_CONTAINER = wordSet('run start restart');
const STARTS_SERVICES = wordSet('up watch');
const STARTS_WORK = wordSet('build up run exec');
const ONLY_MANAGES = wordSet(`ps ls logs down stop kill rm rmi prune images inspect top stats port
  config pull version info wait`);
const PORT_CLIENTS = wordSet('nc psql pg_isready mysql mysqladmin redis-cli mongosh');

export interface Containers {
  /** The names by which the command calls these tools on the PATH, without guesses. */
  readonly tools: readonly string[];
  /** No branch of its tasks and scripts does without such a tool. */
  readonly isSure: boolean;
  readonly engineUse: EngineUse;
  readonly makesImages: boolean;
  /** It may build an image from the project's files. Guesses count. */
  readonly mayBuild: boolean;
  /** The processors that its calls ask for, as by `--platform linux/arm64`. */
  readonly namedArchs: readonly ArchName[];
  /** The words of the calls that may start a container which is no service of compose. */
  readonly startWords: readonly string[];
  /** It may start a container of any kind, and so publish ports. */
  readonly mayPublish: boolean;
  /** Why the command is bound for another reason than its containers; null if it is not. */
  readonly alsoBound: string | null;
  /** Apart from light commands, it runs only container tools. */
  readonly runsNothingElse: boolean;
  /** And these only look at what the engine has, or end it. */
  readonly onlyManages: boolean;
}

/** Null if none of the calls is of a container tool. */
export function containersOf(
  calls: readonly SeenCall[],
  lists: ClassLists,
): Omit<Containers, 'isSure'> | null {
  if (!calls.some(isContainerCall)) return null;
  const known = calls.filter((call) => isContainerCall(call) && call.isGuess !== true);
  const used = known.map(({ invocation }) => invocation);
  const ofPath = used.filter(({ argv }) => !argv[0]?.text.includes('/'));

  const runsNothingElse = otherWorkOf(calls, lists).length === 0;
  const starts = used.filter((one) => hasWordOf(STARTS_CONTAINER, one));
  return {
    tools: [...new Set(ofPath.map(({ name }) => name))],
    engineUse: engineUseOf(calls.filter(isContainerCall)),
    makesImages: used.some((one) => hasOwnWordOf(MAKES_IMAGES, one)),
    mayBuild: calls.some((call) => isContainerCall(call) && mayBuild(call.invocation)),
    namedArchs: ARCH_NAMES.filter((arch) => known.some((call) => namesArch(call, arch))),
    startWords: [...new Set(starts.flatMap(({ args }) => args.map(({ text }) => text)))],
    mayPublish: starts.length > 0 || used.some((one) => hasWordOf(STARTS_SERVICES, one)),
    alsoBound: whyAlsoBound(calls, lists),
    runsNothingElse,
    onlyManages: runsNothingElse && used.every(onlyManages),
  };
}

export const isContainerCall = ({ invocation }: SeenCall): boolean =>
  CONTAINER_TOOLS.has(invocation.program);

const standsForPlainValues = ({ invocation: { name, args } }: SeenCall): boolean =>
  name === UNREAD_VALUES && args.length === 0;

/** The calls that are neither light nor of a container tool, and do more than run others. */
const otherWorkOf = (calls: readonly SeenCall[], lists: ClassLists): SeenCall[] =>
  calls.filter((call) => {
    const found = classifyInvocation(call.invocation, lists)?.class ?? 'light';
    const isWork = found !== 'light' && !standsForPlainValues(call);
    return isWork && !isContainerCall(call) && call.isRead !== true;
  });

export const runsUnknownProgram = (calls: readonly SeenCall[], lists: ClassLists): boolean =>
  otherWorkOf(calls, lists).some(
    (call) => classifyInvocation(call.invocation, lists)?.class === 'other' && !usesLocalPort(call),
  );

/** Why the first call is bound that could not go along to the engine's node; null if all could. */
export function whyAlsoBound(calls: readonly SeenCall[], lists: ClassLists): string | null {
  // As for a package script, a name such as `make up` binds only the programs that no list knows.
  const doNamesBind = runsUnknownProgram(calls, lists);

  for (const call of calls) {
    const found = classifyInvocation(call.invocation, lists);
    if (found?.class !== 'bound' || standsForPlainValues(call)) continue;

    const { name, args } = call.invocation;
    const isBoundByUser =
      matchClass(lists.settings, name, args) !== null ||
      boundPatternOfProject(call.invocation, lists) !== null;
    const isOnlyAName = call.isRead === true && !doNamesBind;
    const mayGoAlong = isContainerCall(call) || usesLocalPort(call) || isOnlyAName;
    if (isBoundByUser || !mayGoAlong) return found.reason;
  }
  return null;
}

/** On the engine's node, such a port is a container's, or it leads back to its server here. */
function usesLocalPort({ invocation: { name, args } }: SeenCall): boolean {
  const words = args.map(({ text }) => text);
  const isServer = false;
  const namesPort = PORT_CLIENTS.has(name) && localPortsInWords(name, words, isServer).length > 0;
  return namesPort || FETCHERS.has(name);
}

function namesArch({ invocation: { args }, variables = {} }: SeenCall, arch: ArchName): boolean {
  const words = [...args.map(({ text }) => text), variables['DOCKER_DEFAULT_PLATFORM'] ?? ''];
  return words.some((word) => word.includes(IMAGE_PLATFORMS[arch]));
}

/** Compose builds an image that is missing before it runs a container of it. */
const mayBuild = (invocation: Invocation): boolean =>
  hasOwnWordOf(BUILDS, invocation) ||
  (isCompose(invocation) && hasWordOf(MAKES_CONTAINER, invocation));

const onlyManages = (invocation: Invocation): boolean =>
  hasWordOf(ONLY_MANAGES, invocation) && !hasWordOf(STARTS_WORK, invocation);

const hasWordOf = (words: ReadonlySet<string>, { args }: Invocation): boolean =>
  args.some(({ text }) => words.has(text));
