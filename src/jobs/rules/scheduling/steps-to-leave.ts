import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import { asObjection } from '../../../commands/rules/reasons-to-stay.ts';
import type { Reason } from '../../../protocol/jobs/jobs.ts';
import { companionsOf, familyOf, MANAGED_TOOLS } from '../../../toolchains/tables/managed-tools.ts';
import type { NodeView, Rejection } from './candidate.ts';
import { installAdvice } from './install-advice.ts';
import { versionHere } from './requirements.ts';

const LIFTED_BY_ROUTE_OS: ReadonlySet<Reason['code']> = new Set(['os', 'arch', 'tool_version']);

/**
 * The steps for the node that needs the fewest. A node counts only if each reason against it has a
 * step, since the command would stay otherwise. Empty if no node counts.
 */
export function stepsToLeave(
  request: PlacementRequest,
  rejected: readonly Rejection[],
  nodes: readonly NodeView[],
): string[] {
  const possible = rejected
    .map((rejection) => [...new Set(stepsFor(request, rejection, nodes))])
    .filter((steps) => steps.every((step) => step !== null));
  return possible.toSorted((one, other) => one.length - other.length)[0] ?? [];
}

/** By the id of each node, the steps that install the tools and versions that it lacks. */
export function installStepsOf(
  request: PlacementRequest,
  rejected: readonly Rejection[],
  nodes: readonly NodeView[],
): Record<string, string[]> {
  const installsOn = (rejection: Rejection): string[] => {
    const reasons = rejection.reasons.filter(({ tool }) => tool !== undefined);
    const steps = reasons.map((reason) => installStepOf(request, reason, rejection, nodes));
    return [...new Set(steps)].filter((step) => step !== null);
  };
  return Object.fromEntries(rejected.map((one) => [one.id, installsOn(one)]));
}

/** The programs that alone keep the command from a node, until `[ship] exclude` names them. */
export function programsToExclude(
  { workspace }: PlacementRequest,
  rejected: readonly Rejection[],
): readonly string[] | undefined {
  return rejected
    .filter(({ reasons }) => reasons.length === 1 && reasons[0]?.code === 'products')
    .map(({ id }) => workspace?.whyAvoided(id)?.programs)
    .find((programs) => programs !== undefined);
}

/** One step for each reason against a node; null where there is none. */
function stepsFor(
  request: PlacementRequest,
  rejection: Rejection,
  nodes: readonly NodeView[],
): (string | null)[] {
  const stays = request.reasonToStay ?? request.onlyAnswered?.reason;
  const setting = request.workspace?.routeSetting;

  const isInstallable = ({ tool }: Reason): boolean =>
    tool !== undefined && (pinOf(request, tool) !== undefined || MANAGED_TOOLS.has(familyOf(tool)));
  // The setting allows any version, so a node that needs it anyway needs no other version.
  const needsSetting = rejection.reasons.some(
    (reason) => LIFTED_BY_ROUTE_OS.has(reason.code) && !isInstallable(reason),
  );

  return rejection.reasons.map((reason) => {
    if (needsSetting && LIFTED_BY_ROUTE_OS.has(reason.code))
      return setting === undefined ? null : `set ${setting}`;
    const isWhatKeepsHere = stays !== undefined && reason.text === asObjection(stays).text;
    return isWhatKeepsHere
      ? (stays.step ?? null)
      : installStepOf(request, reason, rejection, nodes);
  });
}

const pinOf = ({ pins }: PlacementRequest, tool: string): string | undefined =>
  Object.hasOwn(pins, tool) ? pins[tool] : undefined;

/** Null unless the reason is about a tool. */
function installStepOf(
  request: PlacementRequest,
  { code, tool }: Reason,
  { id, name }: Rejection,
  nodes: readonly NodeView[],
): string | null {
  if (tool === undefined) return null;
  const here = nodes.find(({ isSelf }) => isSelf)?.facts;
  const there = { name, tools: nodes.find((node) => node.id === id)?.facts.tools ?? {} };
  if (code === 'tool_version')
    return installAdvice(
      there,
      tool,
      pinOf(request, tool) ?? (here && versionHere(request, here, tool)),
    );

  // A missing npx comes with the Node.js that the project pins.
  const pinned = Object.keys(request.pins).find((one) => companionsOf(one).includes(tool)) ?? tool;
  return installAdvice(there, pinned, pinOf(request, pinned));
}
