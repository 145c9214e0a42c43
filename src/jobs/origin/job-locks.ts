import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { realPlace, type SmallFileReader } from '../../platform/small-file-reader.ts';
import type { Command, JobSpec } from '../../protocol/job-spec.ts';
import type { Classification } from '../../commands/rules/classify.ts';
import { locksFor } from '../../commands/rules/command-locks.ts';
import { PROJECT_SETTINGS_NAME, readProjectSettings } from '../../sync/index.ts';

/**
 * The locks of a job: those that it asks for, and those that its project gives its commands, wherever they run.
 * @throws MeshError `bad_config`
 */
export async function locksOf(
  { cwd, command, group, locks = [] }: JobSpec,
  reader: SmallFileReader,
  classify: (command: Command) => Promise<Classification>,
): Promise<string[]> {
  const names = new Set(locks);
  const root = await rootWithLocks(await realPlace(cwd), reader);
  if (root !== null) {
    const settings = await readProjectSettings(root);
    for (const one of group?.commands ?? [command])
      for (const name of locksFor(settings.locks, (await classify(one)).invocations)) names.add(name);
  }
  return [...names].toSorted();
}

/** The root of the project around a folder, if its settings may have locks. Every job asks, so this reads little. */
async function rootWithLocks(folder: string, reader: SmallFileReader): Promise<string | null> {
  if (folder === '/' || folder === homedir()) return null;
  const text = await reader.text(join(folder, PROJECT_SETTINGS_NAME));
  if (text !== null) return /^[\s["']*locks\b/m.test(text) ? folder : null;
  return (await reader.exists(join(folder, '.git'))) ? null : rootWithLocks(dirname(folder), reader);
}
