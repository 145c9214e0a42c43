import { baseName } from '../../settings/rules/command-pattern.ts';
import { classListsWith, matchClass } from './classes/class-lists.ts';
import type { Invocation } from './shell/command-walk.ts';
import { ANY_MANAGER } from './shell/package-scripts.ts';

type CalledProgram = Pick<Invocation, 'name' | 'args'>;

/** These package managers run the script `test` both as `npm test` and as `npm run test`. */
const RUN_OF_SCRIPT = new RegExp(String.raw`^(${ANY_MANAGER}) (?:run )?(?=\S)`);

export function locksFor(
  locks: Readonly<Record<string, readonly string[]>>,
  invocations: readonly CalledProgram[],
): string[] {
  return Object.entries(locks)
    .filter(([, patterns]) => invocations.some(matcherOf(patterns)))
    .map(([lock]) => lock);
}

function matcherOf(patterns: readonly string[]): (call: CalledProgram) => boolean {
  // Only the match counts, so any class would do.
  const lists = classListsWith({ heavy: patterns.flatMap(spellingsOf) });
  // Patterns that can't be read must not let a command run without its lock.
  if (!lists.ok) return () => true;
  return ({ name, args }) => matchClass(lists.value.settings, name, args) !== null;
}

/** A pattern names its program without a folder, and a package script with and without `run`. */
export function spellingsOf(pattern: string): string[] {
  const withoutFolder = pattern.trim().replace(/^\S+/, baseName);
  return [
    withoutFolder.replace(RUN_OF_SCRIPT, '$1 '),
    withoutFolder.replace(RUN_OF_SCRIPT, '$1 run '),
  ];
}
