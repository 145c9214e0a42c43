// Sorts a command into a class, which decides whether it is worth running elsewhere: `bound` (must
// stay on this machine), `heavy` (worth sending), `light` (too quick to be worth sending) or
// `other` (unknown).
import { append, assert, bounded, err, ok, type Result } from '../../util/index.ts';
import {
  baseName,
  canonicalName,
  type CommandArg,
  type CommandClass,
  type CommandPattern,
  type Operands,
  operandsOf,
  parsePattern,
  patternMatches,
} from '../../settings/rules/command-pattern.ts';
import { defaultClassTexts } from './default-class-patterns.ts';
import { goalsOf } from './build-goals.ts';
import { onlyChecksBuildsAndTasks } from './checks-and-builds.ts';
import type { Command } from '../../protocol/job-spec.ts';
import { asksForHelpOrVersion, GOAL_TOOLS, type ClassWithReason } from './inner-commands.ts';
import {
  type Invocation,
  type TypedParts,
  typedOf,
  type Walk,
  walkCommand,
  type WalkContext,
} from './command-walk.ts';
import { type LineNeeds, needsOf } from './line-needs.ts';
import { scriptCallOf, servesByName } from './package-runner.ts';
import { isContainerTool, makesImages, type Purpose, purposeOf, purposeOfAll } from './purpose.ts';
import { namesCheckOrBuild, tasksOf } from './tasks.ts';

export type { CommandClass };

/** From most to least restrictive: a line counts as its most restrictive part. */
const CLASS_ORDER: readonly CommandClass[] = ['bound', 'heavy', 'other', 'light'];

/** Word-prefix patterns (see CommandPattern) by class: the shape of `[classes]` in config.toml. */
type ClassPatterns = Readonly<Record<CommandClass, readonly string[]>>;

interface ClassedPattern {
  readonly pattern: CommandPattern;
  readonly class: CommandClass;
}

type PatternTable = Pick<ReadonlyMap<string, readonly ClassedPattern[]>, 'get'>;

/**
 * The class patterns in use. If a pattern of the settings matches, the built-in patterns are
 * ignored.
 */
export interface ClassLists {
  readonly settings: PatternTable;
  readonly builtIn: PatternTable;
}

const CLASS_PATTERNS_MAX = 1000;

function compilePatterns(patterns: Partial<ClassPatterns>): Result<PatternTable, string> {
  const table = new Map<string, ClassedPattern[]>();
  for (const name of CLASS_ORDER) {
    for (const source of patterns[name] ?? []) {
      const pattern = parsePattern(source);
      if (!pattern.ok) return pattern;
      append(table, pattern.value.name, { pattern: pattern.value, class: name });
    }
  }
  return ok(table);
}

/**
 * After this many lookups, indexing the built-in patterns pays off. A coding agent's hook makes
 * fewer lookups.
 */
const LOOKUPS_BEFORE_INDEX = 32;

/**
 * Makes the table of the built-in patterns that classify commands. A lookup parses only the
 * patterns of its tool, until there have been so many lookups that an index of all patterns is
 * cheaper.
 */
function builtInTable(): PatternTable {
  let lookups = 0;
  let index: PatternTable | null = null;
  return {
    get: (tool) => {
      lookups += 1;
      if (lookups > LOOKUPS_BEFORE_INDEX) index ??= readBuiltIn();
      return (index ?? readBuiltIn(tool)).get(tool);
    },
  };
}

function patternsIn(text: string, tool = ''): string[] {
  if (tool === '') return text.trim().split('\n');
  const patterns: string[] = [];
  for (let at = text.indexOf(`\n${tool}`); at !== -1; at = text.indexOf(`\n${tool}`, at + 1)) {
    const pattern = text.slice(at + 1, text.indexOf('\n', at + 1));
    if (pattern === tool || pattern.startsWith(`${tool} `)) patterns.push(pattern);
  }
  return patterns;
}

function readBuiltIn(tool?: string): PatternTable {
  const byClass = CLASS_ORDER.map(
    (name) => [name, patternsIn(defaultClassTexts[name], tool)] as const,
  );
  const table = compilePatterns(Object.fromEntries(byClass));
  assert(table.ok, 'a built-in pattern is none');
  return table.value;
}

export const defaultClassLists: ClassLists = { settings: new Map(), builtIn: builtInTable() };

export function classListsWith(settings: Partial<ClassPatterns>): Result<ClassLists, string> {
  const count = CLASS_ORDER.reduce((sum, name) => sum + (settings[name]?.length ?? 0), 0);
  if (count > CLASS_PATTERNS_MAX) return err(`more than ${CLASS_PATTERNS_MAX} patterns`);
  const table = compilePatterns(settings);
  return table.ok ? ok({ settings: table.value, builtIn: defaultClassLists.builtIn }) : table;
}

