import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { StatusReport } from '../../src/client/types.ts';
import { lacksAvahi, startAvahi } from '../fixtures/avahi.ts';
import { jobSpec, runJob, submit } from '../fixtures/job-rig.ts';
import { createLan, type Lan } from '../fixtures/netns.ts';
import { logOf, rowOf } from '../fixtures/node-probes.ts';
import {
  type MeshOptions,
  processesNamed,
  sleepWords,
  TestMesh,
  type TestNode,
} from '../fixtures/nodes.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { until } from '../fixtures/until.ts';

const PORT = 47_470;
/**
 * Some rounds of mDNS questions, 10 to 30 s each, since any of them may be lost; the longest wait
 * before a dial.
 */
const END_MS_MAX = 120_000;
const LINKED_MS_MAX = 90_000;
/** Longer than silence and suspicion together (9 s), so that each side holds the other dead. */
const PARTITION_MS = 12_000;
const DEAD_AFTER_SUSPECT_MS = 4_000;
/** A late timer, or one that was armed by an earlier word of it. */
const EARLY_MS_MAX = 500;

/** A LAN that is removed after the test. */
function startLan(hosts: number): Lan {
  const lan = createLan(hosts);
  onTestFinished(() => lan.close());
  return lan;
}

/** Nodes on the first hosts of the LAN, which do not know each other. They end before it does. */
async function startNodes(
  lan: Lan,
  names: readonly string[],
  upFlags: MeshOptions['upFlags'] = {},
): Promise<TestMesh> {
  const hosts = Object.fromEntries(names.map((name, index) => [name, lan.host(index)]));
  const mesh = await TestMesh.start(names, { hosts, upFlags, pair: false });
  onTestFinished(() => mesh.stop());
  return mesh;
}

const three = (mesh: TestMesh) => [mesh.node('a'), mesh.node('b'), mesh.node('c')] as const;

/** Every node is linked to every other, and lists no further one. */
const fullMesh = (mesh: TestMesh): Promise<void> => mesh.whole(LINKED_MS_MAX);

async function pairAll(mesh: TestMesh): Promise<void> {
  for (const other of mesh.nodes.slice(1)) await other.enter(mesh.node('a'));
  await fullMesh(mesh);
}

/** All daemons are killed and started again without what they knew of each other's addresses. */
async function forgetAddresses({ nodes }: TestMesh): Promise<void> {
  await Promise.all(nodes.map((node) => node.crash()));
  for (const node of nodes) rmSync(join(node.home, 'members.json'), { force: true });
  await Promise.all(nodes.map((node) => node.begin()));
}

const stateOf = async (at: TestNode, of: TestNode): Promise<string | undefined> =>
  (await rowOf(at, of))?.state;

/**
 * How `at` last came to hold `of` to be in that state, and when (ms of the Unix time), as its log
 * says.
 */
function cameToBe(
  at: TestNode,
  of: TestNode,
  state: string,
): { readonly cause: string; readonly ms: number } {
  const changes = logOf(at)
    .split('\n')
    .filter((line) => line.includes(`"peer":"${of.id}"`) && line.includes(`"state":"${state}"`))
    .map((line) => JSON.parse(line) as { time: string; was: string; state: string; cause: string });
  const last = changes.findLast(({ was, state: is }) => was !== is && is === state);
  if (last === undefined) throw new Error(`${at.name} never came to hold ${of.name} ${state}`);
  return { cause: last.cause, ms: Date.parse(last.time) };
}

