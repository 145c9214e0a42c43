import { CROSS_TOOLS } from '../settings/rules/command-pattern.ts';
import { heavyWords, withLists } from '../commands/rules/classes/heavy-words.ts';

/**
 * Fills the lists of heavy programs into the `@name@` placeholders of `script`, the text of
 * codex-hook.sh.
 */
export function codexFilter(script: string): string {
  const { programs, tools, goals } = heavyWords();
  return withLists(script, {
    programs: [...programs].join(' '),
    tools: [...tools].join(' '),
    // The shell script splits `assets:precompile` into two words, so only the last part is listed.
    goals: [...new Set([...goals].map((goal) => goal.slice(goal.lastIndexOf(':') + 1)))].join(' '),
    crossTools: CROSS_TOOLS.map((name) => `*-${name} | *-${name}-[0-9]*`).join(' | '),
  });
}
