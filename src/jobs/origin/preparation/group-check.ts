// Commands may run as a group only if that changes nothing for any of them.
import { callsOf, examineTasks, type ReasonToStay } from '../../../commands/index.ts';
import type { ClassLists } from '../../../commands/rules/classify.ts';
import type { Command } from '../../../protocol/job-spec.ts';
import { MeshError } from '../../../util/index.ts';
import type { ExaminedCommand } from './examine-command.ts';
import { type ExaminedProject, examineFiles } from './examine-project.ts';
import { classifyInProject } from './job-class.ts';

const notAlike = (): MeshError =>
  new MeshError('refused', 'these commands are not judged alike, so they cannot run as a group');

/**
 * Checks that each item, submitted alone, would be placed like its group. One item may constrain
 * all others, and the bounded analysis of the whole group could miss a late item.
 * @throws MeshError `refused`
 */
export async function checkItemsAreAlike(
  group: ExaminedCommand,
  project: ExaminedProject,
  lists: ClassLists,
): Promise<void> {
  const items = group.spec.group?.commands ?? [];
  const answers = await Promise.all(items.map((item) => isLikeGroup(item, group, project, lists)));
  if (answers.includes(false)) throw notAlike();
}

async function isLikeGroup(
  command: Command,
  group: ExaminedCommand,
  { files }: ExaminedProject,
  lists: ClassLists,
): Promise<boolean> {
  const { spec, environment, caller } = group;
  const classified = await classifyInProject(
    { ...spec, command },
    lists,
    environment,
    caller.reader,
  );
  if (classified.class !== group.classified.class) return false;
  if (!classified.tools.every((tool) => group.classified.tools.includes(tool))) return false;

  // A group has no examined calls if it stays on this machine whatever its programs need.
  if (caller.calls.length === 0) return true;

  const calls = await callsOf(classified.invocations, caller.cwd, caller.reader, caller.env);
  const programsOfGroup = new Set(caller.calls.map(({ name }) => name));
  if (!calls.every(({ name }) => programsOfGroup.has(name))) return false;

  const tasks = group.tasks && (await examineTasks(classified, caller, lists));
  const item = { ...group, classified, tasks, caller: { ...caller, calls } };
  const { reasonToStay } = await examineFiles(item, files.scope);
  return haveSameEffect(reasonToStay, files.reasonToStay);
}

function haveSameEffect(a: ReasonToStay | null, b: ReasonToStay | null): boolean {
  if (a === null || b === null) return a === b;

  const warnAlikeOnOtherNodes = (a.warningFor === null) === (b.warningFor === null);
  const refuseNamedNodeAlike = a.reason.bindsNamed === b.reason.bindsNamed;
  return warnAlikeOnOtherNodes && refuseNamedNodeAlike;
}

/**
 * Checks that no item would change the environment or the notices of the others.
 * @throws MeshError `refused`
 */
export function checkItemsAreIndependent(
  { classified, viewNeeds }: ExaminedCommand,
  notices: readonly string[],
): void {
  const needsSpecialView = viewNeeds.containers || viewNeeds.without_view;
  if (notices.length > 0 || classified.containers !== null || needsSpecialView) throw notAlike();
}
