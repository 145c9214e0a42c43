// Finds the locks that a job must hold while it runs.
import { locksFor } from '../../../commands/rules/command-locks.ts';
import type { ReasonToStay } from '../../../commands/rules/reasons-to-stay.ts';
import { readProjectLocks } from '../../../sync/index.ts';
import { classifyIn, type CommandInProject } from './command-in-project.ts';
import type { ExaminedCommand } from './examine-command.ts';
import type { ExaminedProject } from './examine-project.ts';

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

/**
 * Each node has its own locks, so a job that reaches a server here from another node would use it
 * at the same time as the lock's holder here. A job that can't run here is not refused for that.
 */
export function whyLockStays(
  [lock]: readonly string[],
  { routing, caller }: ExaminedCommand,
  { servers }: ExaminedProject,
): ReasonToStay | null {
  const [port] = servers?.ports?.back ?? [];
  const canStay = routing.isFreeToChoose && !caller.cannotRunHere && !caller.hasNoSlots;
  if (lock === undefined || port === undefined || !canStay) return null;
  return {
    kind: 'local server',
    text: `it uses your server at localhost:${port}, and its lock \`${lock}\` would not hold for that on another node`,
  };
}
