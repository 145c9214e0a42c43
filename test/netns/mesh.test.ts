import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { lacksAvahi, startAvahi } from '../fixtures/avahi.ts';
import { fullMesh, NodeSet, processesWith, until, type TestNode } from '../fixtures/mesh-nodes.ts';
import { createLan, type Lan, type LanHost } from '../fixtures/netns.ts';

const PORT = 47_470;
/**
 * Some rounds of mDNS questions, 10 to 30 s each, since any of them may be lost; the longest wait
 * before a dial.
 */
const END_MS_MAX = 120_000;
const NAMES = ['a', 'b', 'c'] as const;
/** Longer than silence and suspicion together (9 s), so that each side holds the other dead. */
const PARTITION_MS = 12_000;
const DEAD_AFTER_SUSPECT_MS = 4_000;
/** A late timer, or one that was armed by an earlier word of it. */
const EARLY_MS_MAX = 500;

let lan: Lan;
let set: NodeSet;

async function startNodes(
  hosts: readonly LanHost[],
  flags: readonly string[] = [],
): Promise<TestNode[]> {
  return Promise.all(
    hosts.map((host, index) => set.start({ name: NAMES[index] ?? `n${index}`, host, flags })),
  );
}

function three(nodes: readonly TestNode[]): readonly [TestNode, TestNode, TestNode] {
  const [a, b, c] = nodes;
  if (a === undefined || b === undefined || c === undefined)
    throw new Error('three nodes are wanted');
  return [a, b, c];
}

async function pairAll(nodes: readonly TestNode[]): Promise<void> {
  const [first, ...others] = nodes;
  for (const other of others) await other.join((await first?.invite()) ?? '');
  await fullMesh(nodes);
}

/** All daemons are killed and started again without what they knew of each other's addresses. */
async function forgetAddresses(nodes: readonly TestNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.kill()));
  for (const node of nodes) rmSync(join(node.home, 'members.json'), { force: true });
  await Promise.all(nodes.map((node) => node.up()));
}

const stateOf = async (at: TestNode, of: TestNode): Promise<string | undefined> =>
  (await at.row(of))?.state;

/**
 * How `at` last came to hold `of` to be in that state, and when (ms of the Unix time), as its log
 * says.
 */
function cameToBe(
  at: TestNode,
  of: TestNode,
  state: string,
): { readonly cause: string; readonly ms: number } {
  const changes = at.log
    .split('\n')
    .filter((line) => line.includes(`"peer":"${of.id}"`) && line.includes(`"state":"${state}"`))
    .map((line) => JSON.parse(line) as { time: string; was: string; state: string; cause: string });
  const last = changes.findLast(({ was, state: is }) => was !== is && is === state);
  if (last === undefined) throw new Error(`${at.name} never came to hold ${of.name} ${state}`);
  return { cause: last.cause, ms: Date.parse(last.time) };
}

afterEach(async () => {
  await set.close();
  await lan.close();
});

describe('three machines on one LAN', () => {
  it('three machines without addresses see each other nearby, link once paired, and find each other again', async (context) => {
    lan = createLan(4);
    set = new NodeSet();
    const hosts = lan.hosts.slice(0, 3);
    const nodes = await startNodes(hosts);
    const [a] = three(nodes);
    const addresses = (status: Awaited<ReturnType<TestNode['status']>>): string[] =>
      status.nearby.map(({ address }) => address).sort();
    for (const [index, node] of nodes.entries()) {
      const others = hosts
        .filter((host) => host.index !== index)
        .map((host) => `${host.address}:${PORT}`);
      await until(`${node.name} sees the others nearby`, END_MS_MAX, async () => {
        const status = await node.status();
        return (
          JSON.stringify(addresses(status)) === JSON.stringify(others) && status.nodes.length === 1
        );
      });
      const names = nodes.filter((other) => other !== node).map(({ name }) => name);
      expect((await node.status()).nearby.map(({ name }) => name).sort()).toEqual(names);
    }
    await pairAll(nodes);
    await until(
      'none is a stranger',
      END_MS_MAX,
      async () => (await a.status()).nearby.length === 0,
    );
    expect((await a.run('hostname', { on: 'c' })).reason).toBe('exited');

    // Nobody remembers an address: only mDNS can bring them together.
    await forgetAddresses(nodes);
    await fullMesh(nodes);

    context.skip(lacksAvahi());
    const avahi = await startAvahi(lan.host(3), set.folder);
    await until('avahi resolves all three', END_MS_MAX, async () => {
      const lines = (await avahi.browse('_meshwork._tcp'))
        .split('\n')
        .filter((line) => line.startsWith('='));
      const found = new Set(
        lines.map((line) => line.split(';')).map((fields) => `${fields[7]}:${fields[8]}`),
      );
      return hosts.every(({ address }) => found.has(`${address}:${PORT}`));
    });
  });

  it('without multicast one --peer makes the same full mesh', async () => {
    lan = createLan(3);
    set = new NodeSet();
    lan.setMulticast(false);
    const [hostA, hostB, hostC] = lan.hosts;
    if (hostA === undefined || hostB === undefined || hostC === undefined)
      throw new Error('three hosts');
    const a = await set.start({ name: 'a', host: hostA });
    const b = await set.start({
      name: 'b',
      host: hostB,
      flags: ['--peer', `${hostA.address}:${PORT}`],
    });
    const c = await set.start({
      name: 'c',
      host: hostC,
      flags: ['--peer', `${hostA.address}:${PORT}`],
    });
    const nodes = [a, b, c];
    await pairAll(nodes);
    await forgetAddresses(nodes);
    await fullMesh(nodes);
    for (const node of nodes) expect((await node.status()).nearby).toEqual([]);
    expect((await b.run('true', { on: 'c' })).reason).toBe('exited');
  });

  it('a daemon lives on and says so if port 5353 is taken, and --peer works', async () => {
    lan = createLan(2);
    set = new NodeSet();
    const hostA = lan.host(0);
    const hostB = lan.host(1);
    const taker = lan.spawn(hostA, [
      process.execPath,
      '-e',
      `require('dgram').createSocket('udp4').bind(5353, '0.0.0.0', () => console.log('taken'))`,
    ]);
    await new Promise((resolve) => taker.stdout?.once('data', resolve));
    const a = await set.start({
      name: 'a',
      host: hostA,
      flags: ['--peer', `${hostB.address}:${PORT}`],
    });
    await until('the notice', END_MS_MAX, async () => {
      const { notices } = await a.status();
      return notices.some((notice) => /mDNS does not work here .*5353/.test(notice));
    });
    const b = await set.start({ name: 'b', host: hostB });
    await a.join(await b.invite(), []);
    await fullMesh([a, b]);
    await forgetAddresses([a, b]);
    await fullMesh([a, b]);
  });

  it('a literal --listen is the only address advertised', async () => {
    lan = createLan(2);
    set = new NodeSet();
    const hostA = lan.host(0);
    const hostB = lan.host(1);
    await lan.execOk(hostA, ['ip', 'addr', 'add', '10.77.0.101/24', 'dev', 'eth0']);
    const only = '10.77.0.101:5001';
    const a = await set.start({ name: 'a', host: hostA, flags: ['--listen', only] });
    const b = await set.start({ name: 'b', host: hostB });
    expect((await a.row(a))?.addresses).toEqual([only]);
    await until('b sees it nearby', END_MS_MAX, async () => {
      const { nearby } = await b.status();
      return nearby.length > 0 && nearby.every(({ address }) => address === only);
    });
    await pairAll([a, b]);
    await until(
      'b knows no other',
      END_MS_MAX,
      async () => (await b.row(a))?.addresses.join() === only,
    );
    const refused = await lan.exec(hostB, ['bash', '-c', `exec 3<>/dev/tcp/${hostA.address}/5001`]);
    expect(refused.code).not.toBe(0);
  });
});

