import type { NodeId } from '../../base/ids.ts';
import { lookupNode } from '../../core/scheduling/node-lookup.ts';
import type { NodeReport, StatusReport } from '../../wire/api.ts';

/** Finds the node that a person means, by the same rules as the daemon. */
export const nodeMeant = (typed: string, { nodes }: StatusReport) =>
  lookupNode(typed, nodes as readonly (NodeReport & { readonly id: NodeId })[]);
