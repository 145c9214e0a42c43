import type { CommandArg } from '../../../settings/rules/command-pattern.ts';
import type { Variables } from '../../../util/index.ts';
import { isUsualGoal } from '../classes/names.ts';
import { CONTAINER_CLIENTS } from '../environment/server-tools.ts';
import { type Reach, reachOf } from './make-reach.ts';
import type { Makefile, MakeVariables, Rule, RulesByTarget } from './makefile.ts';
import { piecesOf, referenceAt } from './references.ts';

const LINES_MAX = 256;
/**
 * Targets that make may build by a built-in rule: objects, programs without an extension, and
 * computed names.
 */
const BY_BUILT_IN_RULE = /\.o$|\$|^[^.]+$/;
const OUTSIDE_PATH = /^[~/]/;
const SOURCE = /\.(?:[co]|cc|cpp|cxx)$/;

export interface Recipes {
  /** The shell lines that may run. */
  readonly lines: readonly string[];
  /**
   * Those of them that the goals are not seen to need: the commands in `$(shell …)` of assignments,
   * and the recipes of computed targets and of patterns that only may fit.
   */
  readonly guessed: ReadonlySet<string>;
  /** Those of them in the recipes of tasks. The recipe of a file is a build by its nature. */
  readonly ofTasks: ReadonlySet<string>;
  /** No task is missing among the lines. */
  readonly isWhole: boolean;
  /**
   * The variables of the environment that the lines use, or that make's built-in rules for
   * compiling may use.
   */
  readonly usedVariables: ReadonlySet<string>;
  /** What the makefile and the operands add to the environment of these lines. */
  readonly exported: Variables;
  /** What the makefile says of the goals. One for which it has no rule is absent. */
  readonly goalKinds: ReadonlyMap<string, GoalKind>;
  /** The goals, and all tasks that they need. */
  readonly reachedTasks: readonly string[];
}

/** In a generated makefile, only the build folder shows which goals are files. */
type GoalKind = 'file' | 'task' | 'generated';

/** Flags of make, then `-C` or `-f`, then maybe its value, all in one word: `-sC`, `-Csub`. */
const JOINED_OPTIONS = /^-[BbdeikLmnpqRrSstw]*([Cf])(.*)$/;

export function splitMakeOption(arg: CommandArg): CommandArg[] {
  const [, letter, value = ''] = JOINED_OPTIONS.exec(arg.text) ?? [];
  if (letter === undefined) return [arg];
  return [`-${letter}`, value].filter((text) => text !== '').map((text) => ({ ...arg, text }));
}

export function recipesOf(makefile: Makefile, firstTarget = makefile.firstTarget): Recipes {
  const { goals, variables, rules, isGenerated } = makefile;

  const defaultGoal = variables.values.get('.DEFAULT_GOAL') ?? firstTarget;
  const targets = goals.length > 0 ? goals : [variables.expand(defaultGoal).text.trim()];
  const reach = reachOf(makefile, targets);
  const { lines, ofTasks, lacksRule, mayCompile, reachedTasks } = linesFor(
    targets,
    withoutUnusedPatterns(rules, reach),
    mayMake,
  );
  const shellCommands = makefile.shellCommands.flatMap(({ variable, command }) =>
    reach.mayExpand(variable) ? command : [],
  );
  const needed = new Set(linesFor(targets, rules, fitsPattern).lines);
  const distinctLines = [...new Set([...shellCommands, ...lines])].slice(0, LINES_MAX);
  const expanded = distinctLines.map((line) => variables.expand(line));
  const ofBuiltInRules = mayCompile ? [variables.expand('$(CC) $(CXX)')] : [];
  const shellLines = expanded.map((line) => withChangedPath(forShell(line.text), variables));
  const counted = isGenerated
    ? []
    : shellLines.filter((_, at) => ofTasks.has(distinctLines[at] ?? ''));
  const unneeded = shellLines.filter((_, at) => !needed.has(distinctLines[at] ?? ''));
  const removals = expanded.flatMap((line) => removalsInFunctionsOf(line.text));

  return {
    lines: [...shellLines, ...removals],
    ofTasks: new Set(counted),
    isWhole: isGenerated ? goals.every(isUsualGoal) : !lacksRule && counted.length === ofTasks.size,
    guessed: new Set([...unneeded, ...removals]),
    usedVariables: new Set([...ofBuiltInRules, ...expanded].flatMap((one) => one.ofEnvironment)),
    goalKinds: isGenerated
      ? new Map(goals.map((goal) => [goal, 'generated']))
      : kindsOf(goals, rules),
    exported: exportedOf(variables),
    reachedTasks,
  };
}

const isPatternOrComputed = (target: string): boolean => /[%$]/.test(target);

function withoutUnusedPatterns(rules: RulesByTarget, { mayUse }: Reach): RulesByTarget {
  const entries = [...rules].map(
    ([target, own]) => [target, isPatternOrComputed(target) ? own.filter(mayUse) : own] as const,
  );
  return new Map(entries.filter(([, own]) => own.length > 0));
}

