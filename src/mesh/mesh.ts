import { type Logger, type MeshId, messageOf, type NodeId, type Random } from '../util/index.ts';
import type { LoadedIdentity } from './identity/identity.ts';
import { isValidSignature, nodeIdOf } from './identity/signatures.ts';
import { WebSocketTransport } from './transport/peer-transport.ts';
import type {
  Member,
  MembershipEffect,
  MembershipInput,
} from './rules/membership/membership-types.ts';
import { Membership } from './rules/membership/membership.ts';
import type { TrustSet } from './rules/trust/trust-set.ts';
import type { DiscoveryState, PeerHint } from './discovery/discovery-interface.ts';
import type { Discovery } from './discovery/discovery.ts';
import type { Address, PairContext } from './transport/link-interface.ts';
import type { Facts, Load } from '../protocol/facts.ts';
import type { MemberMessage } from '../protocol/membership.ts';
import type { QueryMessage } from '../protocol/job-query.ts';
import type { JobMessage } from '../protocol/jobs.ts';
import { parsePeerMessage } from '../protocol/peer-messages.ts';
import { mismatchText, UNRELEASED_TEXT } from '../protocol/version.ts';
import type { TunnelMessage } from '../protocol/ports.ts';
import type { TreeMessage } from '../protocol/sync/tree-session.ts';
import { DoubleGuard } from './doubles/double-guard.ts';
import { advertisedAddresses } from './known-addresses.ts';
import { LinkTable, type Peer } from './link-table.ts';
import { MissingLinks } from './missing-links/missing-links.ts';
import { NearbyMachines } from './nearby.ts';
import { PeerDiagnostics, withClock } from './peer-diagnostics.ts';
import { loadAddresses, nextIncarnation, saveIncarnation, AddressSaver } from './stored-state.ts';
import { TrustService } from './trust-service.ts';
import { formatHostPort } from '../settings/config-schema.ts';
import { type MachineLoop, nowMs, type RunningMachine } from '../platform/machine-loop.ts';
import type { Home } from '../settings/home-paths.ts';
import { waitUpTo } from '../platform/pause.ts';
import type { VerifiedStatement } from './rules/trust/authority.ts';
import { expiryNotice, meshNotices } from './mesh-notices.ts';

const REFUSALS_SHOWN_MAX = 8;
/**
 * How long to wait for the first links after a start. Both ends dial at once, so most take less
 * than a second.
 */
const FIRST_LINKS_MS = 5000;
/**
 * How long a restarting peer may refuse connections. That is long enough for an upgrade that is
 * rolled back.
 */
const RESTART_MS_MAX = 40_000;
const LEAVE_MS_MAX = 2000;

/**
 * The reason for closing a link begins with this if one side could not read a message of the other.
 */
const VIOLATION = 'protocol violation';

/** Completes the sentence "it was refused: it …". */
const REFUSAL_TEXTS = {
  wrong_mesh: 'says that it is in another mesh',
  bad_hello: 'sent a malformed greeting',
} as const;

/** Why this node and a member have no common version of the protocol. */
export interface Mismatch {
  /** The reason, as a phrase to follow the member's name in a message. */
  readonly text: string;
  /**
   * The run of the peer's daemon (`Peer.instance`) that had the mismatch. If null, the next link
   * clears it.
   */
  readonly instance: number | null;
}

export interface MeshOptions {
  readonly home: Home;
  readonly loop: MachineLoop;
  readonly log: Logger;
  readonly random: Random;
  readonly identity: LoadedIdentity;
  readonly meshId: MeshId;
  readonly statements: readonly VerifiedStatement[];
  /**
   * The user's decision when this node joined: it takes no jobs of others, whatever its grant says.
   */
  readonly submitOnly: boolean;
  readonly name: string;
  readonly productVersion: string;
  /** Whether commands on this node see a project at the same path as on its origin. */
  readonly ownPaths: () => boolean;
  readonly listen: Address;
  readonly peers: readonly Address[];
  /** Null with `--no-mdns`. */
  readonly discovery: Discovery | null;
  readonly onPair: (request: unknown, context: PairContext) => Promise<unknown>;
  readonly onJob: (from: NodeId, message: JobMessage, protocol: number) => void;
  readonly onQuery: (from: NodeId, message: QueryMessage, protocol: number) => void;
  readonly onWorkspace: (from: NodeId, message: TreeMessage, protocol: number) => void;
  readonly onPort: (from: NodeId, message: TunnelMessage) => void;
  readonly onPeerUp: (peer: NodeId) => void;
  readonly onPeerDown: (peer: NodeId, heardAtMs: number) => void;
  /** A member, its load or a link changed, so jobs that wait may find a node now. */
  readonly onChanged: () => void;
  /** Members lost their rights: their jobs here must end at once. */
  readonly onRevoked: () => void;
}

