import { type Daemon, DAEMONS_PER_REPORT_MAX } from '../../../protocol/mesh/doubles.ts';
import { type NodeId, unreachable } from '../../../util/index.ts';
import { type DoubledNode, hasCopiedHome, isOriginalOf, isSameRun, isUntold } from './daemons.ts';
import { type LinkEnd, Sightings } from './sightings.ts';

export type DoublesInput =
  /** A new link, which nothing uses yet. It ends with one `ended`. */
  | Readonly<{ kind: 'offered'; link: number; daemon: Daemon; dialledByUs: boolean }>
  | { readonly kind: 'answered'; readonly link: number; readonly token: number }
  | { readonly kind: 'ended'; readonly link: number; readonly end: LinkEnd }
  /** The daemons of a `doubles.seen` whose signatures are valid. */
  | { readonly kind: 'told'; readonly by: Daemon; readonly daemons: readonly Daemon[] }
  /** The same run with other addresses. */
  | { readonly kind: 'self_changed'; readonly daemon: Daemon }
  | { readonly kind: 'timer' };

export type DoublesEffect =
  /** Answer `answered` once a ping that is sent now has come back. */
  | { readonly kind: 'ping'; readonly link: number; readonly token: number }
  | { readonly kind: 'tell'; readonly link: number; readonly daemons: readonly Daemon[] }
  /** A link that is set aside stays open, but only `doubles.seen` is read from it. */
  | { readonly kind: 'use' | 'set_aside' | 'close'; readonly link: number }
  /** `doubledNodes` has changed. */
  | { readonly kind: 'changed' };

interface Link {
  readonly number: number;
  readonly daemon: Daemon;
  readonly dialledByUs: boolean;
  state: 'waiting' | 'used' | 'aside' | 'closing';
  /** The runs of the last report on this link; null before the first one. */
  reported: string | null;
}

/**
 * Notices "doubles", which are daemons that run with one key at once, and decides which links the
 * node may use. Every new link passes here before the link table gets it.
 *
 *     offered -> waiting -> used or aside -> (the verdict changes) closing
 *
 * - D1: A second run of a node is a double only if the links of both answer a ping after it was
 *   seen. Until they answer or end, it waits. So a restart or a move is none (`#sight`).
 * - D2: Of doubles, only links to the original are used. If it is not known, none are (`#mayUse`).
 * - D3: A double that is not the original uses no link at all (`#mayUse`).
 * - D4: A link that is set aside stays open, so that its end shows when the double has stopped.
 * - D5: Hearsay goes on only to the node that it is about, which passes on none. So no report keeps
 *   itself alive (`#reportFor`).
 */
export class Doubles {
  #self: Daemon;
  readonly #links = new Map<number, Link>();
  readonly #sightings = new Sightings();
  readonly #effects: DoublesEffect[] = [];
  #doubledNodes: readonly DoubledNode[] = [];
  #nextDeadlineMs: number | null = null;

  constructor(self: Daemon) {
    this.#self = self;
    this.#sightings.add(self, self, []);
  }

  /** What people are told. It has also the doubles that only a peer can tell apart. */
  get doubledNodes(): readonly DoubledNode[] {
    return this.#doubledNodes;
  }

  /** Whether this daemon is a double, and not known to be the original. */
  get standsAside(): boolean {
    return !this.#mayActAsNode(this.#self);
  }

  isLinkedWith(daemon: Daemon): boolean {
    return this.#linksOf(daemon.node).some((link) => isSameRun(link.daemon, daemon));
  }

  nextDeadlineMs(): number | null {
    return this.#nextDeadlineMs;
  }

  step(input: DoublesInput, nowMs: number): DoublesEffect[] {
    this.#handle(input, nowMs);
    this.#sightings.forgetOutdated(nowMs);
    this.#nextDeadlineMs = this.#sightings.nextForgetMs;

    // A peer gets the report before its link is closed or used, so that it knows the reason.
    const confirmedLinks = [...this.#links.values()].filter(
      ({ state, daemon }) => state !== 'closing' && this.#sightings.isSeenFirstHand(daemon),
    );
    this.#sendReports(confirmedLinks);
    this.#applyVerdicts(confirmedLinks);
    this.#noteChanges();
    return this.#effects.splice(0);
  }

