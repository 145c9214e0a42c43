// The lists of patterns that give a command its class: the built-in ones, and those that the user
// has set under `[classes]` in config.toml.
import {
  canonicalName,
  type CommandArg,
  type CommandClass,
  type CommandPattern,
  type Operands,
  parsePattern,
  patternMatches,
} from '../../../settings/rules/command-pattern.ts';
import { append, assert, err, ok, type Result, sumOf } from '../../../util/index.ts';
import { goalsOf } from '../operands.ts';
import { defaultClassTexts } from './default-class-patterns.ts';

/** From the strictest class to the least strict. */
const CLASS_ORDER: readonly CommandClass[] = ['bound', 'heavy', 'other', 'light'];

export const isStricter = (one: CommandClass, other: CommandClass): boolean =>
  CLASS_ORDER.indexOf(one) < CLASS_ORDER.indexOf(other);

/** The first of those with the strictest class; null if there is none. */
function strictestOf<T extends { readonly class: CommandClass }>(all: readonly T[]): T | null {
  let strictest: T | null = null;
  for (const one of all) {
    if (strictest === null || isStricter(one.class, strictest.class)) strictest = one;
  }
  return strictest;
}

/** Word-prefix patterns (see CommandPattern) by class: the shape of `[classes]` in config.toml. */
type ClassPatterns = Readonly<Record<CommandClass, readonly string[]>>;

interface ClassedPattern {
  readonly pattern: CommandPattern;
  readonly class: CommandClass;
}

/** Patterns by the name of their program. */
type PatternTable = Pick<ReadonlyMap<string, readonly ClassedPattern[]>, 'get'>;

export interface ClassLists {
  /** The user's patterns. If one of them matches, `builtInPatterns` are ignored. */
  readonly settings: PatternTable;
  /** The `bound` of the project's .meshwork.toml, which wins over both. */
  readonly boundByProject?: PatternTable | null;
}

/** The lists of config.toml alone. */
export type MachineLists = ClassLists & { readonly boundByProject?: never };
/** The lists that hold in a project: those of the machine, with what the project binds. */
export type ProjectLists = Required<ClassLists>;

const CLASS_PATTERNS_MAX = 1000;

function compilePatterns(patterns: Partial<ClassPatterns>): Result<PatternTable, string> {
  const table = new Map<string, ClassedPattern[]>();
  for (const className of CLASS_ORDER) {
    for (const source of patterns[className] ?? []) {
      const pattern = parsePattern(source);
      if (!pattern.ok) return pattern;
      append(table, pattern.value.name, { pattern: pattern.value, class: className });
    }
  }
  return ok(table);
}

function patternsOfTool(text: string, tool: string): string[] {
  const patterns: string[] = [];
  for (let at = text.indexOf(`\n${tool}`); at !== -1; at = text.indexOf(`\n${tool}`, at + 1)) {
    const pattern = text.slice(at + 1, text.indexOf('\n', at + 1));
    if (pattern === tool || pattern.startsWith(`${tool} `)) patterns.push(pattern);
  }
  return patterns;
}

/** Holds only tools that have built-in patterns, and so is bounded by their lists. */
const parsedPatterns = new Map<string, readonly ClassedPattern[]>();

/** Parses the patterns of a tool when it is first looked up, since all of them would take 15 ms. */
function builtInPatternsOf(tool: string): readonly ClassedPattern[] | undefined {
  if (tool === '' || parsedPatterns.has(tool)) return parsedPatterns.get(tool);

  const byClass = CLASS_ORDER.map((name) => [name, patternsOfTool(defaultClassTexts[name], tool)]);
  const table = compilePatterns(Object.fromEntries(byClass));
  assert(table.ok, 'a built-in pattern is none');
  const patterns = table.value.get(tool);
  if (patterns !== undefined) parsedPatterns.set(tool, patterns);
  return patterns;
}

/** Whether one of the built-in lists has exactly this pattern. */
export const isListedAmong = (list: keyof typeof defaultClassTexts, pattern: string): boolean =>
  defaultClassTexts[list].includes(`\n${pattern}\n`);

export const builtInPatterns: PatternTable = { get: builtInPatternsOf };
export const defaultClassLists: MachineLists = { settings: new Map() };

export function classListsWith(settings: Partial<ClassPatterns>): Result<MachineLists, string> {
  const count = sumOf(CLASS_ORDER, (name) => settings[name]?.length ?? 0);
  if (count > CLASS_PATTERNS_MAX) return err(`more than ${CLASS_PATTERNS_MAX} patterns`);
  const table = compilePatterns(settings);
  return table.ok ? ok({ settings: table.value }) : table;
}

/** These are bound only because they change the work tree, which on a snapshot is nobody's. */
const GIT_IN_WORK_TREE = ['apply', 'checkout', 'clean', 'reset', 'restore', 'stash', 'switch'];

export function listsOnSnapshot({ settings }: MachineLists): MachineLists {
  const table = compilePatterns({ light: GIT_IN_WORK_TREE.map((verb) => `git ${verb}`) });
  assert(table.ok, 'a built-in pattern is none');
  return { settings: { get: (name) => settings.get(name) ?? table.value.get(name) } };
}

export interface ClassMatch {
  readonly class: CommandClass;
  /** The pattern that fits, without a closing `$`. */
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
  const names = canonical === name ? [name] : [name, canonical];
  const patterns = names.flatMap((one) => table.get(one) ?? []);
  if (patterns.length === 0) return null;

  const ofGoals = goalsOf(canonical, args).flatMap(
    (spellings) => mostSpecificMatch(patterns, spellings) ?? [],
  );
  return strictestOf(ofGoals);
}

/** The pattern with the highest weight wins. If weights are equal, the stricter class wins. */
function mostSpecificMatch(
  patterns: readonly ClassedPattern[],
  spellings: readonly Operands[],
): ClassMatch | null {
  const fitting = patterns.filter(({ pattern }) =>
    spellings.some((spelling) => patternMatches(pattern, spelling)),
  );
  const highestWeight = Math.max(...fitting.map(({ pattern }) => pattern.weight));

  const best = strictestOf(fitting.filter(({ pattern }) => pattern.weight === highestWeight));
  if (best === null) return null;
  return { class: best.class, pattern: best.pattern.source.replace(/ \$$/, '') };
}
