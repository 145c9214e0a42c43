import { err, type Logger, type NodeId, ok, type Random, type Result } from '../util/index.ts';
import { DialSchedule, chooseLink } from './rules/membership/dialling.ts';
import type { LinkSpeed } from './rules/link-meter.ts';
import type { Address, DialFailure, PeerLink } from './transport/link-interface.ts';
import { StreamMux } from '../protocol/streams/stream-mux.ts';
import { CallOffs } from './call-offs.ts';
import { type Lanes, raceDials } from './dial-race.ts';
import { isLoopback } from './discovery/interfaces.ts';
import { KnownAddresses } from './known-addresses.ts';
import { isOwnHost } from './own-addresses.ts';
import { formatHostPort, parseHostPort } from '../settings/config-schema.ts';
import { nowMs } from '../platform/machine-loop.ts';
import { waitUpTo } from '../platform/pause.ts';

/** A link that is in doubt has this long to answer a ping, before another one is tried. */
const ANSWER_MS = 500;
const REPLACED = 'replaced by another link of the same node';

export interface Peer {
  readonly id: NodeId;
  /** Identifies this link; each link of this daemon has another number. */
  readonly number: number;
  /** The byte streams of the link's bulk socket. */
  readonly mux: StreamMux;
  /** The peer's own. `ThisNode.link` gives only the links of this node's protocol. */
  readonly protocol: number;
  /** Whether commands at the peer see a project at the same path as on its origin. */
  readonly ownPaths: boolean;
  /** Those of the account that runs commands at the peer. */
  readonly homes?: PeerLink['homes'];
  /** Identifies a run of the peer's daemon: grows with every start. */
  readonly instance: number;
  speed(): LinkSpeed;
  /**
   * The peer is on this machine, as another MESHWORK_HOME or another user's node, or a tunnel ends
   * here.
   */
  readonly isHere: boolean;
  readonly remoteAddress: string;
  /** When the last byte came, on the monotonic clock. */
  heardAtMs(): number;
  /** Asks for a sign of life, which moves `heardAtMs`. */
  ping(): void;
  /** Sends a message on the control socket. False if nothing was sent, as on a link that is gone. */
  send(message: object): boolean;
}

interface LinkTableOptions {
  readonly self: NodeId;
  readonly random: Random;
  readonly log: Logger;
  readonly dial: (
    to: Address,
    expected: NodeId | null,
    signal: AbortSignal,
  ) => Promise<Result<PeerLink, DialFailure>>;
  /** Makes a test of whether a host is on the local network, as that is now. */
  readonly lanTest: () => (host: string) => boolean;
  readonly onUp: (peer: Peer) => void;
  readonly onDown: (peer: Peer, reason: string) => void;
  readonly onControl: (peer: Peer, json: string) => void;
  /** Called when the address of the peer's last link refuses connections. */
  readonly onRefused: (peer: NodeId) => void;
  /** A peer answered, but its protocol is too far from this node's for a link. */
  readonly onMismatch: (peer: NodeId, protocol: number) => void;
  /**
   * @param target the id of a peer, or `targetOf` a `--peer` address
   * @param failure null if it answered.
   */
  readonly onDialled: (target: string, address: Address, failure: DialFailure | null) => void;
  /** The known addresses of a peer changed, and should be saved for the next start. */
  readonly onAddressesChanged: () => void;
}

/** The address that answered, or why each one did not. */
type DialResult = Result<Address, readonly string[]>;

interface FailedDial {
  readonly address: Address;
  readonly failure: DialFailure;
}

/** An address from `--peer`. */
interface StaticPeer {
  readonly address: Address;
  /** The node that has answered there. From then on it is dialled by its id. */
  readonly owner: NodeId | null;
}

/** Words the reason for closing the link to a peer that has broken the protocol. */
export const violationText = (violation: string): string => `protocol violation: ${violation}`;

interface Entry {
  readonly peer: Peer;
  readonly link: PeerLink;
  heardAtMs: number;
  /** Whether `#dialIfSilent` waits for its answer. */
  isInDoubt: boolean;
}

/**
 * Dials each wanted peer until there is a link. If both sides dialled, closes one of the two (see
 * `chooseLink`).
 */