describe('three machines on one LAN', () => {
  it('three machines are found by mDNS alone: by each other, before pairing and after it, and by avahi', async (context) => {
    const lan = startLan(4);
    const hosts = lan.hosts.slice(0, 3);
    const mesh = await startNodes(lan, ['a', 'b', 'c']);
    const { nodes } = mesh;
    const a = mesh.node('a');
    const addresses = (status: StatusReport): string[] =>
      status.nearby.map(({ address }) => address).sort();
    for (const [index, node] of nodes.entries()) {
      const others = hosts
        .filter((host) => host.index !== index)
        .map((host) => `${host.address}:${PORT}`);
      await until(
        `${node.name} sees the others nearby`,
        async () => {
          const status = await node.call('status', {});
          return (
            JSON.stringify(addresses(status)) === JSON.stringify(others) &&
            status.nodes.length === 1
          );
        },
        END_MS_MAX,
      );
      const names = nodes.filter((other) => other !== node).map(({ name }) => name);
      expect((await node.call('status', {})).nearby.map(({ name }) => name).sort()).toEqual(names);
    }
    await pairAll(mesh);
    await until(
      'none is a stranger',
      async () => (await a.status()).nearby.length === 0,
      END_MS_MAX,
    );
    expect((await runJob(a, jobSpec('hostname', 'c'))).reason).toBe('exited');

    // Nobody remembers an address: only mDNS can bring them together.
    await forgetAddresses(mesh);
    await fullMesh(mesh);

    context.skip(lacksAvahi());
    const avahi = await startAvahi(lan.host(3), folderOfRun('avahi-'));
    const resolved = async (): Promise<string[]> =>
      (await avahi.browse('_meshwork._tcp'))
        .split('\n')
        .filter((line) => line.startsWith('='))
        .map((line) => line.split(';'))
        .map((fields) => `${fields[7]}:${fields[8]}`);
    await expect
      .poll(resolved, { timeout: END_MS_MAX, interval: 250 })
      .toEqual(expect.arrayContaining(hosts.map(({ address }) => `${address}:${PORT}`)));
  });

  it('without multicast, three machines make a full mesh if two name the third by --peer', async () => {
    const lan = startLan(3);
    lan.setMulticast(false);
    const peer = ['--peer', `${lan.host(0).address}:${PORT}`];
    const mesh = await startNodes(lan, ['a', 'b', 'c'], { b: peer, c: peer });
    await pairAll(mesh);
    await forgetAddresses(mesh);
    await fullMesh(mesh);
    for (const node of mesh.nodes) expect((await node.status()).nearby).toEqual([]);
    expect((await runJob(mesh.node('b'), jobSpec('true', 'c'))).reason).toBe('exited');
  });

  it('a daemon that says that port 5353 is taken still links by --peer', async () => {
    const lan = startLan(2);
    const hostA = lan.host(0);
    const hostB = lan.host(1);
    const taker = lan.spawn(hostA, [
      process.execPath,
      '-e',
      `require('dgram').createSocket('udp4').bind(5353, '0.0.0.0', () => console.log('taken'))`,
    ]);
    await new Promise((resolve) => taker.stdout?.once('data', resolve));
    const mesh = await startNodes(lan, ['a', 'b'], { a: ['--peer', `${hostB.address}:${PORT}`] });
    const a = mesh.node('a');
    await until(
      'the notice',
      async () => {
        const { notices } = await a.status();
        return notices.some((notice) => /mDNS does not work here .*5353/.test(notice));
      },
      END_MS_MAX,
    );
    await a.enter(mesh.node('b'));
    await fullMesh(mesh);
    await forgetAddresses(mesh);
    await fullMesh(mesh);
  });

  it('a node with two addresses is known and reached only at the one that --listen names', async () => {
    const lan = startLan(2);
    const hostA = lan.host(0);
    const hostB = lan.host(1);
    await lan.execOk(hostA, ['ip', 'addr', 'add', '10.77.0.101/24', 'dev', 'eth0']);
    const only = '10.77.0.101:5001';
    const mesh = await startNodes(lan, ['a', 'b'], { a: ['--listen', only] });
    const a = mesh.node('a');
    const b = mesh.node('b');
    expect((await rowOf(a, a))?.addresses).toEqual([only]);
    await until(
      'b sees it nearby',
      async () => {
        const { nearby } = await b.call('status', {});
        return nearby.length > 0 && nearby.every(({ address }) => address === only);
      },
      END_MS_MAX,
    );
    await pairAll(mesh);
    await until(
      'b knows no other',
      async () => (await rowOf(b, a))?.addresses.join() === only,
      END_MS_MAX,
    );
    const refused = await lan.exec(hostB, ['bash', '-c', `exec 3<>/dev/tcp/${hostA.address}/5001`]);
    expect(refused.code).not.toBe(0);
  });
});

