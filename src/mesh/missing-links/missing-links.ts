// Gathers the evidence from which `../rules/missing-links` finds why a member has no link.
//
// Some of it comes from other members, in heartbeats. A node lists the members that it misses, and
// how its dials of them end. Each linked member answers whether it has a link to those, and passes
// on what they say of their own dials. In a whole mesh, heartbeats carry neither list.
import type { NodeId } from '../../util/index.ts';
import { PROTOCOL } from '../../protocol/version.ts';
import type { DialAnswer } from '../../protocol/doctor.ts';
import type { LinkCause, OwnNetwork, SignOfLife } from '../../protocol/mesh/link-causes.ts';
import { type MemberMessageOf, MISSING_MAX } from '../../protocol/mesh/membership.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { isNeighbour } from '../../platform/system/linux.ts';
import { formatHostPort, parseHostPort } from '../../settings/config-schema.ts';
import type { DiscoveryState, PeerHint } from '../discovery/discovery-interface.ts';
import type { Discovery } from '../discovery/discovery.ts';
import { isOwnHost } from '../own-addresses.ts';
import type { LinkObstacles } from '../link-obstacles.ts';
import type { LinkTable, Peer } from '../link-table.ts';
import type { PeerDiagnostics } from '../peer-diagnostics.ts';
import type { Member } from '../rules/membership/membership-types.ts';
import {
  causeOfMissingLink,
  dialOutcomeOf,
  type FailedDial,
  isDenied,
  type LinkEvidence,
  type Testimony,
} from '../rules/missing-links/cause.ts';
import { mdnsNotices, networkNotices } from '../rules/missing-links/cause-texts.ts';
import type { TrustSet } from '../rules/trust/trust-set.ts';
import type { Address, DialFailure } from '../transport/link-interface.ts';
import type { WebSocketTransport } from '../transport/peer-transport.ts';
import { lansOf, ownAddresses } from './own-routes.ts';
import { SignsOfLife } from './signs-of-life.ts';
import { TrialDial, type TrialTarget } from './trial-dial.ts';

type Heartbeat = MemberMessageOf<'member.heartbeat'>;
type LinkReport = Pick<Heartbeat, 'missing' | 'sightings' | 'local_network'>;

interface ObservedMesh {
  readonly trust: TrustSet;
  readonly links: LinkTable;
  readonly transport: WebSocketTransport;
  readonly diagnostics: PeerDiagnostics;
  readonly obstacles: LinkObstacles;
  readonly discovery: DiscoveryState;
  readonly listening: Address;
  member(id: NodeId): Member | null;
  nameOf(id: NodeId): string;
  refusalOf(id: NodeId): string | null;
}

/** Answers why a member has no link, and what this node's heartbeats tell others about that. */
export class MissingLinks {
  readonly #mesh: ObservedMesh;
  readonly #self: NodeId;
  /** What each linked peer has said in its last heartbeat. */
  readonly #reports = new Map<NodeId, LinkReport>();
  readonly #trial: TrialDial;
  readonly #signs = new SignsOfLife();
  readonly #mdns: Discovery | null;
  /** mDNS has been refreshed since a link was last made. */
  #isMdnsFresh = true;

