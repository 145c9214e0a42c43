import { expect, test } from 'vitest';
import {
  causeOfMissingLink,
  type FailedDial,
  type LinkEvidence,
  type Testimony,
} from '../../../../src/mesh/rules/missing-links/cause.ts';
import {
  explainCause,
  networkNotices,
} from '../../../../src/mesh/rules/missing-links/cause-texts.ts';
import type { LinkCause, OwnNetwork } from '../../../../src/protocol/mesh/link-causes.ts';
import { ON_LAN } from '../../../fixtures/link-evidence.ts';

const TIMEOUT: FailedDial = {
  host: '10.0.0.2',
  isSsh: false,
  isAnnounced: true,
  kind: 'timeout',
  isNoRoute: false,
  route: { lans: ['en0'], via: 'en0' },
  signOfLife: null,
};
const REFUSED = { ...TIMEOUT, kind: 'refused' };
const NO_HOST = { ...TIMEOUT, kind: 'unreachable', isNoRoute: true };
const NO_NETWORK = { ...TIMEOUT, kind: 'unreachable', route: { lans: [], via: null } };
const BY_GATEWAY = { ...TIMEOUT, route: { lans: [], via: 'en0' } };
const BY_VPN = { ...NO_HOST, route: { lans: ['en0'], via: 'utun4' } };
const BY_TUNNEL: FailedDial = { ...TIMEOUT, route: { lans: [], via: 'wg0', isTunnel: true } };
const ANSWERS: FailedDial = { ...TIMEOUT, signOfLife: 'mDNS' };
const REJECTS: FailedDial = { ...NO_HOST, signOfLife: 'rejection' };

const SILENT: LinkEvidence = {
  isOnThisMachine: false,
  farewell: null,
  isDialled: true,
  dials: [TIMEOUT],
  hasMoved: false,
  testimonies: [],
};

const DOCKER = { host: '172.17.0.1', subnet: '172.17.0.0/16', isVirtual: true };
const IPV6 = { host: 'fd00::1', subnet: null, isVirtual: false };
const SELF_ASSIGNED = { host: '169.254.3.4', subnet: '169.254.0.0/16', isVirtual: false };
const MAC = { os: 'darwin' };
const DENIED_MAC = { os: 'darwin', trialDial: 'no route' } as const;

const witness = 'builder';
const UNSEEN: Testimony[] = [{ witness, isLinked: false, dialBack: null }];
const seen = (dialBack: Testimony['dialBack']): Testimony[] => [
  { witness, isLinked: true, dialBack },
];
const ASLEEP: LinkCause = { kind: 'silent', unseenBy: [], mayBeDenied: false };

interface Row {
  readonly when: string;
  readonly own?: Partial<OwnNetwork>;
  readonly member?: Partial<LinkEvidence>;
  readonly cause: LinkCause;
}