interface ClassMatch {
  readonly class: CommandClass;
  readonly pattern: string;
}

/**
 * The class that a table gives a command, by the strictest of its goals (`make all install`). Null
 * if none fits.
 */
export function matchClass(
  table: PatternTable,
  name: string,
  args: readonly CommandArg[],
): ClassMatch | null {
  const canonical = canonicalName(name);
  const patterns = [
    ...(table.get(name) ?? []),
    ...(canonical === name ? [] : (table.get(canonical) ?? [])),
  ];
  if (patterns.length === 0) return null;
  let best: ClassMatch | null = null;
  for (const forms of goalsOf(canonical, args)) {
    const found = mostSpecificMatch(patterns, forms);
    if (found !== null && (best === null || isStricter(found.class, best.class))) best = found;
  }
  return best;
}

/** The pattern with the highest weight wins. If weights are equal, the stricter class wins. */
function mostSpecificMatch(
  patterns: readonly ClassedPattern[],
  forms: readonly Operands[],
): ClassMatch | null {
  let best: ClassedPattern | null = null;
  for (const candidate of patterns) {
    if (!forms.some((form) => patternMatches(candidate.pattern, form))) continue;
    const lead = best === null ? 1 : candidate.pattern.weight - best.pattern.weight;
    if (lead > 0 || (lead === 0 && best !== null && isStricter(candidate.class, best.class)))
      best = candidate;
  }
  return best === null
    ? null
    : { class: best.class, pattern: best.pattern.source.replace(/ \$$/, '') };
}

const isStricter = (a: CommandClass, b: CommandClass): boolean =>
  CLASS_ORDER.indexOf(a) < CLASS_ORDER.indexOf(b);

export const CLASS_REASON_CHARS_MAX = 200;

export interface ClassContext extends Pick<WalkContext, 'scripts' | 'scriptsAt' | 'env'> {
  readonly lists: ClassLists;
  /** Whether a person sits at the command's terminal. */
  readonly isAttended?: boolean;
}

export interface Classification extends LineNeeds {
  readonly class: CommandClass;
  readonly reason: string;
  /** All that the command runs, as far as its words and package scripts tell. */
  readonly invocations: readonly Invocation[];
  readonly typed: TypedParts;
  /** A part of the command is a known server or watcher, whatever class the settings give it. */
  readonly servesOrWatches: boolean;
  readonly purpose: Purpose;
  /**
   * Every part is known to be a check or a build, or is light and harmless. So running the command
   * a second time does no damage.
   */
  readonly isCheckOrBuild: boolean;
  /** The same, if its tasks turn out to be checks or builds once their makefiles are read. */
  readonly isCheckOrBuildButForTasks: boolean;
  readonly taskCalls: readonly TaskCall[];
  /** Null if it runs no container tool, such as docker. */
  readonly containers: Containers | null;
}

/** A call of make, just or one of their like. */
export interface TaskCall {
  readonly invocation: Invocation;
  /** The tasks whose names don't say that they check or build. */
  readonly unknownTasks: readonly string[];
  /** The tasks that `[classes]` names. */
  readonly listedTasks: readonly string[];
  /** `[classes]` names all of its tasks, so what they run does not count. */
  readonly isClassedBySetting: boolean;
}

interface Containers {
  /** The names by which the command calls these tools on the PATH. */
  readonly tools: readonly string[];
  readonly makesImages: boolean;
  /** True if the container tools are the only reason why the command is bound. */
  readonly areAllThatBinds: boolean;
}

/**
 * Classes a command by its most restrictive part, looking through `cd`, assignments, wrappers,
 * subshells, substitutions, `bash -c` and package scripts. A line that a shell would refuse is at
 * least `other`. One that is nested too deeply to be searched whole is `bound`, so it stays on this
 * machine: any command may be in it.
 */
export function classify(command: Command, context: ClassContext): Classification {
  const { walk, strictest } = classifyWalk(command, context);
  const taskCalls = taskCallsOf(walk, context);
  const isCheckOrBuildButForTasks =
    strictest.class !== 'bound' && areOtherPartsKnown(walk, context);
  return {
    class: strictest.class,
    reason: shorten(strictest.reason),
    ...needsOf(walk),
    invocations: walk.invocations,
    typed: typedOf(walk),
    servesOrWatches: walk.invocations.some((invocation) => servesOrWatches(invocation, context)),
    purpose:
      strictest.class === 'bound' || strictest.class === 'light'
        ? 'other'
        : purposeOfWalk(walk, context),
    isCheckOrBuild:
      isCheckOrBuildButForTasks && taskCalls.every(({ unknownTasks }) => unknownTasks.length === 0),
    isCheckOrBuildButForTasks,
    taskCalls,
    containers: containersOf(walk, context),
  };
}