  constructor(mesh: ObservedMesh, self: NodeId, mdns: Discovery | null) {
    this.#mesh = mesh;
    this.#self = self;
    this.#mdns = mdns;
    this.#trial = new TrialDial(({ id, address }) =>
      mesh.transport.tryDial({ ...address, expectedPeer: id }),
    );
  }

  get ownNetwork(): OwnNetwork {
    const { discovery, listening, links } = this.#mesh;
    const hasMdnsNoRoute = discovery.kind === 'failed' && discovery.isNoRoute === true;
    // Without a link no trial can be made, and the last one says nothing of the present.
    const canTry = links.peers.length > 0;
    return {
      os: this.#os,
      program: process.execPath,
      listen: listening,
      addresses: ownAddresses(),
      mdns: hasMdnsNoRoute ? 'no route' : discovery.kind,
      trialDial: canTry ? this.#trial.result : 'unknown',
      isTrying: canTry && this.#trial.isPending,
    };
  }

  /** Why the member has no link; null if it has one, or has left. */
  causeOf(id: NodeId, own = this.ownNetwork): LinkCause | null {
    return this.#isMissing(id) ? causeOfMissingLink(own, this.#evidenceOf(id)) : null;
  }

  /** Asks the missing members on this network whether they are awake, by mDNS and by a dial. */
  askForSignsOfLife(): void {
    const asked = this.#askedFor.filter((id) => this.#isOnLan(id));
    if (asked.length === 0 || !this.#signs.begin(nowMs())) return;
    this.#mdns?.query();
    for (const id of asked) this.#mesh.links.probe(id);
  }

  awaitsSignOfLife(id: NodeId): boolean {
    return this.#signs.isGathering(nowMs()) && this.#isMissing(id) && this.#isOnLan(id);
  }

  heardByMdns(hint: PeerHint): void {
    this.#signs.note(signKey(hint.claimedId, hint), 'mDNS', nowMs());
  }

  /** Whether a linked member has yet to say if it sees this missing one. */
  awaitsTestimony(id: NodeId): boolean {
    const ableWitnesses = this.#witnesses.filter(({ protocol }) => protocol === PROTOCOL);
    return this.#askedFor.includes(id) && this.#testimoniesOn(id).length < ableWitnesses.length;
  }

  /** What a linked member says of its own permission; `trying` also before its first heartbeat. */
  localNetworkOf(id: NodeId): LinkReport['local_network'] {
    if (this.#mesh.links.get(id) === null) return undefined;
    const report = this.#reports.get(id);
    return report === undefined ? 'trying' : report.local_network;
  }

  get notices(): string[] {
    const own = this.ownNetwork;
    const members = this.#others.map((id) => ({
      name: this.#mesh.nameOf(id),
      cause: this.#mesh.refusalOf(id) === null ? this.causeOf(id, own) : null,
      isDenied: this.localNetworkOf(id) === 'denied',
    }));
    const { discovery } = this.#mesh;
    const ofMdns = discovery.kind === 'failed' ? mdnsNotices(discovery.message, own, members) : [];
    return [...networkNotices(own, members), ...ofMdns];
  }

  linkUp(): void {
    this.#isMdnsFresh = false;
    if (this.#os === 'darwin') this.#trial.want();
  }

  linkDown(peer: NodeId): void {
    this.#reports.delete(peer);
  }

  dialled(target: string, address: Address, failure: DialFailure | null): void {
    if (failure?.isNoRoute !== true) return;
    // firewalld rejects with the same error that a missing machine causes.
    if (isNeighbour(address.host)) this.#signs.note(signKey(target, address), 'rejection', nowMs());

    if (this.#os !== 'darwin') return;
    this.#trial.want();

    // The permission may have been withdrawn since mDNS last sent, which can be an hour ago.
    if (!this.#isMdnsFresh) this.#mdns?.refresh();
    this.#isMdnsFresh = true;
  }

  onHeartbeat(peer: NodeId, report: LinkReport): void {
    if (this.#mesh.links.get(peer) === null) return;
    this.#reports.set(peer, report);

    // A trial waits for the peer's record, which has its port, and may follow its first heartbeat.
    if (!this.#trial.isDue || !this.#isHeard(peer)) return;
    const targets = this.#mesh.links.peers.flatMap((one) => this.#trialTargetOf(one) ?? []);
    void this.#trial.run(targets);
  }

  nextReports(): (peer: NodeId) => LinkReport {
    const ownReport = this.#ownReport();
    return (peer) => {
      const missedByPeer = this.#reports.get(peer)?.missing;
      if (missedByPeer === undefined) return ownReport;
      return { ...ownReport, sightings: missedByPeer.map(({ id }) => this.#sightingFor(peer, id)) };
    };
  }

  #ownReport(): LinkReport {
    const askedFor = this.#askedFor;
    if (askedFor.length === 0 && this.#os !== 'darwin') return {};

    const own = this.ownNetwork;
    const missing = askedFor.map((id) => ({ id, dial: dialOutcomeOf(own, this.#evidenceOf(id)) }));
    const ofMissing = missing.length === 0 ? {} : { missing };
    if (isDenied(own)) return { ...ofMissing, local_network: 'denied' };
    return own.isTrying ? { ...ofMissing, local_network: 'trying' } : ofMissing;
  }

  #sightingFor(asker: NodeId, id: NodeId): NonNullable<LinkReport['sightings']>[number] {
    if (!this.#isHeard(id)) return { id, linked: false };
    const dial = this.#reports.get(id)?.missing?.find((one) => one.id === asker)?.dial;
    return dial === undefined ? { id, linked: true } : { id, linked: true, dial };
  }

  #evidenceOf(id: NodeId): LinkEvidence {
    const { links, diagnostics } = this.#mesh;
    const allAddresses = links.addressesOf(id);
    // Many machines have the same address for their containers, so a dial may lead back here.
    const remoteAddresses = allAddresses.filter(
      ({ host, ssh }) => ssh === true || !isOwnHost(host),
    );
    const relevantAddresses = remoteAddresses.length > 0 ? remoteAddresses : allAddresses;

    const stopped = diagnostics.hasStopped(id) ? 'stopped' : null;
    return {
      isOnThisMachine: allAddresses.length > 0 && remoteAddresses.length === 0,
      farewell: this.#mesh.obstacles.isRestarting(id) ? 'restarting' : stopped,
      isDialled: links.isDialling(id),
      dials: failedDials(
        relevantAddresses,
        diagnostics.answersOf(id),
        this.#mesh.member(id),
        (address) => this.#signs.at(signKey(id, address), nowMs()),
      ),
      hasMoved: links.hasMovedSinceLink(id),
      testimonies: this.#testimoniesOn(id),
    };
  }

  #testimoniesOn(id: NodeId): Testimony[] {
    return this.#witnesses.flatMap((peer) => {
      const sighting = this.#reports.get(peer.id)?.sightings?.find((one) => one.id === id);
      if (sighting === undefined) return [];
      const witness = this.#mesh.nameOf(peer.id);
      return { witness, isLinked: sighting.linked, dialBack: sighting.dial ?? null };
    });
  }

  /** Null unless the peer's packets come from one of its own addresses, on this machine's network. */
  #trialTargetOf({ id, remoteAddress, isHere }: Peer): TrialTarget | null {
    const remote = parseHostPort(remoteAddress);
    if (!remote.ok || !this.#isHeard(id)) return null;
    const address = this.#mesh.member(id)?.addresses.find(({ host }) => host === remote.value.host);
    if (address === undefined || (!isHere && lansOf(address.host).length === 0)) return null;
    return { id, address, isOnLan: !isHere };
  }

  get #os(): string {
    return this.#mesh.member(this.#self)?.facts.os ?? '';
  }

  get #others(): NodeId[] {
    return [...this.#mesh.trust.members.keys()].filter((id) => id !== this.#self);
  }

  get #askedFor(): NodeId[] {
    return this.#others.filter((id) => this.#isMissing(id)).slice(0, MISSING_MAX);
  }

  get #witnesses(): Peer[] {
    return this.#mesh.links.peers.filter(({ id }) => this.#isHeard(id));
  }

  #isOnLan(id: NodeId): boolean {
    const addresses = this.#mesh.links.addressesOf(id);
    return addresses.some(({ host }) => !isOwnHost(host) && lansOf(host).length > 0);
  }

  #isMissing(id: NodeId): boolean {
    return this.#mesh.links.get(id) === null && this.#mesh.member(id)?.state !== 'left';
  }

  /** The link to a machine that fell asleep stays open for a while, but is silent. */
  #isHeard(id: NodeId): boolean {
    return this.#mesh.links.get(id) !== null && this.#mesh.member(id)?.state === 'alive';
  }
}

const signKey = (id: string, address: Address): string => `${id} ${formatHostPort(address)}`;

function failedDials(
  addresses: readonly Address[],
  answers: readonly DialAnswer[],
  member: Member | null,
  signAt: (address: Address) => SignOfLife | null,
): FailedDial[] {
  const announced = new Set(member?.addresses.map(formatHostPort));
  return addresses.flatMap((address) => {
    const at = formatHostPort(address);
    const answer = answers.find((one) => one.address === at);
    if (answer === undefined || answer.kind === 'linked') return [];
    return {
      host: address.host,
      isSsh: address.ssh === true,
      isAnnounced: announced.has(at),
      kind: answer.kind,
      isNoRoute: answer.isNoRoute === true,
      route: answer.route ?? null,
      signOfLife: signAt(address),
    };
  });
}
