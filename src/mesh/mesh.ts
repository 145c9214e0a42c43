import { ID_CHARS_SHOWN, type MeshId, messageOf, type NodeId } from '../util/index.ts';
import { type Identity, isSignedBy, signText } from './identity/signatures.ts';
import { WebSocketTransport } from './transport/peer-transport.ts';
import type {
  Member,
  MembershipEffect,
  MembershipInput,
} from './rules/membership/membership-types.ts';
import { Membership } from './rules/membership/membership.ts';
import type { TrustSet } from './rules/trust/trust-set.ts';
import type { DiscoveryState, PeerHint } from './discovery/discovery-interface.ts';
import type { Address, PeerLink, PeerRefusal, Trust } from './transport/link-interface.ts';
import type { Facts, Load } from '../protocol/mesh/facts.ts';
import type { MemberMessage } from '../protocol/mesh/membership.ts';
import { parsePeerMessage } from '../protocol/peer-messages.ts';
import { isFrozenMessage } from '../protocol/frozen.ts';
import { PROTOCOL, PROTOCOLS } from '../protocol/version.ts';
import { addressInUse } from './address-in-use.ts';
import { DoubleGuard } from './doubles/double-guard.ts';
import { LinkObstacles } from './link-obstacles.ts';
import { LinkTable, type Peer, violationText } from './link-table.ts';
import { MissingLinks } from './missing-links/missing-links.ts';
import { NearbyMachines } from './nearby.ts';
import {
  advertisedAddresses,
  dialableHosts,
  needsIpv6,
  OwnNetwork,
  lanTest,
} from './own-addresses.ts';
import { OtherProtocols } from './other-protocols.ts';
import { PeerDiagnostics, withClock } from './peer-diagnostics.ts';
import { loadAddresses, nextIncarnation, saveIncarnation, AddressSaver } from './stored-state.ts';
import { TrustService } from './trust-service.ts';
import { nowMs, type RunningMachine } from '../platform/machine-loop.ts';
import { expiryNotice, noAdminNotice } from './mesh-notices.ts';
import type { MeshOptions } from './mesh-options.ts';

/**
 * How long to wait for the first links after a start. Both ends dial at once, so most take less
 * than a second.
 */
const FIRST_LINKS_MS = 5000;
/**
 * How long to wait for links after a sleep or a change of addresses. Wi-Fi may have yet to connect,
 * and NetworkManager keeps the route of an unplugged cable for 6 s.
 */
const MOVE_MS = 10_000;

/**
 * This node's membership in one mesh: its links, members and trust. A join or leave replaces it by
 * a new `Mesh`.
 */
export class Mesh {
  readonly id: MeshId;
  /** This node's key in this mesh. */
  readonly identity: Identity;
  readonly submitOnly: boolean;
  readonly links: LinkTable;
  readonly doubles: DoubleGuard;
  readonly roster: TrustService;
  readonly transport: WebSocketTransport;
  readonly nearby = new NearbyMachines();
  readonly diagnostics = new PeerDiagnostics();
  readonly obstacles = new LinkObstacles();
  readonly missingLinks: MissingLinks;
  readonly protocols: OtherProtocols;
  /** This node's last sample. */
  load: Load;
  readonly #startedAtMs = nowMs();
  readonly #options: MeshOptions;
  readonly #membership: Membership;
  readonly #membershipLoop: RunningMachine<MembershipInput>;
  readonly #addressSaver: AddressSaver;
  #port: number;
  #isAlsoOnIpv6 = false;
  #discoveryState: DiscoveryState = { kind: 'off' };
  #facts: Facts | null = null;
  /** The addresses of this machine at the last check. */
  #ownHosts = dialableHosts() ?? [];
  #movedAtMs = Number.NEGATIVE_INFINITY;
  readonly ownNetwork = new OwnNetwork();

