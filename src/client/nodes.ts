import { MeshError, type NodeId } from '../util/index.ts';
import { lookupNode } from '../mesh/rules/node-lookup.ts';
import type { NodeReport, StatusReport } from '../protocol/control-reports.ts';

/** Finds the node that a person means, by the same rules as the daemon. */
export const resolveNode = (typed: string, { nodes }: StatusReport) =>
  lookupNode(typed, nodes as readonly (NodeReport & { readonly id: NodeId })[]);

/**
 * As `resolveNode`.
 * @throws MeshError `unknown_node`, `ambiguous_node`
 */
export function requireNode(typed: string, status: StatusReport): NodeReport {
  const found = resolveNode(typed, status);
  if (!found.ok) throw new MeshError(found.error.code, found.error.message);
  return found.value;
}

/** Whether the node that has made this report is an admin. */
export const isAdminHere = ({ nodes, local_node: own }: StatusReport): boolean =>
  nodes.some(({ id, roles }) => id === own && roles.includes('admin'));
