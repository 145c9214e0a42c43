// Tells which engine the calls of docker and its like need. That decides whether they may go to
// another node from a machine that has the client, but whose engine is closed.
import type { CommandArg } from '../../../settings/rules/command-pattern.ts';
import { operandsOf } from '../operands.ts';
import { itemsBefore, type Variables, wordSet } from '../../../util/index.ts';
import { choosesEngine } from '../environment/variable-tables.ts';
import type { Invocation } from '../shell/command-walk.ts';
import { pathsOf, PLACEHOLDER } from '../shell/word-paths.ts';
import { indexOfSubcommand } from './container-servers.ts';

export type EngineUse =
  /** Any engine will do, so the command may go to one that answers. */
  | 'any'
  /** The client answers by itself, as for `docker compose config`. */
  | 'none'
  /** The command sets up the client or its engine, or names an engine. */
  | 'own'
  /** The command removes whatever its engine has, and not only what it names. */
  | 'sweeps';

/** These subcommands act on this machine's client, or start its engine. */
const SETS_UP_CLIENT = wordSet('context login logout desktop machine init');
const CHOOSES_ENGINE = /^(?:-[Hcr]|--(?:host|context|config|connection|url|remote)\b)/;
const ASKS_CLIENT =
  /^(?:-v|--version|(?:compose )?(?:\w+ )?--help|(?:help|buildx version|buildx bake.* --print)\b.*|)$/;
const ASKS_COMPOSE = wordSet('config convert version');
const PRUNES = wordSet('prune reset');
/** `stop` and `kill` count, since a container that was started with `--rm` is removed when it stops. */
const REMOVES = wordSet('rm rmi remove stop kill down');
const ALL_OPTION = /^(?:-f?af?|--all)$/;
const SUBSTITUTION = /^(?:\$\(|`)/;
/** A word such as `app-$TAG` is a name, whatever fills its rest. */
const BEGINS_AS_NAME = /^\w\S*$/;

/** A program that a command runs, maybe by way of a makefile or a shell script. */
export interface SeenCall {
  readonly invocation: Invocation;
  /** Those that the line or its recipe has set for it. */
  readonly variables?: Variables;
  /** Its makefile or script was read, and what that runs is among the calls, too. */
  readonly isRead?: boolean;
  /** Nothing shows that the goals of its makefile need it (see `Recipes.guessed`). */
  readonly isGuess?: boolean;
}

/**
 * A guess is a call that may not run, as when a makefile computes its prerequisites. A clean-up counts
 * even then: staying costs one failed command, but what it removes on another node is lost.
 */
export function engineUseOf(calls: readonly SeenCall[]): EngineUse {
  const known = calls.filter(({ isGuess }) => isGuess !== true);
  if (calls.some(({ invocation }) => sweeps(invocation))) return 'sweeps';
  if (known.some(setsUpEngine)) return 'own';
  return known.every(({ invocation }) => asksClient(invocation)) ? 'none' : 'any';
}

/**
 * `docker rm db` removes what the user has named, wherever that is. But `docker volume prune` and
 * `docker rm $(docker ps -aq)` remove what they find, and on another node they would find that
 * node's own containers and volumes. Compose finds only those of its project, unless `xargs` hands
 * it one project after the other.
 */
export function sweeps(invocation: Invocation): boolean {
  const removes = hasOwnWordOf(REMOVES, invocation);
  if (removes && invocation.pathsFromInput !== null) return true;
  if (isCompose(invocation)) return false;
  return hasOwnWordOf(PRUNES, invocation) || (removes && invocation.args.some(mayStandForAll));
}

/**
 * A variable's value is unknown if it was filled by `$(…)`, by `read` or by a loop over those. One that
 * a Taskfile computes has its reader's stand-in, which begins with `$`, as no container's name does.
 */
const isUnknownValue = (value: string): boolean =>
  value.startsWith('$') || (value.includes(PLACEHOLDER.unknown) && !BEGINS_AS_NAME.test(value));

const mayStandForAll = (arg: CommandArg): boolean =>
  ALL_OPTION.test(arg.text) || SUBSTITUTION.test(arg.text) || pathsOf(arg).some(isUnknownValue);

function setsUpEngine({ invocation: { args }, variables = {} }: SeenCall): boolean {
  const first = args[0]?.text ?? '';
  const namesOne = CHOOSES_ENGINE.test(first) || Object.keys(variables).some(choosesEngine);
  return namesOne || SETS_UP_CLIENT.has(first);
}

function asksClient(invocation: Invocation): boolean {
  const words = invocation.args.map(({ text }) => text);
  const subcommand = words[indexOfSubcommand(words)] ?? '';
  return (
    ASKS_CLIENT.test(words.join(' ')) || (isCompose(invocation) && ASKS_COMPOSE.has(subcommand))
  );
}

export const isCompose = ({ name, args }: Invocation): boolean =>
  name.endsWith('compose') || args.some(({ text }) => text === 'compose');

export function hasOwnWordOf(words: ReadonlySet<string>, { name, args }: Invocation): boolean {
  const { operands } = operandsOf(name, args);
  // What follows `run` and `exec` is the command of a container.
  const own = itemsBefore(operands, (word) => word === 'run' || word === 'exec');
  return own.some((word) => words.has(word));
}
