// Two hosts, `here` and `there`, with a link between them whose delay and rate are set, or many
// hosts on a bridge.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { CORES, ENVIRONMENT, RUN_MS_MAX } from './programs.mjs';

export const LINKS = {
  lan: { name: 'LAN', roundTripMs: 0.5, mbits: 1000 },
  wifi: { name: 'Wi-Fi', roundTripMs: 8, mbits: 200 },
  far: { name: 'far', roundTripMs: 60, mbits: 50 },
};

export const titleOf = ({ name, roundTripMs, mbits }) =>
  `${name} (${roundTripMs} ms, ${mbits} Mbit/s)`;
export const helper = (name) => fileURLToPath(new URL(name, import.meta.url));

/** From the range that RFC 2544 sets aside for benchmarks. */
const NETWORK = '198.18.0';
export const DEVICE = 'link0';
/** A packet that would wait longer than this for its turn is dropped, as by a router. */
const QUEUE_MS = 100;
const PACKET_BYTES = 1500;

const onCore = (index) => ['taskset', '-c', String(CORES[index])];
const worksInNamespace = (line) =>
  spawnSync('unshare', ['--net', 'sh', '-c', line], { env: ENVIRONMENT }).status === 0;

/**
 * A namespace has no name, so it goes with its last process.
 * @returns the pid of a process in it
 */
async function newNamespace(programs) {
  const hold = ['unshare', '--net', 'sh', '-c', `echo ready && exec sleep ${RUN_MS_MAX / 1000}`];
  return String((await programs.serve(hold, /ready/)).pid);
}

const entering = (pid) => ['nsenter', '--net', '--target', pid];

const runIp = (programs, pid, lines) =>
  programs.run([...entering(pid), 'ip', '-batch', '-'], { input: `${lines.join('\n')}\n` });

/** Gives DEVICE in a namespace the address of this number. */
async function hostIn(programs, pid, index) {
  const address = `${NETWORK}.${index + 1}`;
  const lines = [`address add ${address}/24 dev ${DEVICE}`, `link set ${DEVICE} up`];
  await runIp(programs, pid, ['link set lo up', ...lines]);
  return { address, prefix: entering(pid) };
}

/** @param connect makes DEVICE in both namespaces */
async function inNamespaces(programs, connect) {
  const pids = [await newNamespace(programs), await newNamespace(programs)];
  await connect(pids, pids.map(entering));
  const hostOnCore = async (index) => {
    const { address, prefix } = await hostIn(programs, pids[index], index);
    return { address, prefix: [...prefix, ...onCore(index)] };
  };
  return { here: await hostOnCore(0), there: await hostOnCore(1), portTo: async (port) => port };
}

/** @returns so many hosts on one bridge, which passes multicast to all, and adds no delay */
export async function lanOf(programs, count) {
  const bridge = await newNamespace(programs);
  await runIp(programs, bridge, ['link add lan type bridge mcast_snooping 0', 'link set lan up']);
  const hosts = [];
  for (let index = 0; index < count; index++) {
    const pid = await newNamespace(programs);
    await runIp(programs, bridge, [
      `link add port${index} type veth peer name ${DEVICE} netns ${pid}`,
      `link set port${index} master lan up`,
    ]);
    hosts.push(await hostIn(programs, pid, index));
  }
  return hosts;
}

const NETEM = {
  description: "the kernel's netem between two network namespaces",
  needs: [],
  works: () =>
    worksInNamespace(
      'ip link add name a type veth peer name b && tc qdisc add dev a root netem delay 1ms',
    ),
  build: (programs, { roundTripMs, mbits }) =>
    inNamespaces(programs, async (pids, enter) => {
      const ends = pids.map((pid) => `name ${DEVICE} netns ${pid}`);
      await programs.run([
        ...enter[0],
        'ip',
        'link',
        'add',
        ends[0],
        'type',
        'veth',
        'peer',
        ends[1],
      ]);
      const limit = Math.ceil(((QUEUE_MS + roundTripMs / 2) * mbits * 125) / PACKET_BYTES);
      const netem = `tc qdisc add dev ${DEVICE} root netem delay ${roundTripMs * 500}us rate ${mbits}mbit limit ${limit}`;
      for (const words of enter) await programs.run([...words, ...netem.split(' ')]);
    }),
};

const TUN = {
  description:
    'a relay between TUN devices in two network namespaces, since this kernel has no netem',
  needs: ['cc', 'ip'],
  works: () => existsSync('/dev/net/tun') && worksInNamespace('true'),
  build: (programs, { roundTripMs, mbits }, folder) =>
    inNamespaces(programs, async (pids) => {
      const relay = join(folder, 'tun-relay');
      await programs.run(['cc', '-O2', '-o', relay, helper('tun-relay.c')]);
      await programs.serve(
        [relay, DEVICE, ...pids, ...[roundTripMs / 2, mbits, QUEUE_MS].map(String)],
        /ready/,
      );
    }),
};

const TCP = {
  description:
    "a relay of TCP on loopback, since only root can make network namespaces; it hides TCP's slow start",
  needs: [],
  works: () => true,
  build: async (programs, { roundTripMs, mbits }) => {
    const [here, there] = [0, 1].map((index) => ({ address: '127.0.0.1', prefix: onCore(index) }));
    const portTo = async (port) => {
      const words = [
        process.execPath,
        helper('tcp-relay.mjs'),
        ...[port, roundTripMs / 2, mbits].map(String),
      ];
      return Number((await programs.serve(words, /port (\d+)/)).match[1]);
    };
    return { here, there, portTo };
  },
};

let kind;
/**
 * The best kind of link that this machine allows. Its `build(programs, link, folder)` returns the
 * hosts, each with the `prefix` of a command that runs on it, and `portTo(port)`: the port by which
 * `here` reaches that port of `there`.
 */
export const linkKind = () => (kind ??= [NETEM, TUN, TCP].find(({ works }) => works()));
