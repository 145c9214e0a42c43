import { sharesJobs } from './nodes.ts';
import type { ApiClient, NodeReport } from './types.ts';

export const platformOf = ({ os, arch }: NodeReport): string => `${os}/${arch}`;

export const takesJobs = (node: NodeReport): boolean =>
  sharesJobs(node) && node.roles.includes('run') && (node.slots ?? 0) > 0;

/** `leftOut` is empty if `route.os` of this machine allows other platforms. */
export async function platformsOfMesh(api: ApiClient) {
  const [{ nodes, local_node: ownId }, { route_os: routeOs }] = await Promise.all([
    api.call('status', {}),
    api.call('settings', {}),
  ]);
  const known = nodes.filter(({ state, os }) => state !== 'left' && os !== null);
  const unlike = (id: string): NodeReport[] => {
    const node = known.find((one) => one.id === id);
    return known.filter((other) => node !== undefined && platformOf(other) !== platformOf(node));
  };
  const leftOut = routeOs === 'same' ? unlike(ownId).filter(takesJobs) : [];
  return { nodes: known, ownId, unlike, leftOut };
}
