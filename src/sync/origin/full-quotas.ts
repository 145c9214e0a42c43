// Remembers which nodes have refused files because of their quota. A routed command then just runs
// elsewhere, so nothing else would tell the user.
import { nowMs } from '../../platform/machine-loop.ts';
import { HOUR_MS, type NodeId, RecentMap } from '../../util/index.ts';

const NODES_MAX = 256;
/** A node does not say when it has room again. It cleans up this often. */
const REMEMBERED_MS = HOUR_MS;

export class FullQuotas {
  readonly #refusals = new RecentMap<NodeId, { project: string; atMs: number }>(NODES_MAX);

  noteRefused(node: NodeId, project: string): void {
    this.#refusals.set(node, { project, atMs: nowMs() });
  }

  /** Another project that had nothing to send is no sign of room. */
  noteSent(node: NodeId, project: string, bytes: number): void {
    if (bytes > 0 || this.#refusals.get(node)?.project === project) this.#refusals.delete(node);
  }

  has(node: NodeId): boolean {
    return nowMs() - (this.#refusals.get(node)?.atMs ?? -Infinity) < REMEMBERED_MS;
  }
}

export const fullQuotaNotice = (node: string): string =>
  `${node} had no room for the last files from here (workspaces.quota_bytes): \`meshwork prune --yes\` on ${node} removes the spare trees, and \`meshwork workspaces rm NAME\` any other`;
