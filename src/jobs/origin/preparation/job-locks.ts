// Finds the locks that a job must hold while it runs.
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Classification } from '../../../commands/rules/classify.ts';
import { locksFor } from '../../../commands/rules/command-locks.ts';
import { realPathOf, type SmallFileReader } from '../../../platform/files/small-file-reader.ts';
import type { Command, JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { PROJECT_SETTINGS_NAME, readProjectLocks } from '../../../sync/index.ts';

interface JobLocks {
  /** The job's own, and those that its project gives its commands, wherever they run. */
  readonly locks: string[];
  /** What is wrong in the settings of a project that has no locks; null if nothing is. */
  readonly settingsFault: string | null;
}

/** @throws MeshError `bad_config` if the project's settings have a fault, and may have locks */
export async function locksOf(
  spec: JobSpec,
  reader: SmallFileReader,
  classifyCommand: (command: Command) => Promise<Classification>,
): Promise<JobLocks> {
  const root = await rootWithSettings(await realPathOf(spec.cwd), reader);
  const projectLocks = root === null ? null : await readProjectLocks(root);

  const names = new Set(spec.locks);
  if (projectLocks?.ok === true && Object.keys(projectLocks.value).length > 0) {
    for (const command of spec.group?.commands ?? [spec.command]) {
      const { invocations } = await classifyCommand(command);
      for (const name of locksFor(projectLocks.value, invocations)) names.add(name);
    }
  }

  return {
    locks: [...names].toSorted(),
    settingsFault: projectLocks?.ok === false ? projectLocks.error : null,
  };
}

/**
 * The nearest folder at or above this one that has a file of project settings. Null if the search
 * first comes to the top of a git work tree, to the home directory or to `/`.
 */
export async function rootWithSettings(
  folder: string,
  reader: SmallFileReader,
): Promise<string | null> {
  if (folder === '/' || folder === homedir()) return null;
  if (await reader.exists(join(folder, PROJECT_SETTINGS_NAME))) return folder;
  if (await reader.exists(join(folder, '.git'))) return null;
  return rootWithSettings(dirname(folder), reader);
}
