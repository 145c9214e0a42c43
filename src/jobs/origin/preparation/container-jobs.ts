import { CONTAINER_TOOLS, type Containers } from '../../../commands/rules/classes/containers.ts';
import { isChange } from '../../../commands/rules/line-needs.ts';
import type { MustLeave } from '../../../commands/rules/placement-request.ts';
import { hasProgram } from '../../../protocol/mesh/facts.ts';
import { requiredTools } from '../../executor/tools-here.ts';
import type { ExaminedCommand, PreparationContext } from './examine-command.ts';
import type { ExaminedProject } from './examine-project.ts';

export type ContainerUse = Pick<Containers, 'tools' | 'engineUse' | 'startWords' | 'mayPublish'>;

export function containerUseOf({ classified, spec }: ExaminedCommand): ContainerUse | null {
  if (classified.containers !== null) return classified.containers;

  // What a shell does is not seen, nor what a program does with the engine that it requires.
  const tools = requiredTools(spec.requires).filter((tool) => CONTAINER_TOOLS.has(tool));
  const mayUseOne = spec.shell === true || tools.length > 0;
  return mayUseOne ? { tools, engineUse: 'any', startWords: [], mayPublish: true } : null;
}

/** `docker ps` outside of a project needs no files, and runs in the home folder of its node. */
export function managesFromHome(command: ExaminedCommand, project: ExaminedProject): boolean {
  const { containers, files, invocations } = command.classified;
  if (command.routing.mustLeave !== 'containers' || project.syncTerms !== null) return false;

  const readsNoRecipes = command.caller.calls.length === invocations.length;
  const words = invocations.flatMap(({ argv }) => argv.map(({ text }) => text));
  const usesFolder = files.some(isChange) || words.some((word) => word.endsWith('compose'));
  return containers?.onlyManages === true && readsNoRecipes && !usesFolder;
}

export function mustLeaveOf(
  command: ExaminedCommand,
  project: ExaminedProject,
  { origin }: PreparationContext,
): MustLeave | undefined {
  const { routing, classified } = command;
  if (managesFromHome(command, project)) return 'requirement';
  if (routing.mustLeave !== 'containers' || classified.class === 'bound') return routing.mustLeave;

  // A recipe may be up to date, so it runs here if it can't go to an engine.
  const inReach = origin.candidates().filter(({ reachable, isSelf }) => reachable && !isSelf);
  const tools = classified.containers?.tools ?? [];
  const mayHaveEngine = inReach.some(({ facts }) => tools.some((tool) => hasProgram(facts, tool)));
  return mayHaveEngine && project.reasonOfCommand === null ? 'containers' : undefined;
}
