// Machines on a LAN that hands out no IPv4 address.
import { afterAll, beforeAll, expect, it } from 'vitest';
import { readToken } from '../../src/mesh/pairing.ts';
import { createLan, type Lan } from '../fixtures/netns.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';

const DESK_HOST = 'fd77::1';
const PORT = 47_470;

let lan: Lan;
let mesh: TestMesh;

const ip = (index: number, words: string): Promise<string> =>
  lan.execOk(lan.host(index), ['ip', ...words.split(' ')]);

beforeAll(async () => {
  lan = createLan(2);
  for (const index of [0, 1]) await ip(index, '-4 addr flush dev eth0');
  await ip(1, 'addr add fd77::2/64 dev eth0 nodad');
  const hosts = { desk: lan.host(0), tower: lan.host(1) };
  mesh = await TestMesh.start(['desk', 'tower'], { hosts, pair: false });
});
afterAll(async () => {
  await mesh.stop();
  await lan.close();
});

async function inviteAndJoin() {
  const invite = await mesh.node('desk').run(['invite']);
  const token = invite.stdout.toString();
  const join = await mesh.node('tower').run(['join'], { input: token });
  return {
    addresses: readToken(token).addresses,
    ofInvite: invite.stderr.toString(),
    ofJoin: join.stderr.toString(),
    code: join.code,
  };
}

const listeningAtDesk = (): Promise<string> => lan.execOk(lan.host(0), ['ss', '-Hltn']);

const step = stepsInOrder();
const withLinkLocal = step(inviteAndJoin);

it('`invite` says that it has no address, if the only one needs a zone', async () => {
  expect((await withLinkLocal()).ofInvite).toContain('no address that another machine can dial');
});

it('`join` blames no firewall for a token that has only loopback', async () => {
  const { ofJoin } = await withLinkLocal();
  expect(ofJoin).toContain('only a loopback address');
  expect(ofJoin).not.toContain('ufw');
});

const withIpv6 = step(async () => {
  await ip(0, `addr add ${DESK_HOST}/64 dev eth0 nodad`);
  return inviteAndJoin();
});

it('`invite` gives the IPv6 address that a machine has got since its start, and `join` works', async () => {
  expect(await withIpv6()).toMatchObject({ addresses: [{ host: DESK_HOST, port: PORT }], code: 0 });
});

const restarted = step(async () => {
  for (const node of mesh.nodes) await node.must(['restart']);
  await mesh.whole();
  return mesh.node('desk').must(['run', '--on', 'tower', '--', 'echo linked']);
});

it('nodes that have only IPv6 link again after their restarts', async () => {
  expect(await restarted()).toBe('linked\n');
});

const withVpn = step(async () => {
  await ip(0, 'link add zt0 type veth peer name veth-zt');
  await ip(0, 'addr add 10.147.0.5/24 dev zt0');
  for (const device of ['zt0', 'veth-zt']) await ip(0, `link set ${device} up`);
  await mesh.node('desk').must(['invite']);
  const listening = await listeningAtDesk();
  await ip(0, 'link del zt0');
  return listening;
});

it("a machine that has IPv4 through a VPN does not listen at its network's IPv6 address", async () => {
  expect(await withVpn()).not.toContain(`[::]:${PORT}`);
});

const withIpv4 = step(async () => {
  await ip(0, `addr add ${lan.host(0).address}/24 dev eth0`);
  const { addresses } = readToken(await mesh.node('desk').must(['invite']));
  return { addresses, listening: await listeningAtDesk() };
});

it('a machine that has IPv4 neither names an IPv6 address nor listens there', async () => {
  const { addresses, listening } = await withIpv4();
  expect(addresses).toEqual([{ host: lan.host(0).address, port: PORT }]);
  expect(listening).not.toContain(`[::]:${PORT}`);
});
