// Finds the shell lines that a makefile may run. Every conditional branch counts, and make's
// functions are unknown.
import type { Variables } from '../../util/index.ts';
import type { CommandArg } from '../../settings/rules/command-pattern.ts';
import { CONTAINER_CLIENTS } from './environment/server-tools.ts';

const EXPANSIONS_MAX = 4;
const LINES_MAX = 256;
const LINE_CHARS_MAX = 4096;
/**
 * How many characters variables may expand to: per shell line, and in all rule heads. Further ones
 * stay unknown.
 */
const ADDED_CHARS_MAX = { line: 1024, rules: 256 * 1024 };
const VARIABLE = /\$[({]([\w.-]+)[)}]/g;
const ASSIGNMENT = /^(?:(?:export|override)\s+)*([\w.-]+)\s*([:?+]*)=\s*(.*)$/;
const RULE = /^([^:=#\s][^:=#]*)::?(?!=)([^;#]*)(?:;(.*))?/;
/** A variable such as `$(shell which gcc)` is taken to hold the first program that it looks for. */
const SEARCH = /^\$\(shell (?:command -v|which) ([\w.-]+)/;
const DEFINE = /^define[ \t]+([\w.-]+)[ \t:=]*\r?\n([^]{0,4096}?)^endef/gm;
const CALL = /\$\(call ([\w.-]+)(?:,(?:[^()]|\([^()]*\))*)?\)/g;

const EXPORT = /^export[ \t]+(\w+(?: \w+)*)/;
const BUILT_IN = { MAKE: 'make', CURDIR: '.', SHELL: '/bin/sh' };
const IF_UNSET: ReadonlyMap<string, string> = new Map(Object.entries({ DESTDIR: '', RM: 'rm -f' }));
const OF_ENVIRONMENT = 'environment.';
/**
 * Targets that make may build by a built-in rule: objects, programs without an extension, and
 * computed names.
 */
const BY_OWN_RULE = /\.o$|\$|^[^.]+$/;
const OUTSIDE_PATH = /^[~/]/;
const SOURCE = /\.(?:[co]|cc|cpp|cxx)$/;

interface Rule {
  readonly needs: string[];
  readonly lines: string[];
}

export interface Recipes {
  /** The shell lines that may run. */
  readonly lines: readonly string[];
  /**
   * The variables of the environment that the lines use, or that make's built-in rules for
   * compiling may use.
   */
  readonly taken: ReadonlySet<string>;
  /** What the makefile and the operands add to the environment of these lines. */
  readonly exported: Variables;
  /** What the makefile says of the goals. One for which it has no rule is absent. */
  readonly goalKinds: ReadonlyMap<string, GoalKind>;
}

/** `unsure`: the goal has a rule, and only what its recipe writes can tell whether it is a file. */
export type GoalKind = 'file' | 'phony' | 'unsure';

/** Expands the variables of a makefile, with those of the environment as a fallback. */
class MakeVariables {
  readonly values = new Map(Object.entries(BUILT_IN));
  readonly exported = new Set<string>();
  readonly #env: Variables;

  constructor(env: Variables) {
    this.#env = env;
  }

  assign(name: string, kind: string, value: string): void {
    const isSet = this.values.has(name) || Object.hasOwn(this.#env, name);
    // In `CC := ccache $(CC)`, `$(CC)` means the earlier value. OF_ENVIRONMENT keeps it from
    // expanding to itself.
    const before = this.values.get(name) ?? `$(${OF_ENVIRONMENT}${name})`;
    const text = value.replace(/\s+#.*|\s+$/, '').replace(`$(${name})`, () => before);
    if (kind === '' || kind.startsWith(':') || !isSet)
      this.values.set(name, SEARCH.exec(value)?.[1] ?? text);
    if (Object.hasOwn(this.#env, name)) this.exported.add(name);
  }

  /** @param taken collects the names that are looked up in the environment */
  expand(line: string, budget = { chars: ADDED_CHARS_MAX.line }, taken?: Set<string>): string {
    const fill = (all: string, written: string): string => {
      const name = written.replace(OF_ENVIRONMENT, '');
      const isOwn = this.values.has(written);
      if (!isOwn) taken?.add(name);
      const inherited = Object.hasOwn(this.#env, name) ? this.#env[name] : IF_UNSET.get(name);
      const value = isOwn ? this.values.get(name) : inherited;
      if (value === undefined || value.length > budget.chars) return all;
      budget.chars -= value.length;
      return value;
    };
    let now = line.replace(CALL, '$$($1)');
    for (let i = 0; i < EXPANSIONS_MAX && now.includes('$'); i++) now = now.replace(VARIABLE, fill);
    return now;
  }
}

/** Flags of make, then `-C` or `-f`, then maybe its value, all in one word: `-sC`, `-Csub`. */
const JOINED_OPTIONS = /^-[BbdeikLmnpqRrSstw]*([Cf])(.*)$/;

export function splitMakeOption(arg: CommandArg): CommandArg[] {
  const [, letter, value = ''] = JOINED_OPTIONS.exec(arg.text) ?? [];
  if (letter === undefined) return [arg];
  return [`-${letter}`, value].filter((text) => text !== '').map((text) => ({ ...arg, text }));
}

/** What `make` may run with these operands: its goals, and assignments such as `ENGINE=podman`. */
export function recipesOf(text: string, operands: readonly string[], env: Variables = {}): Recipes {
  const variables = new MakeVariables(env);
  for (const [, name = '', body = ''] of text.matchAll(DEFINE))
    variables.values.set(name, body.replaceAll(/\\\r?\n|\r|^[ \t@+-]+/gm, ' '));
  const assignments = operands
    .filter((operand) => operand.includes('='))
    .map((operand) => `export ${operand}`);
  const ofRules = { chars: ADDED_CHARS_MAX.rules };
  const words = (list = ''): string[] => variables.expand(list, ofRules).match(/\S+/g) ?? [];
  const byTarget = new Map<string, Rule[]>();
  const lines = new Set<string>();
  let rule: Rule | undefined;
  for (const whole of [...text.replaceAll('\\\n', ' ').split('\n'), ...assignments]) {
    const line = whole.slice(0, LINE_CHARS_MAX);
    const [, name, kind = '', value = ''] = ASSIGNMENT.exec(line.trimStart()) ?? [];
    for (const one of EXPORT.exec(line)?.[1]?.split(' ') ?? []) variables.exported.add(one);
    if (line.startsWith('\t')) rule?.lines.push(line);
    else if (name === undefined) {
      const [, targets, needs, first] = RULE.exec(line) ?? [];
      if (targets === undefined) continue;
      rule = { needs: words(needs), lines: first ? [first] : [] };
      for (const target of words(targets))
        (byTarget.get(target) ?? byTarget.set(target, []).get(target))?.push(rule);
    } else {
      variables.assign(name, kind, value);
      for (const [, command = ''] of value.matchAll(/\$\(shell ([^()]*)/g)) lines.add(command);
    }
  }
  const first =
    variables.values.get('.DEFAULT_GOAL') ??
    [...byTarget.keys()].find((one) => !/^\.|%/.test(one)) ??
    '';
  const goals = operands.filter((operand) => !operand.includes('='));
  // This comes first, because `linesFor` empties the rules.
  const goalKinds = kindsOf(goals, byTarget);
  const found = linesFor(goals.length > 0 ? goals : [variables.expand(first).trim()], byTarget);
  const taken = new Set<string>();
  if (found.mayCompile) variables.expand('$(CC) $(CXX)', undefined, taken);
  // A view intercepts docker by a wrapper script on the PATH. A makefile that puts an absolute
  // folder first in PATH may bypass it. So its container commands get the prefix `PATH=;`, by which
  // `viewNeedsOf` sees the changed PATH.
  const isPathSet = variables.values.get('PATH')?.startsWith('/') === true;
  const exported = [...variables.exported]
    .filter((name) => variables.values.has(name))
    .slice(0, LINES_MAX);
  return {
    lines: [...new Set([...lines, ...found.lines])]
      .slice(0, LINES_MAX)
      .map((line) => forShell(variables.expand(line, undefined, taken)))
      .map((line) =>
        isPathSet && CONTAINER_CLIENTS.some((one) => line.includes(one)) ? `PATH=; ${line}` : line,
      ),
    taken,
    goalKinds,
    exported: Object.fromEntries(exported.map((name) => [name, variables.expand(`$(${name})`)])),
  };
}

const EXTENSION = /\.\w+$/;

function kindsOf(goals: readonly string[], byTarget: Map<string, Rule[]>): Map<string, GoalKind> {
  const phony = new Set(byTarget.get('.PHONY')?.flatMap(({ needs }) => needs));
  const kinds = new Map<string, GoalKind>();
  for (const goal of goals) {
    const rules = [...byTarget].flatMap(([target, own]) =>
      target === goal || fitsPattern(target, goal) ? own : [],
    );
    if (phony.has(goal)) kinds.set(goal, 'phony');
    else if (rules.some((rule) => makesFile(rule, goal))) kinds.set(goal, 'file');
    else if (byTarget.has(goal)) kinds.set(goal, 'unsure');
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
function makesFile({ needs, lines }: Rule, goal: string): boolean {
  if (lines.length === 0) return needs.some((one) => SOURCE.test(one));
  if (!EXTENSION.test(goal) && !goal.includes('/')) return false;

  const source = goal.replace(EXTENSION, '.');
  const hasSource = needs.some((one) => one.startsWith(source) || one.includes('%.'));
  return hasSource || lines.some((line) => line.includes('$@') || line.includes(goal));
}

/** The part of a pattern or a computed name before anything is filled in. */
const startOf = (target: string): string => target.replace(/[%$].*/, '');

/**
 * Whether a rule whose target is a pattern or a computed name may build `target`. A computed
 * `target` may be any file of the project, but one outside only if it names that folder:
 * `all: $(OBJECTS)` does not need `/usr/local/bin/%`.
 */
function mayMake(rule: string, target: string): boolean {
  if (OUTSIDE_PATH.test(rule))
    return target.split(/[,=]/).some((part) => part.startsWith(startOf(rule)));
  return target.startsWith(startOf(rule)) || target.startsWith('$');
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
  byTarget: Map<string, Rule[]>,
): { lines: string[]; mayCompile: boolean } {
  const patterns = new Set(
    [...byTarget.keys()].filter((one) => /[%$]/.test(one)).slice(0, LINES_MAX),
  );
  const phony = new Set(byTarget.get('.PHONY')?.flatMap(({ needs }) => needs));
  const made = new Set(
    [...byTarget].flatMap(([target, rules]) =>
      rules.some(({ lines }) => lines.length > 0) ? target : [],
    ),
  );
  const wanted = new Set(goals);
  const lines: string[] = [];
  let mayCompile = false;
  for (const target of wanted) {
    for (const one of patterns) if (mayMake(one, target)) wanted.add(one);
    const rules = byTarget.get(target) ?? [];
    const isCompiled =
      rules.length === 0
        ? BY_OWN_RULE.test(target)
        : rules.some(({ needs }) => needs.some((one) => SOURCE.test(one)));
    mayCompile ||= isCompiled && !made.has(target) && !phony.has(target);
    const file = patterns.has(target) ? outsideGlobOf(target) : target;
    const named = (line: string): string =>
      file === null ? line : line.replaceAll(/(?<!\$)\$@/g, () => file);
    for (const found of rules) {
      // `splice` empties the rule, so that a rule with many targets is processed only once.
      for (const need of found.needs.splice(0)) wanted.add(need);
      for (const line of found.lines.splice(0)) lines.push(named(line));
    }
  }
  return { lines, mayCompile };
}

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
