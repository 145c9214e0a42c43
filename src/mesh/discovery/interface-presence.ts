import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { EventEmitter } from 'node:events';
import { isIPv6 } from 'node:net';
import { Bonjour, type Browser, type Service } from 'bonjour-service';
import { assert, messageOf, MS_PER_SECOND, systemCodeOf } from '../../util/index.ts';
import type { DatagramGate } from './datagram-gate.ts';
import type { MdnsAnswer } from './hint-filter.ts';
import type { LanInterface } from './interfaces.ts';
import type { QuerySchedule } from './query-schedule.ts';
import type { Announcement } from './discovery-interface.ts';

const SERVICE = { type: 'meshwork', protocol: 'tcp' } as const;
const SERVICE_NAME = '_meshwork._tcp.local';
/**
 * Early queries may get lost, so waits shorter than this get a timer. Longer ones end at a regular
 * check.
 */
const EARLY_WAIT_MS_MAX = 10 * MS_PER_SECOND;
/**
 * Multicast echoes our own queries. If no packet arrives after more than this many, multicast seems
 * blocked.
 */
const UNECHOED_QUERIES_MAX = 3;
/** For this long after its start, a socket that hears nothing does not count as blocked. */
const SETTLE_MS = 5 * MS_PER_SECOND;
const GOODBYE_MS_MAX = 500;

type PresenceState =
  | { readonly kind: 'opening' | 'up' }
  | { readonly kind: 'failed'; readonly message: string; readonly isBlocked?: true };

interface PresenceOptions {
  readonly lan: LanInterface;
  readonly announcement: Announcement;
  /** Addresses to announce on this interface. If empty, this node only searches. */
  readonly advertised: readonly string[];
  readonly gate: DatagramGate;
  /**
   * The schedule outlives a failed socket, so that its replacement does not begin the queries anew.
   */
  readonly schedule: QuerySchedule;
  /**
   * True if packets from this source belong to another interface, whose own socket receives them,
   * too.
   */
  readonly isForeignSource: (source: string) => boolean;
  readonly onAnswer: (answer: MdnsAnswer) => void;
  /** Gets the names of nodes that said goodbye, unchecked. */
  readonly onGoodbye: (names: readonly string[]) => void;
  readonly onExcess: () => void;
  readonly onChange: () => void;
}

interface DnsRecord {
  readonly name: string;
  readonly type: string;
  readonly ttl: number;
  readonly data: unknown;
}

interface DnsPacket {
  readonly answers?: readonly DnsRecord[];
  readonly additionals?: readonly DnsRecord[];
}

type SendCallback = (error?: Error | null) => void;

/**
 * An inner object of bonjour-service. It emits the library's errors, and all packets leave through
 * its `send`.
 */
interface InnerMdns extends EventEmitter {
  send(packet: DnsPacket, to: unknown, sent?: SendCallback): void;
}

/**
 * Announces this node on one network interface, and finds others there. Without the option
 * `interface`, bonjour-service sends nothing if there is no default route. With that option, it
 * receives nothing on Linux unless `bind` is set, too.
 */
export class InterfacePresence {
  readonly #options: PresenceOptions;
  readonly #socket: Socket;
  readonly #bonjour: Bonjour;
  #browser: Browser | null = null;
  #isReady = false;
  #isClosed = false;
  #isSettled = false;
  #fatalError: string | null = null;
  #warning: string | null = null;
  #sendError: string | null = null;
  /** The last packet could not be sent, with EHOSTUNREACH. */
  isNoRoute = false;
  #hasReceived = false;
  #unechoedQueries = 0;
  readonly #timers: NodeJS.Timeout[] = [];

