// Says what a command is, from its words and package scripts alone. The most important answer is
// its class, which decides whether it is worth running elsewhere. `shell/` finds the commands of a
// line, and `classes/` judges each of them.
import type { Command } from '../../protocol/jobs/job-spec.ts';
import type { CommandClass } from '../../settings/rules/command-pattern.ts';
import { bounded } from '../../util/index.ts';
import { onlyChecksBuildsAndTasks } from './classes/checks-and-builds.ts';
import { type ClassLists, isStricter, matchClass } from './classes/class-lists.ts';
import { type Containers, containersOf } from './classes/containers.ts';
import {
  classifyInvocation,
  type WorkingCommand,
  workingCommandsOf,
} from './classes/invocation-class.ts';
import { type CoreUse, coreUseByWords } from './core-use.ts';
import { servesOrWatches } from './classes/servers-and-watchers.ts';
import { isInSettings, unknownTasksOf } from './classes/tasks.ts';
import { type LineNeeds, needsOf } from './line-needs.ts';
import { type Purpose, purposeOfAll, type Rerun } from './purpose.ts';
import {
  type Invocation,
  type TypedCommands,
  typedOf,
  type Walk,
  walkCommand,
  type WalkContext,
} from './shell/command-walk.ts';
import type { ClassWithReason } from './classes/class-by-operands.ts';
import type { SeenCall } from './classes/engine-use.ts';

export const CLASS_REASON_CHARS_MAX = 200;

export interface ClassContext extends Pick<
  WalkContext,
  'scripts' | 'scriptsAt' | 'env' | 'isKnownByCommands'
> {
  readonly lists: ClassLists;
  /** Whether a person sits at the command's terminal. */
  readonly isAttended?: boolean;
  /** The command's calls with those of its makefiles and shell scripts, if these were read. */
  readonly calls?: readonly SeenCall[];
  /** `Containers.isSure`, if the branches were looked at. */
  readonly isContainerToolSure?: boolean;
  /** Every branch of its tasks and scripts comes to a call such as `docker compose up`. */
  readonly isContainerServerSure?: boolean;
  /** Tells the builds that keep no product, and so are checks. */
  readonly writesNothing?: (call: Invocation) => boolean;
}

export interface Classification extends LineNeeds {
  /** The class of the strictest command in the line. */
  readonly class: CommandClass;
  /** Why it has that class, as one short line for people. */
  readonly reason: string;
  /** All that the command runs, as far as its words and package scripts tell. */
  readonly invocations: readonly Invocation[];
  readonly course: Walk['course'];
  readonly typed: TypedCommands;
  /** The line runs a known server or watcher, whatever class the settings give that. */
  readonly servesOrWatches: boolean;
  readonly purpose: Purpose;
  /** How its words say that it uses cores; null if they don't. */
  readonly coreUse: CoreUse | null;
  readonly rerun: Rerun;
  /** It is heavy, or has a task that nothing is known of, whatever the class of its tool. */
  readonly mayBeHeavy: boolean;
  /** Null if it is not seen to run a container tool, such as docker. */
  readonly containers: Containers | null;
}

/**
 * Classes a line by its strictest command, looking through `cd`, assignments, wrappers, subshells,
 * substitutions, `bash -c` and package scripts.
 */
export function classify(command: Command, context: ClassContext): Classification {
  const { lists } = context;
  const walk = walkUpToSettings(command, context);
  const { class: lineClass, reason } = classOfLine(walk, context);
  const working = workingCommandsOf(walk, lists);
  const containers = containersOfLine(walk, context);

  const hasPurpose = lineClass !== 'bound' && lineClass !== 'light';

  return {
    class: lineClass,
    reason: asShortLine(lineClass === 'bound' ? (containers?.alsoBound ?? reason) : reason),
    ...needsOf(walk),
    invocations: walk.invocations,
    course: walk.course,
    typed: typedOf(walk),
    servesOrWatches:
      context.isContainerServerSure === true ||
      walk.invocations.some((invocation) => servesOrWatches(invocation, context)),
    coreUse: coreUseByWords(
      working.flatMap((one) => (one.class === 'light' ? [] : one.invocation)),
    ),
    purpose: hasPurpose ? purposeOfAll(working, context.writesNothing) : 'other',
    rerun: lineClass === 'bound' ? 'may harm' : rerunOf(walk, working, lists),
    mayBeHeavy: mayWalkBeHeavy(walk, lineClass, lists),
    containers,
  };
}

