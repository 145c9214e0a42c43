// Arranges the rules that make's goals need as a flow. A conditional is a choice, and so are the
// values that conditionals may give a variable.
import { choiceOf, type Flow, inOwnShell, mustReach, sequenceOf, UNKNOWN_FLOW } from '../flow.ts';
import { setsVariable } from './make-reach.ts';
import {
  assignedText,
  LINE_CHARS_MAX,
  type Makefile,
  namesInList,
  type Place,
  replacesValue,
  type Rule,
  VARIABLE,
  withoutCalls,
} from './makefile.ts';
import { fitsPattern, forShell, phonyTargetsOf } from './recipes.ts';

const TARGETS_MAX = 256;
/** Beyond these, the further variables of a text stay unknown. Its program comes first. */
const VERSIONS_MAX = 16;
const VARIABLES_FILLED_MAX = 32;
const IGNORES_FAILURE = /^[\s@+]*-/;
const ECHO = /\becho\b ?["']?([\w./-]*)/g;

interface Placed<T> {
  readonly item: T;
  readonly place: Place;
}

/**
 * @param exists tells whether a target's file is there. If given, the flow lacks the recipes that may be
 *   up to date, and the lines whose failure make ignores
 */
export function flowOfMakefile(
  makefile: Makefile,
  flowOfLine: (line: string) => Flow,
  exists?: (target: string) => boolean,
): Flow {
  const { goals, rules, errors, firstTarget, variables } = makefile;
  const values = possibleValuesOf(makefile);
  const versionsOf = (text: string): string[] =>
    versionsWith(values, text).map((version) => variables.expand(version).text);

  const partsByTarget = new Map<string, Flow[]>();
  const flowOfTarget = (target: string): Flow => ({
    kind: 'shell',
    parts: partsByTarget.getOrInsert(target, []),
  });
  const flowOfTargets = (list: string): Flow => sequenceOf(namesInList(list).map(flowOfTarget));

  const flowOfVersion = (text: string): Flow => {
    const isIgnored = rules.has('.IGNORE') || IGNORES_FAILURE.test(text);
    return exists !== undefined && isIgnored ? UNKNOWN_FLOW : flowOfLine(forShell(text));
  };
  const flowOfCommand = (text: string): Flow =>
    isError(text) ? { kind: 'fails' } : choiceOf(versionsOf(text).map(flowOfVersion));
  const phony = phonyTargetsOf(rules);
  const flowOfRule = (rule: Rule, target: string): Flow => {
    const mayBeUpToDate = exists?.(target) === true && !phony.has(target);
    const lines = mayBeUpToDate ? [] : commandsOf(rule, rules.has('.ONESHELL'));
    const recipe = inBranches(
      lines.map(({ item, place }) => ({ item: flowOfCommand(item), place })),
    );
    const needed = choiceOf(versionsOf(rule.written.prerequisites).map(flowOfTargets));
    return sequenceOf([needed, inOwnShell(recipe)]);
  };

  /** A target whose name depends on a conditional has no sure rule. */
  const rulesOf = (target: string): Placed<Rule>[] =>
    (rules.get(target) ?? []).flatMap((item) => {
      const isSure = versionsOf(item.written.targets).every((one) =>
        namesInList(one).includes(target),
      );
      return isSure && item.place !== null ? { item, place: item.place } : [];
    });
  const hasRecipe = ({ item }: Placed<Rule>): boolean =>
    commandsOf(item, false).some((line) => !isError(line.item));

  const defaults = values.has('.DEFAULT_GOAL') ? versionsOf('$(.DEFAULT_GOAL)') : [''];
  const lists = goals.length > 0 ? [goals.join(' ')] : defaults.map((goal) => goal || firstTarget);
  const whole = choiceOf(lists.map(flowOfTargets));

  const patterns = [...rules.keys()].filter((target) => target.includes('%'));
  const failures = errors.map((place): Placed<Flow> => ({ item: { kind: 'fails' }, place }));
  let targetsLeft = makefile.isTooDeep ? 0 : TARGETS_MAX;
  // The loop also reaches the targets that it adds.
  for (const [target, parts] of partsByTarget) {
    if (targetsLeft === 0) break;
    const own = rulesOf(target);
    // The recipes are read without a target's own variables, so they may run something else.
    if (exists !== undefined && own.some(({ item }) => setsVariable(item))) return UNKNOWN_FLOW;
    const fitting = own.some(hasRecipe) ? [] : patterns.filter((one) => fitsPattern(one, target));
    const all = [...own, ...fitting.flatMap(rulesOf)];
    if (all.length > 0) targetsLeft -= 1;

    // Of several recipes for a target only one runs.
    const recipe = choiceOf(all.filter(hasRecipe).map(({ item }) => flowOfRule(item, target)));
    const placed = all.map((one) => ({
      ...one,
      item: hasRecipe(one) ? recipe : flowOfRule(one.item, target),
    }));
    if (all.length > 0) parts.push(inBranches([...placed, ...failures]));
  }
  return whole;
}

/** Puts each flow into the branches of its place. */
function inBranches(flows: readonly Placed<Flow>[], depth = 0): Flow {
  const byConditional = Map.groupBy(flows, ({ place }) => place[depth]?.conditional);
  const parts = [...byConditional].flatMap(([conditional, own]) => {
    if (conditional === undefined) return own.map(({ item }) => item);
    const byIndex = Map.groupBy(own, ({ place }) => place[depth]?.index);
    if (byIndex.size < conditional.branchCount) return UNKNOWN_FLOW;
    return choiceOf([...byIndex.values()].map((branch) => inBranches(branch, depth + 1)));
  });
  return sequenceOf(parts);
}

const isError = (line: string): boolean => /^[@\s]*\$\(error /.test(line);

/** In a script, the lines that no directive parts are joined, since a shell's `if` may span them. */
function commandsOf(rule: Rule, isOneShell: boolean): Placed<string>[] {
  const isScript = isOneShell || rule.lines[0]?.text.trim().startsWith('#!') === true;
  const commands: { item: string; readonly place: Place }[] = [];
  for (const { text, place } of rule.lines) {
    if (place === null || text.trim() === '') continue;
    const last = commands.at(-1);
    if (isScript && last !== undefined && last.place.at(-1) === place.at(-1) && !isError(text))
      last.item += `\n${text.replace(/^\s*[@+-]*/, '')}`;
    else commands.push({ item: text.trim(), place });
  }
  return commands;
}

/** For each variable, what may set it. One that wins over others comes before them. */
type PossibleValues = ReadonlyMap<string, readonly Placed<string>[]>;

function possibleValuesOf({ assignments, env }: Makefile): PossibleValues {
  const values = new Map<string, readonly Placed<string>[]>();
  for (const [at, { name, operator, value, place }] of assignments.entries()) {
    const inherited = Object.hasOwn(env, name) ? env[name] : undefined;
    const earlier = values.get(name) ?? [{ item: inherited ?? '', place: [] }];

    // Within `ifndef X`, `X = a` is another spelling of `X ?= a`.
    const isDefault = place.at(-1)?.unset === name;
    if (isDefault || !replacesValue(operator)) {
      const fallback = { item: inherited ?? value, place: isDefault ? place.slice(0, -1) : place };
      values.set(name, earlier.toSpliced(-1, 0, fallback).slice(0, VERSIONS_MAX + 1));
      continue;
    }

    // In `CC := ccache $(CC)`, `$(CC)` means the earlier values, so these get a name of their own.
    values.set(`${name}.${at}`, earlier);
    const item = value.replace(`$(${name})`, () => `$(${name}.${at})`);
    values.set(name, [{ item, place }, ...earlier.slice(0, VERSIONS_MAX)]);
  }
  return values;
}

/** All that a text may expand to. */
function versionsWith(values: PossibleValues, text: string): string[] {
  const withFirstFilled = (written: string): string[] => {
    const version = withoutCalls(written);
    const [reference, name = ''] =
      version.matchAll(VARIABLE).find(([, one = '']) => values.has(one)) ?? [];
    if (reference === undefined) return [version];
    return textsOf(name, values).map((value) => version.replace(reference, () => value));
  };

  let versions = [text];
  for (let filled = 0; filled < VARIABLES_FILLED_MAX; filled++) {
    if (!versions.some((version) => version.includes('$'))) break;
    const next = [...new Set(versions.flatMap(withFirstFilled))];
    if (next.length > VERSIONS_MAX || next.some(({ length }) => length > LINE_CHARS_MAX)) break;
    versions = next;
  }
  const unlessSet = (reference: string, name: string): string =>
    values.has(name) ? '$(UNKNOWN)' : reference;
  return versions.map((version) => withoutCalls(version).replace(VARIABLE, unlessSet));
}

/** The values of a variable, up to the assignment with which every way has set it. */
function textsOf(name: string, values: PossibleValues): string[] {
  const texts: string[] = [];
  const assignments: Placed<Flow>[] = [];
  for (const { item, place } of values.get(name) ?? []) {
    texts.push(...printedBy(item));
    assignments.push({ item: { kind: 'assignment', name }, place });
    if (texts.length <= VERSIONS_MAX && mustReach(inBranches(assignments), () => true))
      return texts;
  }
  return ['$(UNKNOWN)'];
}

/** `$(shell a && echo b)` may print what it echoes, or nothing unless it has a second way. */
function printedBy(value: string): string[] {
  const text = assignedText(value);
  const isChosenByShell = value.startsWith('$(shell ') && !text.startsWith('$(shell ');
  const echoed = isChosenByShell ? [...value.matchAll(ECHO)].map(([, word = '']) => word) : [];
  if (echoed.length === 0) return [text];
  return [text, ...echoed, ...(/\|\||\belse\b/.test(value) ? [] : [''])];
}
