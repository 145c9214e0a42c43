import { ALIASES, parsePattern } from '../../../settings/rules/command-pattern.ts';
import { GOAL_TOOLS } from '../shell/inner-commands.ts';
import { programsThatRunScripts } from '../shell/package-scripts.ts';
import { programsThatRunTasks } from '../shell/wrappers.ts';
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

/**
 * Collects words from the built-in class lists, so that an agent's hook can skip parsing lines that
 * can't be heavy.
 */
export function heavyWords(): HeavyWords {
  const programs = new Set([
    ...GOAL_TOOLS.keys(),
    ...programsThatRunScripts(),
    ...programsThatRunTasks(),
  ]);
  const patterns = defaultClassPatterns.heavy
    .map(parsePattern)
    .flatMap((pattern) => (pattern.ok ? [pattern.value] : []));
  // A pattern of weight 1 is a program's name alone.
  for (const { name, weight } of patterns) if (weight === 1) programs.add(name);
  const tools = new Set(['node']);
  // `node --run SCRIPT` is in none of the lists.
  const goals = new Set(['--run']);
  for (const { name, operands, options } of patterns) {
    if (programs.has(name)) continue;
    tools.add(name);
    goals.add(operands[0] ?? options[0] ?? '');
  }
  for (const [other, name] of ALIASES) {
    if (programs.has(name)) programs.add(other);
    if (tools.has(name)) tools.add(other);
  }
  return { programs, tools, goals };
}
