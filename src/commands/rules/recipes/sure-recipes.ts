// Tells whether make runs one of some shell lines, whichever branches of its conditionals it takes.
import { append, type Variables } from '../../../util/index.ts';
import { BranchedMakefile, coverAllWays, type Place, type PlacedRule } from './make-branches.ts';
import { joinedLinesOf } from './makefile.ts';
import { fitsPattern, forShell } from './recipes.ts';

const TARGETS_MAX = 256;
const PREFIXES = /^[@+-]+/;
const ERROR = /^[@\s]*\$\(error /;

/** All that a list of targets, or a line of a recipe, may expand to. */
type Versions<T> = readonly T[];

interface ExpandedRule {
  readonly place: Place;
  readonly prerequisites: Versions<readonly string[]>;
  readonly lines: readonly { readonly versions: Versions<string>; readonly place: Place }[];
  /** The places within its recipe at which make gives up. */
  readonly errors: readonly Place[];
}

/** The rules that a call of make may follow. */
interface Plan {
  readonly goals: Versions<readonly string[]>;
  readonly rules: ReadonlyMap<string, readonly ExpandedRule[]>;
  readonly errors: readonly Place[];
}

/** @param operands the goals of make, and assignments such as `ENGINE=podman` */
export function planOf(text: string, operands: readonly string[], env: Variables): Plan {
  const assignments = operands.filter((operand) => operand.includes('='));
  const named = operands.filter((operand) => !operand.includes('='));
  const lines = [...joinedLinesOf(text), ...assignments];
  const makefile = new BranchedMakefile(lines, env);

  const byTarget = rulesByTarget(makefile);
  const patterns = [...byTarget.keys()].filter((target) => target.includes('%'));
  const goals = named.length > 0 ? [named] : defaultGoalsOf(makefile, [...byTarget.keys()]);

  // The loop also reaches the targets that it adds.
  const wanted = new Set(makefile.isTooDeep ? [] : goals.flat());
  const rules = new Map<string, readonly ExpandedRule[]>();
  for (const target of wanted) {
    if (rules.size >= TARGETS_MAX) break;
    const own = byTarget.get(target) ?? [];
    const hasRecipe = own.some((rule) => rule.lines.length > 0);
    const fitting = hasRecipe ? [] : patterns.filter((pattern) => fitsPattern(pattern, target));
    const expanded = [...own, ...fitting.flatMap((pattern) => byTarget.get(pattern) ?? [])].map(
      (rule) => expandRule(rule, makefile, byTarget.has('.ONESHELL')),
    );
    if (expanded.length > 0) rules.set(target, expanded);
    for (const one of expanded.flatMap((rule) => rule.prerequisites.flat())) wanted.add(one);
  }
  return { goals, rules, errors: makefile.errors };
}

const wordsOf = (list: string): string[] => list.match(/\S+/g) ?? [];

/** A target whose name depends on a conditional is left out. */
function rulesByTarget(makefile: BranchedMakefile): Map<string, PlacedRule[]> {
  const byTarget = new Map<string, PlacedRule[]>();
  for (const rule of makefile.rules) {
    const [first = [], ...others] = makefile.versionsOf(rule.targets).map(wordsOf);
    const inAll = first.filter((target) => others.every((other) => other.includes(target)));
    for (const target of inAll) append(byTarget, target, rule);
  }
  return byTarget;
}

function defaultGoalsOf(makefile: BranchedMakefile, targets: readonly string[]): string[][] {
  const first = targets.find((target) => !/^\.|%/.test(target)) ?? '';
  const named = makefile.versionsOf('$(.DEFAULT_GOAL)');
  return named.map((goal) => [/^(?:\$\(\.DEFAULT_GOAL\))?$/.test(goal) ? first : goal]);
}

function expandRule(
  rule: PlacedRule,
  makefile: BranchedMakefile,
  isOneShell: boolean,
): ExpandedRule {
  const commands = rule.lines.filter(({ text }) => !ERROR.test(text));
  const isScript = isOneShell || commands[0]?.text.startsWith('#!') === true;
  return {
    place: rule.place,
    prerequisites: makefile.versionsOf(rule.prerequisites).map(wordsOf),
    lines: (isScript ? asScripts(commands) : commands).map(({ text, place }) => ({
      versions: makefile.versionsOf(text).map(forShell),
      place,
    })),
    errors: rule.lines.filter(({ text }) => ERROR.test(text)).map(({ place }) => place),
  };
}

/** Joins the lines that no directive parts, since a shell's `if` may span them. */
function asScripts(lines: PlacedRule['lines']): PlacedRule['lines'] {
  const scripts: { text: string; readonly place: Place }[] = [];
  for (const { text, place } of lines) {
    const last = scripts.at(-1);
    if (last !== undefined && last.place.at(-1) === place.at(-1))
      last.text += `\n${text.replace(PREFIXES, '')}`;
    else scripts.push({ text, place });
  }
  return scripts;
}

export const linesOf = ({ rules }: Plan): string[] =>
  [...rules.values()].flat().flatMap(({ lines }) => lines.flatMap(({ versions }) => versions));

export function surelyRunsOneOf(wanted: ReadonlySet<string>, plan: Plan): boolean {
  const known = new Map<string, boolean>();

  const isOneSure = (versions: Versions<readonly string[]>): boolean =>
    versions.every((targets) => targets.some(isTargetSure));

  function isRuleSure({ prerequisites, lines, errors }: ExpandedRule): boolean {
    const sure = lines.filter(({ versions }) => versions.every((line) => wanted.has(line)));
    return cover(sure, errors) || isOneSure(prerequisites);
  }

  function isTargetSure(target: string): boolean {
    if (known.has(target)) return known.get(target) === true;
    // Make drops a circular prerequisite.
    known.set(target, false);

    const rules = plan.rules.get(target) ?? [];
    // Of several recipes for a target only one runs, so all of them have to be sure.
    const withRecipe = rules.filter(({ lines }) => lines.length > 0);
    const sure = [
      ...(withRecipe.every(isRuleSure) ? withRecipe : []),
      ...rules.filter((rule) => rule.lines.length === 0 && isRuleSure(rule)),
    ];
    known.set(target, cover(sure, plan.errors));
    return known.get(target) === true;
  }

  return isOneSure(plan.goals);
}

/** Whether each way on which make does not give up passes one of the sure places. */
const cover = (sure: readonly { readonly place: Place }[], errors: readonly Place[]): boolean =>
  sure.length > 0 && coverAllWays([...sure.map(({ place }) => place), ...errors]);
