// Collects words from the built-in class lists, so that an agent's hook can skip parsing lines that
// can't be heavy.
import { ALIASES, parsePattern } from '../../../settings/rules/command-pattern.ts';
import { programsThatRunScripts } from '../shell/package-scripts.ts';
import { programsThatRunTasks } from '../shell/wrappers.ts';
import { GOAL_TOOLS } from './class-by-operands.ts';
import { defaultClassPatterns } from './default-class-patterns.ts';

/**
 * A line can be heavy by the built-in lists only if it has one of `programs`, or one of `tools` and
 * one of `goals`.
 */
export interface HeavyWords {
  readonly programs: ReadonlySet<string>;
  readonly tools: ReadonlySet<string>;
  readonly goals: ReadonlySet<string>;
}

export function heavyWords(): HeavyWords {
  const patterns = defaultClassPatterns.heavy
    .map(parsePattern)
    .flatMap((pattern) => (pattern.ok ? [pattern.value] : []));

  // A pattern of weight 1 is a program's name alone.
  const programs = new Set([
    ...GOAL_TOOLS.keys(),
    ...programsThatRunScripts(),
    ...programsThatRunTasks(),
    ...patterns.filter(({ weight }) => weight === 1).map(({ name }) => name),
  ]);

  // `node --run SCRIPT` is in none of the lists.
  const withGoal = patterns.filter(({ name }) => !programs.has(name));
  const tools = new Set(['node', ...withGoal.map(({ name }) => name)]);
  const goals = withGoal.map(({ operands, options }) => operands[0] ?? options[0] ?? '');

  for (const [alias, name] of ALIASES) {
    if (programs.has(name)) programs.add(alias);
    if (tools.has(name)) tools.add(alias);
  }
  return { programs, tools, goals: new Set(['--run', ...goals]) };
}
