import { type MachineLoop, nowMs, type RunningMachine } from '../../platform/machine-loop.ts';
import type { DoubleFinding } from '../../protocol/doctor.ts';
import type { Daemon, DoublesMessage } from '../../protocol/mesh/doubles.ts';
import type { MemberAddress } from '../../protocol/mesh/membership.ts';
import { parsePeerMessage } from '../../protocol/peer-messages.ts';
import { LINK_PING_MS } from '../../protocol/timings.ts';
import { PROTOCOL } from '../../protocol/version.ts';
import { formatHostPort, parseHostPort } from '../../settings/config-schema.ts';
import { err, type NodeId, RecentMap, type Result } from '../../util/index.ts';
import { isSignedBy } from '../identity/signatures.ts';
import { isStopReason } from '../peer-diagnostics.ts';
import {
  daemonText,
  type DoubledNode,
  isOriginalOf,
  isUntold,
  untoldDaemon,
} from '../rules/doubles/daemons.ts';
import { Doubles, type DoublesEffect, type DoublesInput } from '../rules/doubles/doubles.ts';
import type { LinkEnd } from '../rules/doubles/sightings.ts';
import type { TrustSet } from '../rules/trust/trust-set.ts';
import type { Address, DialFailure, PeerLink } from '../transport/link-interface.ts';
import { DoubleSearch } from './double-search.ts';
import { BARRED_TEXTS, describeDoubled } from './double-texts.ts';
import { OwnDaemon, type OwnDaemonOptions } from './own-daemon.ts';

/** A daemon that is awake is heard at least once in the interval of pings. */
const SILENT_MS = 1.5 * LINK_PING_MS;
const PEERS_MAX = 1024;

type DialledLink = Result<PeerLink, DialFailure>;

interface DoubleGuardOptions extends OwnDaemonOptions {
  readonly loop: MachineLoop;
  readonly trust: () => TrustSet;
  readonly nameOf: (node: NodeId) => string;
  /** Dials an address, at which this node's own key has to answer. */
  readonly dialOwnKey: (address: Address) => Promise<DialledLink>;
  /** Links may be possible now that were not before, or the reverse. */
  readonly onChanged: () => void;
}

interface OfferedLink {
  readonly link: PeerLink;
  readonly daemon: Daemon;
  readonly settle: (isUsed: boolean) => void;
}

/**
 * Stands between the transport and the link table, and carries out what `Doubles` decides: links of
 * a daemon that runs on a copy of another one's MESHWORK_HOME get no further.
 */
export class DoubleGuard {
  readonly search: DoubleSearch;
  readonly #options: DoubleGuardOptions;
  readonly #own: OwnDaemon;
  readonly #doubles: Doubles;
  readonly #machine: RunningMachine<DoublesInput>;
  readonly #links = new Map<number, OfferedLink>();
  /** For each peer, the daemon whose link was last let through. */
  readonly #lastUsed = new RecentMap<NodeId, Daemon>(PEERS_MAX);
  #lastLinkNumber = 0;

  constructor(options: DoubleGuardOptions) {
    this.#options = options;
    this.#own = new OwnDaemon(options);
    this.#doubles = new Doubles(this.self);
    this.#machine = options.loop.add(this.#doubles, { kind: 'timer' }, (effect) =>
      this.#carryOut(effect),
    );

