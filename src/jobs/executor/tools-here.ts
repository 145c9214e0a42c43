import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import type { Requirements } from '../../protocol/jobs/job-spec.ts';

const TOOL_PREFIX = 'tool:';

export function requiredTools(requires: Requirements): string[] {
  return requires.capabilities
    .filter((capability) => capability.startsWith(TOOL_PREFIX))
    .map((capability) => capability.slice(TOOL_PREFIX.length));
}

export async function toolsHere(probe: NodeProbe, tools: readonly string[]): Promise<string[]> {
  const found: string[] = [];
  for (const tool of new Set(tools)) if (await probe.hasTool(tool)) found.push(tool);
  return found;
}

/** Like `toolsHere`, but looks afresh before it leaves a tool out: it may just have been installed. */
export async function toolsHereAfterSearch(
  probe: NodeProbe,
  tools: readonly string[],
): Promise<string[]> {
  const found = await toolsHere(probe, tools);
  const missing = tools.filter((tool) => !found.includes(tool));
  if (missing.length === 0) return found;

  await probe.lookFor(missing);
  return toolsHere(probe, tools);
}
