import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ApiClient } from '../../../../src/client/api-client.ts';
import { reportAfterDials } from '../../../../src/client/link-reports.ts';
import { adminFinding } from '../../../../src/daemon/doctor/doctor.ts';
import {
  multicastFinding,
  portFinding,
  unansweredFindings,
} from '../../../../src/daemon/doctor/network.ts';
import { peerChecks } from '../../../../src/daemon/doctor/peers.ts';
import { VERSION } from '../../../../src/util/version.ts';
import type { ExplainReport } from '../../../../src/protocol/control-reports.ts';
import type { DoctorReport, PeerFindings } from '../../../../src/protocol/doctor.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { ON_LAN } from '../../../fixtures/link-evidence.ts';

const PEER: PeerFindings = {
  id: 'a',
  name: 'laptop',
  state: 'alive',
  reachable: true,
  elsewhere: true,
  dials: [],
  cause: null,
  refused: null,
  version: VERSION,
  has_other_protocol: false,
  upgrade: null,
  linked_at: null,
  addresses: [],
  clock_ahead_ms: 20,
  overloaded_ms: null,
};

/** A daemon that only says where a command would run. */
const daemonWith = (answer: Partial<ExplainReport>): ApiClient =>
  ({
    call: () => Promise.resolve({ candidates: [], rejected: [], ...answer }),
  }) as unknown as ApiClient;
const TAKES = daemonWith({ candidates: [{ id: 'a' } as ExplainReport['candidates'][number]] });
const refuses = (code: 'not_accepted' | 'draining', text: string): ApiClient =>
  daemonWith({ rejected: [{ id: 'a', name: 'laptop', reasons: [{ code, text }] }] });

async function faultsOf(peer: Partial<PeerFindings>, api = TAKES): Promise<string[]> {
  const checks = await peerChecks(api, {
    peers: [{ ...PEER, ...peer }],
    network: ON_LAN,
  } as unknown as DoctorReport);
  return checks.flatMap(({ name, ok, found, remedy }) =>
    ok ? [] : [`${name}: ${found} → ${remedy}`],
  );
}

test('`doctor` asks for the report again while a peer that was just lost is being dialled', async () => {
  const lost = { ...PEER, reachable: false };
  const refused = {
    ...lost,
    dials: [{ address: '10.0.0.2:47470', kind: 'refused', message: 'nobody listens' }],
  };
  const peers = [{ ...lost, dialling: true }, refused];
  const api = {
    call: () => Promise.resolve({ peers: [peers.shift()], network: ON_LAN }),
  } as unknown as ApiClient;
  expect((await reportAfterDials(api)).peers).toEqual([refused]);
});

describe('a peer', () => {
  test.each<[string, Partial<PeerFindings>, RegExp]>([
    [
      'a protocol that is too old for a link',
      {
        reachable: false,
        refused: 'needs an upgrade: run `meshwork restart` there',
        has_other_protocol: true,
        upgrade: { text: 'needs an upgrade', remedy: 'on laptop: meshwork restart' },
      },
      /^link: no link: it needs an upgrade.* → on laptop: meshwork restart$/,
    ],
    [
      'another version',
      { upgrade: { text: 'has the older version 0.0.9', remedy: 'meshwork upgrade laptop' } },
      /^version: has the older version 0\.0\.9 → meshwork upgrade laptop$/,
    ],
    [
      'a clock that is late',
      { clock_ahead_ms: -90_000 },
      /^clock: is 1 min 30 s behind this machine's/,
    ],
    [
      'no address',
      { reachable: false, state: null },
      /^link: no link, nothing was heard.*no address of it is known/,
    ],
    [
      'a dial under way',
      { reachable: false, dialling: true },
      /^link: no link, it is unreachable: no address of it has/,
    ],
    [
      'no answer, as when it sleeps,',
      {
        reachable: false,
        state: 'dead',
        dials: [{ address: '10.0.0.2:47470', kind: 'timeout', message: 'no answer' }],
        cause: { kind: 'silent', unseenBy: [], mayBeDenied: false },
      },
      /^link: no link, it is unreachable: no answer\. It may be asleep.* → null$/,
    ],
    [
      'a link, but no permission of macOS,',
      { local_network: 'denied' },
      /^local network: macOS seems to deny laptop .* → on laptop: sudo defaults write /,
    ],
    [
      'a link that was refused',
      { reachable: false, refused: 'speaks protocol 9' },
      /^link: no link: it speaks protocol 9/,
    ],
  ])('a peer with %s has that fault alone', async (_what, peer, fault) => {
    expect(await faultsOf(peer)).toEqual([expect.stringMatching(fault)]);
  });

  test.each<{ that: string; peer?: Partial<PeerFindings>; api?: ApiClient }>([
    { that: 'is well' },
    { that: 'has left', peer: { state: 'left', reachable: false } },
    { that: 'is overloaded', peer: { overloaded_ms: 3_600_000 } },
    { that: 'does not tell its clock', peer: { clock_ahead_ms: null } },
    { that: 'takes no jobs by choice', api: refuses('not_accepted', 'takes no jobs from others') },
    { that: 'is drained', api: refuses('draining', 'is drained until `meshwork undrain laptop`') },
  ])('a peer that $that has no fault', async ({ peer = {}, api }) => {
    expect(await faultsOf(peer, api)).toEqual([]);
  });
});