function purposeOfWalk({ invocations }: Walk, { lists }: ClassContext): Purpose {
  const working = invocations.filter(
    (one) => (classifyInvocation(one, lists, false)?.class ?? 'light') !== 'light',
  );
  const patternOf = ({ name, args }: Invocation): string | null =>
    matchClass(lists.builtIn, name, args)?.pattern ?? null;
  return purposeOfAll(working.map((one) => purposeOf(one, patternOf(one))));
}

function taskCallsOf({ invocations }: Walk, { lists }: ClassContext): TaskCall[] {
  return invocations.flatMap((invocation) => {
    const { name, args } = invocation;
    const tasks = tasksOf(invocation);
    if (tasks === null || classifyInvocation(invocation, lists, false)?.class === 'light')
      return [];

    // A setting for `make a` must not let `make a b` go, so each task is looked up alone.
    const distinct = new Set(tasks);
    const isListed = (task?: string): boolean => {
      const alone = args.filter(({ text }) => text === task || !distinct.has(text));
      return matchClass(lists.settings, name, alone) !== null;
    };
    const listedTasks = [...distinct].filter(isListed);
    return {
      invocation,
      unknownTasks: tasks.filter((task) => !namesCheckOrBuild(task)),
      listedTasks,
      isClassedBySetting: distinct.size === 0 ? isListed() : listedTasks.length === distinct.size,
    };
  });
}

/** A task that nothing is known of may be heavy, whatever the class of its tool. */
export const mayBeHeavy = ({
  class: found,
  taskCalls,
}: Pick<Classification, 'class' | 'taskCalls'>): boolean =>
  found === 'heavy' ||
  (found === 'other' &&
    taskCalls.some(({ unknownTasks, listedTasks }) =>
      unknownTasks.some((task) => task !== 'help' && !listedTasks.includes(task)),
    ));

function areOtherPartsKnown(walk: Walk, { lists }: ClassContext): boolean {
  const parts = walk.invocations.flatMap((invocation) => {
    const found = classifyInvocation(invocation, lists, false);
    if (found === null) return [];
    const listed = matchClass(lists.builtIn, invocation.name, invocation.args);
    return { invocation, class: found.class, listed };
  });
  return onlyChecksBuildsAndTasks(walk, parts);
}

function containersOf(
  { invocations, hasHitLimit }: Walk,
  { lists }: ClassContext,
): Containers | null {
  const used = invocations.filter(
    (one) => isContainerTool(one) && (one.onPath || one.hasOwnSearchPath),
  );
  if (used.length === 0) return null;
  // If the user's settings list the tool as bound, the user wants it to stay here.
  const binds = (one: Invocation): boolean =>
    classifyInvocation(one, lists, false)?.class === 'bound' &&
    (!isContainerTool(one) || matchClass(lists.settings, one.name, one.args) !== null);
  return {
    tools: [...new Set(used.map(({ name }) => name))],
    makesImages: used.some(makesImages),
    areAllThatBinds: !hasHitLimit && !invocations.some(binds),
  };
}

/** Like `mayBeHeavy`, and faster than `classify`. */
export function commandMayBeHeavy(command: Command, context: ClassContext): boolean {
  const { walk, strictest } = classifyWalk(command, context);
  return mayBeHeavy({ class: strictest.class, taskCalls: taskCallsOf(walk, context) });
}

function classifyWalk(
  command: Command,
  context: ClassContext,
): { readonly walk: Walk; readonly strictest: ClassWithReason } {
  const { lists, isAttended = false } = context;
  const isClassedBySetting: WalkContext['isClassedBySetting'] = (name, args) =>
    matchClass(lists.settings, name, args) !== null;
  const walk = walkCommand(command, { ...context, isClassedBySetting });
  let strictest: ClassWithReason | null = null;
  for (const invocation of walk.invocations) {
    const next = classifyInvocation(invocation, lists, isAttended);
    if (next !== null && (strictest === null || isStricter(next.class, strictest.class)))
      strictest = next;
    if (strictest?.class === 'bound') break;
  }
  return {
    walk,
    strictest: stricterIfUnread(
      strictest ?? { class: 'light', reason: 'it runs no command' },
      walk,
    ),
  };
}

function stricterIfUnread(strictest: ClassWithReason, walk: Walk): ClassWithReason {
  if (walk.hasHitLimit && strictest.class !== 'bound') {
    return { class: 'bound', reason: 'it runs more commands, or deeper ones, than are looked at' };
  }
  if (walk.hasSyntaxError && strictest.class === 'light') {
    return { class: 'other', reason: 'a shell would refuse the line as it is' };
  }
  return strictest;
}

/**
 * The class of one command; null if it only runs other commands, which then decide, as with `env`.
 * Settings win over all else. Next comes its `classByArguments`, which the walk has derived from
 * its arguments.
 */
