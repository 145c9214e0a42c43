import { toolsAsCalled } from '../../../commands/index.ts';
import { CONTAINER_TOOLS } from '../../../commands/rules/classes/containers.ts';
import type { MustLeave } from '../../../commands/rules/placement-request.ts';
import type { NodeProbe } from '../../../platform/machine/system-probe.ts';
import { hasProgram } from '../../../protocol/mesh/facts.ts';
import { requiredTools, toolsHere } from '../../executor/tools-here.ts';
import { graphicsReasons } from '../../rules/scheduling/integrated-graphics.ts';
import { isAutomatic } from '../../rules/scheduling/node-objections.ts';
import type { Origin } from '../../rules/scheduling/origin.ts';
import { requirementReasons } from '../../rules/scheduling/requirements.ts';
import type { CommandInProject } from './command-in-project.ts';

/** Those that are neither in this node's facts nor in the submitter's PATH, or else the login's. */
export async function toolsMissingHere(
  tools: readonly string[],
  { spec, environment, variables }: CommandInProject,
  probe: NodeProbe,
): Promise<string[]> {
  const caller = { env: variables, cwd: spec.cwd, pins: {} };
  const found =
    environment === null
      ? await toolsHere(probe, tools)
      : (await toolsAsCalled([], tools, { probe, caller, root: null })).toolsHere;
  return tools.filter((tool) => !found.includes(tool) && !hasProgram(probe.facts(), tool));
}

/** The container tools that count as missing here, since the job needs their engine in vain. */
export async function bareClientsOf(
  { spec, classified: { containers }, environment, variables }: CommandInProject,
  probe: NodeProbe,
): Promise<readonly string[]> {
  const { engineUse = 'any', tools: called = [], runsNothingElse = false } = containers ?? {};
  // The rest of a line that only asks the client may still need the engine that `--need` requires.
  const mayUseOtherEngine = engineUse === 'any' || (engineUse === 'none' && !runsNothingElse);
  if (!isAutomatic(spec) || !mayUseOtherEngine) return [];

  const tools = [...requiredTools(spec.requires), ...(engineUse === 'any' ? called : [])];
  const clients = tools.filter((tool) => CONTAINER_TOOLS.has(tool));
  return clients.length === 0 ? [] : probe.bareClientsAmong(clients, environment && variables);
}

/**
 * Why automatic routing has to find another node for a job; undefined if it need not, or if a node
 * is named.
 */
export async function whyItMustLeave(
  command: CommandInProject,
  probe: NodeProbe,
  bareClients: readonly string[] = [],
): Promise<MustLeave | undefined> {
  const { spec } = command;
  const { containers, tools: typedTools } = command.classified;
  if (!isAutomatic(spec)) return undefined;

  // A branch without the tool may act on this machine, so it must not run on another one unasked.
  const containerTools =
    containers?.alsoBound === null && containers.isSure ? containers.tools : [];
  const wanted = [...requiredTools(spec.requires), ...containerTools];
  const missing = [...bareClients, ...(await toolsMissingHere(wanted, command, probe))];
  const isHere = (tool: string): boolean => !missing.includes(tool);

  // Without a load, the memory that is free at present is not looked at.
  const load = null;
  const unmetRequirements = requirementReasons(spec.requires, probe.facts(), load, isHere);
  if (unmetRequirements.length > 0) return 'requirement';

  // A clean-up is meant for this machine if that has one of its clients, whatever else it calls.
  if (containers?.engineUse === 'sweeps' && containerTools.some(isHere)) return undefined;

  // A script that names docker and podman mostly takes whichever it finds.
  const needed = containerTools.filter(
    (tool) => typedTools.includes(tool) || !containerTools.some(isHere),
  );
  return needed.every(isHere) ? undefined : 'containers';
}

/** Whether a job needs a GPU, and this machine's integrated graphics give way to a member's card. */
export function leavesForGpu(
  { spec }: CommandInProject,
  probe: NodeProbe,
  origin: Pick<Origin, 'candidates' | 'unseen'>,
): boolean {
  if (!isAutomatic(spec) || !spec.requires.capabilities.includes('gpu')) return false;
  return (
    graphicsReasons(spec.requires, probe.facts(), origin.candidates(), origin.unseen()).length > 0
  );
}

export function mayMissEngine(
  { classified: { containers } }: CommandInProject,
  probe: NodeProbe,
): boolean {
  if (containers?.alsoBound !== null) return false;
  const { tools, isSure, engineUse } = containers;
  // Other sure calls go to an engine, or need none of another node.
  if (isSure && engineUse !== 'sweeps') return false;
  return tools.length > 0 && !tools.some((tool) => tool in probe.facts().tools);
}
