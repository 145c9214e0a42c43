import type { NodeId } from '../util/index.ts';
import { lookupNode, nodeNamed, onlyMemberNamed } from '../mesh/rules/node-lookup.ts';
import type { NodeReport, StatusReport } from '../protocol/control-reports.ts';

type Members = readonly (NodeReport & { readonly id: NodeId })[];

/** Finds the node that a person means, by the same rules as the daemon. */
export const resolveNode = (typed: string, { nodes }: StatusReport) =>
  lookupNode(typed, nodes as Members);

export const requireNode = (typed: string, { nodes }: StatusReport): NodeReport =>
  nodeNamed(typed, nodes as Members);

export const requireOnlyMember = (typed: string, { nodes }: StatusReport): NodeReport =>
  onlyMemberNamed(typed, nodes as Members);

export const isAdminHere = ({ nodes, local_node: own }: StatusReport): boolean =>
  nodes.some(({ id, roles }) => id === own && roles.includes('admin'));

/** Whether the node is linked, and has this node's protocol. */
export const sharesJobs = ({ reachable, mismatch }: NodeReport): boolean =>
  reachable && mismatch === undefined;

export const slotsInUse = (node: NodeReport): number =>
  (node.jobs_running ?? 0) - (node.jobs_slotless ?? 0);
