// Measures how times grow with ten times the files, jobs and nodes.
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { connectDaemon, onPeer, PEER, runJob } from './bench-api.mjs';
import { ms, table } from './bench-report.mjs';
import { inTurns, wallOf } from './bench-stats.mjs';
import { makeTree } from './bench-sync.mjs';

const FACTOR = 10;
const NODES = 2;
const FILES = 750;
const FILE_BYTES = 7500;
const JOBS = 100;
/** How many jobs are submitted, and nodes started, at once. */
const JOBS_WIDTH = 64;
const NODES_WIDTH = 2;
const ROUNDS = 25;
const WARM_UP = 5;
const LINKED_MS_MAX = 120_000;
const POLL_MS = 200;

/** What is timed, and how often its time may grow while the mesh grows tenfold. */
const TIMED = [
  // A command goes to one node, however many there are.
  { what: '`true` on a peer', run: ({ api, folder }) => runJob(api, 'true', onPeer, folder) },
  { what: 'a sync without a change', run: ({ api, tree }) => runJob(api, 'true', onPeer, tree, {}) },
  { what: '`status` through the socket', run: ({ api }) => api.call('status', {}) },
  { what: '`jobs` through the socket', run: ({ api }) => api.call('jobs', { all: false }) },
];

async function addNodes(mesh, count) {
  const names = Array.from({ length: count - mesh.homes.size }, (_, index) => `node-${mesh.homes.size + index}`);
  await wallOf(names.length, NODES_WIDTH, async () => {
    const name = names.shift();
    await mesh.start(name);
    await mesh.pair('desk', name);
  });
}

async function untilLinked(api, count) {
  const deadline = performance.now() + LINKED_MS_MAX;
  for (;;) {
    const { nodes } = await api.call('status', {});
    if (nodes.filter((node) => node.reachable && node.cpu_percent !== null).length === count) return;
    if (performance.now() > deadline) throw new Error(`${count} nodes did not link within ${LINKED_MS_MAX / 1000} s`);
    await delay(POLL_MS);
  }
}

/** @param mesh without nodes; this adds them @param factor fewer than FACTOR for a trial */
export async function measureGrowth(mesh, step, factor = FACTOR) {
  for (const name of ['desk', PEER]) await mesh.start(name);
  await mesh.pair('desk', PEER);
  const api = await connectDaemon(join(mesh.homes.get('desk'), 'control.sock'));
  const measured = [];
  let jobs = 0;
  try {
    for (const times of [1, factor]) {
      step(`${times * NODES} nodes, ${times * JOBS} jobs, ${times * FILES} files`);
      await addNodes(mesh, times * NODES);
      await untilLinked(api, times * NODES);
      await wallOf(times * JOBS - jobs, JOBS_WIDTH, () => runJob(api, 'true', { kind: 'any' }, mesh.folder));
      jobs = times * JOBS;
      const files = times * FILES;
      const tree = makeTree(join(mesh.folder, `files-${times}`), { files, bytes: files * FILE_BYTES }, times);
      const at = { api, tree, folder: mesh.folder };
      measured.push(
        await inTurns(
          ROUNDS,
          WARM_UP,
          TIMED.map(
            ({ run }) =>
              () =>
                run(at),
          ),
        ),
      );
    }
  } finally {
    api.close();
  }
  return { factor, measured };
}

export function growthSection({ factor, measured: [few, many] }) {
  const rows = TIMED.map(({ what }, index) => {
    const [before, after] = [few[index].p50, many[index].p50];
    return [what, ms(before), ms(after), `${(after / before).toFixed(1)} ×`];
  });
  const about = (times) => `${times * NODES} nodes, ${times * JOBS} jobs, ${times * FILES} files`;
  const lines = [
    '## Growth',
    '',
    `The same with ${factor} times the nodes, kept jobs and files of the project, all nodes on this machine (medians of ${ROUNDS}).`,
    '',
    ...table(['what', about(1), about(factor), 'growth'], rows),
    '',
  ];
  return { lines };
}
