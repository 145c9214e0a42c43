import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { isLacking } from '../fixtures/needs.ts';
import { createLan, type Lan, type LanHost } from '../fixtures/netns.ts';
import { lacksAvahi, startAvahi } from '../fixtures/avahi.ts';

const PORT = 47_470;
const FORGED_NAMES = 5000;
/** A little more than the 16 announcements that discovery remembers of one source. */
const HINTS_AFTER_FLOOD_MAX = 20;
const BUSY_MS_MAX = 250;
const WORKER_URL = pathToFileURL('dist/mdns-worker.js').href;

const folder = mkdtempSync(join(tmpdir(), 'meshwork-netns-'));
const program = join(folder, 'discovery-probe.mjs');
const idOf = (host: LanHost): string => String.fromCharCode(97 + host.index).repeat(52);
/** Some questions, at growing intervals: any of them may be lost. */
const END_MS_MAX = 120_000;
const POLL = { timeout: END_MS_MAX, interval: 50 };

interface Event {
  readonly t: string;
  readonly kind?: string;
  readonly message?: string;
  readonly host?: string;
  readonly port?: number;
  readonly claimedId?: string;
  readonly busyMs?: number;
  readonly rssMib?: number;
}

/** The discovery program on one host, with what it has said so far. */
class Probe {
  readonly events: Event[] = [];
  readonly child: ChildProcess;

  constructor(host: LanHost, over: { onlyHost?: string; nodeId?: string; port?: number } = {}) {
    const announcement = {
      nodeId: idOf(host),
      name: 'x',
      port: PORT,
      productVersion: '0.1.0',
      onlyHost: null,
      ...over,
    };
    this.child = host.lan.spawn(host, [
      process.execPath,
      program,
      WORKER_URL,
      JSON.stringify(announcement),
    ]);
    const { stdout } = this.child;
    if (stdout === null) throw new Error('no stdout');
    createInterface({ input: stdout }).on('line', (line) =>
      this.events.push(JSON.parse(line) as Event),
    );
  }

  get state(): Event | undefined {
    return this.events.findLast((event) => event.t === 'state');
  }

  get hints(): readonly string[] {
    const hints = this.events.filter((event) => event.t === 'hint');
    return [
      ...new Set(hints.map((hint) => `${hint.claimedId?.slice(0, 1)} ${hint.host}:${hint.port}`)),
    ].sort();
  }

  get latestHost(): string | undefined {
    return this.events.findLast((event) => event.t === 'hint')?.host;
  }

  /** How long it has been watched: it says one event in each second. */
  get seconds(): number {
    return this.events.filter((event) => event.t === 'second').length;
  }

