import { CROSS_TOOLS, VERSIONED } from '../settings/rules/command-pattern.ts';
import { heavyWords, VERB_PATTERN } from '../commands/rules/classes/heavy-words.ts';

/**
 * Fills the lists of heavy programs into the `@name@` placeholders of `script`, the text of
 * codex-hook.sh.
 */
export function codexFilter(script: string): string {
  const { programs, tools, goals } = heavyWords();
  const lists: Readonly<Record<string, string>> = {
    programs: [...programs].join(' '),
    tools: [...tools].join(' '),
    // The shell script splits `assets:precompile` into two words, so only the last part is listed.
    goals: [...new Set([...goals].map((goal) => goal.slice(goal.lastIndexOf(':') + 1)))].join(' '),
    verbs: VERB_PATTERN,
    crossTools: CROSS_TOOLS.map((name) => `*-${name} | *-${name}-[0-9]*`).join(' | '),
    versioned: VERSIONED.map((name) => `${name}[0-9]* | ${name}-[0-9]*`).join(' | '),
  };
  return script.replaceAll(/@(\w+)@/g, (placeholder, name: string) => lists[name] ?? placeholder);
}