  #handle(input: DoublesInput, nowMs: number): void {
    switch (input.kind) {
      case 'offered':
        return this.#offered(input.link, input.daemon, input.dialledByUs);
      case 'answered':
        return this.#sightings.stopAwaiting(input.link, input.token);
      case 'ended':
        return this.#ended(input.link, input.end, nowMs);
      case 'told':
        return this.#told(input.by, input.daemons);
      case 'self_changed':
        this.#self = input.daemon;
        return this.#seeFirstHand(input.daemon);
      case 'timer':
        return;
      default:
        return unreachable(input);
    }
  }

  #offered(number: number, daemon: Daemon, dialledByUs: boolean): void {
    if (isSameRun(daemon, this.#self))
      return void this.#effects.push({ kind: 'close', link: number });

    this.#links.set(number, { number, daemon, dialledByUs, state: 'waiting', reported: null });
    this.#seeFirstHand(daemon);
  }

  #seeFirstHand(daemon: Daemon): void {
    const sighting = this.#sightings.firstHandOf(daemon);
    if (sighting === null) return this.#sight(daemon, daemon);
    sighting.daemon = daemon;
    sighting.forgetAtMs = null;
  }

  #told(witness: Daemon, daemons: readonly Daemon[]): void {
    if (!this.isLinkedWith(witness)) return;
    for (const daemon of this.#sightings.replaceReport(witness, daemons))
      this.#sight(daemon, witness);
  }

  #sight(daemon: Daemon, witness: Daemon): void {
    const links = this.#linksOf(daemon.node);
    const hasOtherRun = links.some((link) => !isSameRun(link.daemon, daemon));
    const awaited = hasOtherRun ? links.map(({ number }) => number) : [];

    const { number: token } = this.#sightings.add(daemon, witness, awaited);
    for (const link of awaited) this.#effects.push({ kind: 'ping', link, token });
  }

  #ended(number: number, end: LinkEnd, nowMs: number): void {
    const link = this.#links.get(number);
    if (link === undefined) return;
    this.#links.delete(number);

    // In this order, a run that has waited for the link does not take its daemon for a double.
    if (!this.isLinkedWith(link.daemon)) this.#sightings.witnessLeft(link.daemon, end, nowMs);
    this.#sightings.stopAwaiting(number, null);
  }

  #sendReports(links: readonly Link[]): void {
    const noteworthy = this.#noteworthyDaemons();
    for (const link of links.filter(({ daemon }) => !isUntold(daemon))) {
      const daemons = this.#reportFor(link.daemon.node, noteworthy);
      const runs = daemons.map(({ run }) => run).join();
      if (runs !== link.reported) this.#effects.push({ kind: 'tell', link: link.number, daemons });
      link.reported = runs;
    }
  }

  /**
   * The doubles that this node sees itself, and the daemons of copied homes: another node may be
   * linked to their originals.
   */
  #noteworthyDaemons(): Daemon[] {
    return this.#sightings.nodes.flatMap((node) => {
      const daemons = this.#sightings.daemonsOf(node);
      return daemons.filter(
        (daemon) =>
          (daemons.length > 1 || hasCopiedHome(daemon)) && this.#sightings.isSeenFirstHand(daemon),
      );
    });
  }

  #reportFor(receiver: NodeId, noteworthy: readonly Daemon[]): Daemon[] {
    const ofReceiver =
      receiver === this.#self.node ? [] : (this.#sightings.doubled(receiver)?.daemons ?? []);
    return [...ofReceiver, ...noteworthy.filter(({ node }) => node !== receiver)]
      .filter((daemon) => !isUntold(daemon) && !isSameRun(daemon, this.#self))
      .slice(0, DAEMONS_PER_REPORT_MAX);
  }

  /**
   * Links that are used wrongly are closed before others take their place. So are those that were
   * set aside for a reason that is gone, since messages on them were dropped.
   */
  #applyVerdicts(links: readonly Link[]): void {
    for (const link of links) {
      const wrongState = this.#mayUse(link) ? 'aside' : 'used';
      if (link.state === wrongState) this.#close(link);
    }

    for (const link of links.filter(({ state }) => state === 'waiting')) {
      if (this.#mayUse(link)) this.#use(link);
      else this.#setAside(link);
    }
  }

  #use(link: Link): void {
    link.state = 'used';
    this.#effects.push({ kind: 'use', link: link.number });
  }

  /** A node that gets no link dials again and again. Each such link replaces the one before. */
  #setAside(link: Link): void {
    const isReplaced = ({ state, daemon, dialledByUs }: Link): boolean =>
      state === 'aside' && isSameRun(daemon, link.daemon) && dialledByUs === link.dialledByUs;
    for (const earlier of this.#linksOf(link.daemon.node).filter(isReplaced)) this.#close(earlier);

    link.state = 'aside';
    this.#effects.push({ kind: 'set_aside', link: link.number });
  }

  #close(link: Link): void {
    link.state = 'closing';
    this.#effects.push({ kind: 'close', link: link.number });
  }

  #mayUse({ daemon }: Link): boolean {
    return daemon.node !== this.#self.node && !this.standsAside && this.#mayActAsNode(daemon);
  }

  #mayActAsNode(daemon: Daemon): boolean {
    const doubled = this.#sightings.doubled(daemon.node);
    return doubled === null || isOriginalOf(doubled, daemon);
  }

  #noteChanges(): void {
    const before = runsOf(this.#doubledNodes);
    this.#doubledNodes = this.#sightings.nodes.flatMap(
      (node) => this.#sightings.doubled(node) ?? this.#sightings.doubledByHearsay(node) ?? [],
    );
    if (runsOf(this.#doubledNodes) !== before) this.#effects.push({ kind: 'changed' });
  }

  #linksOf(node: NodeId): Link[] {
    return [...this.#links.values()].filter(({ daemon }) => daemon.node === node);
  }
}

const runsOf = (nodes: readonly DoubledNode[]): string =>
  nodes
    .flatMap(({ daemons }) => daemons.map(({ run }) => run))
    .sort()
    .join();
