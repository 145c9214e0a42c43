// Collects words from the built-in class lists, so that an agent's hook can skip parsing lines that
// can't be heavy.
import { ALIASES, patternsOf, VERSIONED } from '../../../settings/rules/command-pattern.ts';
import type { Variables } from '../../../util/index.ts';
import { programsThatRunScripts } from '../shell/package-scripts.ts';
import { wrappersThat } from '../shell/wrappers.ts';
import { defaultClassPatterns } from './default-class-patterns.ts';
import { VERBS } from './names.ts';
import { taskToolsThat } from './task-tools.ts';

/**
 * A line can be heavy by the built-in lists only if it has one of `programs`, or one of `tools` and
 * one of `goals`.
 */
interface HeavyWords {
  readonly programs: ReadonlySet<string>;
  readonly tools: ReadonlySet<string>;
  readonly goals: ReadonlySet<string>;
}

const WEIGHT_OF_NAME_ALONE = 1;

const capitalized = (word: string): string => word.charAt(0).toUpperCase() + word.slice(1);

/** A shell's `case` pattern for a word between two dashes, if it may say check or build. */
const VERB_PATTERN = [...VERBS, 'ci']
  .map((verb) => `*[![:lower:]]${verb}[![:lower:]]*|*${capitalized(verb)}[![:lower:]]*`)
  .join('|');

/** Fills these lists, `@verbs@` and `@versioned@` into the placeholders of a shell script. */
export function withLists(script: string, own: Variables): string {
  const versioned = VERSIONED.map((name) => `${name}[0-9]* | ${name}-[0-9]*`).join(' | ');
  const lists: Variables = { ...own, verbs: VERB_PATTERN, versioned };
  return script.replaceAll(/@(\w+)@/g, (placeholder, name: string) => lists[name] ?? placeholder);
}

export function heavyWords(): HeavyWords {
  const patterns = patternsOf(defaultClassPatterns.heavy);

  const programs = new Set([
    // The lists have all subcommands by which Cargo runs a task.
    ...taskToolsThat(({ isBuildTool }) => isBuildTool !== true).filter((name) => name !== 'cargo'),
    ...programsThatRunScripts(),
    ...wrappersThat('runsTasks'),
    ...patterns.filter(({ weight }) => weight === WEIGHT_OF_NAME_ALONE).map(({ name }) => name),
  ]);

  const withGoal = patterns.filter(({ name }) => !programs.has(name));
  // `node` and `--run` are added by hand, since `node --run SCRIPT` is in none of the lists.
  const tools = new Set(['node', ...withGoal.map(({ name }) => name)]);
  const goals = withGoal.map(({ operands, options }) => operands[0] ?? options[0] ?? '');

  for (const [alias, name] of ALIASES) {
    if (programs.has(name)) programs.add(alias);
    if (tools.has(name)) tools.add(alias);
  }
  return { programs, tools, goals: new Set(['--run', ...goals]) };
}
