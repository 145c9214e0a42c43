// Finds the shell lines that a call of make may run, and what kind of goals it is given.
import type { CommandArg } from '../../../settings/rules/command-pattern.ts';
import type { Variables } from '../../../util/index.ts';
import { CONTAINER_CLIENTS } from '../environment/server-tools.ts';
import {
  type Makefile,
  type MakeVariables,
  readMakefile,
  type Rule,
  type RulesByTarget,
} from './makefile.ts';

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
  /**
   * The variables of the environment that the lines use, or that make's built-in rules for
   * compiling may use.
   */
  readonly usedVariables: ReadonlySet<string>;
  /** What the makefile and the operands add to the environment of these lines. */
  readonly exported: Variables;
  /** What the makefile says of the goals. One for which it has no rule is absent. */
  readonly goalKinds: ReadonlyMap<string, GoalKind>;
}

type GoalKind =
  | 'file'
  | 'phony'
  /** The goal has a rule, and only what its recipe writes can tell whether it is a file. */
  | 'unsure';

/** Flags of make, then `-C` or `-f`, then maybe its value, all in one word: `-sC`, `-Csub`. */
const JOINED_OPTIONS = /^-[BbdeikLmnpqRrSstw]*([Cf])(.*)$/;

export function splitMakeOption(arg: CommandArg): CommandArg[] {
  const [, letter, value = ''] = JOINED_OPTIONS.exec(arg.text) ?? [];
  if (letter === undefined) return [arg];
  return [`-${letter}`, value].filter((text) => text !== '').map((text) => ({ ...arg, text }));
}

/** What `make` may run with these operands: its goals, and assignments such as `ENGINE=podman`. */
export function recipesOf(text: string, operands: readonly string[], env: Variables = {}): Recipes {
  const assignments = operands.filter((operand) => operand.includes('='));
  const goals = operands.filter((operand) => !operand.includes('='));
  const makefile = readMakefile(text, assignments, env);
  const { variables, rules, shellCommands } = makefile;

  const targets = goals.length > 0 ? goals : [defaultGoalOf(makefile)];
  const { lines, mayCompile } = linesFor(targets, rules, mayMake);
  const needed = new Set(linesFor(targets, rules, fitsPattern).lines);
  const distinctLines = [...new Set([...shellCommands, ...lines])].slice(0, LINES_MAX);
  const expanded = distinctLines.map((line) => variables.expand(line));
  const ofBuiltInRules = mayCompile ? [variables.expand('$(CC) $(CXX)')] : [];
  const shellLines = expanded.map((line) => withChangedPath(forShell(line.text), variables));

  return {
    lines: shellLines,
    guessed: new Set(shellLines.filter((_, at) => !needed.has(distinctLines[at] ?? ''))),
    usedVariables: new Set([...ofBuiltInRules, ...expanded].flatMap((one) => one.ofEnvironment)),
    goalKinds: kindsOf(goals, rules),
    exported: exportedOf(variables),
  };
}

/** Unless the makefile names one, this is the first target that is neither special nor a pattern. */
function defaultGoalOf({ variables, rules }: Makefile): string {
  const firstTarget = [...rules.keys()].find((target) => !/^\.|%/.test(target));
  const goal = variables.values.get('.DEFAULT_GOAL') ?? firstTarget ?? '';
  return variables.expand(goal).text.trim();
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

const phonyTargetsOf = (rules: RulesByTarget): ReadonlySet<string> =>
  new Set(rules.get('.PHONY')?.flatMap(({ prerequisites }) => prerequisites));

const EXTENSION = /\.\w+$/;

function kindsOf(goals: readonly string[], rules: RulesByTarget): Map<string, GoalKind> {
  const phony = phonyTargetsOf(rules);
  const kinds = new Map<string, GoalKind>();
  for (const goal of goals) {
    const fitting = [...rules].flatMap(([target, own]) =>
      target === goal || fitsPattern(target, goal) ? own : [],
    );
    if (phony.has(goal)) kinds.set(goal, 'phony');
    else if (fitting.some((rule) => makesFile(rule, goal))) kinds.set(goal, 'file');
    else if (rules.has(goal)) kinds.set(goal, 'unsure');
  }
  return kinds;
}

/** `%` alone does not count: such a rule mostly hands any goal to another tool. */
function fitsPattern(pattern: string, goal: string): boolean {
  const [start = '', end] = pattern.split('%');
  return end !== undefined && pattern !== '%' && goal.startsWith(start) && goal.endsWith(end);
}

/**
 * Whether a rule links a program, or makes a file whose name is a path or has an extension. A plain
 * name may be a mere argument, as in `migrate: ; ./manage.py $@`.
 */
function makesFile({ prerequisites, lines }: Rule, goal: string): boolean {
  if (lines.length === 0) return prerequisites.some((one) => SOURCE.test(one));
  if (!EXTENSION.test(goal) && !goal.includes('/')) return false;

  const stem = goal.replace(EXTENSION, '.');
  const hasSource = prerequisites.some((one) => one.startsWith(stem) || one.includes('%.'));
  return hasSource || lines.some((line) => line.includes('$@') || line.includes(goal));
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

/**
 * The recipes of these goals and their prerequisites, and whether make may compile by a built-in
 * rule.
 */
function linesFor(
  goals: readonly string[],
  rules: RulesByTarget,
  fits: (pattern: string, target: string) => boolean,
): { readonly lines: readonly string[]; readonly mayCompile: boolean } {
  const patterns = [...rules.keys()].filter((target) => /[%$]/.test(target)).slice(0, LINES_MAX);
  const phony = phonyTargetsOf(rules);

  // The loop also reaches the targets that it adds.
  const wanted = new Set(goals);
  // A rule with many targets is followed only once.
  const followed = new Set<Rule>();
  const lines: string[] = [];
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
      for (const line of rule.lines) lines.push(withTargetFile(line, file));
    }
  }
  return { lines, mayCompile };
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

/** Turns a line of a recipe into the line that make hands to the shell. */
const forShell = (line: string): string =>
  line
    .replace(/^[\s@+-]+/, '')
    .replaceAll('$(shell ', () => '$( ')
    .replaceAll(/\$\$|\$(\([\w.-]+\)|\([@<^*?][DF]\)|[@<^*?+|])/g, asInShell);

/**
 * Turns `$$` into `$`, and an unexpanded `$(X)` into `${UNKNOWN}`, so that it is not parsed as a
 * substitution.
 */
const asInShell = (_: string, name: string | undefined): string =>
  name === undefined ? '$' : '${UNKNOWN}';