  constructor(options: PresenceOptions) {
    this.#options = options;
    this.#socket = createSocket({ type: 'udp4', reuseAddr: true });
    this.#guardSocket();
    const mdnsOptions: object = {
      socket: this.#socket,
      interface: this.#bindAddress(),
      bind: '0.0.0.0',
    };
    this.#bonjour = new Bonjour(mdnsOptions, (error: unknown) => this.#onSent(error));

    const inner = innerMdnsOf(this.#bonjour);
    // Emitted twice if the port is taken, whatever callback the library has. Unhandled, it would
    // end the thread.
    inner.on('error', (error: unknown) => this.#fail(error));
    inner.on('warning', (error: unknown) => (this.#warning = messageOf(error)));
    inner.on('response', (packet: DnsPacket) => this.#reportGoodbyes(packet));
    this.#guardSending(inner);
    inner.once('ready', () => this.#announceAndSearch());
  }

  state(): PresenceState {
    const failed = (why: string) => ({
      kind: 'failed' as const,
      message: `${this.#options.lan.name}: ${why}`,
    });
    if (this.#fatalError !== null) return failed(this.#fatalError);
    if (this.#sendError !== null) return failed(`cannot send multicast (${this.#sendError})`);

    const hearsNothing = !this.#hasReceived || this.#unechoedQueries > UNECHOED_QUERIES_MAX;
    if (this.#isSettled && hearsNothing) {
      const warning = this.#warning === null ? '' : ` (${this.#warning})`;
      return { ...failed(`multicast seems to be blocked${warning}`), isBlocked: true };
    }
    return { kind: this.#hasReceived ? 'up' : 'opening' };
  }

  /**
   * True if a new socket might help: right after an error, but after mere silence only when the
   * next query is due.
   */
  isStale(): boolean {
    if (this.state().kind !== 'failed') return false;
    return (
      this.#fatalError !== null ||
      this.#sendError !== null ||
      this.#options.schedule.isDue(performance.now())
    );
  }

  queryIfDue(): void {
    if (this.#isClosed || !this.#isReady) return;
    if (this.#options.schedule.isDue(performance.now())) this.#query();
  }

  queryOnce(): void {
    if (!this.#isClosed) this.#browser?.update();
  }

  /** @param saysGoodbye false leaves the node announced, as when only the socket is replaced */
  async close({ saysGoodbye }: { readonly saysGoodbye: boolean }): Promise<void> {
    if (this.#isClosed) return;
    for (const timer of this.#timers) clearTimeout(timer);
    if (saysGoodbye && this.#isReady && this.#fatalError === null) {
      await new Promise<void>((resolve) => {
        setTimeout(resolve, GOODBYE_MS_MAX).unref();
        this.#bonjour.unpublishAll(() => resolve());
      });
    }

    // The socket may have failed during the goodbye.
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#browser?.stop();
    this.#bonjour.destroy();
  }

  /**
   * The IPv4 address to send from: the announced one if it is the only one, else the first of the
   * interface.
   */
  #bindAddress(): string {
    const { advertised, lan } = this.#options;
    const only = advertised.length === 1 ? advertised[0] : undefined;
    return only === undefined || isIPv6(only) ? lan.address : only;
  }

  /**
   * Filters all packets before the library gets them, and catches errors that it throws at strange
   * ones.
   */
  #guardSocket(): void {
    const socket = this.#socket;
    const emit = socket.emit.bind(socket) as (event: string, ...args: unknown[]) => boolean;
    const guarded = (event: string, ...args: unknown[]): boolean => {
      if (event !== 'message') return emit(event, ...args);
      const [datagram, from] = args as [Buffer, RemoteInfo];
      if (!this.#admits(datagram, from.address)) return false;
      try {
        return emit(event, ...args);
      } catch (error) {
        this.#warning = `a packet of ${from.address}: ${messageOf(error)}`;
        return false;
      }
    };
    socket.emit = guarded as Socket['emit'];
  }

  /** Corrects all packets that the library sends, and notes whether they could be sent. */
  #guardSending(inner: InnerMdns): void {
    const send = inner.send;
    inner.send = (packet, to, sent) => {
      // Without a receiver, the library passes its callback in that place.
      const hasReceiver = typeof to !== 'function';
      const then = hasReceiver ? sent : (to as SendCallback);
      send(this.#withoutForeignRecords(packet), hasReceiver ? to : null, (error) => {
        this.#onSent(error);
        then?.(error);
      });
    };
  }

  #reportGoodbyes({ answers = [] }: DnsPacket): void {
    const names = answers
      .filter(({ type, ttl, name }) => type === 'PTR' && ttl === 0 && name === SERVICE_NAME)
      .map(({ data }) => String(data).split('.')[0] ?? '');
    if (names.length > 0) this.#options.onGoodbye(names);
  }

  /** Whether the library may get a packet. Also notes that multicast works. */
  #admits(datagram: Buffer, source: string): boolean {
    const { gate, isForeignSource } = this.#options;
    if (this.#isClosed || isForeignSource(source)) return false;

    this.#unechoedQueries = 0;
    if (!this.#hasReceived) {
      this.#hasReceived = true;
      this.#options.onChange();
    }

    const kind = gate.check(datagram, source, performance.now());
    if (kind === 'excess') this.#options.onExcess();
    return kind === 'admitted';
  }

  #announceAndSearch(): void {
    if (this.#isClosed) return;
    this.#isReady = true;
    if (this.#options.advertised.length > 0) this.#announce();
    this.#query();

    const markSettled = (): void => {
      this.#isSettled = true;
      this.#options.onChange();
    };
    this.#timers.push(setTimeout(markSettled, SETTLE_MS));
  }

  #announce(): void {
    const { announcement, advertised } = this.#options;
    const { nodeId, name, port, productVersion } = announcement;
    this.#bonjour.publish({
      ...SERVICE,
      name: nodeId,
      host: `${nodeId}.local`,
      port,
      // Node ids are unique, so no probe for name conflicts is needed. After a conflict, the
      // library would send a goodbye packet for the name's first owner.
      probe: false,
      disableIPv6: !advertised.some((address) => isIPv6(address)),
      txt: { id: nodeId, name, port, version: productVersion },
    });
  }

  #scheduleNextQuery(): void {
    const { schedule } = this.#options;
    schedule.noteQuery(performance.now());
    if (schedule.waitMs < EARLY_WAIT_MS_MAX) {
      this.#timers.push(setTimeout(() => this.queryIfDue(), schedule.waitMs + 1));
    }
  }

  #query(): void {
    this.#scheduleNextQuery();
    this.#unechoedQueries += 1;
    // The library sends the first query when the browser is made.
    if (this.#browser !== null) return this.#browser.update();
    const report = (service: Service): void => this.#reportAnswer(service);
    this.#browser = this.#bonjour
      .find(SERVICE, report)
      .on('srv-update', report)
      .on('txt-update', report);
  }

  #reportAnswer(service: Service): void {
    if (this.#browser !== null) forgetServices(this.#browser);
    const source = service.referer?.address;
    const id: unknown = service.txt?.id;
    if (source === undefined || id !== service.name) return;
    const { port, addresses = [] } = service;
    this.#options.onAnswer({ id, name: service.txt?.name, port, source, addresses });
  }

  /**
   * Removes addresses of other interfaces, and the claim that the service type is gone: other nodes
   * still offer it.
   */
  #withoutForeignRecords(packet: DnsPacket): DnsPacket {
    const { advertised } = this.#options;
    const maySend = (record: DnsRecord): boolean => {
      if (record.type === 'A' || record.type === 'AAAA')
        return advertised.some((address) => address === record.data);
      return record.ttl > 0 || !record.name.startsWith('_services.');
    };
    const { answers = [], additionals = [] } = packet;
    return {
      ...packet,
      answers: answers.filter(maySend),
      additionals: additionals.filter(maySend),
    };
  }

  #onSent(error: unknown): void {
    const message = error === undefined || error === null ? null : messageOf(error);
    if (message === this.#sendError || this.#isClosed) return;
    this.#sendError = message;
    this.isNoRoute = systemCodeOf(error) === 'EHOSTUNREACH';
    this.#options.onChange();
  }

  #fail(error: unknown): void {
    if (this.#fatalError !== null || this.#isClosed) return;
    this.#fatalError =
      systemCodeOf(error) === 'EADDRINUSE'
        ? 'UDP port 5353 is held by another program that does not share it'
        : messageOf(error);
    void this.close({ saysGoodbye: false });
    this.#options.onChange();
  }
}

/**
 * The library's browser reports each name once, and keeps it forever. Clearing it makes every
 * answer count as new.
 */
function forgetServices(browser: Browser): void {
  browser.services.length = 0;
  Reflect.set(browser, 'serviceMap', {});
}

function innerMdnsOf(bonjour: Bonjour): InnerMdns {
  const server: unknown = Reflect.get(bonjour, 'server');
  const mdns: unknown =
    typeof server === 'object' && server !== null ? Reflect.get(server, 'mdns') : null;
  assert(
    mdns instanceof EventEmitter && 'send' in mdns,
    'this version of bonjour-service has another inside',
  );
  return mdns as InnerMdns;
}
