// What `doctor` and `status` say when a network is broken in each of the usual ways, and whether
// what they advise brings the links back.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { denialNotices, linkNotices } from '../../src/client/link-reports.ts';
import type { Check } from '../../src/protocol/doctor.ts';
import { ImitatedMac } from '../fixtures/imitated-mac.ts';
import { lacks } from '../fixtures/needs.ts';
import { createLan, type Lan, type LanHost } from '../fixtures/netns.ts';
import { CLI, cleanEnv, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { writeScript } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

const PORT = 47_470;
const SOON = { timeout: 60_000 };
const MAC = { os: 'darwin' };
const BLOCKS_INCOMING = `input tcp dport ${PORT} drop`;
/** As macOS does it: dials fail with EHOSTUNREACH, and links still come in. */
const DENIES_DIALS = `output tcp dport ${PORT} reject with icmp type host-unreachable`;

/** A node with its machine, on which a user types commands. */
class Machine {
  readonly node: TestNode;
  readonly host: LanHost;
  readonly #bin: string;

  constructor(node: TestNode, host: LanHost, bin: string) {
    this.node = node;
    this.host = host;
    this.#bin = bin;
  }

  type(line: string): Promise<string> {
    const { PATH, HOME = '' } = cleanEnv();
    const env = {
      PATH: `${this.#bin}:${PATH}:/usr/sbin:/sbin`,
      HOME,
      MESHWORK_HOME: this.node.home,
    };
    return this.host.lan.execOk(this.host, ['sh', '-ec', line], { env, cwd: '/' });
  }

  async doctor(): Promise<Check[]> {
    const json = await this.type('meshwork --json doctor || [ $? = 1 ]');
    return (JSON.parse(json) as { checks: Check[] }).checks;
  }

  async check(node: string, name: string): Promise<Check | undefined> {
    return (await this.doctor()).find((one) => one.node === node && one.name === name);
  }

  /** Waits until `status` has such a notice. */
  async notice(pattern: RegExp): Promise<void> {
    const notices = async (): Promise<string> => (await this.node.status()).notices.join('\n');
    await expect.poll(notices, { timeout: 60_000, interval: 250 }).toMatch(pattern);
  }

  /**
   * Replaces the machine's rules. Without any, its firewall is open.
   * @param rules each a hook of nftables, and a rule for it
   */
  async setFirewall(...rules: readonly string[]): Promise<void> {
    const chains = ['input', 'output'].map(
      (hook) => `add chain ip test ${hook} { type filter hook ${hook} priority 0; }`,
    );
    const lines = ['add table ip test', 'flush table ip test', ...chains];
    const input = [...lines, ...rules.map((rule) => `add rule ip test ${rule}`), ''].join('\n');
    await this.host.lan.execOk(this.host, ['nft', '-f', '-'], { input });
  }
}

interface Room {
  readonly lan: Lan;
  readonly mesh: TestMesh;
  readonly machine: (name: string) => Machine;
  /** Runs the remedy of a check where it says, or else on the machine that has printed it. */
  readonly follow: (check: Check | undefined, printedOn: Machine) => Promise<unknown>;
}

/** A whole mesh on a LAN, with a machine for each name. */
async function startRoom(
  names: readonly string[],
  { macs = [] }: { readonly macs?: readonly string[] } = {},
): Promise<Room> {
  const lan = createLan(names.length);
  onTestFinished(() => lan.close());
  const hosts = Object.fromEntries(names.map((name, index) => [name, lan.host(index)]));
  const facts = Object.fromEntries(macs.map((name) => [name, MAC]));
  const mesh = await TestMesh.start(names, { hosts, facts });
  onTestFinished(() => mesh.stop());

  const bin = mesh.folder('bin');
  writeScript(join(bin, 'meshwork'), `exec '${process.execPath}' '${CLI}' "$@"`);
  // These tests run as root already.
  writeScript(join(bin, 'sudo'), 'exec "$@"');

  const machine = (name: string) =>
    new Machine(mesh.node(name), lan.host(names.indexOf(name)), bin);
  const follow: Room['follow'] = (check, printedOn) => {
    const [, name, line = 'false'] = /^(?:on (\w+): )?(.+)$/.exec(check?.remedy ?? '') ?? [];
    return (name === undefined ? printedOn : machine(name)).type(line);
  };
  return { lan, mesh, machine, follow };
}

const like = (pattern: RegExp): string => expect.stringMatching(pattern) as string;

describe.skipIf(lacks('nft'))('two Macs and a builder', () => {
  const startMacs = () => startRoom(['desk', 'laptop', 'builder'], { macs: ['desk', 'laptop'] });

  it('two Macs that block incoming connections are told of a firewall, until one of them opens it', async () => {
    const { mesh, machine } = await startMacs();
    const desk = machine('desk');
    const laptop = machine('laptop');
    for (const mac of [desk, laptop]) await mac.setFirewall(BLOCKS_INCOMING);

    const firewall =
      /Both machines are awake, since builder .* Neither .* a firewall is in the way/;
    await desk.notice(firewall);
    expect(await desk.check('laptop', 'link')).toMatchObject({
      found: like(firewall),
      remedy: like(/socketfilterfw --unblockapp /),
    });

    await desk.setFirewall();
    await mesh.whole();
  });

  it('all nodes name the Mac that is denied the local network, until it is allowed', async () => {
    const { mesh, machine } = await startMacs();
    const desk = machine('desk');
    const laptop = machine('laptop');
    await desk.setFirewall(DENIES_DIALS);
    await laptop.setFirewall(
      DENIES_DIALS.replace('output', `output ip daddr ${desk.host.address}`),
    );
    await desk.type('meshwork restart');

    const here = /macOS seems to deny this machine the local network/;
    const there = /macOS seems to deny desk the local network/;
    const exemption = 'sudo defaults write com.apple.network.local-network .* 10.77.0.0/24';
    await laptop.notice(there);
    expect(await laptop.check('desk', 'link')).toMatchObject({
      found: like(there),
      remedy: like(new RegExp(`^on desk: ${exemption}`)),
    });
    expect((await laptop.node.status()).notices.join()).not.toMatch(here);
    expect(await desk.check('desk', 'local network')).toMatchObject({
      found: like(here),
      remedy: like(new RegExp(`^${exemption}`)),
    });

    await desk.setFirewall();
    await mesh.whole();
    await desk.node.sees('no denial', ({ notices }) => !here.test(notices.join()));
  });

  it('`service install` and `add` learn that a new daemon is denied, although a link has come in', async () => {
    const { mesh, machine } = await startRoom(['desk', 'builder'], { macs: ['desk'] });
    const desk = machine('desk');
    const builder = machine('builder');
    await desk.setFirewall(DENIES_DIALS);
    await desk.type('meshwork restart');
    await mesh.linked();

    const [ofServiceInstall, ofAdd] = await Promise.all([
      desk.node.ask(linkNotices),
      builder.node.ask((api) => denialNotices(api, desk.node.id)),
    ]);
    expect({ ofServiceInstall, ofAdd }).toEqual({
      ofServiceInstall: [like(/^macOS seems to deny this machine/)],
      ofAdd: [like(/^macOS seems to deny desk/)],
    });
  });

  it('a Mac that sleeps is called asleep, and the other one is not sent to its settings', async () => {
    const { lan, machine } = await startMacs();
    const desk = machine('desk');
    const laptop = machine('laptop');
    lan.setCable(laptop.host, false);
    await desk.type('ip neigh flush all');
    await until('a dial has found no such host', async () => {
      const { peers } = await desk.node.call('doctor', {});
      return peers.some(({ dials }) => dials.some(({ isNoRoute }) => isNoRoute === true));
    });

    expect(await desk.check('laptop', 'link')).toMatchObject({
      found: like(/It may be asleep, .*\. builder can't reach it either$/),
      remedy: null,
    });
  });
});

describe.skipIf(lacks('nft'))('two machines with firewalls', () => {
  async function startWith(rule: string) {
    const { lan, machine } = await startRoom(['desk', 'tower']);
    const desk = machine('desk');
    const tower = machine('tower');
    for (const one of [desk, tower]) await one.setFirewall(rule);
    await desk.type('meshwork restart');
    const found = async () => (await desk.check('tower', 'link'))?.found;
    return { lan, desk, tower, found };
  }

  it('a node that answers mDNS is said to be behind a firewall, until it sleeps', async () => {
    // A reset ends the dials at once, where a drop would take seconds.
    const { lan, tower, found } = await startWith(`input tcp dport ${PORT} reject with tcp reset`);
    await expect.poll(found, SOON).toMatch(/answers mDNS.* firewall .*ufw allow 47470\/tcp/);

    lan.setCable(tower.host, false);
    await expect.poll(found, SOON).not.toMatch(/firewall/);
  });

  it('a machine that rejects dials and mDNS, as firewalld does, is said to be behind a firewall', async () => {
    const { desk, found } = await startWith(
      'input iif eth0 meta l4proto { tcp, udp } reject with icmp type admin-prohibited',
    );
    await expect.poll(found, SOON).toMatch(/rejects the dials: a firewall /);
    const multicast = async () => (await desk.check('desk', 'multicast'))?.found;
    await expect.poll(multicast, SOON).toContain('--add-service=mdns');
  });
});

it('a Mac that has no link learns from its multicast that it has lost the local network', async () => {
  const lan = createLan(2);
  onTestFinished(() => lan.close());
  const mac = new ImitatedMac();
  const hosts = { desk: lan.host(0), builder: lan.host(1) };
  const mesh = await TestMesh.start(['desk', 'builder'], { hosts, env: { desk: mac.env } });
  onTestFinished(() => mesh.stop());

  mac.set({ local_network: 'denied' });
  await mesh.node('builder').down();

  const denial = /deny this machine the local network: its multicast fails/;
  await mesh.node('desk').sees('the denial', ({ notices }) => denial.test(notices.join()));
});

it('a machine without a network is told that it is offline, and is advised nothing', async () => {
  const { lan, mesh, machine } = await startRoom(['desk', 'laptop']);
  const desk = machine('desk');
  const laptop = machine('laptop');
  lan.setCable(laptop.host, false);

  await laptop.notice(/^no link to desk\. This machine is offline/);
  // The link is closed a moment before mDNS has looked at the interfaces again.
  await until('mDNS fails', async () => {
    const { mdns } = await laptop.node.call('doctor', {});
    return mdns.state === 'failed';
  });
  const offline = { ok: false, found: like(/This machine is offline/), remedy: null };
  const checks = await laptop.doctor();
  expect(checks.filter(({ name }) => name === 'multicast' || name === 'link')).toMatchObject([
    offline,
    offline,
  ]);

  lan.setCable(laptop.host, true);
  await mesh.whole();
  // Offline, laptop had only loopback, which desk must not store as an address of it.
  await desk.node.down();
  expect(readFileSync(join(desk.node.home, 'members.json'), 'utf8')).not.toContain('127.0.0.1');
});

it('nodes that share a machine without a network make a whole mesh on loopback', async () => {
  const lan = createLan(1);
  onTestFinished(() => lan.close());
  lan.setCable(lan.host(0), false);
  const names = ['a', 'b', 'c'];
  const hosts = Object.fromEntries(names.map((name) => [name, lan.host(0)]));
  const upFlags = Object.fromEntries(
    names.map((name) => [name, ['--listen', '0.0.0.0:0', '--no-mdns']]),
  );
  const mesh = await TestMesh.start(names, { hosts, upFlags });
  onTestFinished(() => mesh.stop());

  await mesh.whole();
  expect((await mesh.node('c').status()).notices).toEqual([]);
});

it('nodes whose addresses have all changed without multicast link again by the advised --peer', async () => {
  const { lan, mesh, machine, follow } = await startRoom(['desk', 'laptop']);
  const desk = machine('desk');
  lan.setMulticast(false);
  for (const host of lan.hosts) lan.setAddress(host, `10.88.0.${host.index + 1}`);

  const moved = /This machine's address has changed.* multicast is blocked/;
  await desk.notice(moved);
  const check = await desk.check('laptop', 'link');
  expect(check?.found).toMatch(moved);

  await follow(check, desk);
  await mesh.whole();
});

it("a machine whose VPN takes the LAN's route links again by the advised route", async () => {
  const { mesh, machine, follow } = await startRoom(['desk', 'laptop']);
  const desk = machine('desk');
  // Some VPNs add narrower routes, and some have a table of their own. This one does both.
  await desk.type(`
    ip link add vpn0 type veth peer name vpn1
    ip addr add 10.99.0.2/24 dev vpn0
    ip link set vpn0 up
    ip link set vpn1 up
    ip route add 10.77.0.0/25 dev vpn0
    ip route add default dev vpn0 table 52
    ip rule add lookup 52 priority 5270`);

  const diverted = /A VPN .* 10\.77\.0\.2 lies on the network of eth0, .* through vpn0/;
  await desk.notice(diverted);
  const check = await desk.check('laptop', 'link');
  expect(check?.found).toMatch(diverted);

  await follow(check, desk);
  await mesh.whole();
});

it('nodes on a network that has only IPv6 link again by the advised command', async () => {
  const { mesh, machine, follow } = await startRoom(['desk', 'laptop']);
  const desk = machine('desk');
  for (const one of [desk, machine('laptop')])
    await one.type(
      `ip -4 addr flush dev eth0; ip addr add fd77::${one.host.index + 1}/64 dev eth0 nodad`,
    );

  await desk.notice(/^no link to laptop\. This network has only IPv6/);
  await follow(await desk.check('laptop', 'link'), desk);

  await mesh.whole();
});
