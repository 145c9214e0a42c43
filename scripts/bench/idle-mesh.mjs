// What an idle node costs in a small and in a large mesh. Each daemon has a network namespace of its
// own, and each mesh a bridge, on which its nodes hear each other's mDNS.
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { ownMemoryMib, processorMs } from './daemon-costs.mjs';
import { DEVICE, lanOf } from './network.mjs';
import { check, ENVIRONMENT, until } from './programs.mjs';
import { mean, scaled } from './report.mjs';
import { withMesh } from './testbed.mjs';

const SIZES = [5, 25];
/** A daemon tidies up a minute after its start, and then only once an hour. */
const SETTLING_MS = 70_000;
/** A daemon looks at its machine once in this time. */
const MEASURED_MS = 60_000;

/** @returns the names of the nodes */
async function startMesh(nodes, programs, size) {
  const names = [];
  for (const host of await lanOf(programs, size)) {
    const name = `node-${nodes.homes.size}`;
    await nodes.start(name, { ...host, mdns: true, environment: ENVIRONMENT });
    if (names.length > 0) await nodes.pair(names[0], name);
    names.push(name);
  }
  return names;
}

/**
 * Asks one node after the other, since so many commands at once would hold up the daemons.
 * @returns the pids of the daemons, once each has a link to every other
 */
async function linkedDaemons(nodes, names) {
  const pids = [];
  for (const name of names) {
    let status;
    await until(`the links of ${name}`, async () => {
      status = await nodes.status(name);
      const linked = status.nodes.filter(({ state, reachable }) => state === 'alive' && reachable);
      return linked.length === names.length;
    });
    pids.push(status.daemon_pid);
  }
  return pids;
}

/** Only mDNS uses UDP here. */
const hasHeardMdns = (pid) => /^Udp: [1-9]/m.test(readFileSync(`/proc/${pid}/net/snmp`, 'utf8'));

/** What the daemon's host has sent so far, with the headers of all layers. */
function sentBytes(pid) {
  const [, counters] = readFileSync(`/proc/${pid}/net/dev`, 'utf8').split(`${DEVICE}:`);
  // Eight counters of what was received come first.
  return Number(counters.trim().split(/\s+/)[8]);
}

/** @returns the means of these daemons */
async function idleCosts(pids, scale) {
  const meanOf = (read) => mean(pids.map(read));
  await delay(SETTLING_MS * scale);

  const before = { atMs: performance.now(), ms: meanOf(processorMs), bytes: meanOf(sentBytes) };
  await delay(MEASURED_MS * scale);
  const measuredMs = performance.now() - before.atMs;
  check(pids.every(hasHeardMdns), 'a node has heard no mDNS');
  return {
    percent: (100 * (meanOf(processorMs) - before.ms)) / measuredMs,
    kbPerS: (meanOf(sentBytes) - before.bytes) / measuredMs,
    mib: meanOf(ownMemoryMib),
  };
}

const rowOf = (title, { percent, kbPerS, mib }, digits) => [
  title,
  `${percent.toFixed(digits + 1)} %`,
  `${kbPerS.toFixed(digits)} kB/s`,
  `${mib.toFixed(digits - 1)} MiB`,
];

/** Both meshes run at the same time. So they share the waits, and meet the same machine. */
async function measure(nodes, programs, scale) {
  const sizes = SIZES.map((size, at) => scaled(size, scale, at + 2));
  const meshes = [];
  for (const size of sizes) {
    const names = await startMesh(nodes, programs, size);
    meshes.push({ names, pids: await linkedDaemons(nodes, names) });
  }

  const [small, large] = await Promise.all(meshes.map(({ pids }) => idleCosts(pids, scale)));
  // A mesh that has fallen apart would have been cheap.
  for (const { names } of meshes) await linkedDaemons(nodes, names);

  const perNode = (name) => [name, (large[name] - small[name]) / (sizes[1] - sizes[0])];
  return [
    rowOf(String(sizes[0]), small, 1),
    rowOf(String(sizes[1]), large, 1),
    rowOf('each further node', Object.fromEntries(Object.keys(small).map(perNode)), 2),
  ];
}

export const idleMesh = {
  needs: ['ip'],
  table: {
    title: 'An idle mesh',
    about:
      `What a daemon takes with its runner, as the mean of all nodes over ${MEASURED_MS / 1000} s. Each has a network namespace and uses mDNS, and all ` +
      'share the cores. A node receives about as much as it sends. Its own memory leaves out the files of Node.js.',
    columns: ['nodes', 'share of a core', 'sent', 'own memory'],
  },
  async measure({ scale }) {
    check(process.getuid() === 0, 'only root can make network namespaces');
    return withMesh((nodes, programs) => measure(nodes, programs, scale));
  },
};