  private constructor(options: MeshOptions, load: Load) {
    const { home, log, loop, random, meshId } = options;
    const self = options.identity.identity.nodeId;
    this.#options = options;
    this.id = meshId;
    this.identity = options.identity.identity;
    this.submitOnly = options.submitOnly;
    this.#port = options.listen.port;
    this.load = load;
    this.protocols = new OtherProtocols(this, self);

    const incarnation = nextIncarnation(home.state, log);
    this.roster = this.#newRoster();
    this.doubles = this.#newDoubleGuard();
    this.transport = this.#newTransport(incarnation);
    this.links = this.#newLinkTable();
    this.missingLinks = new MissingLinks(this, self, options.discovery);
    this.#addressSaver = new AddressSaver(home.members, () => this.#addressesOfMembers(), log);

    this.#membership = new Membership({
      self,
      mesh: meshId,
      incarnation,
      random,
      sign: (text) => signText(this.identity, text),
      isSignedBy: (id, text, sig) => isSignedBy(this.trust.members.get(id), text, sig),
      heardAtMs: (id) => this.links.get(id)?.heardAtMs() ?? null,
    });
    this.#membershipLoop = loop.add(this.#membership, { kind: 'timer' }, (effect) =>
      this.#carryOutMembership(effect),
    );
  }

  #newRoster(): TrustService {
    return new TrustService({
      ...this.#options,
      self: this.identity.nodeId,
      rosterPath: this.#options.home.trust,
      linkedPeers: () => this.links.peers.map(({ id }) => id),
      send: (peer, message) => this.links.get(peer)?.send(message),
      onChanged: (trust, removed) => this.#trustChanged(trust, removed),
    });
  }

  #newDoubleGuard(): DoubleGuard {
    const expectedPeer = this.identity.nodeId;
    return new DoubleGuard({
      ...this.#options,
      trust: () => this.trust,
      nameOf: (node) => this.nameOf(node),
      dialOwnKey: (address) => this.transport.dial({ ...address, expectedPeer }),
      onChanged: () => this.#doublesChanged(),
    });
  }

  #newTransport(incarnation: number): WebSocketTransport {
    const { name, home, log } = this.#options;
    const { keyPem, certPem } = this.#options.identity;
    return new WebSocketTransport({
      keyPem,
      certPem,
      nodeId: this.identity.nodeId,
      authorize: (peer) => this.#trustIn(peer),
      hello: () => ({
        mesh: this.id,
        incarnation,
        name,
        ownPaths: this.ownPaths,
        homes: this.#options.homes,
        daemon: this.doubles.self,
      }),
      sshKey: home.sshKey,
      log,
    });
  }

  #newLinkTable(): LinkTable {
    const { random, log } = this.#options;
    return new LinkTable({
      self: this.identity.nodeId,
      random,
      log,
      dial: async (address, expectedPeer, signal) => {
        const dialled = await this.transport.dial({ ...address, expectedPeer, signal });
        return this.doubles.screenDialled(dialled, address);
      },
      lanTest,
      onUp: (peer) => this.#linkUp(peer),
      onDown: (peer, reason) => this.#linkDown(peer, reason),
      onMismatch: (peer, protocol) => this.#noteProtocol(peer, protocol),
      onControl: (peer, json) => this.#receive(peer, json),
      onRefused: (peer) => this.#dialRefused(peer),
      onDialled: (target, address, failure) => {
        this.diagnostics.dialled(target, address, failure);
        this.missingLinks.dialled(target, address, failure);
      },
      onAddressesChanged: () => this.#addressSaver.changed(),
    });
  }

  /**
   * Listens, announces this node and begins to dial members.
   * @throws MeshError `port_in_use`, `io`
   */
  static async start(options: MeshOptions, facts: Facts, load: Load): Promise<Mesh> {
    const mesh = new Mesh(options, load);
    try {
      mesh.#port = await mesh.transport.listen({
        ...options.listen,
        onLink: (link) => void mesh.#admit(link),
        onPair: options.onPair,
        onRefused: (refusal) => mesh.#helloRefused(refusal),
      });

      mesh.#openOrCloseIpv6();
      mesh.#begin(facts, load);
      return mesh;
    } catch (error) {
      await mesh.stop('could not start');
      throw error;
    }
  }

  /** By this time, links should exist to all members that were up when this node started or moved. */
  get settledAtMs(): number {
    return Math.max(this.#startedAtMs + FIRST_LINKS_MS, this.#movedAtMs + MOVE_MS);
  }

  get trust(): TrustSet {
    return this.roster.machine.trust;
  }

  get ownPaths(): boolean {
    return this.#options.ownPaths();
  }

  get port(): number {
    return this.#port;
  }

  get addresses(): Address[] {
    return advertisedAddresses(this.listening.host, this.port);
  }

  get members(): readonly Member[] {
    return this.#membership.members();
  }

  /**
   * Text to put behind the member's name: why it was refused, or has no common protocol. Null if it
   * is only away.
   */
  refusalOf(id: NodeId): string | null {
    const isTooOld = (this.protocols.protocolOf(id) ?? PROTOCOL) < PROTOCOLS.oldest;
    const mismatch = isTooOld ? this.protocols.adviceOn(id)?.text : null;
    return this.doubles.whyBarred(id) ?? mismatch ?? this.obstacles.helloFaultOf(id);
  }

  /** The link over which a member may get jobs: none if it has another protocol. */
  jobLink(id: NodeId): Peer | null {
    const peer = this.links.get(id);
    return peer?.protocol === PROTOCOL ? peer : null;
  }

  /** The address of the member that its link uses; null if it has none, or that is hidden. */
  linkedAt(id: NodeId): string | null {
    const peer = this.links.get(id);
    return peer === null ? null : addressInUse(peer, this.member(id)?.addresses ?? []);
  }

  get discovery(): DiscoveryState {
    return this.#discoveryState;
  }

  get listening(): Address {
    return { host: this.#isAlsoOnIpv6 ? '::' : this.#options.listen.host, port: this.port };
  }

  member(id: NodeId): Member | null {
    return this.#membership.member(id);
  }

  /**
   * The node's current name if it is known here, else the name with which it joined, which its
   * grant has.
   */
  nameOf(id: NodeId): string {
    return (
      this.member(id)?.facts.name ?? this.trust.members.get(id)?.name ?? id.slice(0, ID_CHARS_SHOWN)
    );
  }

  get notices(): string[] {
    const notices = [
      expiryNotice(this.trust, this.identity.nodeId, Date.now(), this.revocationReporter),
      ...this.doubles.findings.map(({ found }) => found),
      ...this.obstacles.notices,
      noAdminNotice(this.trust),
      ...this.missingLinks.notices,
    ];
    return notices.filter((notice) => notice !== null);
  }

  /**
   * The name of a member that refuses this node's links because this node was revoked; null if
   * there is none.
   */
  get revocationReporter(): string | null {
    for (const { node } of this.trust.members.values()) {
      const reportsRevoked = this.diagnostics
        .answersOf(node)
        .some(({ kind }) => kind === 'revoked');
      if (reportsRevoked && this.links.get(node) === null) return this.nameOf(node);
    }
    return null;
  }

  factsChanged(facts: Facts): void {
    this.#facts = facts;
    this.doubles.noteAddresses(this.addresses);
    this.#membershipLoop.post({ kind: 'local_changed', facts, addresses: this.addresses });
  }

  /**
   * If the addresses of this machine have changed, ends the links at lost ones, tells the members
   * and dials those that are not linked.
   */
  checkAddresses(): void {
    const before = this.#ownHosts;
    this.#ownHosts = dialableHosts() ?? before;
    if (this.#ownHosts.join() === before.join()) return;

    this.#openOrCloseIpv6();
    this.ownNetwork.onAddressesChanged(nowMs());
    this.links.closeAt(before.filter((host) => !this.#ownHosts.includes(host)));
    this.#networkChanged();
  }

  #openOrCloseIpv6(): void {
    this.#isAlsoOnIpv6 = needsIpv6(this.#options.listen.host);
    this.transport.setAlsoIpv6(this.#isAlsoOnIpv6);
  }

  /** Call this each second. After a move, a dial may hang on a route that is gone by now. */
  watchNetwork(): void {
    this.checkAddresses();
    if (nowMs() < this.#movedAtMs + MOVE_MS) this.links.overtakeDials();
  }

  loadSampled(load: Load): void {
    this.load = load;
    this.#membershipLoop.post({ kind: 'load', load });
  }

  /**
   * Called when this machine has slept: sockets may be dead, and the network may be another one.
   */
  woke(): void {
    this.ownNetwork.gotAtMs = nowMs();
    this.#membershipLoop.post({ kind: 'woke' });
    this.#networkChanged();
  }

  #networkChanged(): void {
    this.#movedAtMs = nowMs();
    if (this.#facts !== null) this.factsChanged(this.#facts);
    this.links.dialAllNow();
    this.#options.discovery?.refresh();
  }

  #doublesChanged(): void {
    // Peers may hold a record of the copy that has the same numbers as this node's own.
    if (this.#facts !== null && this.doubles.ownRole !== null) this.factsChanged(this.#facts);
    this.links.dialAllNow();
    this.#options.onChanged();
  }

  sayGoodbye(): void {
    this.#membershipLoop.post({ kind: 'leave' });
  }

  async stop(reason: string): Promise<void> {
    this.#addressSaver.flush();
    this.doubles.stop();
    this.links.stop(reason);
    this.roster.stop();
    this.#membershipLoop.remove();
    await Promise.all([this.transport.close(reason), this.#options.discovery?.stop()]);
  }

  #begin(facts: Facts, load: Load): void {
    this.#tellMembershipOf(this.trust);
    this.factsChanged(facts);
    // The load is set before the first link, so that the first heartbeat has it and the peer can
    // send jobs at once.
    this.loadSampled(load);

    void this.doubles.search.start();
    this.#dialKnownAddresses();
    this.#startDiscovery();
  }

  #dialKnownAddresses(): void {
    const { home, log, peers } = this.#options;
    for (const [id, addresses] of loadAddresses(home.members, log))
      if (this.trust.members.has(id)) this.links.want(id, addresses);
    for (const peer of peers) this.links.wantStatic(peer);
  }

  #addressesOfMembers(): Map<NodeId, readonly Address[]> {
    return new Map([...this.trust.members.keys()].map((id) => [id, this.links.addressesOf(id)]));
  }

  #startDiscovery(): void {
    const { discovery, listen, name, productVersion } = this.#options;
    const { nodeId } = this.identity;
    const announcement = { nodeId, name, port: this.port, productVersion, onlyHost: listen.host };
    discovery?.start(announcement, {
      onHint: (hint) => this.#onHint(hint),
      onGone: (id) => this.nearby.forget(id),
      onState: (state) => (this.#discoveryState = state),
    });
  }

  /** Dials a discovered member. Machines that are no members are only listed as nearby. */
  #onHint(hint: PeerHint): void {
    if (hint.claimedId === this.identity.nodeId) return void this.doubles.search.lookAt(hint);
    this.missingLinks.heardByMdns(hint);
    const claimed = hint.claimedId as NodeId;
    if (this.trust.members.has(claimed)) this.links.announced(claimed, hint);
    else this.nearby.add(hint, nowMs());
  }

  #trustIn(peer: NodeId): Trust {
    if (this.trust.members.has(peer)) return 'trusted';
    return this.trust.revoked.has(peer) ? 'revoked' : 'unknown';
  }

  /** Takes a link that a peer has dialled into use, unless a double is in the way. */
  async #admit(link: PeerLink): Promise<void> {
    if (await this.doubles.admits(link)) this.links.accept(link);
  }

  #helloRefused({ peer, fault }: PeerRefusal): void {
    if (fault.code === 'protocol_mismatch') this.#noteProtocol(peer, fault.theirs.newest);
    else this.obstacles.noteRefusedHello(peer, fault.code);
  }

  #dialRefused(peer: NodeId): void {
    if (this.links.get(peer) === null) this.obstacles.noteRefusedConnection(peer);
    this.#membershipLoop.post({ kind: 'dial_refused', peer });
  }

  #noteProtocol(peer: NodeId, protocol: number): void {
    if (this.protocols.note(peer, protocol)) this.#options.onChanged();
  }

  #linkUp(peer: Peer): void {
    this.protocols.note(peer.id, peer.protocol);
    this.obstacles.linkUp(peer.id);
    this.nearby.forget(peer.id);
    this.roster.post({ kind: 'link_up', peer: peer.id });
    this.diagnostics.linkUp(peer.id);
    this.missingLinks.linkUp();

    // The peer must not get a record from a moment without a network, which announces loopback.
    this.checkAddresses();
    this.#membershipLoop.post({
      kind: 'link_up',
      peer: peer.id,
      link: peer.number,
      instance: this.doubles.runOf(peer.id) ?? peer.instance,
    });

    if (peer.protocol === PROTOCOL) this.#options.onPeerUp(peer.id);
    this.#options.onChanged();
  }

  #linkDown(peer: Peer, reason: string): void {
    if (reason === 'restart') this.obstacles.noteRestart(peer.id);

    this.roster.post({ kind: 'link_down', peer: peer.id });
    this.diagnostics.linkDown(peer.id, reason);
    this.missingLinks.linkDown(peer.id);
    this.#membershipLoop.post({ kind: 'link_down', peer: peer.id, link: peer.number });
    if (peer.protocol === PROTOCOL) this.#options.onPeerDown(peer.id, peer.heardAtMs());
    else this.#options.onOtherPeerDown(peer.id);
  }

  /** Passes a message on to the receiver of its family. A malformed one ends the link. */
  #receive(peer: Peer, json: string): void {
    if (peer.protocol !== PROTOCOL && !isFrozenMessage(json)) return;
    const parsed = parsePeerMessage(json);
    if (!parsed.ok) {
      this.#options.log.warn('malformed message', { peer: peer.id, what: parsed.error });
      return this.links.close(peer.id, violationText(parsed.error));
    }

    const { family, message } = parsed.value;
    switch (family) {
      case 'member':
        return this.#receiveMemberMessage(peer.id, message);
      case 'doubles':
        return this.doubles.receive(peer.id, message);
      case 'trust':
        return this.roster.post({ kind: 'message', peer: peer.id, message });
      case 'job':
        return this.#options.onJob(peer.id, message);
      case 'query':
        return this.#options.onQuery(peer.id, message);
      case 'port':
        return this.#options.onPort(peer.id, message);
      case 'ws':
        return this.#options.onWorkspace(peer.id, message);
    }
  }

  #receiveMemberMessage(from: NodeId, message: MemberMessage): void {
    this.#membershipLoop.post({ kind: 'message', from, msg: message });
    if (message.t !== 'member.heartbeat') return;

    this.diagnostics.onHeartbeat(from, message, nowMs());
    this.missingLinks.onHeartbeat(from, message);
    this.#options.onChanged();
  }

  /** Cuts off members that lost their rights, and tells membership who is left. */
  #trustChanged(trust: TrustSet, removed: readonly NodeId[]): void {
    for (const node of removed) {
      this.links.unwant(node);
      this.links.close(node, 'no longer trusted');
      this.transport.closePeer(node, 'no longer trusted');
    }
    if (removed.length > 0) this.#options.onRevoked();

    this.obstacles.keepOnlyMembers(trust);
    this.#tellMembershipOf(trust);
  }

  #tellMembershipOf(trust: TrustSet): void {
    this.#membershipLoop.post({ kind: 'trust_changed', trusted: new Set(trust.members.keys()) });
  }

  #carryOutMembership(effect: MembershipEffect): void {
    switch (effect.kind) {
      case 'send': {
        const peer = this.links.get(effect.to);
        return this.#sendMemberMessage(peer === null ? [] : [peer], effect.msg);
      }
      case 'broadcast':
        return this.#sendMemberMessage(this.links.peers, effect.msg);
      case 'persist_incarnation':
        return this.#persistIncarnation(effect.incarnation);
      case 'changed': {
        const { peer, was, state, cause } = effect;
        if (cause === 'record') this.links.learnAnnounced(peer, this.member(peer)?.addresses ?? []);
        this.#options.log.info('member', { peer, was, state, cause });
        return this.#options.onChanged();
      }
      case 'dial_wanted':
        this.links.learnAnnounced(effect.peer, effect.addresses);
        return this.links.want(effect.peer, []);
      case 'dial_unwanted':
        return this.links.unwant(effect.peer);
      case 'close_link':
        return this.links.close(effect.peer, effect.reason);
    }
  }

  #sendMemberMessage(peers: readonly Peer[], message: MemberMessage): void {
    if (peers.length === 0) return;
    const reportFor = message.t === 'member.heartbeat' ? this.missingLinks.nextReports() : null;
    for (const peer of peers) peer.send({ ...withClock(message), ...reportFor?.(peer.id) });
  }

  #persistIncarnation(incarnation: number): void {
    try {
      saveIncarnation(this.#options.home.state, incarnation);
      this.#membershipLoop.post({ kind: 'persisted', incarnation });
    } catch (error) {
      this.#options.log.error('the incarnation could not be saved', { error: messageOf(error) });
      this.#membershipLoop.post({ kind: 'persist_failed', incarnation });
    }
  }
}