    const ownDoubles = (): readonly Daemon[] => this.#findDoubled(this.self.node)?.daemons ?? [];
    const linkedDoubles = (): Daemon[] =>
      ownDoubles().filter((daemon) => this.#doubles.isLinkedWith(daemon));
    this.search = new DoubleSearch({
      suspected: () => [...this.#own.addressesOfOriginal, ...addressesOf(ownDoubles())],
      skipped: () => addressesOf([this.self, ...linkedDoubles()]),
      dial: async (address) => this.screenDialled(await options.dialOwnKey(address), address),
      onFirstRoundOver: options.onChanged,
    });
  }

  /** This daemon, as its hello describes it. */
  get self(): Daemon {
    return this.#own.signed;
  }

  /** What this daemon is among those that have its key; null if it knows of no other. */
  get ownRole(): 'original' | 'copy' | 'unknown' | null {
    const doubled = this.#findDoubled(this.self.node);
    if (doubled === null) return null;
    if (doubled.original === null) return 'unknown';
    return isOriginalOf(doubled, this.self) ? 'original' : 'copy';
  }

  get findings(): DoubleFinding[] {
    return this.#doubles.doubledNodes.map((doubled) =>
      describeDoubled(doubled, this.#options.nameOf(doubled.node), this.self),
    );
  }

  /** Text to put behind a node's name: why it gets no job. Null if no double is in the way. */
  whyBarred(node: NodeId): string | null {
    const { standsAside } = this.#doubles;
    if (standsAside && node !== this.self.node) return BARRED_TEXTS['self is doubled'];

    const isOriginalUnknown = this.#findDoubled(node)?.original === null;
    return standsAside || isOriginalUnknown ? BARRED_TEXTS['node is doubled'] : null;
  }

  /** The run of the daemon at a peer's link; null if its hello does not tell. */
  runOf(peer: NodeId): string | null {
    const daemon = this.#lastUsed.get(peer);
    return daemon === undefined || isUntold(daemon) ? null : daemon.run;
  }

  noteAddresses(addresses: readonly MemberAddress[]): void {
    if (this.#own.noteAddresses(addresses))
      this.#machine.post({ kind: 'self_changed', daemon: this.self });
  }

  /** Whether a new link may be used. If not, the caller leaves it alone. */
  admits(link: PeerLink): Promise<boolean> {
    const number = ++this.#lastLinkNumber;
    const daemon = link.peerDaemon ?? untoldDaemon(link.peer, hostOf(link));
    return new Promise((settle) => {
      this.#links.set(number, { link, daemon, settle });
      this.#machine.post({ kind: 'offered', link: number, daemon, dialledByUs: link.dialledByUs });
      void link.ended.then((reason) => this.#onLinkEnded(number, endOf(link, reason)));
    });
  }

  /** A link that may not be used counts as a failed dial, so that other addresses are tried. */
  async screenDialled(dialled: DialledLink, address: Address): Promise<DialledLink> {
    if (!dialled.ok || (await this.admits(dialled.value))) return dialled;

    const knowsDoubles = this.#doubles.doubledNodes.length > 0;
    const why = knowsDoubles ? 'one identity is on two machines' : 'it has ended';
    const message = `the link to ${formatHostPort(address)} is not used: ${why}`;
    return err({ kind: 'other', message });
  }

  receive(peer: NodeId, message: DoublesMessage): void {
    const by = this.#lastUsed.get(peer);
    if (by !== undefined) this.#onTold(by, message);
  }

  stop(): void {
    this.search.stop();
    this.#machine.remove();
  }

  #onLinkEnded(linkNumber: number, end: LinkEnd): void {
    this.#links.get(linkNumber)?.settle(false);
    this.#links.delete(linkNumber);
    this.#machine.post({ kind: 'ended', link: linkNumber, end });
  }

  #onTold(by: Daemon, message: DoublesMessage): void {
    const daemons = message.daemons.filter((daemon) => this.#isGenuine(daemon));
    this.#machine.post({ kind: 'told', by, daemons });
  }

  #isGenuine(daemon: Daemon): boolean {
    const { trust, meshId } = this.#options;
    return isSignedBy(trust().members.get(daemon.node), daemonText(meshId, daemon), daemon.sig);
  }

  #findDoubled(node: NodeId): DoubledNode | null {
    return this.#doubles.doubledNodes.find((doubled) => doubled.node === node) ?? null;
  }

  #carryOut(effect: DoublesEffect): void {
    if (effect.kind === 'changed') {
      const found = this.findings.map((finding) => finding.found).join('; ');
      this.#options.log.warn('doubles', { found: found || 'none any more' });
      return this.#options.onChanged();
    }

    const offered = this.#links.get(effect.link);
    if (offered === undefined) return;
    const { link, daemon, settle } = offered;
    switch (effect.kind) {
      case 'ping':
        return link.askForAnswer(() => this.#machine.post({ ...effect, kind: 'answered' }));
      case 'tell': {
        const report = { t: 'doubles.seen', daemons: effect.daemons };
        return void link.sendControl(JSON.stringify(report));
      }
      case 'use':
        this.#lastUsed.set(link.peer, daemon);
        return settle(true);
      case 'set_aside':
        this.#listenOnlyForReports(offered);
        return settle(false);
      case 'close':
        return link.close('one identity is or was on two machines');
    }
  }

  #listenOnlyForReports({ link, daemon }: OfferedLink): void {
    link.attach({
      onControl: (json) => {
        if (link.protocol !== PROTOCOL) return;
        const parsed = parsePeerMessage(json);
        if (!parsed.ok) return link.close(`protocol violation: ${parsed.error}`);
        if (parsed.value.family === 'doubles') this.#onTold(daemon, parsed.value.message);
      },
      onBulk: () => undefined,
      onClose: () => undefined,
    });
  }
}

const addressesOf = (daemons: readonly Daemon[]): Address[] =>
  daemons.flatMap(({ addresses }) => addresses);

function hostOf({ remoteAddress }: PeerLink): string {
  const remote = parseHostPort(remoteAddress);
  return remote.ok ? remote.value.host : remoteAddress;
}

function endOf(link: PeerLink, reason: string): LinkEnd {
  if (isStopReason(reason)) return 'stopped';
  return nowMs() - link.heardAtMs > SILENT_MS ? 'silent' : 'lost';
}
