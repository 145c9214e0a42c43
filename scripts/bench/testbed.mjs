// What each measurement starts from: two new nodes and an sshd, on two hosts with a link between
// them.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { McpSession } from '../demo-mcp.mjs';
import { loadSources } from '../load-sources.mjs';
import { LoopbackMesh, signal } from '../loopback-mesh.mjs';
import { helper, linkKind } from './network.mjs';
import { check, ENVIRONMENT, Programs, until } from './programs.mjs';
import { startSsh } from './ssh.mjs';
import { measuredBuild } from './turns.mjs';

export const meshwork = (...words) => [process.execPath, measuredBuild().cliPath, ...words];
export const runThere = (...words) => meshwork('run', '--on', 'there', '--', ...words);
export const probe = (...words) => [process.execPath, helper('probe.mjs'), ...words.map(String)];

/** What a call of `cluster_bash` requires in order to run on the other node. */
export const ONLY_THERE = ['label:host=there'];

/** Starts an MCP server in `root`, which stays open as an agent's does. */
export async function openSession({ here, programs }, root) {
  const session = new McpSession();
  programs.closeAtEnd(session);
  await session.connect(here.env, root, [...here.prefix, ...meshwork('mcp')]);
  return session;
}

const CALM_PERCENT = 15;
/** Asking for the status loads the node's one core, and shows in its load for this long. */
const SETTLE_MS = 2200;

/** Waits until the load of earlier work can have gone from a node's reports. */
export const settle = () => delay(SETTLE_MS);

/**
 * Waits until no node reports the load of earlier work any more.
 * @param scale is below 1 in a trial, which may run on a machine that is never calm
 */
export const untilCalm = (mesh, scale = 1) =>
  until('calm nodes', async () => {
    await settle();
    if (scale < 1) return true;
    const { nodes } = await mesh.status('here');
    return nodes.every(({ cpu_percent: percent }) => percent < CALM_PERCENT);
  });

/** Runs `use` while so many endless loops, which are no jobs, keep the host's core busy. */
export async function whileBusy(host, count, use) {
  const loops = Array.from({ length: count }, () =>
    host.start(['sh', '-c', 'while :; do :; done']),
  );
  try {
    return await use();
  } finally {
    for (const { pid } of loops) signal(-pid, 'SIGKILL');
    await Promise.all(loops.map(({ ended }) => ended));
  }
}

/** For each testbed that is in use, a function that removes it and returns what went wrong. */
const removals = new Set();
let isAbandoned = false;

/**
 * Removes the testbeds that are in use, and allows no further one.
 * @returns what went wrong
 */
export async function abandonTestbeds() {
  isAbandoned = true;
  const problems = await Promise.all([...removals].map((remove) => remove()));
  return problems.flat();
}

/**
 * @returns the variables with which a program of Node.js sees a Mac, whose own files lie in this
 *   new folder
 */
async function imitateMac(folder) {
  const { ImitatedMac } = await loadSources('test/fixtures/imitated-mac.ts');
  mkdirSync(folder);
  // test/fixtures/mac/preload.cjs says why.
  writeFileSync(join(folder, 'watches-top-folder-only'), '');
  return new ImitatedMac({}, folder).env;
}

function hostOf(programs, { address, prefix }, defaults) {
  const optionsOf = (options) => ({
    ...defaults,
    ...options,
    env: { ...defaults.env, ...options?.env },
  });
  return {
    address,
    prefix,
    env: { ...ENVIRONMENT, ...defaults.env },
    pids: () => programs.pidsAt(defaults.env.MESHWORK_HOME),
    start: (words, options) => programs.start([...prefix, ...words], optionsOf(options)),
    run: (words, options) => programs.run([...prefix, ...words], optionsOf(options)),
    serve: (words, ready, options) =>
      programs.serve([...prefix, ...words], ready, optionsOf(options)),
  };
}

/**
 * On loopback the nodes find each other directly, so one is told to link anew through the relay. It
 * is the one with the smaller id, since its link is kept if both dial.
 */
async function linkThroughRelay(mesh, portTo, { roundTripMs }) {
  const [from, to] = (await mesh.status('here')).nodes.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  const port = Number(to.addresses[0].split(':').at(-1));
  const relayed = await portTo(port);
  if (relayed === port) return;
  const { connectDaemon } = await loadSources('src/client/api-client.ts');
  const api = await connectDaemon(join(mesh.homes.get(from.name), 'control.sock'));
  const hasDelay = async () =>
    (await mesh.status('here')).nodes.some((node) => node.rtt_ms >= roundTripMs);
  await until('a link through the relay', async () => {
    await api.call('reach', { node: to.id, peers: [`127.0.0.1:${relayed}`] });
    await mesh.linked();
    return hasDelay();
  }).finally(() => api.close());
}

async function build(mesh, programs, settings) {
  const { slots = 'auto', mdns = false, isMac = false, env = {}, ...link } = settings;
  const path = (...parts) => join(mesh.folder, ...parts);
  const network = await linkKind().build(programs, link, mesh.folder);
  const config = `slots = ${JSON.stringify(slots)}\n`;
  const startHost = async (name) => {
    const ofSystem = isMac ? await imitateMac(path(`${name}-mac`)) : {};
    await mesh.start(name, {
      ...network[name],
      // The hosts are equal, and must not differ by the chance of a measurement.
      facts: { core_speed: 1000 },
      config,
      mdns,
      environment: { ...ENVIRONMENT, ...env, ...ofSystem, MESHWORK_LABELS: `host=${name}` },
    });
    return hostOf(programs, network[name], {
      cwd: mesh.folder,
      env: { MESHWORK_HOME: path(name), ...env, ...ofSystem },
    });
  };
  const here = await startHost('here');
  const there = await startHost('there');
  const awaitLink = async () => {
    await mesh.linked();
    await linkThroughRelay(mesh, network.portTo, link);
  };
  const restartDaemons = async () => {
    for (const host of [here, there]) await host.run(meshwork('restart'));
    await awaitLink();
  };
  await mesh.pair('here', 'there');
  await awaitLink();
  const bed = { here, there, path, programs, mesh, portTo: network.portTo, restartDaemons };
  return { ...bed, ssh: await startSsh(bed) };
}

/**
 * Calls `use` with a new testbed, and removes it afterwards.
 *
 * @param settings a link, and perhaps the `slots` of each node, whether it uses `mdns`, whether it
 *   `isMac`, and further variables in `env`
 */
export const withTestbed = (settings, use) =>
  withMesh(async (mesh, programs) => use(await build(mesh, programs, settings)));

/**
 * Calls `use` with a mesh that has no nodes yet, and removes it afterwards.
 *
 * @param removeMore is called once the nodes are gone
 */
export async function withMesh(use, removeMore) {
  check(!isAbandoned, 'the benchmark is ending');
  const mesh = new LoopbackMesh('mw-bench-', measuredBuild().cliPath);
  const programs = new Programs();
  let removal;
  const remove = () =>
    (removal ??= programs
      .end()
      .then(() => mesh.remove())
      .finally(removeMore));
  removals.add(remove);
  try {
    return await use(mesh, programs);
  } finally {
    for (const problem of await remove()) {
      console.error(`npm run bench: ${problem}`);
      process.exitCode = 1;
    }
    removals.delete(remove);
  }
}
