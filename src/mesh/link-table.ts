import { setMaxListeners } from 'node:events';
import { err, type Logger, type NodeId, ok, type Random, type Result } from '../util/index.ts';
import { DIAL_STAGGER_MS, DialSchedule, chooseLink } from './rules/membership/dialling.ts';
import type { LinkSpeed } from './rules/link-meter.ts';
import { pause } from '../platform/pause.ts';
import type { Address, DialFailure, PeerLink } from './transport/link-interface.ts';
import { StreamMux } from '../protocol/stream-mux.ts';
import { messageFor, mismatchText } from '../protocol/version.ts';
import { KnownAddresses, isOwnHost } from './known-addresses.ts';
import { formatHostPort, parseHostPort } from '../settings/config-schema.ts';
import { nowMs } from '../platform/machine-loop.ts';

/** A linked peer. */
export interface Peer {
  readonly id: NodeId;
  /** Identifies this link; each link of this daemon has another number. */
  readonly number: number;
  /** The byte streams of the link's bulk socket. */
  readonly mux: StreamMux;
  readonly protocol: number;
  /** Whether commands at the peer see a project at the same path as on its origin. */
  readonly ownPaths: boolean;
  /** Identifies a run of the peer's daemon: grows with every start. */
  readonly instance: number;
  speed(): LinkSpeed;
  /**
   * The peer is on this machine, as another MESHWORK_HOME or another user's node, or a tunnel ends
   * here.
   */
  readonly isHere: boolean;
  readonly remoteAddress: string;
  /** When the last message, ping or pong came, on the monotonic clock. */
  heardAtMs(): number;
  /**
   * Sends a message on the control socket, without fields too new for the peer. False if nothing
   * was sent: the link is gone or too slow.
   */
  send(message: object): boolean;
}

export interface LinkTableOptions {
  readonly self: NodeId;
  readonly random: Random;
  readonly log: Logger;
  readonly dial: (
    to: Address,
    expected: NodeId | null,
    signal: AbortSignal,
  ) => Promise<Result<PeerLink, DialFailure>>;
  readonly onUp: (peer: Peer) => void;
  readonly onDown: (peer: Peer, reason: string) => void;
  readonly onControl: (peer: Peer, json: string) => void;
  /** Called when the address of the peer's last link refuses connections. */
  readonly onRefused: (peer: NodeId) => void;
  /**
   * A peer answered, but has no protocol version in common with this node. `text` is to follow the
   * peer's name.
   */
  readonly onMismatch: (peer: NodeId, text: string) => void;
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

interface Entry {
  readonly peer: Peer;
  readonly link: PeerLink;
  heardAtMs: number;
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
  /**
   * `--peer` addresses, each with the node that answered there: from then on that node is dialled
   * by its id.
   */
  readonly #static = new Map<
    string,
    { readonly address: Address; readonly owner: NodeId | null }
  >();
  readonly #stop = new AbortController();
  #timer: NodeJS.Timeout | undefined;
  #lastNumber = 0;