describe('a LAN that breaks and heals', () => {
  it('each side of a partition holds the other dead, and afterwards the views agree', async () => {
    lan = createLan(3);
    set = new NodeSet();
    const nodes = await startNodes(lan.hosts);
    const [a, b, c] = three(nodes);
    await pairAll(nodes);
    const mark = `9871${String(process.pid).padStart(7, '0')}`;
    const job = await a.submit(`setsid sleep ${mark} & sleep ${mark}`, { on: 'c' });
    await until('the job runs', END_MS_MAX, () => processesWith(`sleep\0${mark}`).length === 2);
    lan.partition([lan.host(2)]);
    const cut = performance.now();
    await until('each side holds the other dead', END_MS_MAX, async () => {
      const states = await Promise.all([
        stateOf(a, c),
        stateOf(b, c),
        stateOf(c, a),
        stateOf(c, b),
      ]);
      return states.every((state) => state === 'dead');
    });
    await until(
      'those of one side hold each other alive',
      END_MS_MAX,
      async () => (await stateOf(a, b)) === 'alive',
    );
    expect(await job.ended).toMatchObject({ reason: 'unknown', attempts: 1 });
    await until('its tree is gone there', END_MS_MAX, () => processesWith(mark).length === 0);
    await until(
      'the partition lasted',
      PARTITION_MS,
      () => performance.now() - cut >= PARTITION_MS,
    );
    lan.heal();
    await fullMesh(nodes);
    await until('the views agree', END_MS_MAX, async () => {
      const views = await Promise.all(nodes.map((node) => node.status()));
      const shapes = views.map(({ mesh_id: mesh, nodes: rows }) =>
        [
          mesh,
          ...rows
            .map((row) => JSON.stringify([row.id, row.state, row.roles, row.addresses]))
            .sort(),
        ].join('\n'),
      );
      return new Set(shapes).size === 1;
    });
  });

  it('after a node gets another address, the links stand again, and everyone tells the new one', async () => {
    lan = createLan(3);
    set = new NodeSet();
    const nodes = await startNodes(lan.hosts);
    const [a, b, c] = three(nodes);
    await pairAll(nodes);
    const moved = lan.setAddress(lan.host(2), '10.77.0.99');
    await until('a and b know the new address', END_MS_MAX, async () => {
      const rows = await Promise.all([a.row(c), b.row(c)]);
      return rows.every(
        (row) => row?.addresses.join() === `${moved.address}:${PORT}` && row.reachable,
      );
    });
    await fullMesh(nodes);
    expect((await a.run('true', { on: 'c' })).reason).toBe('exited');
  });

  it('a node with a pulled cable is suspect by silence, dead 4 s later, and back when it is plugged in again', async () => {
    lan = createLan(3);
    set = new NodeSet();
    const nodes = await startNodes(lan.hosts);
    const [a, , c] = three(nodes);
    await pairAll(nodes);
    lan.setCable(lan.host(2), false);
    await until('a holds c dead', END_MS_MAX, async () => (await stateOf(a, c)) === 'dead');
    // When and why that was so is what a itself says: who looks from time to time sees it late.
    const suspect = cameToBe(a, c, 'suspect');
    const dead = cameToBe(a, c, 'dead');
    expect([suspect.cause, dead.cause]).toEqual(['silence', 'unrefuted']);
    expect(dead.ms - suspect.ms).toBeGreaterThan(DEAD_AFTER_SUSPECT_MS - EARLY_MS_MAX);
    lan.setCable(lan.host(2), true);
    await fullMesh(nodes);
  });
});
