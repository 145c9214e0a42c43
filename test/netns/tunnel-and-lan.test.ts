/** Two machines that have more addresses than those of their LAN: a tunnel's, and docker's. */
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Check } from '../../src/protocol/doctor.ts';
import { createLan, type LanHost } from '../fixtures/netns.ts';
import { logOf, rowOf } from '../fixtures/node-probes.ts';
import { CLI, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

const TOWER_ON_LAN = '10.77.0.2';
const TOWER_IN_TUNNEL = '100.64.0.2';
const OF_DOCKER = '172.17.0.1';

const type = (host: LanHost, line: string): Promise<string> =>
  host.lan.execOk(host, ['sh', '-ec', line]);

async function printed(node: TestNode, host: LanHost, ...words: string[]): Promise<string> {
  const env = { MESHWORK_HOME: node.home };
  return (await host.lan.exec(host, [process.execPath, CLI, ...words], { env })).stdout;
}

async function linkCheckOf(node: TestNode, host: LanHost): Promise<string> {
  const { checks }: { checks: Check[] } = JSON.parse(await printed(node, host, '--json', 'doctor'));
  return checks.find(({ name }) => name === 'link')?.found ?? '';
}

/** The host from which the packets of the node's newest link come. */
function linkedHostOf(node: TestNode): string | undefined {
  const lines = logOf(node).split('\n');
  return /"address":"([\d.]+):/.exec(lines.findLast((one) => one.includes('"link up"')) ?? '')?.[1];
}

/** Links a laptop and a tower, after `prepare` has given them further interfaces. */
async function startPair(prepare: (laptop: LanHost, tower: LanHost) => Promise<void>) {
  const lan = createLan(2);
  onTestFinished(() => lan.close());
  const hosts = { laptop: lan.host(0), tower: lan.host(1) };
  await prepare(hosts.laptop, hosts.tower);

  const mesh = await TestMesh.start(['laptop', 'tower'], { hosts });
  onTestFinished(() => mesh.stop());
  return { lan, hosts, mesh, laptop: mesh.node('laptop'), tower: mesh.node('tower') };
}

/** An interface called `tap0` counts as a tunnel. */
async function addTunnel(laptop: LanHost, tower: LanHost): Promise<void> {
  await type(laptop, `ip link add tap0 type veth peer name tap0 netns ${tower.namespace}`);
  await type(laptop, 'ip addr add 100.64.0.1/24 dev tap0; ip link set tap0 up');
  await type(tower, `ip addr add ${TOWER_IN_TUNNEL}/24 dev tap0; ip link set tap0 up`);
}

describe('a laptop that comes home', () => {
  const comeHome = sharedRun(async () => {
    const { lan, hosts, mesh, laptop, tower } = await startPair(addTunnel);
    const restart = async (node: TestNode): Promise<string | undefined> => {
      await node.crash();
      await node.up();
      await mesh.whole();
      return linkedHostOf(laptop);
    };

    // The network of the café has the same numbers as that at home.
    lan.partition([hosts.laptop]);
    const away = await restart(laptop);

    lan.heal();
    const { address } = lan.setAddress(hosts.laptop, '10.77.0.99');
    await until('tower knows the new address', async () =>
      (await rowOf(tower, laptop))?.addresses.some((one) => one.startsWith(address)),
    );
    const atHome = {
      host: linkedHostOf(laptop),
      status: await printed(laptop, hosts.laptop, 'status'),
      doctor: await linkCheckOf(laptop, hosts.laptop),
    };

    return { away, atHome, restarted: [await restart(laptop), await restart(tower)] };
  });

  it('a laptop links through its tunnel on a foreign network with the numbers of its own', async () => {
    expect((await comeHome()).away).toBe(TOWER_IN_TUNNEL);
  });

  it('a link through a tunnel is left alone when the laptop comes home', async () => {
    expect((await comeHome()).atHome.host).toBe(TOWER_IN_TUNNEL);
  });

  it('`status` shows the address of the tunnel that a link goes through', async () => {
    expect((await comeHome()).atHome.status).toMatch(new RegExp(`tower .* ${TOWER_IN_TUNNEL}`));
  });

  it('`doctor` shows the address of the tunnel that a link goes through', async () => {
    expect((await comeHome()).atHome.doctor).toContain(`is linked at ${TOWER_IN_TUNNEL}`);
  });

  it('the next links of a laptop that has come home are made on the LAN', async () => {
    expect((await comeHome()).restarted).toEqual([TOWER_ON_LAN, TOWER_ON_LAN]);
  });
});

it("`doctor` says nothing of docker's address, at which a node has dialled itself", async () => {
  const { hosts, laptop, tower } = await startPair(async (...both) => {
    const addDocker = `ip link add docker0 type veth peer name veth0; ip link set veth0 up
      ip addr add ${OF_DOCKER}/16 dev docker0; ip link set docker0 up`;
    for (const host of both) await type(host, addDocker);
  });

  await tower.down();
  await until('both addresses have been dialled', async () => {
    const { peers } = await laptop.call('doctor', {});
    return peers[0]?.dials.filter(({ kind }) => kind !== 'linked').length === 2;
  });

  const found = await linkCheckOf(laptop, hosts.laptop);
  expect(found).toContain(`nobody listens at ${TOWER_ON_LAN}`);
  expect(found).not.toContain(OF_DOCKER);
});
