import { familyOf, MANAGED_TOOLS } from '../../../toolchains/tables/managed-tools.ts';
import {
  type Caller,
  programsChosen,
  readPins,
  sourceToolsOf,
  toolsAsCalled,
} from '../../../commands/index.ts';
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import { projectPins } from '../../../commands/rules/tools/compatible-versions.ts';
import { toolsOf } from '../../../commands/rules/tools/needed-tools.ts';
import { requiredTools, toolsHere } from '../../executor/tools-here.ts';
import {
  type ExaminedCommand,
  mayRunElsewhere,
  type PreparationContext,
} from './examine-command.ts';

type ToolNeeds = Pick<
  PlacementRequest,
  'tools' | 'toolsHere' | 'versionsHere' | 'innerTools' | 'platformTools' | 'pins'
>;

/**
 * Tools are searched in the submitter's PATH. If the job surely runs here, or if the submitter sent
 * no environment, the login PATH is searched instead.
 * @param root of the project; null if no files are sent
 */
export async function toolNeedsOf(
  command: ExaminedCommand,
  root: string | null,
  { probe, login, origin }: PreparationContext,
): Promise<ToolNeeds> {
  const { spec, caller } = command;
  const directTools = directToolsOf(command, origin);
  const required = requiredTools(spec.requires);
  if (!mayRunElsewhere(command.routing)) {
    const found = await toolsHere(probe, [...directTools, ...required]);
    return { tools: directTools, pins: {}, toolsHere: found };
  }

  const variables = { named: spec.env, login: login.env };
  const chosen = await programsChosen(caller, root ?? spec.cwd, variables);
  const tools = [...new Set([...directTools, ...chosen.tools])];
  const pins = projectPins(await readPins(spec.cwd, caller.reader));
  if (command.environment === null)
    return { tools, pins, toolsHere: await toolsHere(probe, [...tools, ...required]) };

  const compared = [...managedToolsOf(caller), ...(await sourceToolsOf(caller))];
  const inner = compared.filter((tool) => !tools.includes(tool));
  const platformTools = chosen.ofPlatform.filter((tool) => !directTools.includes(tool));
  const search = { probe, caller: { env: caller.env, cwd: spec.cwd, pins }, root };
  const found = await toolsAsCalled(
    [...tools, ...inner],
    [...tools, ...required, ...inner],
    search,
  );
  const innerTools = found.tools.filter((tool) => inner.includes(tool));
  return {
    ...found,
    tools: found.tools.filter((tool) => !inner.includes(tool)),
    ...(innerTools.length > 0 && { innerTools }),
    ...(platformTools.length > 0 && { platformTools }),
  };
}

/** The tools that the command's own words ask for, and the container tools for which it leaves. */
function directToolsOf(
  { classified, routing }: ExaminedCommand,
  origin: PreparationContext['origin'],
): readonly string[] {
  if (routing.mustLeave === undefined || classified.containers?.isSure !== true)
    return classified.tools;

  // A script may choose among them, so one that no node has is not required beside others.
  const { tools } = classified.containers;
  const nodes = origin.candidates();
  const inMesh = tools.filter((tool) => nodes.some(({ facts }) => tool in facts.tools));
  return [...new Set([...classified.tools, ...(inMesh.length > 0 ? inMesh : tools)])];
}

/** Of all tools that are called, also by scripts, those that a version manager may provide. */
function managedToolsOf({ calls }: Caller): string[] {
  const called = new Set(calls.flatMap(({ invocation }) => toolsOf([invocation])));
  return [...called].filter((tool) => MANAGED_TOOLS.has(familyOf(tool)));
}
