// Finds the tools that a job needs, with their versions here and those that its project pins.
import { type Caller, readPins, toolsAsCalled } from '../../../commands/index.ts';
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import { projectPins } from '../../../commands/rules/tools/compatible-versions.ts';
import { toolsOf } from '../../../commands/rules/tools/needed-tools.ts';
import { canonicalName, CROSS_TOOLS } from '../../../settings/rules/command-pattern.ts';
import { familyOf, MANAGED_TOOLS } from '../../../util/index.ts';
import { requiredTools, toolsHere } from '../../executor/tools-here.ts';
import {
  type ExaminedCommand,
  mayRunElsewhere,
  type PreparationContext,
} from './examine-command.ts';

type ToolNeeds = Pick<
  PlacementRequest,
  'tools' | 'toolsHere' | 'versionsHere' | 'innerTools' | 'pins'
>;

/**
 * Tools are searched in the submitter's PATH. If the job surely runs here, or if the submitter sent
 * no environment, the login PATH is searched instead.
 * @param root of the project; null if no files are sent
 */
export async function toolNeedsOf(
  command: ExaminedCommand,
  root: string | null,
  { probe }: PreparationContext,
): Promise<ToolNeeds> {
  const { spec, caller } = command;
  const tools = directToolsOf(command);
  const required = requiredTools(spec.requires);
  if (!mayRunElsewhere(command.routing)) {
    const found = await toolsHere(probe, [...tools, ...required]);
    return { tools, pins: {}, toolsHere: found };
  }

  const pins = projectPins(await readPins(spec.cwd, caller.reader));
  if (command.environment === null)
    return { tools, pins, toolsHere: await toolsHere(probe, [...tools, ...required]) };

  const unnamed = new Set([...managedToolsOf(caller), ...chosenCompilersOf(caller)]);
  const inner = [...unnamed].filter((tool) => !tools.includes(tool));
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
  };
}

/** The tools that the command's own words ask for. */
function directToolsOf({ classified, routing }: ExaminedCommand): string[] {
  // For a job that must leave, container tools count even if a package script calls them: it may
  // find its other programs in node_modules, but never these.
  const containerTools =
    routing.mustLeave === undefined ? [] : (classified.containers?.tools ?? []);
  return [...new Set([...classified.tools, ...containerTools])];
}

/** Of all tools that are called, also by scripts, those that a version manager may provide. */
function managedToolsOf({ calls }: Caller): string[] {
  const called = new Set(calls.flatMap(({ invocation }) => toolsOf([invocation])));
  return [...called].filter((tool) => MANAGED_TOOLS.has(familyOf(tool)));
}

const READS_CC = new Set(['make', 'cmake', 'meson', 'configure']);

/** The compilers that CC and CXX name to a build tool, as `CC="ccache clang -m32"` names clang. */
function chosenCompilersOf({ calls, env }: Caller): string[] {
  const values = calls
    .filter(({ program }) => READS_CC.has(program))
    .flatMap(({ variables }) => ['CC', 'CXX'].map((name) => variables[name] ?? env[name] ?? ''));
  const words = values.flatMap((value) => value.split(/\s+/));
  return words.filter((word) => CROSS_TOOLS.includes(canonicalName(word)));
}