describe('a LAN that breaks and heals', () => {
  it('the views agree after a partition that has ended a job and made each side hold the other dead', async () => {
    const lan = startLan(3);
    const mesh = await startNodes(lan, ['a', 'b', 'c']);
    const [a, b, c] = three(mesh);
    await pairAll(mesh);
    const mark = sleepWords();
    const job = await submit(a, jobSpec(`setsid ${mark} & ${mark}`, 'c'));
    await until(
      'the job runs',
      () => processesNamed(mark).filter(({ args }) => args === mark).length === 2,
      END_MS_MAX,
    );
    lan.partition([lan.host(2)]);
    const cut = performance.now();
    await until(
      'each side holds the other dead',
      async () => {
        const states = await Promise.all([
          stateOf(a, c),
          stateOf(b, c),
          stateOf(c, a),
          stateOf(c, b),
        ]);
        return states.every((state) => state === 'dead');
      },
      END_MS_MAX,
    );
    await until(
      'those of one side hold each other alive',
      async () => (await stateOf(a, b)) === 'alive',
      END_MS_MAX,
    );
    expect(await job.ended).toMatchObject({ reason: 'unknown', attempts: 1 });
    await until(
      'the processes of the job are gone',
      () => processesNamed(mark).length === 0,
      END_MS_MAX,
    );
    await until(
      'the partition lasted',
      () => performance.now() - cut >= PARTITION_MS,
      PARTITION_MS,
    );
    lan.heal();
    await fullMesh(mesh);
    await until(
      'the views agree',
      async () => {
        const views = await Promise.all(mesh.nodes.map((node) => node.call('status', {})));
        const shapes = views.map(({ mesh_id: meshId, nodes: rows }) =>
          [
            meshId,
            ...rows
              .map((row) => JSON.stringify([row.id, row.state, row.roles, row.addresses]))
              .sort(),
          ].join('\n'),
        );
        return new Set(shapes).size === 1;
      },
      END_MS_MAX,
    );
  });

  it('after a node gets another address, the links stand again, and everyone tells the new one', async () => {
    const lan = startLan(3);
    const mesh = await startNodes(lan, ['a', 'b', 'c']);
    const [a, b, c] = three(mesh);
    await pairAll(mesh);
    const moved = lan.setAddress(lan.host(2), '10.77.0.99');
    await until(
      'a and b know the new address',
      async () => {
        const rows = await Promise.all([rowOf(a, c), rowOf(b, c)]);
        return rows.every(
          (row) => row?.addresses.join() === `${moved.address}:${PORT}` && row.reachable,
        );
      },
      END_MS_MAX,
    );
    await fullMesh(mesh);
    expect((await runJob(a, jobSpec('true', 'c'))).reason).toBe('exited');
  });

  it('a node with a pulled cable is suspect for more than 3.5 s, and then dead until it is plugged in again', async () => {
    const lan = startLan(3);
    const mesh = await startNodes(lan, ['a', 'b', 'c']);
    const [a, , c] = three(mesh);
    await pairAll(mesh);
    lan.setCable(lan.host(2), false);
    await until('a holds c dead', async () => (await stateOf(a, c)) === 'dead', END_MS_MAX);
    // When and why that was so is what a itself says: who looks from time to time sees it late.
    const suspect = cameToBe(a, c, 'suspect');
    const dead = cameToBe(a, c, 'dead');
    expect(suspect.cause).toBe('silence');
    expect(dead.cause).toBe('unrefuted');
    // The upper bound needs a virtual clock: see test/simulation/membership.test.ts.
    expect(dead.ms - suspect.ms).toBeGreaterThan(DEAD_AFTER_SUSPECT_MS - EARLY_MS_MAX);
    lan.setCable(lan.host(2), true);
    await fullMesh(mesh);
  });
});

it("a daemon that a test's `restart` starts stays in the network of its host", async () => {
  const lan = startLan(1);
  // On loopback, it would do no harm if it got out.
  const mesh = await startNodes(lan, ['a'], { a: ['--listen', '127.0.0.1:0', '--no-mdns'] });
  await mesh.node('a').must(['restart']);
  const { daemon_pid: pid } = await mesh.node('a').status();
  expect(statSync(`/proc/${pid}/ns/net`).ino).toBe(
    statSync(`/run/netns/${lan.host(0).namespace}`).ino,
  );
});
