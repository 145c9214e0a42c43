// Finds out, without a daemon, whether a project's `[locks]` name a command that an agent is about
// to run.
import { walkCommand } from '../commands/rules/shell/command-walk.ts';
import { locksFor } from '../commands/rules/command-locks.ts';
import { parsePattern } from '../settings/rules/command-pattern.ts';
import { readSettingsFile, tableOf } from '../client/settings-file.ts';
import { rootWithSettings, settingsFileOf } from './shims/lock-notes.ts';

/**
 * Whether the project of this folder gives a lock to a command of the line. Scripts of package.json
 * are not read.
 */
export function takesLock(line: string, folder: string): boolean {
  const patterns = lockedPatterns(folder);
  if (patterns.length === 0) return false;
  const { invocations } = walkCommand({ kind: 'line', line });
  return locksFor({ any: patterns }, invocations).length > 0;
}

/**
 * Faults are left for the daemon to report, so that the agent can still run the command that
 * corrects them.
 */
function lockedPatterns(folder: string): string[] {
  const root = rootWithSettings(folder);
  const settings = root === null ? null : readSettingsFile(settingsFileOf(root));
  if (settings?.ok !== true) return [];
  return Object.values(tableOf(settings.value?.['locks']))
    .flat()
    .filter(
      (pattern): pattern is string => typeof pattern === 'string' && parsePattern(pattern).ok,
    );
}
