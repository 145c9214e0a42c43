import { CROSS_TOOLS } from '../settings/rules/command-pattern.ts';
import { heavyWords, withLists } from '../commands/rules/classes/heavy-words.ts';

const listOf = (words: Iterable<string>): string => [...new Set(words)].toSorted().join(' ');

/**
 * Fills the lists of heavy programs into the `@name@` placeholders of `script`, the text of
 * codex-hook.sh.
 */
export function codexFilter(script: string): string {
  const { programs, tools, goals } = heavyWords();
  return withLists(script, {
    programs: listOf(programs),
    tools: listOf(tools),
    // The shell script splits `assets:precompile` into two words, so only the last part is listed.
    goals: listOf([...goals].map((goal) => goal.slice(goal.lastIndexOf(':') + 1))),
    crossTools: CROSS_TOOLS.map((name) => `*-${name} | *-${name}-[0-9]*`).join(' | '),
  });
}
