// What a node without projects keeps in memory, once the work of its start is over.
import { setTimeout as delay } from 'node:timers/promises';
import { daemonPids, memoryMib, ownMemoryMib } from './daemon-costs.mjs';
import { LINKS } from './network.mjs';
import { mebibytes, verdict } from './report.mjs';
import { withTestbed } from './testbed.mjs';

const IDLE_MINUTES = 5;
const IDLE_MIB_MAX = 90;

/** It takes no turns with another build, whose daemons would lower the PSS. */
async function measure({ mesh }, scale) {
  const pids = await daemonPids(mesh);
  await delay(IDLE_MINUTES * 60_000 * scale);
  const mib = Math.max(...pids.map(memoryMib));
  const ownMib = Math.max(...pids.map(ownMemoryMib));
  const target = verdict(`≤ ${IDLE_MIB_MAX} MiB`, mib <= IDLE_MIB_MAX);
  return [[mebibytes(mib), mebibytes(ownMib), target]];
}

export const idleMemory = {
  needs: [],
  table: {
    title: 'An idle node',
    about: `A daemon without projects and its runner, after ${IDLE_MINUTES} minutes, with mDNS and one peer. Its own memory leaves out the files of Node.js.`,
    columns: ['PSS', 'own memory', 'target'],
  },
  measure: ({ scale }) => withTestbed({ ...LINKS.lan, mdns: true }, (bed) => measure(bed, scale)),
};