test.each([
  { admins: ['desk'], ok: true, remedy: 'meshwork promote NODE' },
  { admins: ['laptop'], ok: true, remedy: 'on laptop: meshwork promote NODE' },
  { admins: ['desk', 'laptop'], ok: true, remedy: null },
  { admins: [], ok: false, remedy: 'meshwork leave' },
])('on desk, the admins $admins lead to the remedy $remedy', ({ admins, ok, remedy }) => {
  expect(adminFinding({ name: 'desk', admins, peers: [PEER] })).toMatchObject({ ok, remedy });
});

const mdnsFinding = (state: 'off' | 'failed') =>
  multicastFinding({
    mdns: { state, message: 'EADDRINUSE' },
    network: ON_LAN,
    peers: [],
  } as unknown as DoctorReport);

test('mDNS that is off is no fault', () => {
  expect(mdnsFinding('off').ok).toBe(true);
});

test('mDNS that does not work is a fault', () => {
  expect(mdnsFinding('failed')).toMatchObject({
    ok: false,
    found: expect.stringContaining('EADDRINUSE') as string,
  });
});

test('mDNS that a firewall of Linux keeps out is to be let in, and not turned off', () => {
  const mdns = { state: 'failed', message: '', blocked: true };
  const report = { mdns, network: ON_LAN, peers: [PEER] } as unknown as DoctorReport;
  expect(multicastFinding(report)).toMatchObject({
    found: expect.stringContaining('sudo firewall-cmd --add-service=mdns') as string,
    remedy: null,
  });
});

test.each([
  {
    when: 'all members are linked',
    network: ON_LAN,
    reachable: true,
    remedy: 'meshwork restart --no-mdns',
  },
  { when: 'a member is missing', network: ON_LAN, reachable: false, remedy: null },
  {
    when: 'the machine is offline',
    network: { ...ON_LAN, addresses: [] },
    reachable: true,
    remedy: null,
  },
])('mDNS that fails while $when has the remedy $remedy', ({ network, reachable, remedy }) => {
  const report = {
    mdns: { state: 'failed', message: '' },
    network,
    peers: [{ ...PEER, reachable }],
  };
  expect(multicastFinding(report as unknown as DoctorReport)).toMatchObject({ ok: false, remedy });
});

test.runIf(thorough)(
  'a stall of `doctor` itself is not taken for a firewall on its port',
  async () => {
    const STALL_MS = 2200;
    const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const listen = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };

    const finding = portFinding({ listen, peers: [] } as unknown as DoctorReport);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, STALL_MS);

    expect(await finding).toMatchObject({ ok: true });
  },
);

describe('an address of --peer that does not answer', () => {
  const address = '10.0.0.2:47470';
  const asleep = { ...PEER, reachable: false };
  const reportOf = (peers: readonly PeerFindings[], kind = 'timeout'): DoctorReport =>
    ({ peers, unanswered: [{ address, kind, message: '' }] }) as unknown as DoctorReport;

  test.each([
    { when: 'all nodes are linked', report: reportOf([PEER]), ok: true },
    {
      when: 'its node is linked, and another sleeps',
      report: reportOf([{ ...PEER, addresses: [address] }, asleep]),
      ok: true,
    },
    { when: 'it may be meant for a missing node', report: reportOf([PEER, asleep]), ok: false },
    { when: 'the mesh has no other node', report: reportOf([]), ok: false },
    { when: 'another mesh has it', report: reportOf([PEER], 'untrusted'), ok: false },
  ])('a failing address of --peer is well if $when: $ok', ({ report, ok }) => {
    expect(unansweredFindings(report, { peers: [] })).toMatchObject([
      { ok, remedy: expect.stringContaining(`restart --no-peer ${address}`) },
    ]);
  });

  test('--no-peer is not advised for an address of config.toml', () => {
    const peers = [{ host: '10.0.0.2', port: 47470 }];
    expect(unansweredFindings(reportOf([PEER]), { peers })).toMatchObject([
      { found: expect.stringContaining('config.toml'), remedy: null },
    ]);
  });
});
