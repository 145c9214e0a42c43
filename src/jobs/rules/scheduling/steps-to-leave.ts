// Finds what the user can do so that a command that stays here may go to another node.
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

/** One step for each reason against a node; null where there is none. */
function stepsFor(
  request: PlacementRequest,
  { id, name, reasons }: Rejection,
  nodes: readonly NodeView[],
): (string | null)[] {
  const { reasonToStay: stays, pins } = request;
  const setting = request.workspace?.routeSetting;
  const here = nodes.find(({ isSelf }) => isSelf)?.facts;
  const there = { name, tools: nodes.find((node) => node.id === id)?.facts.tools ?? {} };

  const pinOf = (tool: string) => (Object.hasOwn(pins, tool) ? pins[tool] : undefined);
  const isInstallable = ({ tool }: Reason): boolean =>
    tool !== undefined && (pinOf(tool) !== undefined || MANAGED_TOOLS.has(familyOf(tool)));
  // The setting allows any version, so a node that needs it anyway needs no other version.
  const needsSetting = reasons.some(
    (reason) => LIFTED_BY_ROUTE_OS.has(reason.code) && !isInstallable(reason),
  );

  return reasons.map(({ code, text, tool }) => {
    if (needsSetting && LIFTED_BY_ROUTE_OS.has(code))
      return setting === undefined ? null : `set ${setting}`;
    if (tool === undefined)
      return stays !== undefined && text === asObjection(stays).text ? (stays.step ?? null) : null;
    if (code === 'tool_version')
      return installAdvice(there, tool, pinOf(tool) ?? (here && versionHere(request, here, tool)));

    // A missing npx comes with the Node.js that the project pins.
    const pinned = Object.keys(pins).find((one) => companionsOf(one).includes(tool)) ?? tool;
    return installAdvice(there, pinned, pinOf(pinned));
  });
}
