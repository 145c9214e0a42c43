/** Entry point of the mDNS thread. It keeps errors of the library and floods of forged names away from the daemon. */
import { parentPort, workerData } from 'node:worker_threads';
import { assert, MS_PER_SECOND, unreachable } from '../../util/index.ts';
import { DatagramGate } from './datagram-gate.ts';
import { HintFilter, type Sighting } from './hint-filter.ts';
import { InterfacePresence } from './interface-presence.ts';
import { isLoopback, listInterfaces, type LinkInterface } from './interfaces.ts';
import { QuerySchedule } from './query-schedule.ts';
import { MESSAGE_CHARS_MAX, type FromThread, type ToThread } from './worker-messages.ts';
import type { Announcement } from './discovery-interface.ts';

/** Time between two checks of the interfaces and due queries. It is random, so that nodes don't ask all at once. */
const ROUND_MS_MIN = 10 * MS_PER_SECOND;
const ROUND_MS_MAX = 30 * MS_PER_SECOND;
const REFRESH_MS = 500;
const NOTICE_EVERY_MS = 60 * MS_PER_SECOND;

/** Represents this node on all network interfaces, and keeps track of interfaces that come and go. */
class NodePresence {
  readonly #settings: Announcement;
  readonly #post: (message: FromThread) => void;
  readonly #filter: HintFilter;
  readonly #gate: DatagramGate;
  readonly #presences = new Map<string, InterfacePresence>();
  readonly #schedules = new Map<string, QuerySchedule>();
  #links: readonly LinkInterface[] = [];
  #timer: NodeJS.Timeout | null = null;
  #refreshTimer: NodeJS.Timeout | null = null;
  #reported = '';
  #excess = 0;
  #noticeMs = Number.NEGATIVE_INFINITY;

  constructor(settings: Announcement, post: (message: FromThread) => void) {
    this.#settings = settings;
    this.#post = post;
    this.#filter = new HintFilter(settings.nodeId, performance.now());
    this.#gate = new DatagramGate(settings.nodeId, performance.now());
  }

  start(): void {
    const { onlyHost } = this.#settings;
    if (onlyHost !== null && isLoopback(onlyHost)) {
      this.#post({ t: 'notice', text: `not announced: nobody else can reach ${onlyHost}` });
    }
    this.#followInterfaces(() => false);
    this.#checkInterfacesAndQueryRegularly();
  }

  /** Soon opens all sockets again, once for several calls: interfaces may have changed and kept their names. */
  refresh(): void {
    this.#refreshTimer ??= setTimeout(() => {
      this.#refreshTimer = null;
      this.#schedules.clear();
      this.#followInterfaces(() => true);
    }, REFRESH_MS);
  }

  async stop(): Promise<void> {
    if (this.#timer !== null) clearTimeout(this.#timer);
    if (this.#refreshTimer !== null) clearTimeout(this.#refreshTimer);
    await Promise.all([...this.#presences.values()].map(async (presence) => presence.close(true)));
  }

  #checkInterfacesAndQueryRegularly(): void {
    const delayMs = ROUND_MS_MIN + Math.random() * (ROUND_MS_MAX - ROUND_MS_MIN);
    this.#timer = setTimeout(() => {
      this.#followInterfaces((presence) => presence.isStale());
      for (const presence of this.#presences.values()) presence.queryIfDue();
      this.#noticeExcess();
      this.#checkInterfacesAndQueryRegularly();
    }, delayMs);
  }

  /** Announces this node on new interfaces, and no longer on those that are gone. */
  #followInterfaces(needsNewSocket: (presence: InterfacePresence) => boolean): void {
    this.#links = listInterfaces();
    const wanted = new Map(this.#links.map((link) => [link.key, link]));
    for (const [key, presence] of this.#presences) {
      if (wanted.has(key) && !needsNewSocket(presence)) continue;
      this.#presences.delete(key);
      void presence.close(false);
    }
    for (const key of this.#schedules.keys()) if (!wanted.has(key)) this.#schedules.delete(key);
    for (const [key, link] of wanted) {
      if (!this.#presences.has(key)) this.#presences.set(key, this.#openPresence(link));
    }
    this.#report();
  }

  #openPresence(link: LinkInterface): InterfacePresence {
    const schedule = this.#schedules.get(link.key) ?? new QuerySchedule();
    this.#schedules.set(link.key, schedule);
    return new InterfacePresence({
      link,
      schedule,
      settings: this.#settings,
      advertised: this.#addressesToAnnounce(link),
      gate: this.#gate,
      isElsewhere: (source) => !link.contains(source) && this.#links.some((other) => other.contains(source)),
      onSighting: (sighting) => this.#postHints(sighting),
      onGoodbye: (names) => {
        for (const id of names) if (this.#filter.forget(id)) this.#post({ t: 'gone', claimed_id: id });
      },
      onExcess: () => {
        this.#excess += 1;
        this.#noticeExcess();
      },
      onChange: () => this.#report(),
    });
  }

  #addressesToAnnounce(link: LinkInterface): readonly string[] {
    const { onlyHost } = this.#settings;
    if (onlyHost === null) return link.addresses;
    return link.addresses.includes(onlyHost) ? [onlyHost] : [];
  }

  #postHints(sighting: Sighting): void {
    for (const hint of this.#filter.offer(sighting, performance.now())) {
      if (hint.claimedId === null) continue;
      const named = hint.claimedName === null ? {} : { claimed_name: hint.claimedName };
      this.#post({ t: 'hint', host: hint.host, port: hint.port, claimed_id: hint.claimedId, ...named });
    }
  }

  /** Reports `running` if any interface works, else a failure once none is still being opened. */
  #report(): void {
    const states = [...this.#presences.values()].map((presence) => presence.state());
    if (states.some((state) => state.kind === 'up')) return this.#postIfNew({ t: 'running' });
    if (states.some((state) => state.kind === 'opening')) return;
    const reasons = states.map((state) => (state.kind === 'failed' ? state.message : ''));
    const message = reasons.length === 0 ? 'no network interface with an IPv4 address is up' : reasons.join('; ');
    this.#postIfNew({ t: 'failed', message: message.slice(0, MESSAGE_CHARS_MAX) });
  }

  #postIfNew(message: FromThread): void {
    const text = JSON.stringify(message);
    if (text === this.#reported) return;
    this.#reported = text;
    this.#post(message);
  }

  /** Reports dropped packets, at most once in NOTICE_EVERY_MS. */
  #noticeExcess(): void {
    if (this.#excess === 0 || performance.now() - this.#noticeMs < NOTICE_EVERY_MS) return;
    this.#noticeMs = performance.now();
    this.#post({ t: 'notice', text: `too many or too large mDNS packets: ${this.#excess} dropped` });
    this.#excess = 0;
  }
}

assert(parentPort !== null, 'this file runs as a thread of the daemon');
const port = parentPort;
// Not checked, since both ends are of one build.
const settings = workerData as Announcement;
const presence = new NodePresence(settings, (message: FromThread) => port.postMessage(message));

port.on('message', (message: ToThread) => {
  switch (message.t) {
    case 'ping':
      port.postMessage({ t: 'pong' } satisfies FromThread);
      return;
    case 'refresh':
      presence.refresh();
      return;
    case 'stop':
      void presence.stop().finally(() => process.exit(0));
      return;
    default:
      unreachable(message.t);
  }
});
presence.start();
