// Commands may run as a group only if that changes nothing for any of them.
import { callsOf, examineTasks } from '../../../commands/index.ts';
import { lineChecksOf } from '../../../commands/rules/line-checks.ts';
import type { Command } from '../../../protocol/jobs/job-spec.ts';
import { MeshError } from '../../../util/index.ts';
import type { Refusals } from '../../rules/scheduling/origin-job.ts';
import type { CommandInFolder } from '../history/track-store.ts';
import { classifyIn } from './command-in-project.ts';
import { type ExaminedCommand, expandLine, type PreparationContext } from './examine-command.ts';
import { type ExaminedProject, whyCommandStays } from './examine-project.ts';

const notAlike = (): MeshError =>
  new MeshError('refused', 'these commands are not judged alike, so they cannot run as a group');

/**
 * Checks that each item, submitted alone, would be placed like its group. One item may constrain
 * all others, and the bounded analysis of the whole group could miss a late item.
 * @returns the items that are checks or builds, as the track record knows them
 * @throws MeshError `refused`
 */
export async function checkItemsAreAlike(
  group: ExaminedCommand,
  project: ExaminedProject,
): Promise<CommandInFolder[]> {
  const { spec, caller, projectLists } = group;
  const checkItem = async (command: Command): Promise<CommandInFolder[]> => {
    const classified = await classifyIn(group, command);
    const tasks = group.tasks && (await examineTasks(classified, caller, projectLists));
    if (!(await isLikeGroup({ classified, tasks }, group, project))) throw notAlike();
    if ((tasks ?? classified).rerun !== 'harmless') return [];
    const { known } = await expandLine({ ...group, classified });
    return [{ cwd: spec.cwd, command: lineChecksOf(command).command, known }];
  };
  return (await Promise.all((spec.group?.commands ?? []).map(checkItem))).flat();
}

/**
 * The nodes that automatic routing leaves out for a group with these checks and builds.
 * @throws MeshError `refused` if they have yet to be tried singly
 */
export function nodesUnfitForGroup(
  checks: readonly CommandInFolder[],
  { lockfilesOn }: ExaminedProject,
  { track }: PreparationContext,
): Refusals {
  const unfit = track.nodesUnfitForGroup(checks, lockfilesOn);
  if (unfit === null) throw notAlike();
  return unfit;
}

async function isLikeGroup(
  { classified, tasks }: Pick<ExaminedCommand, 'classified' | 'tasks'>,
  group: ExaminedCommand,
  { hasNodeToGoTo, roots, reasonOfCommand }: ExaminedProject,
): Promise<boolean> {
  const { caller } = group;
  if (classified.class !== group.classified.class) return false;
  if (!classified.tools.every((tool) => group.classified.tools.includes(tool))) return false;

  // A group has no examined calls if it stays on this machine whatever its programs need.
  if (caller.calls.length === 0) return true;

  const { cwd, reader, env, taskLists } = caller;
  const calls = await callsOf(classified.invocations, cwd, reader, env, taskLists);
  const programsOfGroup = new Set(caller.calls.map(({ name }) => name));
  if (!calls.every(({ name }) => programsOfGroup.has(name))) return false;

  if (!hasNodeToGoTo) return true;
  const item = { ...group, classified, tasks, caller: { ...caller, calls } };
  return (await whyCommandStays(item, roots))?.kind === reasonOfCommand?.kind;
}

/**
 * Checks that no item would change the environment or the notices of the others.
 * @throws MeshError `refused`
 */
export function checkItemsAreIndependent(
  { viewNeeds }: ExaminedCommand,
  notices: readonly string[],
): void {
  const needsSpecialView = viewNeeds.containers || viewNeeds.without_view;
  if (notices.length > 0 || needsSpecialView) throw notAlike();
}
