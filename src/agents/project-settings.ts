// Reads a project's `[locks]` and `[classes]` for a hook, which has no daemon to ask.
import { walkCommand } from '../commands/rules/shell/command-walk.ts';
import { locksFor } from '../commands/rules/command-locks.ts';
import type { ProjectClasses } from '../commands/rules/project-classes.ts';
import { PROJECT_CLASSES_MAX } from '../protocol/limits.ts';
import { parsePattern } from '../settings/rules/command-pattern.ts';
import { readSettingsFile, tableOf } from '../client/settings/settings-file.ts';
import { rootWithSettings, settingsFileOf } from './shims/lock-notes.ts';

interface SettingsForHook {
  /** The patterns of all locks. */
  readonly locked: readonly string[];
  readonly classes: ProjectClasses;
}

/**
 * The settings of this folder's project, which are empty if it has none. Faults are left for the
 * daemon to report, so that the agent can still run the command that corrects them.
 */
export function settingsAt(folder: string): SettingsForHook {
  const root = rootWithSettings(folder);
  const read = root === null ? null : readSettingsFile(settingsFileOf(root));
  const settings = tableOf(read?.ok === true ? read.value : null);

  const listOf = (key: string): string[] =>
    textsIn(tableOf(settings['classes'])[key]).slice(0, PROJECT_CLASSES_MAX);
  const locked = Object.values(tableOf(settings['locks'])).flatMap(textsIn);
  return {
    locked: locked.filter((pattern) => parsePattern(pattern).ok),
    classes: { root: root ?? folder, heavy: listOf('heavy'), bound: listOf('bound') },
  };
}

const textsIn = (value: unknown): string[] =>
  [value].flat().filter((item) => typeof item === 'string');

/** Whether a command of the line takes a lock. Scripts of package.json are not read. */
export function takesLock(line: string, { locked }: SettingsForHook): boolean {
  if (locked.length === 0) return false;
  const { invocations } = walkCommand({ kind: 'line', line });
  return locksFor({ any: locked }, invocations).length > 0;
}
