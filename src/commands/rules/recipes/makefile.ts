// Reads the variables and rules of a makefile. Every conditional branch counts, and make's functions
// are unknown.
import { append, type Variables } from '../../../util/index.ts';

const EXPANSIONS_MAX = 4;
export const LINE_CHARS_MAX = 4096;
/**
 * How many characters variables may expand to: per shell line, and in all rule heads. Further ones
 * stay unknown.
 */
const ADDED_CHARS_MAX = { line: 1024, rules: 256 * 1024 };
export const VARIABLE = /\$[({]([\w.-]+)[)}]/g;
export const ASSIGNMENT = /^(?:(?:export|override)\s+)*([\w.-]+)\s*([:?+]*)=\s*(.*)$/;
export const RULE = /^([^:=#\s][^:=#]*)::?(?!=)([^;#]*)(?:;(.*))?/;
/** A variable such as `$(shell which gcc)` is taken to hold the first program that it looks for. */
const PROGRAM_SEARCH = /^\$\(shell (?:command -v|which) ([\w.-]+)/;
/** One that chooses between the two spellings of compose is taken to hold the newer one. */
const COMPOSE_CHOICE = /^\$\(shell .*\becho ["']?(docker compose)\b/;
const CONTINUATION = /\\\r?\n/g;
const DEFINE = /^define[ \t]+([\w.-]+)[ \t:=]*\r?\n([^]{0,4096}?)^endef/gm;
const CALL = /\$\(call ([\w.-]+)(?:,(?:[^()]|\([^()]*\))*)?\)/g;

const SHELL_FUNCTION = /\$\(shell ([^()]*)/g;
const EXPORT = /^export[ \t]+(\w+(?: \w+)*)/;
const BUILT_IN = { MAKE: 'make', CURDIR: '.', SHELL: '/bin/sh' };
const IF_UNSET: ReadonlyMap<string, string> = new Map(
  Object.entries({ DESTDIR: '', RM: 'rm -f', AR: 'ar' }),
);
/** Before a variable's name, this asks for its value in the environment. */
const OF_ENVIRONMENT = 'environment.';

export interface Rule {
  readonly prerequisites: readonly string[];
  readonly lines: string[];
}

export type RulesByTarget = ReadonlyMap<string, readonly Rule[]>;

export interface Makefile {
  readonly variables: MakeVariables;
  readonly rules: RulesByTarget;
  /** The commands in `$(shell …)` of assignments, which may run whatever the goal is. */
  readonly shellCommands: readonly string[];
}

interface Expansion {
  readonly text: string;
  /** The variables that the makefile does not set, and that were looked up in the environment. */
  readonly ofEnvironment: readonly string[];
}

/** The lines of a makefile, of which those that end in a backslash are joined with the next. */
export const joinedLinesOf = (text: string): string[] =>
  text.replace(CONTINUATION, ' ').split(/\r?\n/);

/** What a variable is taken to hold after `=`. */
export const assignedText = (value: string): string =>
  (COMPOSE_CHOICE.exec(value) ?? PROGRAM_SEARCH.exec(value))?.[1] ??
  value.replace(/\s+#.*|\s+$/, '');

/** The body of `define` is mostly a canned recipe, so it loses the prefixes of its lines. */
export const definedText = (body: string): string =>
  body.replaceAll(/\\\r?\n|\r|^[ \t@+-]+/gm, ' ');

/** `$(call name,…)` counts as the variable `name`. */
export const withoutCalls = (text: string): string => text.replace(CALL, '$$($1)');

/** Expands the variables of a makefile, with those of the environment as a fallback. */
export class MakeVariables {
  readonly values = new Map(Object.entries(BUILT_IN));
  readonly exported = new Set<string>();
  readonly #env: Variables;

  constructor(env: Variables) {
    this.#env = env;
  }

  /** @param operator what stands before the `=`, such as `?` */
  assign(name: string, operator: string, value: string): void {
    const isInherited = Object.hasOwn(this.#env, name);
    if (isInherited) this.exported.add(name);

    const replacesValue = operator === '' || operator.startsWith(':');
    if (!replacesValue && (isInherited || this.values.has(name))) return;

    // In `CC := ccache $(CC)`, `$(CC)` means the earlier value, and must not expand to itself.
    const earlier = this.values.get(name) ?? `$(${OF_ENVIRONMENT}${name})`;
    this.values.set(
      name,
      assignedText(value).replace(`$(${name})`, () => earlier),
    );
  }

  /** @param budget is reduced by the characters that are filled in, so several calls may share one */
  expand(line: string, budget = { chars: ADDED_CHARS_MAX.line }): Expansion {
    const ofEnvironment: string[] = [];
    const fill = (reference: string, maybePrefixed: string): string => {
      const name = maybePrefixed.replace(OF_ENVIRONMENT, '');
      if (!this.values.has(maybePrefixed)) ofEnvironment.push(name);

      const value = this.values.get(maybePrefixed) ?? this.#inherited(name);
      if (value === undefined || value.length > budget.chars) return reference;
      budget.chars -= value.length;
      return value;
    };

    let text = withoutCalls(line);
    for (let pass = 0; pass < EXPANSIONS_MAX && text.includes('$'); pass++)
      text = text.replace(VARIABLE, fill);
    return { text, ofEnvironment };
  }

  #inherited(name: string): string | undefined {
    return Object.hasOwn(this.#env, name) ? this.#env[name] : IF_UNSET.get(name);
  }
}

/** @param assignments the operands of make that set variables, such as `ENGINE=podman` */
export function readMakefile(
  text: string,
  assignments: readonly string[],
  env: Variables,
): Makefile {
  const variables = new MakeVariables(env);
  const rules = new Map<string, Rule[]>();
  const shellCommands: string[] = [];
  const budgetOfRules = { chars: ADDED_CHARS_MAX.rules };
  const wordsOf = (list: string): string[] =>
    variables.expand(list, budgetOfRules).text.match(/\S+/g) ?? [];

  for (const [, name = '', body = ''] of text.matchAll(DEFINE))
    variables.values.set(name, definedText(body));

  // The operands come last, since they win over what the makefile sets.
  const lines = [...joinedLinesOf(text), ...assignments.map((one) => `export ${one}`)];
  let latestRule: Rule | undefined;
  for (const line of lines.map((one) => one.slice(0, LINE_CHARS_MAX))) {
    if (line.startsWith('\t')) {
      latestRule?.lines.push(line);
      continue;
    }
    for (const name of EXPORT.exec(line)?.[1]?.split(' ') ?? []) variables.exported.add(name);

    const [, name, operator = '', value = ''] = ASSIGNMENT.exec(line.trimStart()) ?? [];
    if (name !== undefined) {
      variables.assign(name, operator, value);
      for (const [, command = ''] of value.matchAll(SHELL_FUNCTION)) shellCommands.push(command);
      continue;
    }

    const [, targets, prerequisites = '', firstLine] = RULE.exec(line) ?? [];
    if (targets === undefined) continue;
    latestRule = { prerequisites: wordsOf(prerequisites), lines: firstLine ? [firstLine] : [] };
    for (const target of wordsOf(targets)) append(rules, target, latestRule);
  }
  return { variables, rules, shellCommands };
}