test.each<Row>([
  { when: 'its dials time out', cause: ASLEEP },
  {
    when: 'the builder misses it, too',
    member: { testimonies: UNSEEN },
    cause: { ...ASLEEP, unseenBy: [witness] },
  },
  { when: 'no dial has ended', member: { dials: [] }, cause: { kind: 'dialling' } },
  {
    when: 'no address is known',
    member: { dials: [], isDialled: false },
    cause: { kind: 'no address' },
  },
  { when: 'it refuses', member: { dials: [REFUSED] }, cause: { kind: 'down' } },
  {
    when: 'another machine refuses at its earlier address on this LAN',
    member: { dials: [{ ...REFUSED, host: '10.0.0.9', isAnnounced: false }, TIMEOUT] },
    cause: ASLEEP,
  },
  {
    when: 'it refuses, and a new daemon has no record of it',
    member: { dials: [{ ...REFUSED, isAnnounced: false }] },
    cause: { kind: 'down' },
  },
  {
    when: 'it refuses at a forwarded port, behind which its own address is out of reach',
    member: { dials: [{ ...REFUSED, isAnnounced: false }, BY_GATEWAY] },
    cause: { kind: 'down' },
  },
  { when: 'it said that it stops', member: { farewell: 'stopped' }, cause: { kind: 'down' } },
  {
    when: 'it said that it restarts',
    member: { farewell: 'restarting', dials: [REFUSED] },
    cause: { kind: 'restarting' },
  },
  {
    when: 'it has revoked this node',
    member: { dials: [{ ...TIMEOUT, kind: 'revoked' }] },
    cause: { kind: 'untrusted' },
  },

  { when: 'this machine has no address', own: { addresses: [] }, cause: { kind: 'offline' } },
  {
    when: 'only containers have an address here',
    own: { addresses: [DOCKER] },
    member: { dials: [NO_NETWORK] },
    cause: { kind: 'offline' },
  },
  { when: 'a bridge is the way to the network', own: { addresses: [DOCKER] }, cause: ASLEEP },
  {
    when: 'it refuses on loopback, without a network',
    own: { addresses: [] },
    member: { isOnThisMachine: true, hasMoved: true, dials: [REFUSED] },
    cause: { kind: 'down' },
  },

  {
    when: 'the network has only IPv6',
    own: { addresses: [IPV6, SELF_ASSIGNED, DOCKER] },
    member: { dials: [NO_NETWORK] },
    cause: { kind: 'only IPv6' },
  },
  {
    when: 'its IPv6 address is silent',
    own: { addresses: [IPV6] },
    member: { dials: [{ ...TIMEOUT, host: 'fd00::2' }] },
    cause: ASLEEP,
  },
  {
    when: 'its host name is silent on a network with only IPv6',
    own: { addresses: [IPV6] },
    member: { dials: [NO_NETWORK, { ...TIMEOUT, host: 'desk.example', route: null }] },
    cause: ASLEEP,
  },
  {
    when: 'ssh gets no answer on a network with only IPv6',
    own: { addresses: [IPV6] },
    member: { dials: [{ ...TIMEOUT, isSsh: true, route: null }] },
    cause: ASLEEP,
  },
  {
    when: 'no dial has ended on a network with only IPv6',
    own: { addresses: [IPV6] },
    member: { dials: [] },
    cause: { kind: 'dialling' },
  },
  {
    when: 'a cable joins two self-assigned addresses',
    own: { addresses: [SELF_ASSIGNED] },
    cause: ASLEEP,
  },

  {
    when: 'a VPN takes the route of a Mac',
    own: DENIED_MAC,
    member: { dials: [BY_VPN] },
    cause: { kind: 'diverted', host: '10.0.0.2', lan: 'en0', via: 'utun4' },
  },
  {
    when: 'Wi-Fi and a cable lead to one LAN',
    member: { dials: [{ ...TIMEOUT, route: { lans: ['en0', 'en5'], via: 'en5' } }] },
    cause: ASLEEP,
  },
  {
    when: 'a VPN takes its route',
    member: { testimonies: seen('diverted') },
    cause: { kind: 'diverted there', witness },
  },

  {
    when: 'this machine has moved',
    member: { hasMoved: true, dials: [REFUSED] },
    cause: { kind: 'not found', sign: 'moved' },
  },
  {
    when: 'a new daemon knows it only on another subnet',
    member: { hasMoved: null, dials: [BY_GATEWAY] },
    cause: { kind: 'not found', sign: 'other subnet' },
  },
  {
    when: 'a new daemon has no mDNS',
    own: { mdns: 'failed' },
    member: { hasMoved: null },
    cause: { kind: 'not found', sign: 'no mDNS' },
  },
  { when: 'it was always on another subnet', member: { dials: [BY_GATEWAY] }, cause: ASLEEP },
  {
    when: 'ssh would find it anywhere',
    member: { hasMoved: true, dials: [{ ...TIMEOUT, isSsh: true, route: null }] },
    cause: ASLEEP,
  },
  {
    when: 'a tunnel would find it anywhere',
    member: { hasMoved: true, dials: [BY_TUNNEL] },
    cause: ASLEEP,
  },
  {
    when: 'a new daemon knows it only behind a tunnel',
    member: { hasMoved: null, dials: [BY_TUNNEL] },
    cause: ASLEEP,
  },
  {
    when: 'a tunnel carries IPv4 over a network with only IPv6',
    own: { addresses: [IPV6] },
    member: { dials: [NO_NETWORK, BY_TUNNEL] },
    cause: ASLEEP,
  },

  {
    when: 'both reach only the builder',
    member: { testimonies: seen('failed') },
    cause: { kind: 'firewall', witness, bothWays: true },
  },
  {
    when: 'it refuses, and the builder sees it',
    member: { dials: [REFUSED], testimonies: seen('failed') },
    cause: { kind: 'firewall', witness, bothWays: true },
  },
  {
    when: 'the builder sees it, and it is of release 1.1',
    member: { testimonies: seen(null) },
    cause: { kind: 'firewall', witness, bothWays: false },
  },
  {
    when: 'it has just woken',
    member: { testimonies: seen('pending') },
    cause: { kind: 'dialling' },
  },
  {
    when: 'the builder sees it, and it has left this LAN',
    member: {
      dials: [{ ...NO_HOST, isAnnounced: false }, BY_GATEWAY],
      testimonies: seen('failed'),
    },
    cause: { kind: 'other network', witness },
  },

  {
    when: 'it answers mDNS',
    member: { dials: [ANSWERS] },
    cause: { kind: 'closed port', sign: 'mDNS' },
  },
  {
    when: 'it has stopped, but answers mDNS again and refuses',
    member: { farewell: 'stopped', dials: [{ ...ANSWERS, kind: 'refused' }] },
    cause: { kind: 'closed port', sign: 'mDNS' },
  },
  {
    when: 'it answers mDNS, and a dial gets through but fails',
    member: { dials: [{ ...ANSWERS, kind: 'other' }] },
    cause: ASLEEP,
  },
  {
    when: 'its machine rejects',
    member: { dials: [REJECTS] },
    cause: { kind: 'closed port', sign: 'rejection' },
  },
  {
    when: 'another machine rejects at its earlier address',
    member: { dials: [{ ...REJECTS, host: '10.0.0.9', isAnnounced: false }, TIMEOUT] },
    cause: ASLEEP,
  },
  {
    when: 'a machine of another network rejects at its address',
    member: { hasMoved: true, dials: [REJECTS] },
    cause: { kind: 'not found', sign: 'moved' },
  },

  {
    when: 'this Mac can dial no linked node',
    own: DENIED_MAC,
    member: { dials: [NO_HOST] },
    cause: { kind: 'denied', unseenBy: [] },
  },
  {
    when: 'this Mac may not send multicast',
    own: { ...MAC, mdns: 'no route' },
    member: { dials: [NO_HOST] },
    cause: { kind: 'denied', unseenBy: [] },
  },
  {
    when: 'it is a denied Mac',
    own: MAC,
    member: { dials: [NO_HOST], testimonies: seen('denied') },
    cause: { kind: 'denied there', witness },
  },
  {
    when: 'this Mac can dial the builder',
    own: { ...MAC, mdns: 'no route', trialDial: 'answered' },
    member: { dials: [NO_HOST] },
    cause: ASLEEP,
  },
  { when: 'this Mac can send multicast', own: MAC, member: { dials: [NO_HOST] }, cause: ASLEEP },
  {
    when: "nothing shows this Mac's permission",
    own: { ...MAC, mdns: 'off' },
    member: { dials: [NO_HOST] },
    cause: { ...ASLEEP, mayBeDenied: true },
  },
  {
    when: 'Linux has no route',
    own: { mdns: 'no route' },
    member: { dials: [NO_HOST] },
    cause: ASLEEP,
  },
])('a member has no link and $when: the cause is $cause.kind', ({ own, member, cause }) => {
  expect(causeOfMissingLink({ ...ON_LAN, ...own }, { ...SILENT, ...member })).toEqual(cause);
});

test('members that lack their links for one cause share a notice', () => {
  const members = ['laptop', 'builder'].map((name) => ({
    name,
    cause: { kind: 'offline' } as const,
    isDenied: false,
  }));
  expect(networkNotices(ON_LAN, members)).toEqual([
    expect.stringMatching(/^no link to laptop, builder\. This machine is offline/),
  ]);
});

test('a member that sleeps gets no notice', () => {
  expect(networkNotices(ON_LAN, [{ name: 'laptop', cause: ASLEEP, isDenied: false }])).toEqual([]);
});

test('a node that listens on loopback does not advise its address to another machine', () => {
  const own = { ...ON_LAN, listen: { host: '127.0.0.1', port: 47470 } };
  expect(explainCause({ kind: 'not found', sign: 'moved' }, 'laptop', own).remedy).toBeNull();
});

test('a firewall on Linux comes with the lines for ufw and firewalld, and the real port', () => {
  const own = { ...ON_LAN, listen: { host: '0.0.0.0', port: 5000 } };
  expect(explainCause({ kind: 'closed port', sign: 'mDNS' }, 'laptop', own).text).toMatch(
    /`sudo ufw allow 5000\/tcp`.*`sudo firewall-cmd --add-port=5000\/tcp /,
  );
});