function rerunOf(walk: Walk, working: readonly WorkingCommand[], lists: ClassLists): Rerun {
  if (!onlyChecksBuildsAndTasks(walk, working)) return 'may harm';
  const areTasksKnown = walk.invocations.every((one) => unknownTasksOf(one, lists).length === 0);
  return areTasksKnown ? 'harmless' : 'up to its tasks';
}

const TOO_MANY_COMMANDS = 'it runs too many commands for meshwork to check them all';

function containersOfLine(walk: Walk, context: ClassContext): Containers | null {
  const { calls, lists, isContainerToolSure: isSure = false } = context;
  const found = containersOf(calls ?? walk.invocations.map((one) => ({ invocation: one })), lists);
  if (found === null) return null;
  return { ...found, isSure, ...(walk.hasHitLimit && { alsoBound: TOO_MANY_COMMANDS }) };
}

function mayWalkBeHeavy(walk: Walk, lineClass: CommandClass, lists: ClassLists): boolean {
  const hasTaskWithoutClass = (call: Invocation): boolean =>
    unknownTasksOf(call, lists).some(
      (task) => task !== 'help' && !isInSettings(call, lists, [task]),
    );
  return lineClass === 'other' ? walk.invocations.some(hasTaskWithoutClass) : lineClass === 'heavy';
}

/** Like `Classification.mayBeHeavy`, and faster than `classify`. */
export function commandMayBeHeavy(command: Command, context: ClassContext): boolean {
  const walk = walkUpToSettings(command, context);
  return mayWalkBeHeavy(walk, classOfLine(walk, context).class, context.lists);
}

/** Like `Classification.class`, and faster than `classify`. */
export const classOfCommand = (command: Command, context: ClassContext): CommandClass =>
  classOfLine(walkUpToSettings(command, context), context).class;

/** Walks a command, but not into the package scripts whose class the user's settings give. */
function walkUpToSettings(command: Command, context: ClassContext): Walk {
  return walkCommand(command, {
    ...context,
    isClassedBySetting: (name, args) => matchClass(context.lists.settings, name, args) !== null,
  });
}

/** The class of a line's strictest command, or a stricter one if the line was not read whole. */
function classOfLine(walk: Walk, context: ClassContext): ClassWithReason {
  const strictest = classOfStrictestCommand(walk, context);

  // Any command may be in what was not searched, so the line has to stay on this machine.
  if (walk.hasHitLimit && strictest.class !== 'bound')
    return { class: 'bound', reason: TOO_MANY_COMMANDS };
  if (walk.hasSyntaxError && strictest.class === 'light')
    return { class: 'other', reason: 'a shell would refuse the line as it is' };
  return strictest;
}

function classOfStrictestCommand(
  { invocations }: Walk,
  { lists, isAttended }: ClassContext,
): ClassWithReason {
  let strictest: ClassWithReason | null = null;
  // What a script runs says more than its name.
  let isOfCaller = false;
  for (const invocation of invocations) {
    const found = classifyInvocation(invocation, lists, isAttended);
    if (found === null) continue;
    if (found.class === 'bound') return found;

    const saysMore = isOfCaller && found.class === strictest?.class;
    if (strictest !== null && !isStricter(found.class, strictest.class) && !saysMore) continue;
    strictest = found;
    isOfCaller = invocation.onlyRunsOthers;
  }
  return strictest ?? { class: 'light', reason: 'it runs no command' };
}

/** Makes one short line without control characters of a text that holds words of a command. */
export function asShortLine(text: string): string {
  const oneLine = text.replace(/\s+/g, ' ');
  // The ASCII test comes first, because compiling the Unicode pattern takes a millisecond.
  const plain = /^[ -~]*$/.test(oneLine) ? oneLine : oneLine.replace(/[\p{C}]/gu, '?');
  return bounded(plain, CLASS_REASON_CHARS_MAX);
}