/**
 * This node's membership in one mesh: its links, members and trust. A join or leave replaces it by
 * a new `Mesh`.
 */
export class Mesh {
  readonly id: MeshId;
  readonly submitOnly: boolean;
  readonly links: LinkTable;
  readonly doubles: DoubleGuard;
  readonly roster: TrustService;
  readonly transport: WebSocketTransport;
  readonly nearby = new NearbyMachines();
  readonly diagnostics = new PeerDiagnostics();
  readonly missingLinks: MissingLinks;
  /**
   * By this time, links should exist to all members that were up when this node started or joined.
   */
  readonly settledAtMs = nowMs() + FIRST_LINKS_MS;
  readonly #options: MeshOptions;
  readonly #membership: Membership;
  readonly #membershipLoop: RunningMachine<MembershipInput>;
  readonly #addresses: AddressSaver;
  readonly #refusals = new Map<NodeId, string>();
  readonly #mismatches = new Map<NodeId, Mismatch>();
  readonly #refusedSinceMs = new Map<NodeId, number>();
  #port: number;
  #discoveryState: DiscoveryState = { kind: 'off' };
  #onLeft: () => void = () => undefined;
  #facts: Facts | null = null;
  #announced = '';

  private constructor(options: MeshOptions) {
    const { home, log, random, identity } = options;
    const self = identity.identity.nodeId;
    this.#options = options;
    this.id = options.meshId;
    this.submitOnly = options.submitOnly;
    this.#port = options.listen.port;
    this.missingLinks = new MissingLinks(this, self, () => options.discovery?.refresh());
    const incarnation = nextIncarnation(home.state, log);
    this.roster = new TrustService({
      ...options,
      self,
      rosterPath: home.trust,
      linkedPeers: () => this.links.peers.map(({ id }) => id),
      send: (peer, message) => this.links.get(peer)?.send(message),
      onChanged: (trust, removed) => this.#trustChanged(trust, removed),
    });
    this.#membership = new Membership({ self, mesh: options.meshId, incarnation, random });
    this.doubles = new DoubleGuard({
      ...options,
      trust: () => this.trust,
      nameOf: (node) => this.nameOf(node),
      dialOwnKey: (address) => this.transport.dial({ ...address, expectedPeer: self }),
      onChanged: () => this.#doublesChanged(),
    });
    this.transport = new WebSocketTransport({
      ...identity,
      nodeId: self,
      nodeIdOf,
      authorize: (peer) => {
        if (this.trust.members.has(peer)) return 'trusted';
        return this.trust.revoked.has(peer) ? 'revoked' : 'unknown';
      },
      hello: () => ({
        mesh: this.id,
        incarnation,
        name: options.name,
        ownPaths: this.ownPaths,
        daemon: this.doubles.self,
      }),
      avoidsEarlierReleases: () => this.doubles.avoidsEarlierReleases,
      sshKey: home.sshKey,
      log,
    });
    const addressesByNode = () =>
      new Map(
        [...this.trust.members.keys()].map((id) => [id, this.links.addressesOf(id)] as const),
      );
    this.#addresses = new AddressSaver(home.members, addressesByNode, log);
    this.links = new LinkTable({
      self,
      random,
      log,
      dial: async (address, expectedPeer, signal) => {
        const dialled = await this.transport.dial({ ...address, expectedPeer, signal });
        return this.doubles.screenDialled(dialled, address);
      },
      onUp: (peer) => this.#linkUp(peer),
      onDown: (peer, reason) => this.#linkDown(peer, reason),
      onMismatch: (peer, text) => this.#noteMismatch(peer, { text, instance: null }),
      onControl: (peer, json) => this.#receive(peer, json),
      onRefused: (peer) => {
        if (this.links.get(peer) === null && !this.#refusedSinceMs.has(peer))
          this.#refusedSinceMs.set(peer, nowMs());
        this.#membershipLoop.post({ kind: 'dial_refused', peer });
      },
      onDialled: (target, address, failure) => {
        this.diagnostics.dialled(target, address, failure);
        this.missingLinks.dialled(failure);
      },
      onAddressesChanged: () => this.#addresses.changed(),
    });
    this.#membershipLoop = options.loop.add(this.#membership, { kind: 'timer' }, (effect) =>
      this.#carryOutMembership(effect),
    );
  }

