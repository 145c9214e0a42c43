// Finds out why a member has no link. A failed dial alone shows little: a machine that sleeps, a
// firewall and a Mac without the permission for the local network all fail alike. So the rule looks
// at this machine first, then at what other members see, and only then blames the missing one.
import type {
  LinkCause,
  NetworkFault,
  OwnNetwork,
  Route,
  SignOfLife,
} from '../../../protocol/mesh/link-causes.ts';
import type { DialOutcome } from '../../../protocol/mesh/membership.ts';

export interface FailedDial {
  readonly host: string;
  readonly isSsh: boolean;
  /** The member's newest record names this address. Older ones may be another machine's by now. */
  readonly isAnnounced: boolean;
  /** The kind of `DialFailure`. */
  readonly kind: string;
  /** It failed with EHOSTUNREACH. */
  readonly isNoRoute: boolean;
  /** Null for host names, loopback and ssh. */
  readonly route: Route | null;
  readonly signOfLife: SignOfLife | null;
}

/** What a linked member says of the missing one. */
export interface Testimony {
  readonly witness: string;
  readonly isLinked: boolean;
  /** How the missing member's dials of this node end; null if it has not told the witness. */
  readonly dialBack: DialOutcome | null;
}

/** What this node knows of a member to which it has no link. */
export interface LinkEvidence {
  /** All its known addresses are this machine's, so no network lies between the two nodes. */
  readonly isOnThisMachine: boolean;
  /** What it said when it closed the last link. */
  readonly farewell: 'restarting' | 'stopped' | null;
  readonly isDialled: boolean;
  /** The last dial of each address. */
  readonly dials: readonly FailedDial[];
  /** Whether this machine's addresses have changed since the last link; null before the first. */
  readonly hasMoved: boolean | null;
  readonly testimonies: readonly Testimony[];
}

export function causeOfMissingLink(own: OwnNetwork, member: LinkEvidence): LinkCause {
  if (member.farewell === 'restarting') return { kind: 'restarting' };
  if (member.dials.some(({ kind }) => kind === 'untrusted' || kind === 'revoked'))
    return { kind: 'untrusted' };

  return (
    causeHere(own, member) ??
    causeInBetween(member) ??
    closedPort(own, member) ??
    causeThere(own, member)
  );
}

/** How this node's dials of a member end, in the short form that other members pass on to it. */
export function dialOutcomeOf(own: OwnNetwork, member: LinkEvidence): DialOutcome {
  if (member.dials.length === 0) return member.isDialled ? 'pending' : 'failed';
  const kind = causeHere(own, member)?.kind;
  return kind === 'diverted' || kind === 'denied' ? kind : 'failed';
}

/** What about this machine explains that mDNS fails; null if nothing does. */
export function networkFaultOf(own: OwnNetwork): NetworkFault | null {
  if (own.addresses.length === 0) return 'offline';
  if (hasOnlyIpv6(own)) return 'only IPv6';
  return isDenied(own) ? 'denied' : null;
}

/**
 * Whether macOS keeps the daemon off the local network (Apple's TN3179). No program can ask for
 * that permission: without it, dials and multicast fail with EHOSTUNREACH.
 */
export function isDenied({ os, trialDial, mdns }: OwnNetwork): boolean {
  if (os !== 'darwin') return false;
  return trialDial === 'unknown' ? mdns === 'no route' : trialDial === 'no route';
}

function causeHere(own: OwnNetwork, member: LinkEvidence): LinkCause | null {
  const { dials, isDialled, isOnThisMachine } = member;
  const needsNetwork = !isOnThisMachine && (isDialled || dials.length > 0);
  if (needsNetwork && isOffline(own, dials)) return { kind: 'offline' };
  if (needsNetwork && hasOnlyIpv6(own) && allNeedIpv4(dials)) return { kind: 'only IPv6' };

  // A diverted dial may fail with EHOSTUNREACH, too, so the route is looked at first.
  const diverted = dials.map(diversionOf).find((cause) => cause !== null);
  if (diverted !== undefined) return diverted;

  const isKeptOff = isDenied(own) && dials.some(({ isNoRoute }) => isNoRoute);
  return isKeptOff ? { kind: 'denied', unseenBy: unseenBy(member) } : null;
}

/** The cause if another member is linked with the missing one, which is therefore awake. */
function causeInBetween(member: LinkEvidence): LinkCause | null {
  const { testimonies, dials, isDialled, isOnThisMachine } = member;
  const linkedWitnesses = testimonies.filter(({ isLinked }) => isLinked);
  const testimony = linkedWitnesses.find(({ dialBack }) => dialBack !== null) ?? linkedWitnesses[0];
  if (testimony === undefined) return null;

  const { witness, dialBack } = testimony;
  if (dialBack === 'denied') return { kind: 'denied there', witness };
  if (dialBack === 'diverted') return { kind: 'diverted there', witness };
  // A member that has just woken reaches one node a moment before the other.
  if (dialBack === 'pending' || (isDialled && dials.length === 0)) return { kind: 'dialling' };

  const isOnSameNetwork =
    isOnThisMachine || dials.some((dial) => dial.isAnnounced && isOnLan(dial));
  return isOnSameNetwork
    ? { kind: 'firewall', witness, bothWays: dialBack === 'failed' }
    : { kind: 'other network', witness };
}