export function classifyInvocation(
  invocation: Invocation,
  lists: ClassLists,
  isAttended: boolean,
): ClassWithReason | null {
  const { name, args, via } = invocation;
  const setting = matchClass(lists.settings, name, args);
  if (setting !== null)
    return {
      class: setting.class,
      reason: `\`${setting.pattern}\` is ${setting.class} by settings`,
    };
  if (invocation.classByArguments !== null) return invocation.classByArguments;
  if (asksForHelpOrVersion(args))
    return { class: 'light', reason: `\`${name} ${args[0]?.text ?? ''}\` is light` };
  const match = matchClass(lists.builtIn, name, args);
  if (invocation.onlyRunsOthers && (match === null || !isStricter(match.class, 'other')))
    return null;
  if (match?.class === 'heavy' && watches(name, args)) {
    return { class: 'bound', reason: `\`${match.pattern} --watch\` is bound` };
  }
  if (isAttended && match !== null && watchesAtTerminal(name, args)) {
    return {
      class: 'bound',
      reason: `\`${match.pattern}\` watches at a terminal, unless it is told \`run\``,
    };
  }
  const found = match?.class ?? 'other';
  const program = `\`${match?.pattern ?? name}\``;
  const listed = match === null ? 'is in no list' : `is ${found}`;
  return {
    class: found,
    reason: via === null ? `${program} ${listed}` : `\`${via}\` runs ${program}, which ${listed}`,
  };
}

function servesOrWatches(
  invocation: Invocation,
  { lists, isAttended = false, env }: ClassContext,
): boolean {
  const { name, args } = invocation;
  if (asksForHelpOrVersion(args) || testsOnceInCi(invocation, env)) return false;
  const canonical = canonicalName(name);
  const script = scriptCallOf(canonical, args);
  if (script !== null) return servesByName(script.name);
  if (GOAL_TOOLS.has(canonical) && operandsOf(canonical, args).operands.some(servesByName))
    return true;
  const match = matchClass(lists.builtIn, name, args);
  if (match === null) return false;
  if (match.class === 'bound')
    return ['', ' $'].some((end) => defaultClassTexts.live.includes(`\n${match.pattern}${end}\n`));
  return (
    (match.class === 'heavy' && watches(name, args)) ||
    (isAttended && watchesAtTerminal(name, args))
  );
}

/** `react-scripts test` watches, unless the variable CI is set. */
function testsOnceInCi({ name, args, assigned }: Invocation, env: ClassContext['env']): boolean {
  if (name !== 'react-scripts' || (assigned['CI'] ?? env?.['CI'] ?? '') === '') return false;
  const { operands, options } = operandsOf(name, args);
  return operands[0] === 'test' && !options.has('--watch') && !options.has('--watchAll');
}

/**
 * At a terminal, vitest keeps watching the project's files for changes, unless it is told to run
 * once.
 */
function watchesAtTerminal(name: string, args: readonly CommandArg[]): boolean {
  if (name !== 'vitest') return false;
  const { operands, options } = operandsOf(name, args);
  const runsOnce = ['--run', '--no-watch', '--watch=false'].some((option) => options.has(option));
  return !runsOnce && operands[0] !== 'run' && operands[0] !== 'list';
}

const watches = (name: string, args: readonly CommandArg[]): boolean =>
  operandsOf(name, args).options.has('--watch');

/** Makes one short line without control characters, because the text holds words of the command. */
export function shorten(text: string): string {
  const oneLine = text.replace(/\s+/g, ' ');
  // The ASCII test comes first, because compiling the Unicode pattern takes a millisecond.
  const plain = /^[ -~]*$/.test(oneLine) ? oneLine : oneLine.replace(/[\p{C}]/gu, '?');
  return bounded(plain, CLASS_REASON_CHARS_MAX);
}

/** These package managers run the script `test` both as `npm test` and as `npm run test`. */
const RUN_OF_SCRIPT = /^(npm|pnpm|yarn|bun) (?:run )?(?=\S)/;

/** The names of the locks in a project's `[locks]` whose patterns match one of these commands. */
export function locksFor(
  locks: Readonly<Record<string, readonly string[]>>,
  invocations: readonly Pick<Invocation, 'name' | 'args'>[],
): string[] {
  return Object.entries(locks).flatMap(([lock, patterns]) => {
    const spellings = patterns
      .map((pattern) => pattern.trim().replace(/^\S+/, baseName))
      .flatMap((pattern) => [
        pattern.replace(RUN_OF_SCRIPT, '$1 '),
        pattern.replace(RUN_OF_SCRIPT, '$1 run '),
      ]);
    const lists = classListsWith({ heavy: spellings });
    // Patterns that can't be read must not let a command run without its lock.
    const fits = invocations.some(
      ({ name, args }) => !lists.ok || matchClass(lists.value.settings, name, args),
    );
    return fits ? [lock] : [];
  });
}
