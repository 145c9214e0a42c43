import { isIP } from 'node:net';
import { err, type Logger, type NodeId, RecentMap, type Result } from '../../util/index.ts';
import { formatSshUrl } from '../../platform/ssh.ts';
import type {
  DialFailure,
  DialOptions,
  ListenOptions,
  PairOptions,
  PeerLink,
} from './link-interface.ts';
import { PeerLimits } from './peer-limits.ts';
import { RefusalLog } from './refusal-log.ts';
import { LINK_PING_MS, LINK_SILENCE_MS } from '../../protocol/timings.ts';
import { isOwnHost } from '../own-addresses.ts';
import { routeTo } from '../missing-links/own-routes.ts';
import { type Dial, dialAndHangUp, dialLink } from './dial.ts';
import { LinkListener } from './link-listener.ts';
import { PAIR_MS, pairWith } from './pairing.ts';
import type { KeepaliveTimes, LinkState } from './peer-socket-link.ts';
import type { LocalPeer } from './tls-peer.ts';
import { deadline } from '../../platform/pause.ts';
import { formatHostPort } from '../../settings/config-schema.ts';

interface PeerTransportOptions extends LocalPeer {
  readonly log: Logger;
  readonly keepalive?: KeepaliveTimes;
}

interface RefusedLogin {
  readonly failure: DialFailure;
  /** Until then, dials fail in the same way without a try. */
  readonly untilMs: number;
}

const DIAL_MS = 6_000;
const SSH_DIAL_MS = 20_000;
/**
 * Pause after ssh refused a login: many machines lock out whoever fails five times within ten
 * minutes.
 */
const REFUSED_LOGIN_MS = 15 * 60_000;
const REFUSED_LOGINS_MAX = 256;

/**
 * Connects nodes by links over WebSockets in mutual TLS 1.3. The daemon has one transport for all
 * peers.
 */
export class WebSocketTransport {
  readonly #local: PeerTransportOptions;
  readonly #linkState: LinkState;
  readonly #refusals: RefusalLog;
  #listener: LinkListener | undefined;
  readonly #closing = new AbortController();
  /** By the ssh URL. */
  readonly #refusedLogins = new RecentMap<string, RefusedLogin>(REFUSED_LOGINS_MAX);

  constructor(options: PeerTransportOptions) {
    this.#local = options;
    const keepalive = options.keepalive ?? { pingMs: LINK_PING_MS, silenceMs: LINK_SILENCE_MS };
    this.#linkState = { keepalive, links: new Set() };
    this.#refusals = new RefusalLog(options.log, () => performance.now());
  }

  /**
   * Listens until `close`.
   * @returns the port
   * @throws MeshError `port_in_use`, or `io` if the address can't be used
   */
  async listen(options: ListenOptions): Promise<number> {
    const listener = new LinkListener({
      ...options,
      local: this.#local,
      linkState: this.#linkState,
      refusals: this.#refusals,
      peerLimits: new PeerLimits(),
    });
    const port = await listener.listen(options.host, options.port);
    this.#listener = listener;
    return port;
  }

  setAlsoIpv6(isWanted: boolean): void {
    this.#listener?.setAlsoIpv6(isWanted);
  }

  /**
   * Makes a link to a peer, directly or through ssh. An ssh address that refused a login is left
   * alone for a while.
   */
  async dial(options: DialOptions): Promise<Result<PeerLink, DialFailure>> {
    const sshUrl = formatSshUrl(options);
    const refused = options.ssh === true ? this.#refusedLogins.get(sshUrl) : undefined;
    if (refused !== undefined && performance.now() < refused.untilMs) return err(refused.failure);

    const link = await this.#withDeadline(options, DIAL_MS, (dial) =>
      dialLink(dial, options.expectedPeer, this.#linkState),
    );
    if (link.ok) return link;

    if (link.error.kind === 'refused_login') this.#noteRefusedLogin(sshUrl, link.error);
    return err(await withRoute(link.error, options));
  }

  #noteRefusedLogin(sshUrl: string, failure: DialFailure): void {
    this.#refusedLogins.set(sshUrl, { failure, untilMs: performance.now() + REFUSED_LOGIN_MS });
    this.#local.log.warn('ssh refused a login; it is tried again later', { why: failure.message });
  }

  /**
   * Tries whether a peer answers at an address, and makes no link.
   * @returns null if it does
   */
  tryDial(options: DialOptions & { readonly expectedPeer: NodeId }): Promise<DialFailure | null> {
    return this.#withDeadline(options, DIAL_MS, (dial) =>
      dialAndHangUp(dial, options.expectedPeer),
    );
  }

  forgetRefusedLogins(): void {
    this.#refusedLogins.clear();
  }

  pair(options: PairOptions): Promise<Result<unknown, DialFailure>> {
    return this.#withDeadline(options, PAIR_MS, (dial) => pairWith(dial, options));
  }

  /** Closes all links to a peer, unfinished ones included, because its key is no longer trusted. */
  closePeer(peer: NodeId, reason: string): void {
    for (const link of this.#linkState.links) if (link.peer === peer) link.close(reason);
  }

  async close(reason: string): Promise<void> {
    this.#closing.abort();
    await this.#listener?.close();
    for (const link of this.#linkState.links) link.close(reason);
    this.#refusals.flush();
  }

  async #withDeadline<T>(
    options: DialOptions,
    usualMs: number,
    run: (dial: Dial) => Promise<T>,
  ): Promise<T> {
    const { ssh, signal, timeoutMs } = options;
    const at = formatHostPort(options);
    const givenUp = new AbortController();

    const ms = ssh === true ? SSH_DIAL_MS : (timeoutMs ?? usualMs);
    const late: DialFailure = {
      kind: 'timeout',
      message: `${at} did not answer within ${ms / 1000} s`,
    };
    const timer = deadline(() => givenUp.abort(late), ms);

    const calledOff: DialFailure = {
      kind: 'other',
      message: 'the dial was called off',
      isCalledOff: true,
    };
    const cancel = (): void => givenUp.abort(calledOff);
    const cancelSignals = [this.#closing.signal, signal].filter((source) => source !== undefined);
    for (const source of cancelSignals) {
      if (source.aborted) cancel();
      source.addEventListener('abort', cancel, { once: true });
    }

    try {
      return await run({ ...options, local: this.#local, at, givenUp: givenUp.signal });
    } finally {
      clearTimeout(timer);
      for (const source of cancelSignals) source.removeEventListener('abort', cancel);
    }
  }
}

/** Adds the route that a failed dial has taken, which may show why it failed. */
async function withRoute(failure: DialFailure, to: DialOptions): Promise<DialFailure> {
  const isOtherMachinesIp =
    to.ssh !== true && isIP(to.host) !== 0 && to.port > 0 && !isOwnHost(to.host);
  return isOtherMachinesIp ? { ...failure, route: await routeTo(to.host, to.port) } : failure;
}