/** The kinds of `DialFailure` that a firewall causes, by dropping or by rejecting. */
const NOT_LET_IN: readonly string[] = ['timeout', 'unreachable', 'refused'];

/** The cause if the member's machine itself shows that it is awake. */
function closedPort(own: OwnNetwork, { dials, hasMoved }: LinkEvidence): LinkCause | null {
  const keptOut = dials.filter((dial) => isOnLan(dial) && NOT_LET_IN.includes(dial.kind));
  if (keptOut.some(({ signOfLife }) => signOfLife === 'mDNS'))
    return { kind: 'closed port', sign: 'mDNS' };

  // After a move another machine may reject in the member's place, and a Mac may reject by itself.
  if (hasMoved === true || own.os === 'darwin') return null;
  const isRejected = keptOut.some(
    (dial) => dial.signOfLife === 'rejection' && !isOutdated(dial, dials),
  );
  return isRejected ? { kind: 'closed port', sign: 'rejection' } : null;
}

function causeThere(own: OwnNetwork, member: LinkEvidence): LinkCause {
  const { dials, farewell, isDialled } = member;
  if (farewell === 'stopped') return { kind: 'down' };
  if (dials.length === 0) return { kind: isDialled ? 'dialling' : 'no address' };

  // After a move, another machine may have the member's address, and refuse in its place.
  const sign = signOfLostAddresses(own, member);
  if (sign !== 'moved' && hasItsMachineRefused(dials)) return { kind: 'down' };
  if (sign !== null) return { kind: 'not found', sign };

  const isPermissionUnknown =
    own.os === 'darwin' && own.trialDial === 'unknown' && own.mdns !== 'running';
  const mayBeDenied = isPermissionUnknown && dials.some(({ isNoRoute }) => isNoRoute);
  return { kind: 'silent', unseenBy: unseenBy(member), mayBeDenied };
}

const hasItsMachineRefused = (dials: readonly FailedDial[]): boolean =>
  dials.some((dial) => dial.kind === 'refused' && !isOutdated(dial, dials));

/** If the member has announced an address on this LAN, another machine may have its earlier ones. */
function isOutdated(dial: FailedDial, all: readonly FailedDial[]): boolean {
  return !dial.isAnnounced && isOnLan(dial) && all.some((one) => one.isAnnounced && isOnLan(one));
}

/**
 * What suggests that neither node knows the other's address. As long as this machine keeps its own,
 * the member finds it from anywhere.
 */
function signOfLostAddresses(own: OwnNetwork, { dials, hasMoved, isOnThisMachine }: LinkEvidence) {
  if (isOnThisMachine || hasMoved === false || dials.some(isTunnelled)) return null;
  if (hasMoved === true) return 'moved';
  if (!dials.some(isOnLan)) return 'other subnet';
  return own.mdns === 'failed' ? 'no mDNS' : null;
}

/** Containers and tunnels keep their addresses without a network, so those count only by a route. */
function isOffline({ addresses }: OwnNetwork, dials: readonly FailedDial[]): boolean {
  if (addresses.length === 0) return true;
  const hasNoRoute = dials.length > 0 && dials.every(({ route }) => route?.via === null);
  return hasNoRoute && addresses.every(({ isVirtual }) => isVirtual);
}

/** What a machine gives itself where no IPv4 address is handed out (RFC 3927, RFC 7335). */
const SELF_ASSIGNED = /^(169\.254|192\.0\.0)\./;

export function areOnlyIpv6(hosts: readonly string[]): boolean {
  const handedOut = hosts.filter((host) => !SELF_ASSIGNED.test(host));
  return handedOut.length > 0 && handedOut.every(isIpv6);
}

const hasOnlyIpv6 = ({ addresses }: OwnNetwork): boolean =>
  areOnlyIpv6(addresses.filter(({ isVirtual }) => !isVirtual).map(({ host }) => host));

const IPV4 = /^\d+(\.\d+){3}$/;

/** A host name or a tunnel may lead over IPv6. Before the first dial has ended, nothing is known. */
const allNeedIpv4 = (dials: readonly FailedDial[]): boolean =>
  dials.length > 0 && dials.every((dial) => !isTunnelled(dial) && IPV4.test(dial.host));

/** ssh and a VPN lead to the member from any network. */
const isTunnelled = ({ isSsh, route }: FailedDial): boolean => isSsh || route?.isTunnel === true;

function diversionOf({ host, route }: FailedDial): LinkCause | null {
  const { lans = [], via = null } = route ?? {};
  const [lan] = lans;
  if (lan === undefined || via === null || lans.includes(via)) return null;
  return { kind: 'diverted', host, lan, via };
}

export const isIpv6 = (host: string): boolean => host.includes(':');

const isOnLan = ({ route }: FailedDial): boolean => route !== null && route.lans.length > 0;

const unseenBy = ({ testimonies }: LinkEvidence): string[] =>
  testimonies.filter(({ isLinked }) => !isLinked).map(({ witness }) => witness);