export class LinkTable {
  readonly #options: LinkTableOptions;
  readonly #links = new Map<NodeId, Entry>();
  readonly #schedule: DialSchedule;
  readonly #knownAddresses = new KnownAddresses();
  /** By `targetOf` their addresses. */
  readonly #staticPeers = new Map<string, StaticPeer>();
  readonly #stop = new AbortController();
  readonly #callOffs = new CallOffs();
  /** Those of dials that leave the local network, as through a tunnel. */
  readonly #detourCallOffs = new CallOffs();
  #timer: NodeJS.Timeout | undefined;
  #lastLinkNumber = 0;

  constructor(options: LinkTableOptions) {
    this.#options = options;
    this.#schedule = new DialSchedule(options.random);
  }

  get(id: NodeId): Peer | null {
    return this.#links.get(id)?.peer ?? null;
  }

  isDialling(id: NodeId): boolean {
    return this.#schedule.has(id) && !this.#links.has(id);
  }

  speedOf(id: NodeId): LinkSpeed {
    return this.#links.get(id)?.link.speed ?? {};
  }

  get peers(): Peer[] {
    return [...this.#links.values()].map(({ peer }) => peer);
  }

  /**
   * Until `unwant`, dials the node whenever it has no link. The addresses are added to those known.
   */
  want(id: NodeId, addresses: readonly Address[]): void {
    if (id === this.#options.self) return;
    const allAddresses = this.#changeAddresses(id, () => this.#knownAddresses.learn(id, addresses));
    if (allAddresses.length > 0) this.#schedule.want(id, allAddresses, nowMs());
    if (this.#links.has(id)) this.#schedule.linked(id);
    this.#setDialTimer();
  }

  /** A member has announced itself by mDNS. Dials it at once, unless it has a link that answers. */
  announced(id: NodeId, address: Address): void {
    if (!this.#schedule.has(id)) return this.want(id, [address]);

    const addresses = this.#changeAddresses(id, () => this.#knownAddresses.learn(id, [address]));
    this.#dialBeside(id, this.#schedule.announced(id, addresses, nowMs()));
    this.#setDialTimer();

    const entry = this.#links.get(id);
    if (entry !== undefined) void this.#dialIfSilent(entry);
  }

  /**
   * Adds the addresses of a node's record without dialling. After a restart, they let this node
   * reach a peer that always dialled first.
   */
  learnAnnounced(id: NodeId, addresses: readonly Address[]): void {
    if (id === this.#options.self) return;
    this.#changeAddresses(id, () => this.#knownAddresses.learnAnnounced(id, addresses));
  }

  /** @returns the node's addresses after the change */
  #changeAddresses(id: NodeId, change: () => void): readonly Address[] {
    const before = textOf(this.addressesOf(id));
    change();
    const after = this.addressesOf(id);
    if (textOf(after) !== before) this.#options.onAddressesChanged();
    return after;
  }

  hasMovedSinceLink(id: NodeId): boolean | null {
    return this.#knownAddresses.hasMovedSinceLink(id);
  }

  /**
   * Stops dialling the node. A `--peer` address at which it answered is dialled again: another
   * member may be there.
   */
  unwant(id: NodeId): void {
    this.#schedule.unwant(id);
    this.#callOffDials(id);
    for (const [key, { address, owner }] of this.#staticPeers)
      if (owner === id) this.#dialStatic(key, address);
    this.#setDialTimer();
  }

  /** Dials an address from `--peer` until any member answers there. */
  wantStatic(address: Address): void {
    const key = targetOf(address);
    if (!this.#staticPeers.has(key)) this.#dialStatic(key, address);
  }

  #dialStatic(key: string, address: Address): void {
    this.#staticPeers.set(key, { address, owner: null });
    this.#schedule.want(key, [address], nowMs());
    this.#setDialTimer();
  }

  addressesOf(id: NodeId): readonly Address[] {
    return this.#knownAddresses.addressesOf(id);
  }

  /**
   * Forgets addresses of a node. A link to one of them goes on, and the next link is made
   * elsewhere.
   */
  forget(id: NodeId, addresses: readonly Address[]): void {
    for (const address of addresses) this.#knownAddresses.forget(id, address);
    this.#options.onAddressesChanged();
    this.want(id, []);
  }

  /** Ends the back-off of all unlinked nodes, because the network changed or this machine woke. */
  dialAllNow(): void {
    this.#schedule.resetBackoff(nowMs());
    this.#setDialTimer();
  }

  /** Dials each node once more whose dial hangs. */
  overtakeDials(): void {
    for (const key of this.#callOffs.keys)
      this.#dialBeside(key, this.#schedule.overtake(key, nowMs()));
  }

  /** Ends the links at addresses that this machine has lost. Where ssh hides the address, tries. */
  closeAt(lostHosts: readonly string[]): void {
    for (const entry of this.#links.values()) {
      const { link } = entry;
      if (link.localHost === null) void this.#dialIfSilent(entry);
      else if (lostHosts.includes(link.localHost)) link.close('its address here is gone');
    }
  }

  /** The peer may have moved. Its link stays until a new one replaces it, since it may be slow. */
  async #dialIfSilent(entry: Entry): Promise<void> {
    const { id } = entry.peer;
    if (entry.isInDoubt) return;
    entry.isInDoubt = true;
    const isLost = (await isSilent(entry.link)) && this.#links.get(id) === entry;
    entry.isInDoubt = false;
    if (!isLost || !this.#schedule.mayHurry(id, nowMs())) return;

    this.#dialBeside(id, this.addressesOf(id));
    entry.link.askForAnswer(() => this.#callOffDials(id));
  }

  /** Asks a node for a sign of life: pings it, or dials it at once if it has no link. */
  probe(id: NodeId): void {
    const entry = this.#links.get(id);
    if (entry !== undefined) return entry.link.ping();
    this.#schedule.resetBackoff(nowMs(), id);
    this.#setDialTimer();
  }

  /**
   * Takes a new link into use, whoever dialled it. If the peer has a link already, one of the two
   * is closed.
   */
  accept(link: PeerLink): void {
    if (this.#stop.signal.aborted) return link.close('going down');
    if (link.peer === this.#options.self) return link.close('this is the same node');

    const existing = this.#links.get(link.peer);
    if (existing !== undefined) {
      const quietMs = nowMs() - existing.heardAtMs;
      const choice = chooseLink(this.#options.self, link.peer, existing.link, quietMs, link);
      if (choice === 'existing') return void this.#replaceIfSilent(existing, link);
      this.#drop(existing, REPLACED);
    }
    this.#register(link);
  }

  /** The peer may have dialled because it has lost the existing link, which only it can know yet. */
  async #replaceIfSilent(existing: Entry, link: PeerLink): Promise<void> {
    const isSameRun = link.peerIncarnation === existing.link.peerIncarnation;
    if (!isSameRun || !(await answersOnlyOn(link, existing.link)))
      return link.close('another link of the same nodes stays');

    this.#drop(existing, REPLACED);
    this.accept(link);
  }

  /**
   * Closes the link to a node and dials it.
   * @returns the first of these addresses that answered, or why none did
   */
  async reach(id: NodeId, addresses: readonly Address[]): Promise<DialResult> {
    this.close(id, 'linked anew');
    return this.#dialTarget(id, { first: { addresses, stopped: this.#stop.signal } });
  }

  close(id: NodeId, reason: string): void {
    const entry = this.#links.get(id);
    if (entry !== undefined) this.#drop(entry, reason);
  }

  closeAll(reason: string): void {
    for (const entry of this.#links.values()) this.#drop(entry, reason);
  }

  stop(reason: string): void {
    this.#stop.abort();
    for (const key of this.#callOffs.keys) this.#callOffDials(key);
    clearTimeout(this.#timer);
    this.closeAll(reason);
  }

  #register(link: PeerLink): void {
    const { peer: id, remoteAddress: address, dialledByUs, protocol } = link;
    const peer = peerOver(link, ++this.#lastLinkNumber);
    const entry: Entry = { peer, link, heardAtMs: nowMs(), isInDoubt: false };
    this.#links.set(id, entry);
    this.#knownAddresses.linked(id, address, dialledByUs);
    this.#schedule.linked(id);
    // A dial through a tunnel could yet replace this link, since `chooseLink` knows no addresses.
    if (this.#isOnLan(peer)) this.#detourCallOffs.callOff(id);

    this.#options.log.info('link up', { peer: id, address, dialled: dialledByUs, protocol });
    this.#options.onUp(entry.peer);
    this.#listenTo(entry);
  }

  /** A link that the peer has made through ssh comes from this machine itself. */
  #isOnLan({ remoteAddress, isHere }: Peer): boolean {
    const remote = parseHostPort(remoteAddress);
    return !isHere && remote.ok && this.#options.lanTest()(remote.value.host);
  }

  #listenTo(entry: Entry): void {
    const { peer, link } = entry;
    link.attach({
      onControl: (json) => {
        entry.heardAtMs = nowMs();
        this.#options.onControl(peer, json);
      },
      onBulk: (frame) => {
        entry.heardAtMs = nowMs();
        const violation = peer.mux.receive(frame);
        if (violation !== null) link.close(violationText(violation));
      },
      onClose: (reason) => this.#drop(entry, reason),
    });
  }

  /** Closes a link and plans to dial again. Does nothing if the link is no longer in use. */
  #drop(entry: Entry, reason: string): void {
    const { peer, link } = entry;
    if (this.#links.get(peer.id) !== entry) return;

    this.#links.delete(peer.id);
    link.close(reason);
    peer.mux.close();
    this.#options.log.info('link down', { peer: peer.id, reason });
    this.#options.onDown(peer, reason);

    this.#schedule.unlinked(peer.id, nowMs());
    this.#setDialTimer();
  }

  #setDialTimer(): void {
    clearTimeout(this.#timer);
    const next = this.#schedule.nextDeadlineMs();
    if (next === null || this.#stop.signal.aborted) return;
    this.#timer = setTimeout(() => this.#dialDue(), Math.max(0, Math.ceil(next - nowMs())));
  }

  #dialDue(): void {
    for (const { key, addresses } of this.#schedule.takeDue(nowMs())) {
      if (this.#links.has(key as NodeId)) this.#schedule.linked(key);
      else void this.#dialInTurn(key, addresses);
    }
    this.#setDialTimer();
  }

  async #dialInTurn(key: string, addresses: readonly Address[]): Promise<void> {
    const lanes = this.#lanesOf(key, addresses);
    const dialled = await this.#dialTarget(key, lanes);
    if (dialled.ok || lanes.first.stopped.aborted) return;
    this.#schedule.failed(key, nowMs());
    this.#setDialTimer();
  }

  /** Dials outside of the schedule, whose back-off goes on as it was. */
  #dialBeside(key: string, addresses: readonly Address[]): void {
    if (addresses.length > 0 && !this.#stop.signal.aborted)
      void this.#dialTarget(key, this.#lanesOf(key, addresses));
  }

  /** The addresses are sorted for each dial anew, since this machine may have moved. */
  #lanesOf(key: string, addresses: readonly Address[]): Lanes {
    const isOnLan = this.#options.lanTest();
    const isNear = ({ host, ssh }: Address): boolean =>
      ssh !== true && (isLoopback(host) || isOnLan(host));
    const first = { addresses: addresses.filter(isNear), stopped: this.#callOffs.signalOf(key) };
    const detours = addresses.filter((address) => !isNear(address));
    return { first, detours: { addresses: detours, stopped: this.#detourCallOffs.signalOf(key) } };
  }

  #callOffDials(key: string): void {
    this.#callOffs.callOff(key);
    this.#detourCallOffs.callOff(key);
  }

  /**
   * Tries the addresses of one target, and takes the link of the first that answers.
   * @param key the peer's id, or `targetOf` a `--peer` address, at which every member may answer
   */
  async #dialTarget(key: string, lanes: Lanes): Promise<DialResult> {
    const addresses = [...lanes.first.addresses, ...(lanes.detours?.addresses ?? [])];
    const expected = this.#staticPeers.has(key) ? null : (key as NodeId);
    const failures: FailedDial[] = [];
    const winner = await raceDials({
      ...lanes,
      dial: (address, signal) => this.#options.dial(address, expected, signal),
      onWon: (address, link) => {
        this.#callOffDials(key);
        this.#options.onDialled(key, address, null);
        this.#onDialAnswered(key, address, link);
      },
      onFailed: (address, failure, wasCalledOff) => {
        if (!wasCalledOff) this.#options.onDialled(key, address, failure);
        failures.push({ address, failure });
        this.#reportFailure(key, expected, failure);
        if (expected !== null && this.#isDown(expected, addresses, failures))
          this.#options.onRefused(expected);
      },
    });
    return winner === null ? err(failures.map(({ failure }) => failure.message)) : ok(winner);
  }

  #reportFailure(key: string, expected: NodeId | null, failure: DialFailure): void {
    const { onMismatch, log } = this.#options;
    if (failure.kind === 'protocol_mismatch' && expected !== null)
      onMismatch(expected, failure.theirs.newest);
    log.debug('dial failed', { target: key, kind: failure.kind, message: failure.message });
  }

  /**
   * Whether failed dials show that a node is down. A stale port refuses too, so no address at the
   * host of its last link may be silent or pending.
   */
  #isDown(id: NodeId, addresses: readonly Address[], failures: readonly FailedDial[]): boolean {
    const failureKinds = this.#knownAddresses
      .atLastLinkedHost(id, addresses)
      .map((one) => failures.findLast(({ address }) => address === one)?.failure.kind);
    const areAllAnswered = failureKinds.every((kind) => kind === 'refused' || kind === 'wrong_key');
    return areAllAnswered && failureKinds.includes('refused');
  }

  /**
   * Takes the link into use. If a `--peer` address was dialled, the node's id takes its place in
   * the schedule.
   */
  #onDialAnswered(key: string, address: Address, link: PeerLink): void {
    const staticPeer = this.#staticPeers.get(key);
    if (link.peer === this.#options.self) {
      this.#schedule.unwant(key);
      return link.close('this is the same node');
    }

    this.#knownAddresses.dialWorked(link.peer, address);
    this.#options.onAddressesChanged();
    this.accept(link);

    if (staticPeer !== undefined) {
      this.#staticPeers.set(key, { address: staticPeer.address, owner: link.peer });
      this.#schedule.unwant(key);
      return this.want(link.peer, [address]);
    }
    if (this.#links.has(link.peer)) this.#schedule.linked(key);
    else this.#schedule.failed(key, nowMs());
    this.#setDialTimer();
  }
}

/**
 * The key of a `--peer` address as a dial target. All other targets have a node id as their key.
 */
export const targetOf = (address: Address): string => `address ${formatHostPort(address)}`;

/** Pings, and tells whether nothing has come within ANSWER_MS. */
async function isSilent(link: PeerLink): Promise<boolean> {
  const { heardAtMs } = link;
  await waitUpTo(new Promise<void>((resolve) => link.askForAnswer(resolve)), ANSWER_MS);
  return link.heardAtMs === heardAtMs;
}

/** A peer that has merely stalled is silent on both links, and later answers on both. */
async function answersOnlyOn(link: PeerLink, other: PeerLink): Promise<boolean> {
  const { heardAtMs } = other;
  return (await isSilent(other)) && !(await isSilent(link)) && other.heardAtMs === heardAtMs;
}

function peerOver(link: PeerLink, number: number): Peer {
  const { protocol, ownPaths, homes, remoteAddress } = link;
  const side = link.dialledByUs ? 'first' : 'second';
  const remote = parseHostPort(remoteAddress);
  return {
    id: link.peer,
    number,
    mux: new StreamMux((header, payload) => link.sendBulk(header, payload), side),
    protocol,
    ownPaths,
    homes,
    instance: link.peerIncarnation,
    isHere: remote.ok && isOwnHost(remote.value.host),
    remoteAddress,
    heardAtMs: () => link.heardAtMs,
    ping: () => link.ping(),
    speed: () => link.speed,
    send: (message) => link.sendControl(JSON.stringify(message)),
  };
}

const textOf = (addresses: readonly Address[]): string => addresses.map(formatHostPort).join();
