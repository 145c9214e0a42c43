import { locksFor } from '../../../commands/rules/command-locks.ts';
import { namesRemoteDatabase } from '../../../commands/rules/environment/local-ports.ts';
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
 * Each node has its own locks, so two jobs with one lock would use a shared server at the same time
 * from two nodes. A job that can't run here is not refused for that.
 */
export function whyLockStays(
  [lock]: readonly string[],
  command: ExaminedCommand,
  project: ExaminedProject,
): ReasonToStay | null {
  const { routing, caller } = command;
  const canStay = routing.isFreeToChoose && !caller.cannotRunHere && !caller.hasNoSlots;
  if (lock === undefined || !canStay) return null;

  const server = sharedServerOf(command, project);
  if (server === null) return null;
  return {
    kind: 'local server',
    text: `it uses ${server}, and its lock \`${lock}\` would not hold for that on another node`,
  };
}

/** Whether runs on two nodes could meet in a lock, a server or a container engine, or that is unknown. */
export function mayMeetAcrossNodes(
  locks: readonly string[],
  command: ExaminedCommand,
  project: ExaminedProject,
): boolean {
  if (locks.length > 0 || command.classified.containers !== null) return true;
  return project.servers === null || sharedServerOf(command, project) !== null;
}

function sharedServerOf(
  { variables, caller }: ExaminedCommand,
  { servers }: ExaminedProject,
): string | null {
  const [port] = servers?.ports?.back ?? [];
  if (port !== undefined) return `your server at localhost:${port}`;

  const remote = [variables, ...caller.calls.map((call) => call.variables)]
    .flatMap((some) => Object.entries(some))
    .find(([name, value]) => namesRemoteDatabase(name, value));
  return remote === undefined ? null : `the database that ${remote[0]} names`;
}
