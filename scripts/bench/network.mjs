// Two hosts, `here` and `there`, with a link between them whose delay and rate are set.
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
const ADDRESSES = ['198.18.0.1', '198.18.0.2'];
const DEVICE = 'link0';
/** A packet that would wait longer than this for its turn is dropped, as by a router. */
const QUEUE_MS = 100;
const PACKET_BYTES = 1500;

const onCore = (index) => ['taskset', '-c', String(CORES[index])];
const worksInNamespace = (line) =>
  spawnSync('unshare', ['--net', 'sh', '-c', line], { env: ENVIRONMENT }).status === 0;

/** A namespace has no name, so it goes with its last process. `connect` makes DEVICE in both. */
async function inNamespaces(programs, connect) {
  const hold = ['unshare', '--net', 'sh', '-c', `echo ready && exec sleep ${RUN_MS_MAX / 1000}`];
  const pids = (await Promise.all([0, 1].map(() => programs.serve(hold, /ready/)))).map(({ pid }) =>
    String(pid),
  );
  const enter = pids.map((pid) => ['nsenter', '--net', '--target', pid]);
  await connect(pids, enter);
  for (const [index, address] of ADDRESSES.entries()) {
    const input = `link set lo up\naddress add ${address}/24 dev ${DEVICE}\nlink set ${DEVICE} up\n`;
    await programs.run([...enter[index], 'ip', '-batch', '-'], { input });
  }
  const [here, there] = ADDRESSES.map((address, index) => ({
    address,
    prefix: [...enter[index], ...onCore(index)],
  }));
  return { here, there, portTo: async (port) => port };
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
