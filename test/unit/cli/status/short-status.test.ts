import { expect, it } from 'vitest';
import { shortStatus } from '../../../../src/cli/status/status-view.ts';
import type { StatusReport } from '../../../../src/client/types.ts';

type Node = StatusReport['nodes'][number];

const node = (
  id: string,
  { running, queued = 0 }: { running: number | null; queued?: number },
): Node => ({ id, slots: 4, jobs_running: running, jobs_queued: queued, reachable: true }) as Node;
const unreachable = (one: Node): Node => ({ ...one, reachable: false });

it.each([
  { nodes: [node('a', { running: 1 })], text: 'meshwork: 1/4 slots here' },
  {
    nodes: [
      node('a', { running: 4, queued: 3 }),
      node('b', { running: 2, queued: 5 }),
      node('c', { running: null }),
      unreachable(node('d', { running: 4 })),
    ],
    text: 'meshwork: 4/4 slots here, 3 wait, 2/8 elsewhere',
  },
])('the short status shows the slots in one line: $text', ({ nodes, text }) =>
  expect(shortStatus({ local_node: 'a', nodes })).toBe(text),
);
