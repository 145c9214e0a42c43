// Finds the locks that a job must hold while it runs.
import { locksFor } from '../../../commands/rules/command-locks.ts';
import { readProjectLocks } from '../../../sync/index.ts';
import { classifyIn, type CommandInProject } from './command-in-project.ts';

interface JobLocks {
  /** The job's own, and those that its project gives its commands, wherever they run. */
  readonly locks: string[];
  /** What is wrong in the settings of a project that has no locks; null if nothing is. */
  readonly settingsFault: string | null;
}

/** @throws MeshError `bad_config` if the project's settings have a fault, and may have locks */
export async function locksOf(command: CommandInProject): Promise<JobLocks> {
  const { spec, settingsRoot, classified } = command;
  const projectLocks = settingsRoot === null ? null : await readProjectLocks(settingsRoot);

  const names = new Set(spec.locks);
  if (projectLocks?.ok === true && Object.keys(projectLocks.value).length > 0) {
    const items = spec.group?.commands.map((item) => classifyIn(command, item));
    for (const { invocations } of items ? await Promise.all(items) : [classified])
      for (const name of locksFor(projectLocks.value, invocations)) names.add(name);
  }

  return {
    locks: [...names].toSorted(),
    settingsFault: projectLocks?.ok === false ? projectLocks.error : null,
  };
}
