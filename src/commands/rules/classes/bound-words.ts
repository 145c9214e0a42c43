// Finds the words with which a command that could leave acts on this machine or on the world: it
// opens a window, clears a cache outside of the project, serves, or uploads.
import { canonicalName, lookupTable } from '../../../settings/rules/command-pattern.ts';
import { fromPrograms } from '../../../toolchains/tables/collect.ts';
import { wordsIn } from '../../../util/index.ts';
import { operandsOf } from '../operands.ts';
import type { Invocation } from '../shell/command-walk.ts';

/** These mean the same to each build tool, test runner and linter that has them. */
const BOUND_OPTIONS = wordsIn(`--open --serve --lsp --clearCache --clear-cache --inspect
  --inspect-brk --inspectBrk --inspect-wait`);
const BOUND_WORDS = lookupTable(fromPrograms(({ isBoundBy }) => isBoundBy));

/**
 * Null if the call has no such words.
 * @param isHeavy to any other program, an option may mean anything
 */
export function boundWordsOf({ name, args }: Invocation, isHeavy: boolean): string | null {
  const line = args.map(({ text }) => text).join(' ');
  const ofProgram = BOUND_WORDS.get(canonicalName(name))?.exec(line)?.[0].trim();
  if (ofProgram !== undefined || !isHeavy) return ofProgram ?? null;

  const { options } = operandsOf(name, args);
  return BOUND_OPTIONS.find((option) => options.has(option)) ?? null;
}