  /**
   * Listens, announces this node and begins to dial members.
   * @throws MeshError `port_in_use`, `io`
   */
  static async start(options: MeshOptions, facts: Facts, load: Load): Promise<Mesh> {
    const mesh = new Mesh(options);
    try {
      const listening = await mesh.transport.listen({
        ...options.listen,
        onLink: (link) =>
          void mesh.doubles
            .admits(link)
            .then((isAdmitted) => isAdmitted && mesh.links.accept(link)),
        onPair: options.onPair,
        onRefused: ({ peer, fault }) => {
          if (fault.kind === 'protocol_mismatch')
            mesh.#noteMismatch(peer, { text: mismatchText(fault.theirs), instance: null });
          else if (mesh.#refusals.size < REFUSALS_SHOWN_MAX)
            mesh.#refusals.set(peer, REFUSAL_TEXTS[fault.kind]);
        },
      });
      mesh.#port = listening.port;
      mesh.#begin(facts, load);
      return mesh;
    } catch (error) {
      await mesh.stop('could not start');
      throw error;
    }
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
    return advertisedAddresses(this.#options.listen.host, this.port);
  }

  get members(): readonly Member[] {
    return this.#membership.members();
  }

  /**
   * Since when the member refuses connections (monotonic clock), or null. In the future while the
   * member restarts.
   */
  refusedSinceMs(id: NodeId): number | null {
    return this.#refusedSinceMs.get(id) ?? null;
  }

  /** Whether the member's daemon has said that another one follows, which is not overdue yet. */
  isRestarting(id: NodeId): boolean {
    return (this.#refusedSinceMs.get(id) ?? -Infinity) > nowMs();
  }

  /**
   * Text to put behind the member's name: why it and this node have no common protocol. Null if
   * nothing is known.
   */
  mismatchOf(id: NodeId): string | null {
    return this.#mismatches.get(id)?.text ?? null;
  }

  /**
   * Text to put behind the member's name: why it was refused, or has no common protocol. Null if it
   * is only away.
   */
  refusalOf(id: NodeId): string | null {
    const refusal = this.#refusals.get(id);
    return (
      this.doubles.whyBarred(id) ??
      this.mismatchOf(id) ??
      (refusal === undefined ? null : `was refused: it ${refusal}`)
    );
  }

  get discovery(): DiscoveryState {
    return this.#discoveryState;
  }

  get listening(): Address {
    return { host: this.#options.listen.host, port: this.port };
  }

  member(id: NodeId): Member | null {
    return this.#membership.member(id);
  }

  /**
   * The node's current name if it is known here, else the name with which it joined, which its
   * grant has.
   */
  nameOf(id: NodeId): string {
    return this.member(id)?.facts.name ?? this.trust.members.get(id)?.name ?? id.slice(0, 8);
  }

  get notices(): string[] {
    const { nodeId } = this.#options.identity.identity;
    const term = expiryNotice(this.trust, nodeId, Date.now(), this.revocationReporter);
    return [
      ...(term === null ? [] : [term]),
      ...this.doubles.findings.map(({ found }) => found),
      ...[...this.#mismatches].map(([peer, { text }]) => `the node ${this.nameOf(peer)} ${text}`),
      ...meshNotices(this.trust, this.#refusals),
      ...this.missingLinks.notices,
    ];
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

  /** Tells the members this node's new facts, and its present addresses. */
  factsChanged(facts: Facts): void {
    this.#facts = facts;
    this.doubles.listensAt(this.addresses);
    this.#announced = this.addresses.map(formatHostPort).join();
    this.#membershipLoop.post({ kind: 'local_changed', facts, addresses: this.addresses });
  }

  /**
   * If the addresses of this machine have changed, tells the members and dials those that are not
   * linked.
   */
  checkAddresses(): void {
    if (this.#facts === null || this.addresses.map(formatHostPort).join() === this.#announced)
      return;
    this.#networkChanged();
  }

  loadSampled(load: Load): void {
    this.#membershipLoop.post({ kind: 'load', load });
  }

  /**
   * Called when this machine has slept: sockets may be dead, and the network may be another one.
   */
  woke(gapMs: number): void {
    this.#membershipLoop.post({ kind: 'woke', gapMs });
    this.#networkChanged();
  }

  #networkChanged(): void {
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

  /** Tells the linked peers that this node leaves the mesh. Waits for that LEAVE_MS_MAX at most. */
  async sayGoodbye(): Promise<void> {
    const left = new Promise<void>((resolve) => (this.#onLeft = resolve));
    this.#membershipLoop.post({ kind: 'leave' });
    await waitUpTo(left, LEAVE_MS_MAX);
  }

  async stop(reason: string): Promise<void> {
    this.#addresses.flush();
    this.doubles.stop();
    this.links.stop(reason);
    this.roster.stop();
    this.#membershipLoop.remove();
    await Promise.all([this.transport.close(reason), this.#options.discovery?.stop()]);
  }

  #begin(facts: Facts, load: Load): void {
    const { home, log, peers, discovery, listen, identity, name, productVersion } = this.#options;
    this.#membershipLoop.post({
      kind: 'trust_changed',
      trusted: new Set(this.trust.members.keys()),
    });
    this.factsChanged(facts);
    // The load is set before the first link, so that the first heartbeat has it and the peer can
    // send jobs at once.
    this.loadSampled(load);
    void this.doubles.search.start();
    for (const [id, addresses] of loadAddresses(home.members, log)) {
      if (this.trust.members.has(id)) this.links.want(id, addresses);
    }
    for (const peer of peers) this.links.wantStatic(peer);
    discovery?.start(
      {
        nodeId: identity.identity.nodeId,
        name,
        port: this.port,
        productVersion,
        onlyHost: listen.host,
      },
      {
        onHint: (hint) => this.#onHint(hint),
        onGone: (id) => this.nearby.forget(id),
        onState: (state) => this.#noteDiscoveryState(state),
      },
    );
  }

  /**
   * Dials a discovered member unless it is linked. Machines that are no members are only listed as
   * nearby.
   */
  #onHint(hint: PeerHint): void {
    if (hint.claimedId === this.#options.identity.identity.nodeId)
      return void this.doubles.search.lookAt(hint);
    const claimed = hint.claimedId as NodeId;
    if (this.trust.members.has(claimed)) this.links.want(claimed, [hint]);
    else this.nearby.add(hint, nowMs());
  }

  #noteDiscoveryState(state: DiscoveryState): void {
    const was = this.#discoveryState;
    this.#discoveryState = state;
    if (state.kind === 'failed') this.#options.log.warn('mDNS failed', { message: state.message });
    else if (was.kind !== state.kind) this.#options.log.info('mDNS', { state: state.kind });
  }

  #noteMismatch(peer: NodeId, mismatch: Mismatch): void {
    if (!this.trust.members.has(peer) || this.#mismatches.get(peer)?.text === mismatch.text) return;
    this.#mismatches.set(peer, mismatch);
    this.#options.log.warn('no common protocol', { peer, what: mismatch.text });
    this.#options.onChanged();
  }

  #linkUp(peer: Peer): void {
    this.#refusals.delete(peer.id);
    // If the same run of the peer broke the last link by a mismatch, it will break this one, too.
    if (this.#mismatches.get(peer.id)?.instance !== peer.instance) this.#mismatches.delete(peer.id);
    this.#refusedSinceMs.delete(peer.id);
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
    this.#options.onPeerUp(peer.id);
    this.#options.onChanged();
  }

  #linkDown(peer: Peer, reason: string): void {
    // Builds from before the first release name the same version, but send other messages.
    if (peer.protocol === 1 && reason.startsWith(VIOLATION)) {
      this.#noteMismatch(peer.id, { text: UNRELEASED_TEXT, instance: peer.instance });
    }
    if (reason === 'restart') this.#refusedSinceMs.set(peer.id, nowMs() + RESTART_MS_MAX);
    this.roster.post({ kind: 'link_down', peer: peer.id });
    this.diagnostics.linkDown(peer.id, reason);
    this.missingLinks.linkDown(peer.id);
    this.#membershipLoop.post({ kind: 'link_down', peer: peer.id, link: peer.number });
    this.#options.onPeerDown(peer.id, peer.heardAtMs());
  }

  /** Passes a message on to the part that handles its family. A malformed one ends the link. */
  #receive(peer: Peer, json: string): void {
    const parsed = parsePeerMessage(json);
    if (!parsed.ok) {
      this.#options.log.warn('malformed message', { peer: peer.id, what: parsed.error });
      return this.links.close(peer.id, `${VIOLATION}: ${parsed.error}`);
    }
    const { family, message } = parsed.value;
    switch (family) {
      case 'member':
        this.#membershipLoop.post({ kind: 'message', from: peer.id, msg: message });
        if (message.t === 'member.heartbeat') {
          this.diagnostics.onHeartbeat(peer.id, message, nowMs());
          this.missingLinks.onHeartbeat(peer.id, message);
          this.#options.onChanged();
        }
        return;
      case 'doubles':
        return this.doubles.receive(peer.id, message);
      case 'trust':
        return this.roster.post({ kind: 'message', peer: peer.id, message });
      case 'job':
        return this.#options.onJob(peer.id, message, peer.protocol);
      case 'query':
        return this.#options.onQuery(peer.id, message, peer.protocol);
      case 'port':
        return this.#options.onPort(peer.id, message);
      case 'ws':
        return this.#options.onWorkspace(peer.id, message, peer.protocol);
    }
  }

  /** Cuts off members that lost their rights, and tells membership who is left. */
  #trustChanged(trust: TrustSet, removed: readonly NodeId[]): void {
    for (const node of removed) {
      this.links.unwant(node);
      this.links.close(node, 'no longer trusted');
      this.transport.closePeer(node, 'no longer trusted');
    }
    if (removed.length > 0) this.#options.onRevoked();
    for (const known of [this.#refusedSinceMs, this.#mismatches]) {
      for (const id of known.keys()) if (!trust.members.has(id)) known.delete(id);
    }
    this.#membershipLoop.post({ kind: 'trust_changed', trusted: new Set(trust.members.keys()) });
  }

  #carryOutMembership(effect: MembershipEffect): void {
    switch (effect.kind) {
      case 'send':
        return this.#sendMemberMessage([this.links.get(effect.to) ?? []].flat(), effect.msg);
      case 'broadcast':
        return this.#sendMemberMessage(this.links.peers, effect.msg);
      case 'sign': {
        const sig = Buffer.from(
          this.#options.identity.identity.sign(Buffer.from(effect.text)),
        ).toString('base64');
        return this.#membershipLoop.post({ kind: 'signed', token: effect.token, sig });
      }
      case 'verify': {
        // A node that is no member has no key here, so nothing counts as signed by it.
        const spki = Buffer.from(this.trust.members.get(effect.id)?.spki ?? '', 'base64');
        const genuine = isValidSignature(
          spki,
          Buffer.from(effect.text),
          Buffer.from(effect.sig, 'base64'),
        );
        return this.#membershipLoop.post({ kind: 'verified', token: effect.token, ok: genuine });
      }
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
      case 'left_announced':
        return this.#onLeft();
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
