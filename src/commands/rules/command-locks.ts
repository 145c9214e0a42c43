import { baseName } from '../../settings/rules/command-pattern.ts';
import { classListsWith, matchClass } from './classify.ts';
import type { Invocation } from './command-walk.ts';

/** These run the script `test` both as `npm test` and as `npm run test`. */
const RUN_OF_SCRIPT = /^(npm|pnpm|yarn|bun) (?:run )?(?=\S)/;

/** The names in a project's `[locks]` that have a pattern for one of these commands. */
export function locksFor(
  locks: Readonly<Record<string, readonly string[]>>,
  invocations: readonly Pick<Invocation, 'name' | 'args'>[],
): string[] {
  return Object.entries(locks).flatMap(([lock, patterns]) => {
    const spellings = patterns
      .map((pattern) => pattern.trim().replace(/^\S+/, baseName))
      .flatMap((pattern) => [pattern.replace(RUN_OF_SCRIPT, '$1 '), pattern.replace(RUN_OF_SCRIPT, '$1 run ')]);
    const lists = classListsWith({ heavy: spellings });
    // Patterns that can't be read must not let a command run without its lock.
    const fits = invocations.some(({ name, args }) => !lists.ok || matchClass(lists.value.settings, name, args));
    return fits ? [lock] : [];
  });
}