const REMOVAL_AS_ARGUMENT = /,[\s@-]*((?:docker|podman) (?:\w+ )?(?:rmi?|stop|kill)) [^,;]*\$/g;

/**
 * Make's functions are not read, so `$(foreach c,$(shell docker ps -aq),docker rm $(c);)` would look
 * like a mere question, and empty the engine of another node. Its removal is added as a guess.
 */
function removalsInFunctionsOf(line: string): string[] {
  if (!line.includes('$(shell ')) return [];
  return [...line.matchAll(REMOVAL_AS_ARGUMENT)].map(([, removal]) => `${removal} $LISTED`);
}

/**
 * A view intercepts docker by a wrapper script on the PATH. A makefile that puts an absolute folder
 * first in PATH may bypass it. So its container commands get the prefix `PATH=;`, by which
 * `programWithoutView` sees the changed PATH.
 */
function withChangedPath(line: string, variables: MakeVariables): string {
  const putsAbsoluteFolderFirst = variables.values.get('PATH')?.startsWith('/') === true;
  const mayBypass =
    putsAbsoluteFolderFirst && CONTAINER_CLIENTS.some((client) => line.includes(client));
  return mayBypass ? `PATH=; ${line}` : line;
}

function exportedOf(variables: MakeVariables): Variables {
  const names = [...variables.exported]
    .filter((name) => variables.values.has(name))
    .slice(0, LINES_MAX);
  return Object.fromEntries(names.map((name) => [name, variables.expand(`$(${name})`).text]));
}

export const phonyTargetsOf = (rules: RulesByTarget): ReadonlySet<string> =>
  new Set(rules.get('.PHONY')?.flatMap(({ prerequisites }) => prerequisites));

const EXTENSION = /\.\w+$/;
const OUTPUT = /\s(?:-o|>) ?\$@(?![^\s;])/;
const TOUCH = /\btouch "?\$@/g;
const TOUCH_OR_REDIRECT = /(?:\btouch |> ?)"?\$@/g;

function kindsOf(goals: readonly string[], rules: RulesByTarget): Map<string, GoalKind> {
  const phony = phonyTargetsOf(rules);
  const kinds = new Map<string, GoalKind>();
  for (const goal of goals) {
    const fitting = [...rules].flatMap(([target, own]) =>
      target === goal || fitsPattern(target, goal) ? own : [],
    );
    if (!phony.has(goal) && fitting.some((rule) => makesFile(rule, goal))) kinds.set(goal, 'file');
    else if (phony.has(goal) || rules.has(goal)) kinds.set(goal, 'task');
  }
  return kinds;
}

/** `%` alone does not count: such a rule mostly hands any goal to another tool. */
export function fitsPattern(pattern: string, goal: string): boolean {
  const [start = '', end] = pattern.split('%');
  return end !== undefined && pattern !== '%' && goal.startsWith(start) && goal.endsWith(end);
}

/**
 * Whether a rule links a program, or makes a file whose name is a path or has an extension. A plain
 * name may be a mere argument, as in `migrate: ; ./manage.py $@`. A stamp only notes that a task
 * has run, as after `touch $@`.
 */
function makesFile({ prerequisites, lines }: Rule, goal: string): boolean {
  if (lines.length === 0) return prerequisites.some((one) => SOURCE.test(one));
  const recipe = lines
    .map(({ text }) => text)
    .join('\n')
    .replaceAll(goal, () => '$@');
  const work = recipe.replaceAll(EXTENSION.test(goal) ? TOUCH : TOUCH_OR_REDIRECT, '');
  if (OUTPUT.test(work)) return true;
  if (!EXTENSION.test(goal) && !goal.includes('/')) return false;

  const stem = goal.replace(EXTENSION, '.');
  const hasSource = prerequisites.some((one) => one.startsWith(stem) || one.includes('%.'));
  return work.includes('$@') || (hasSource && work === recipe);
}

/** The part of a pattern or a computed name before anything is filled in. */
const startOf = (target: string): string => target.replace(/[%$].*/, '');

/**
 * Whether a rule whose target is a pattern or a computed name may build `target`. A computed
 * `target` may be any file of the project, but one outside only if it names that folder:
 * `all: $(OBJECTS)` does not need `/usr/local/bin/%`.
 */
function mayMake(pattern: string, target: string): boolean {
  if (OUTSIDE_PATH.test(pattern))
    return target.split(/[,=]/).some((piece) => piece.startsWith(startOf(pattern)));
  return target.startsWith(startOf(pattern)) || target.startsWith('$');
}

/** A glob for the files of a pattern rule, or null unless they may lie outside the project. */
const outsideGlobOf = (pattern: string): string | null =>
  OUTSIDE_PATH.test(pattern) ? `${startOf(pattern)}*` : null;

