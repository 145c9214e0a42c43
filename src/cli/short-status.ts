import type { StatusReport } from '../client/types.ts';
import { withApi, type CliContext } from './connect.ts';
import { printLine } from './output.ts';

export const shortStatusCommand = ({ connect }: CliContext): Promise<number> =>
  withApi(connect, async (api) => {
    printLine(shortStatus(await api.call('status', {})));
    return 0;
  });

/** A one-line status for prompts and status lines: `meshwork: 2/2 slots here, 3 wait, 1/8 elsewhere` */
export function shortStatus({ nodes, local_node: own }: Pick<StatusReport, 'nodes' | 'local_node'>): string {
  const here = nodes.filter(({ id }) => id === own);
  const others = nodes.filter(({ id, reachable }) => id !== own && reachable);
  const sum = (counts: readonly (number | null)[]): number => counts.reduce<number>((all, one) => all + (one ?? 0), 0);
  const used = (some: StatusReport['nodes']): string =>
    `${sum(some.map((node) => (node.jobs_running ?? 0) - (node.jobs_slotless ?? 0)))}/${sum(some.map((node) => node.slots))}`;
  const waiting = sum(here.map((node) => node.jobs_queued));
  const parts = [
    `${used(here)} slots here`,
    ...(waiting > 0 ? [`${waiting} wait`] : []),
    ...(others.length > 0 ? [`${used(others)} elsewhere`] : []),
  ];
  return `meshwork: ${parts.join(', ')}`;
}