  constructor(options: LinkTableOptions) {
    // Each target that is being dialled has a listener.
    setMaxListeners(0, this.#stop.signal);
    this.#options = options;
    this.#schedule = new DialSchedule(options.random);
  }

  get(id: NodeId): Peer | null {
    return this.#links.get(id)?.peer ?? null;
  }

  /** Whether the node has no link, and is dialled until it has one. */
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
    const known = this.#changeAddresses(id, () => this.#knownAddresses.learn(id, addresses));
    if (known.length > 0) this.#schedule.want(id, known, nowMs());
    if (this.#links.has(id)) this.#schedule.linked(id);
    this.#setDialTimer();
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
    const known = this.addressesOf(id);
    if (textOf(known) !== before) this.#options.onAddressesChanged();
    return known;
  }

  /** Whether this machine's addresses have changed since the last link; null before the first. */
  hasMovedSinceLink(id: NodeId): boolean | null {
    return this.#knownAddresses.hasMovedSinceLink(id);
  }

  /**
   * Stops dialling the node. A `--peer` address at which it answered is dialled again: another
   * member may be there.
   */
  unwant(id: NodeId): void {
    this.#schedule.unwant(id);
    for (const [key, { address, owner }] of this.#static)
      if (owner === id) this.#dialStatic(key, address);
    this.#setDialTimer();
  }

  /** Dials an address from `--peer` until any member answers there. */
  wantStatic(address: Address): void {
    const key = targetOf(address);
    if (!this.#static.has(key)) this.#dialStatic(key, address);
  }

  #dialStatic(key: string, address: Address): void {
    this.#static.set(key, { address, owner: null });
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
      const choice = chooseLink(
        this.#options.self,
        link.peer,
        existing.link,
        nowMs() - existing.heardAtMs,
        link,
      );
      if (choice === 'existing') return link.close('another link of the same nodes stays');
      this.#drop(existing, 'replaced by another link of the same node');
    }
    this.#register(link);
  }

  /**
   * Closes the link to a node and dials it.
   * @returns the first of these addresses that answered, or why none did
   */
  async reach(id: NodeId, addresses: readonly Address[]): Promise<DialResult> {
    this.close(id, 'linked anew');
    return this.#dialTarget(id, id, addresses);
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
    clearTimeout(this.#timer);
    this.closeAll(reason);
  }

  #register(link: PeerLink): void {
    const { peer: id, protocol, ownPaths, peerIncarnation: instance, remoteAddress } = link;
    const number = ++this.#lastNumber;
    const side = link.dialledByUs ? 'first' : 'second';
    const mux = new StreamMux((header, payload) => link.sendBulk(header, payload), side);
    const send = (message: object): boolean =>
      link.sendControl(JSON.stringify(messageFor(protocol, message)));
    const heardAtMs = (): number => link.heardAtMs;
    const remote = parseHostPort(remoteAddress);
    const isHere = remote.ok && isOwnHost(remote.value.host);
    const speed = (): LinkSpeed => link.speed;
    const peer: Peer = {
      id,
      number,
      mux,
      protocol,
      ownPaths,
      instance,
      isHere,
      remoteAddress,
      heardAtMs,
      speed,
      send,
    };
    const entry: Entry = { peer, link, heardAtMs: nowMs() };
    this.#links.set(id, entry);
    this.#knownAddresses.linked(id, remoteAddress, link.dialledByUs);
    this.#schedule.linked(id);
    this.#options.log.info('link up', {
      peer: id,
      address: remoteAddress,
      dialled: link.dialledByUs,
      protocol,
    });
    this.#options.onUp(peer);
    link.attach({
      onControl: (json) => {
        entry.heardAtMs = nowMs();
        this.#options.onControl(peer, json);
      },
      onBulk: (frame) => {
        entry.heardAtMs = nowMs();
        const violation = mux.receive(frame);
        if (violation !== null) link.close(`protocol violation: ${violation}`);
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
      const expected = this.#static.has(key) ? null : (key as NodeId);
      if (expected !== null && this.#links.has(expected)) this.#schedule.linked(key);
      else void this.#dialTarget(key, expected, addresses);
    }
    this.#setDialTimer();
  }

  /**
   * Tries the addresses of one target, each a moment after the one before (RFC 8305). The first
   * that answers wins.
   * @param key the peer's id, or `targetOf` a `--peer` address
   * @param expected the peer that must answer; null accepts every member
   */
  async #dialTarget(
    key: string,
    expected: NodeId | null,
    addresses: readonly Address[],
  ): Promise<DialResult> {
    const race = new AbortController();
    const { signal } = race;
    // No `AbortSignal.any`: in Node.js 20, `#stop` would keep an entry for each such signal until
    // it is aborted itself.
    const stop = (): void => race.abort();
    this.#stop.signal.addEventListener('abort', stop);
    setMaxListeners(0, signal);
    let linked: Address | null = null;
    const failures: string[] = [];
    const failed = new Map<Address, DialFailure['kind']>();
    const tryOne = async (address: Address, index: number): Promise<void> => {
      if (index > 0) await pause(index * DIAL_STAGGER_MS, signal);
      if (signal.aborted) return;
      const dialled = await this.#options.dial(address, expected, signal);
      if (dialled.ok) {
        if (linked !== null || signal.aborted)
          return dialled.value.close('another address answered first');
        linked = address;
        race.abort();
        this.#options.onDialled(key, address, null);
        return this.#onDialAnswered(key, address, dialled.value);
      }
      const { kind, message } = dialled.error;
      if (!signal.aborted) this.#options.onDialled(key, address, dialled.error);
      failures.push(message);
      if (kind === 'protocol_mismatch' && expected !== null) {
        this.#options.onMismatch(expected, mismatchText(dialled.error.theirs));
      }
      this.#options.log.debug('dial failed', { target: key, kind, message });
      failed.set(address, kind);
      if (expected === null) return;
      const kinds = this.#knownAddresses
        .atLastLinkedHost(expected, addresses)
        .map((one) => failed.get(one));
      if (isRefusal(kinds)) this.#options.onRefused(expected);
    };
    try {
      await Promise.all(addresses.map(tryOne));
    } finally {
      this.#stop.signal.removeEventListener('abort', stop);
    }
    if (linked !== null) return ok(linked);
    this.#schedule.failed(key, nowMs());
    this.#setDialTimer();
    return err(failures);
  }

  /**
   * Takes the link into use. If a `--peer` address was dialled, the node's id takes its place in
   * the schedule.
   */
  #onDialAnswered(key: string, address: Address, link: PeerLink): void {
    const given = this.#static.get(key);
    if (link.peer === this.#options.self) {
      this.#schedule.unwant(key);
      return link.close('this is the same node');
    }
    this.#knownAddresses.dialWorked(link.peer, address);
    this.#options.onAddressesChanged();
    this.accept(link);
    if (given !== undefined) {
      this.#static.set(key, { address: given.address, owner: link.peer });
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

/**
 * Whether failed dials show that a node is down. A stale port refuses too, so no address may be
 * silent or pending.
 */
const isRefusal = (kinds: readonly (DialFailure['kind'] | undefined)[]): boolean =>
  kinds.includes('refused') && kinds.every((kind) => kind === 'refused' || kind === 'wrong_key');

const textOf = (addresses: readonly Address[]): string => addresses.map(formatHostPort).join();