interface Lines extends Pick<Recipes, 'lines' | 'ofTasks' | 'reachedTasks'> {
  /** A target with a plain name has no rule, as if that were in a file that is not read. */
  readonly lacksRule: boolean;
  /** Make may compile by a built-in rule. */
  readonly mayCompile: boolean;
}

function linesFor(
  goals: readonly string[],
  rules: RulesByTarget,
  fits: (pattern: string, target: string) => boolean,
): Lines {
  const patterns = [...rules.keys()].filter(isPatternOrComputed).slice(0, LINES_MAX);
  const phony = phonyTargetsOf(rules);

  // The loop also reaches the targets that it adds.
  const wanted = new Set(goals);
  // A rule with many targets is followed only once.
  const followed = new Set<Rule>();
  const lines: string[] = [];
  const ofTasks = new Set<string>();
  let mayCompile = false;
  for (const target of wanted) {
    for (const pattern of patterns) if (fits(pattern, target)) wanted.add(pattern);

    const own = rules.get(target) ?? [];
    const unfollowed = new Set(own.filter((rule) => !followed.has(rule)));
    mayCompile ||= !phony.has(target) && isLeftToBuiltInRule(target, own, [...unfollowed]);

    const file = patterns.includes(target) ? outsideGlobOf(target) : target;
    for (const rule of unfollowed) {
      followed.add(rule);
      for (const prerequisite of rule.prerequisites) wanted.add(prerequisite);
      const isTask = phony.has(target) || !makesFile(rule, target);
      for (const line of rule.lines.map(({ text }) => withTargetFile(text, file))) {
        lines.push(line);
        if (isTask) ofTasks.add(line);
      }
    }
  }
  const lacksRule = [...wanted].some((target) => /^[\w-]+$/.test(target) && !rules.has(target));
  return { lines, ofTasks, lacksRule, mayCompile, reachedTasks: [...wanted] };
}

/** Whether no recipe makes a target that looks like something which a compiler makes. */
function isLeftToBuiltInRule(
  target: string,
  rules: readonly Rule[],
  unfollowed: readonly Rule[],
): boolean {
  if (rules.length === 0) return BY_BUILT_IN_RULE.test(target);
  if (rules.some(({ lines }) => lines.length > 0)) return false;
  return unfollowed.some(({ prerequisites }) => prerequisites.some((one) => SOURCE.test(one)));
}

/** Fills in make's `$@`, if the file is known. */
const withTargetFile = (line: string, file: string | null): string =>
  file === null ? line : line.replaceAll(/(?<!\$)\$@/g, () => file);

/**
 * How make begins to compute a text, which runs no program: `$(SOURCES:.c=.o)`. Functions that act,
 * such as `eval` and `file`, are missing, and so count as unknown programs.
 */
const COMPUTES =
  /(?<!\$)\$\((?:\w+:|(?:wildcard|(?:pat)?subst|add(?:pre|suf)fix|(?:not)?dir|basename|suffix|filter(?:-out)?|findstring|sort|join|word(?:s|list)?|foreach|or|and|origin|flavor|info|warning|error) )/g;
/** These hand on the paths that they get, as `echo` does. */
const HANDS_ON = /(?<!\$)\$\((?:firstword|lastword|strip|abspath) /g;
const IF = /(?<!\$)\$\(if /g;
const HOLDS_COMMANDS = /[;&|\n]|\$[({](?:shell|eval|file|guile)\s/;
const MESSAGE = /^\$\((?:info|warning|error) /;

/** Commands within `$(if …)` may not run, so the shell must not take them for sure ones. */
const withoutPlainIfs = (line: string): string =>
  line.replaceAll(IF, (start, at: number) =>
    HOLDS_COMMANDS.test(referenceAt(line, at)) ? start : '$(: ',
  );

/** A message expands to nothing. */
const withoutMessages = (line: string): string =>
  piecesOf(line)
    .filter((piece) => !MESSAGE.test(piece) || HOLDS_COMMANDS.test(piece))
    .join('');

export const forShell = (line: string): string =>
  withoutPlainIfs(withoutMessages(line))
    .replace(/^[\s@+-]+/, '')
    .replaceAll(COMPUTES, () => '$(: ')
    .replaceAll(HANDS_ON, () => '$(echo ')
    .replaceAll('$(shell ', () => '$( ')
    .replaceAll(/(?<!\$)\$\((CC|CXX)\)/g, '$${$1}')
    .replaceAll(/\$\$|\$(\([\w.-]+\)|\([@<^*?][DF]\)|[@<^*?+|])/g, asInShell);

/**
 * Turns `$$` into `$`, and an unexpanded `$(X)` into `${UNKNOWN}`, so that it is not parsed as a
 * substitution.
 */
const asInShell = (_: string, name: string | undefined): string =>
  name === undefined ? '$' : '${UNKNOWN}';
