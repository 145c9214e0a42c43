import { formatSize, splitAtEquals } from '../../../util/index.ts';
import type { PlacementRequest, ToolRules } from '../../../commands/rules/placement-request.ts';
import {
  missingEngineReason,
  missingToolReason,
  reasonOf,
} from '../../../protocol/jobs/refusal-reasons.ts';
import type { Facts, Load } from '../../../protocol/mesh/facts.ts';
import type { Requirements } from '../../../protocol/jobs/job-spec.ts';
import type { Reason } from '../../../protocol/jobs/jobs.ts';
import { companionsOf, familyOf } from '../../../toolchains/tables/managed-tools.ts';
import { toolTitle } from './install-advice.ts';

/**
 * Lists unmet requirements. A null OS or architecture is left to `platformReasons`; free memory
 * needs a `load`.
 */
export function requirementReasons(
  requires: Requirements,
  facts: Omit<Facts, 'name' | 'slots' | 'version'>,
  load: Load | null,
  hasTool: (tool: string) => boolean,
): Reason[] {
  const reasons: Reason[] = [];
  if (requires.os !== null && requires.os !== 'any' && requires.os !== facts.os) {
    reasons.push(reasonOf('os', `runs ${facts.os}, ${requires.os} is required`));
  }
  if (requires.arch !== null && requires.arch !== 'any' && requires.arch !== facts.arch) {
    reasons.push(reasonOf('arch', `is ${facts.arch}, ${requires.arch} is required`));
  }
  for (const capability of requires.capabilities) {
    const missing = capabilityMissing(capability, facts, hasTool);
    if (missing !== null) reasons.push(reasonOf('capability', missing));
  }
  if (requires.cpus !== null && requires.cpus > facts.cores) {
    reasons.push(reasonOf('cpus', `has ${facts.cores} cores, ${requires.cpus} are required`));
  }
  const memory = requires.memory_bytes;
  if (memory !== null && memory > facts.memory_bytes) {
    reasons.push(
      reasonOf(
        'memory',
        `has ${formatSize(facts.memory_bytes)} of memory, ${formatSize(memory)} required`,
      ),
    );
  } else if (memory !== null && load !== null && memory > load.memory_available_bytes) {
    const free = formatSize(load.memory_available_bytes);
    reasons.push(
      reasonOf('memory', `has ${free} of memory available, ${formatSize(memory)} required`),
    );
  }
  return reasons;
}

/**
 * Checks a capability (`tool:NAME`, `gpu`, `label:K=V`, `label:K`). Returns a text on what is
 * missing, or null.
 */
function capabilityMissing(
  capability: string,
  facts: Pick<Facts, 'gpus' | 'labels'>,
  hasTool: (tool: string) => boolean,
): string | null {
  if (capability === 'gpu') return facts.gpus.length > 0 ? null : 'has no gpu';
  if (capability.startsWith('tool:')) {
    const tool = capability.slice('tool:'.length);
    return hasTool(tool) ? null : `has no ${tool} (${capability} is required)`;
  }
  if (capability.startsWith('label:')) {
    const [key, wanted] = splitAtEquals(capability.slice('label:'.length));
    const value = Object.hasOwn(facts.labels, key) ? facts.labels[key] : undefined;
    if (value === undefined) return `has no label ${key}`;
    const takesAnyValue = wanted === undefined;
    return takesAnyValue || value === wanted
      ? null
      : `has label ${key}=${value}, ${key}=${wanted} is required`;
  }
  return `does not have ${capability} (for a program, require tool:${capability})`;
}

export const versionOf = (facts: Facts, tool: string): string =>
  Object.hasOwn(facts.tools, tool) ? (facts.tools[tool] ?? '') : '';

/** The version that the caller's PATH finds here, or else that of this node's facts. */
export function versionHere(
  { versionsHere = {} }: Pick<PlacementRequest, 'versionsHere'>,
  here: Facts,
  tool: string,
): string {
  return Object.hasOwn(versionsHere, tool) ? (versionsHere[tool] ?? '') : versionOf(here, tool);
}

/**
 * Whether the user named an OS (or `any`) or an architecture. The same-platform rule is then
 * switched off.
 */
export const relaxesPlatformRule = ({ os, arch }: Requirements): boolean =>
  os !== null || (arch !== null && arch !== 'any');

export function platformReasons(
  request: PlacementRequest,
  here: Facts,
  there: Facts,
  rules: ToolRules,
): Reason[] {
  if (relaxesPlatformRule(request.requires) || request.workspace?.runsAnywhere === true) return [];
  const reasons: Reason[] = [];
  if (there.os !== here.os) reasons.push(reasonOf('os', `runs ${there.os} instead of ${here.os}`));
  if (request.requires.arch === null && there.arch !== here.arch) {
    reasons.push(reasonOf('arch', `is ${there.arch} instead of ${here.arch}`));
  }
  return [...reasons, ...versionReasons(request, here, there, rules)];
}

/** Another npx is no reason of its own if the Node.js that brings it differs, too. */
function versionReasons(
  request: PlacementRequest,
  here: Facts,
  there: Facts,
  rules: ToolRules,
): Reason[] {
  const misfits = [...request.tools, ...(request.innerTools ?? [])].flatMap((tool) => {
    const ours = versionHere(request, here, tool);
    const theirs = versionOf(there, tool);
    if (theirs === '') return [];

    const pin = Object.hasOwn(request.pins, tool) ? request.pins[tool] : undefined;
    if (pin !== undefined && !rules.pinSatisfied(pin, theirs, tool))
      return [{ tool, text: `has no ${toolTitle(tool, pin)}, which the project pins` }];
    const fits = ours === '' || rules.compatible(tool, ours, theirs);
    return fits ? [] : [{ tool, text: `has ${tool} ${theirs} instead of ${ours}` }];
  });
  const companions = misfits.flatMap(({ tool }) => companionsOf(familyOf(tool)));
  return misfits
    .filter(({ tool }) => !companions.includes(tool))
    .map(({ tool, text }) => ({ ...reasonOf('tool_version', text), tool }));
}

/**
 * A reason for each program that the command runs and the node lacks, unless `requirementReasons`
 * names it already.
 */
export function missingToolReasons(
  request: PlacementRequest,
  hasTool: (tool: string) => boolean,
  isBareClient: (tool: string) => boolean = () => false,
): Reason[] {
  return request.tools
    .filter((tool) => !hasTool(tool) && !request.requires.capabilities.includes(`tool:${tool}`))
    .map((tool) => (isBareClient(tool) ? missingEngineReason(tool) : missingToolReason(tool)));
}

/**
 * The command's tools that have other versions there than here, to be shown. '' is an unknown
 * version.
 */
export function toolDifferences(
  request: Pick<PlacementRequest, 'tools' | 'innerTools' | 'versionsHere'>,
  here: Facts,
  there: Facts,
): Record<string, { readonly here: string; readonly there: string }> {
  const inner = (request.innerTools ?? []).filter((tool) => versionOf(there, tool) !== '');
  const both = [...request.tools, ...inner].map(
    (tool) =>
      [tool, { here: versionHere(request, here, tool), there: versionOf(there, tool) }] as const,
  );
  return Object.fromEntries(both.filter(([, versions]) => versions.here !== versions.there));
}
