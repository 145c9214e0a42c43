// Finds what the user can do so that a command that stays here may go to another node.
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import { asObjection } from '../../../commands/rules/reasons-to-stay.ts';
import type { Reason } from '../../../protocol/jobs/jobs.ts';
import type { Rejection } from './candidate.ts';

const LIFTED_BY_ROUTE_OS: ReadonlySet<Reason['code']> = new Set(['os', 'arch', 'tool_version']);

/**
 * The steps for the node that needs the fewest. A node counts only if each reason against it has a
 * step, since the command would stay otherwise. Empty if no node counts.
 */
export function stepsToLeave(request: PlacementRequest, rejected: readonly Rejection[]): string[] {
  const stays = request.reasonToStay;
  const setting = request.workspace?.routeSetting;

  const stepFor = ({ code, text, tool }: Reason, node: string): string | null => {
    if (tool !== undefined) return `install ${tool} on ${node}`;
    if (LIFTED_BY_ROUTE_OS.has(code)) return setting === undefined ? null : `set ${setting}`;
    const isWhatKeepsHere = stays !== undefined && text === asObjection(stays).text;
    return isWhatKeepsHere ? (stays.step ?? null) : null;
  };
  const possible = rejected
    .map(({ name, reasons }) => [...new Set(reasons.map((reason) => stepFor(reason, name)))])
    .filter((steps) => steps.every((step) => step !== null));
  return possible.toSorted((one, other) => one.length - other.length)[0] ?? [];
}
