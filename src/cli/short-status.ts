import type { NodeReport, StatusReport } from '../client/types.ts';
import { nodeNamed } from '../client/nodes.ts';
import { withApi, type CliContext } from './connect.ts';
import { printLine } from './output.ts';

export const shortStatusCommand = ({ connect }: CliContext, node?: string): Promise<number> =>
  withApi(connect, async (api) => {
    const status = await api.call('status', {});
    printLine(shortStatus(status, node === undefined ? undefined : nodeNamed(node, status)));
    return 0;
  });

/** A one-line status for prompts and status lines: `meshwork: 2/2 slots here, 3 wait, 1/8 elsewhere` */
export function shortStatus(
  { nodes, local_node: own }: Pick<StatusReport, 'nodes' | 'local_node'>,
  only?: NodeReport,
): string {
  if (only?.reachable === false) return `meshwork: ${only.name} is unreachable`;
  const here = nodes.filter(({ id }) => id === (only?.id ?? own));
  const others = only === undefined ? nodes.filter(({ id, reachable }) => id !== own && reachable) : [];
  const sum = (counts: readonly (number | null)[]): number => counts.reduce<number>((all, one) => all + (one ?? 0), 0);
  const used = (some: StatusReport['nodes']): string =>
    `${sum(some.map((node) => (node.jobs_running ?? 0) - (node.jobs_slotless ?? 0)))}/${sum(some.map((node) => node.slots))}`;
  const waiting = sum(here.map((node) => node.jobs_queued));
  const parts = [
    `${used(here)} slots ${only === undefined ? 'here' : `on ${only.name}`}`,
    ...(waiting > 0 ? [`${waiting} wait`] : []),
    ...(others.length > 0 ? [`${used(others)} elsewhere`] : []),
  ];
  return `meshwork: ${parts.join(', ')}`;
}