  get isAlive(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  clear(): void {
    this.events.length = 0;
  }
}

const hintOf = (host: LanHost): string => `${idOf(host).slice(0, 1)} ${host.address}:${PORT}`;

describe('discovery between network namespaces', () => {
  let lan: Lan;

  beforeAll(async () => {
    await build({
      entryPoints: ['test/fixtures/discovery-probe.ts'],
      outfile: program,
      bundle: true,
      format: 'esm',
      platform: 'node',
    });
  });
  afterEach(async () => {
    await lan.close();
  });
  afterAll(() => rmSync(folder, { recursive: true }));

  it('nodes are seen by each other and by avahi until they say goodbye', async (context) => {
    lan = createLan(4);
    const nodes = lan.hosts.slice(0, 3);
    const probes = nodes.map((host) => new Probe(host));
    for (const [index, probe] of probes.entries()) {
      const others = nodes.filter((host) => host.index !== index).map(hintOf);
      await vi.waitFor(() => expect(probe.hints).toEqual(others), POLL);
      await vi.waitFor(() => expect(probe.state?.kind).toBe('running'), POLL);
    }

    context.skip(lacksAvahi());
    const avahi = await startAvahi(lan.host(3), folder);
    let text = '';
    const resolved = async (): Promise<string[]> => {
      text = await avahi.browse('_meshwork._tcp');
      const lines = text.split('\n').filter((line) => line.startsWith('='));
      // =;eth0;IPv4;name;type;domain;host;address;port;txt
      return lines
        .map((line) => [3, 6, 7, 8].map((field) => line.split(';')[field]).join(' '))
        .sort();
    };
    const expected = nodes.map(
      (host) => `${idOf(host)} ${idOf(host)}.local ${host.address} ${PORT}`,
    );
    await vi.waitFor(async () => expect(await resolved()).toEqual(expected), POLL);
    expect(text).toContain(`"id=${idOf(lan.host(0))}"`);
    expect(text).toContain(`"port=${PORT}"`);
    expect(text).toContain('"version=0.1.0"');

    const gone = probes[2];
    gone?.child.stdin?.end();
    await vi.waitFor(() => expect(gone?.isAlive).toBe(false), POLL);
    await vi.waitFor(
      () => expect(probes[0]?.events).toContainEqual({ t: 'gone', claimedId: idOf(lan.host(2)) }),
      POLL,
    );
    await vi.waitFor(async () => expect(await resolved()).toEqual(expected.slice(0, 2)), POLL);
  });

  it('two nodes with two interfaces each announce on each its own address alone', async () => {
    lan = createLan(2);
    const a = lan.host(0);
    const b = lan.host(1);
    for (const host of [a, b]) {
      // Stands for a container bridge: up, with an address that every machine has, and no other
      // node on it.
      await lan.execOk(host, [
        'ip',
        'link',
        'add',
        'docker0',
        'type',
        'veth',
        'peer',
        'name',
        'docker0-end',
      ]);
      await lan.execOk(host, ['ip', 'addr', 'add', '172.17.0.1/16', 'dev', 'docker0']);
      for (const end of ['docker0', 'docker0-end'])
        await lan.execOk(host, ['ip', 'link', 'set', end, 'up']);
      const names = await lan.execOk(host, [
        process.execPath,
        '-p',
        'Object.keys(os.networkInterfaces())',
      ]);
      expect(names).toContain("'docker0'");
    }
    const probe = new Probe(a);
    const other = new Probe(b);
    await vi.waitFor(() => expect(probe.hints).toEqual([hintOf(b)]), POLL);
    await vi.waitFor(() => expect(other.hints).toEqual([hintOf(a)]), POLL);
    // A second round of answers brings no other address either.
    await vi.waitFor(() => expect(probe.seconds).toBeGreaterThan(4), POLL);
    expect(probe.hints).toEqual([hintOf(b)]);
  });

  it('a node announces only the address that it listens on, and none if that is loopback', async () => {
    lan = createLan(3);
    const a = lan.host(0);
    const b = lan.host(1);
    const c = lan.host(2);
    await lan.execOk(a, ['ip', 'addr', 'add', '10.77.0.200/24', 'dev', 'eth0']);
    const literal = new Probe(a, { onlyHost: '10.77.0.200' });
    const loopback = new Probe(b, { onlyHost: '127.0.0.1' });
    const plain = new Probe(c);
    await vi.waitFor(
      () => expect(loopback.hints).toEqual([`a 10.77.0.200:${PORT}`, hintOf(c)]),
      POLL,
    );
    await vi.waitFor(() => expect(plain.hints).toEqual([`a 10.77.0.200:${PORT}`]), POLL);
    await vi.waitFor(() => expect(literal.hints).toEqual([hintOf(c)]), POLL);
    await vi.waitFor(() => expect(loopback.state?.kind).toBe('running'), POLL);
  });

  it('discovery reports that another program holds port 5353 until that has ended', async () => {
    lan = createLan(2);
    const a = lan.host(0);
    const b = lan.host(1);
    const holder = lan.spawn(a, [
      process.execPath,
      '-e',
      `require('node:dgram').createSocket('udp4').bind(5353, '0.0.0.0', () => console.log('bound'))`,
    ]);
    await new Promise((resolve) => holder.stdout?.once('data', resolve));
    const probe = new Probe(a);
    const other = new Probe(b);
    await vi.waitFor(
      () => expect(probe.state?.message).toMatch(/eth0: UDP port 5353 is held by another program/),
      POLL,
    );
    expect(probe.isAlive).toBe(true);
    await lan.kill(holder);
    await vi.waitFor(() => expect(probe.state?.kind).toBe('running'), POLL);
    await vi.waitFor(() => expect(probe.hints).toEqual([hintOf(b)]), POLL);
    await vi.waitFor(() => expect(other.hints).toEqual([hintOf(a)]), POLL);
  });

  it('discovery gives no hints while a switch drops multicast, and gives them again afterwards', async () => {
    lan = createLan(2);
    lan.setMulticast(false);
    const probes = lan.hosts.map((host) => new Probe(host));
    for (const probe of probes) {
      await vi.waitFor(() => expect(probe.seconds).toBeGreaterThan(4), POLL);
      expect(probe.hints).toEqual([]);
      expect(probe.isAlive).toBe(true);
    }
    lan.setMulticast(true);
    await vi.waitFor(() => expect(probes[0]?.hints).toEqual([hintOf(lan.host(1))]), POLL);
    await vi.waitFor(() => expect(probes[1]?.hints).toEqual([hintOf(lan.host(0))]), POLL);
  });

  it('discovery reports a machine with no network until it is plugged in', async () => {
    lan = createLan(2);
    const b = lan.host(1);
    lan.setCable(b, false);
    const unplugged = new Probe(b);
    await vi.waitFor(() => expect(unplugged.state?.message).toMatch(/no network interface/), POLL);
    lan.setCable(b, true);
    await vi.waitFor(() => expect(unplugged.state?.kind).toBe('running'), POLL);
  });

  it('discovery reports a firewall that drops multicast until it lets it through', async (context) => {
    lan = createLan(2);
    const a = lan.host(0);
    const b = lan.host(1);
    context.skip(isLacking('a firewall', lan.blockMulticastAt(a)));
    const other = new Probe(b);
    await vi.waitFor(() => expect(other.state?.kind).toBe('running'), POLL);

    const probe = new Probe(a);
    await vi.waitFor(
      () => expect(probe.state?.message).toMatch(/eth0: (cannot send multicast|multicast seems)/),
      POLL,
    );
    expect(probe.hints).toEqual([]);
    lan.unblockMulticastAt(a);
    await vi.waitFor(() => expect(probe.state?.kind).toBe('running'), POLL);
    await vi.waitFor(() => expect(probe.hints).toEqual([hintOf(b)]), POLL);
  });

  it('a node that refreshes its discovery is found at its changed address', async () => {
    lan = createLan(2);
    const a = lan.host(0);
    const b = lan.host(1);
    const probe = new Probe(a);
    const other = new Probe(b);
    await vi.waitFor(() => expect(probe.hints).toEqual([hintOf(b)]), POLL);
    const moved = lan.setAddress(b, '10.77.0.99');
    other.child.stdin?.write('refresh\n');
    // What came from the old address may still be on its way.
    await vi.waitFor(() => expect(probe.latestHost).toBe(moved.address), POLL);
  });

  it(`${FORGED_NAMES} forged names do not keep discovery from its work`, async () => {
    lan = createLan(3);
    const a = lan.host(0);
    const b = lan.host(1);
    const c = lan.host(2);
    const probe = new Probe(a);
    await vi.waitFor(() => expect(probe.state?.kind).toBe('running'), POLL);
    probe.clear();
    await lan.execOk(b, [
      process.execPath,
      'test/fixtures/mdns-flood.mjs',
      b.address,
      String(FORGED_NAMES),
    ]);
    const late = new Probe(c);
    await vi.waitFor(() => expect(probe.hints).toContain(hintOf(c)), POLL);
    await vi.waitFor(() => expect(late.hints).toContain(hintOf(a)), POLL);
    await vi.waitFor(() => expect(probe.seconds).toBeGreaterThan(3), POLL);
    expect(Math.max(...probe.events.map((event) => event.busyMs ?? 0))).toBeLessThan(BUSY_MS_MAX);
    expect(probe.hints.length).toBeLessThanOrEqual(HINTS_AFTER_FLOOD_MAX);
    await vi.waitFor(
      () => expect(probe.events.some((event) => event.message?.includes('dropped'))).toBe(true),
      POLL,
    );
    expect(probe.isAlive).toBe(true);
  });

  it('discovery runs on through malformed and odd packets, and still finds a new node', async () => {
    lan = createLan(3);
    const a = lan.host(0);
    const b = lan.host(1);
    const c = lan.host(2);
    const probe = new Probe(a);
    await vi.waitFor(() => expect(probe.state?.kind).toBe('running'), POLL);
    for (const seed of ['1', '2', '3']) {
      await lan.execOk(b, [
        process.execPath,
        'test/fixtures/mdns-oddities.mjs',
        b.address,
        '60',
        seed,
      ]);
    }
    const late = new Probe(c);
    await vi.waitFor(() => expect(probe.hints).toContain(hintOf(c)), POLL);
    await vi.waitFor(() => expect(late.hints).toContain(hintOf(a)), POLL);
    const states = probe.events.filter((event) => event.t === 'state').map((event) => event.kind);
    expect(states.slice(states.indexOf('running'))).toEqual(['running']);
  });

  it('two nodes of one machine find each other', async () => {
    lan = createLan(1);
    const host = lan.host(0);
    const first = new Probe(host);
    const second = new Probe(host, { nodeId: 'n'.repeat(52), port: PORT + 1 });
    await vi.waitFor(() => expect(first.hints).toEqual([`n ${host.address}:${PORT + 1}`]), POLL);
    await vi.waitFor(() => expect(second.hints).toEqual([hintOf(host)]), POLL);
  });
});
