import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { NodeId } from '../../../src/util/ids.ts';
import { silentLogger } from '../../../src/util/log.ts';
import { seededRandom } from '../../../src/util/random.ts';
import { err, ok, type Result } from '../../../src/util/result.ts';
import { HEAD_START_MS } from '../../../src/mesh/dial-race.ts';
import { KnownAddresses } from '../../../src/mesh/known-addresses.ts';
import { LinkTable, type Peer } from '../../../src/mesh/link-table.ts';
import type {
  Address,
  DialFailure,
  PeerLink,
  PeerLinkHandlers,
} from '../../../src/mesh/transport/link-interface.ts';
import { HURRIES_BURST } from '../../../src/mesh/rules/membership/dialling.ts';
import { ADDRESSES_MAX } from '../../../src/protocol/mesh/membership.ts';
import { PROTOCOLS } from '../../../src/protocol/version.ts';

const A = 'a'.repeat(52) as NodeId;
const B = 'b'.repeat(52) as NodeId;
const C = 'c'.repeat(52) as NodeId;
const HERE = '10.9.9.1';
const AT_B: Address = { host: '10.9.9.2', port: 2 };
const AT_B_TOO: Address = { host: '10.9.9.3', port: 2 };

/**
 * One end of a link that exists in memory only; what it does reaches the other end in a later turn.
 */
class FakeLink implements PeerLink {
  readonly protocol = PROTOCOLS.newest;
  readonly ownPaths = true;
  readonly remoteAddress = '10.9.9.2:40000';
  readonly localHost: string | null = HERE;
  closedWith: string | null = null;
  isAnswering = true;
  other: FakeLink | null = null;
  readonly peer: NodeId;
  readonly peerIncarnation: number;
  readonly dialledByUs: boolean;
  #handlers: PeerLinkHandlers | null = null;
  readonly #awaitedAnswers: (() => void)[] = [];

  constructor(peer: NodeId, peerIncarnation: number, dialledByUs: boolean) {
    this.peer = peer;
    this.peerIncarnation = peerIncarnation;
    this.dialledByUs = dialledByUs;
  }

  attach(handlers: PeerLinkHandlers): void {
    this.#handlers = handlers;
    if (this.closedWith !== null) this.#tellClosed(this.closedWith);
  }

  sendControl(json: string): boolean {
    if (this.closedWith !== null) return false;
    setImmediate(() => this.other?.hear(json));
    return true;
  }

  heardAtMs = 0;
  readonly speed = {};
  readonly peerDaemon = null;
  readonly ended = new Promise<string>(() => undefined);

  askForAnswer(onAnswer: () => void): void {
    this.#awaitedAnswers.push(onAnswer);
    if (this.isAnswering) queueMicrotask(() => this.answer());
  }

  answer(): void {
    this.heardAtMs += 1;
    for (const onAnswer of this.#awaitedAnswers.splice(0)) onAnswer();
  }

  ping(): void {
    // Silence is not looked at here.
  }

  sendBulk(): void {
    // The bytes of streams are not looked at here.
  }

  hear(json: string): void {
    if (this.closedWith === null) this.#handlers?.onControl(json);
  }

  bulk(frame: Uint8Array): void {
    this.#handlers?.onBulk(frame);
  }

  close(reason: string): void {
    if (this.closedWith !== null) return;
    this.closedWith = reason;
    this.#tellClosed(reason);
    const { other } = this;
    setImmediate(() => other?.close(reason));
  }

  #tellClosed(reason: string): void {
    const handlers = this.#handlers;
    if (handlers !== null) setImmediate(() => handlers.onClose(reason));
  }
}

function pairOfLinks(
  dialler: NodeId,
  listener: NodeId,
  incarnations: readonly [number, number] = [1, 1],
) {
  const atDialler = new FakeLink(listener, incarnations[1], true);
  const atListener = new FakeLink(dialler, incarnations[0], false);
  atDialler.other = atListener;
  atListener.other = atDialler;
  return { atDialler, atListener };
}

const REFUSED: DialFailure = { kind: 'refused', message: 'nobody listens' };

type Dial = (
  address: Address,
  expected: NodeId | null,
  signal: AbortSignal,
) => Promise<Result<PeerLink, DialFailure>>;

function newTable(self: NodeId, dial: Dial, isOnLan = (_host: string) => true) {
  const events: string[] = [];
  const dials: string[] = [];
  let peer: Peer | null = null;
  const table = new LinkTable({
    self,
    random: seededRandom(1),
    log: silentLogger,
    dial: (address, expected, signal) => {
      dials.push(`${address.host} ${expected?.slice(0, 1) ?? 'any'}`);
      return dial(address, expected, signal);
    },
    lanTest: () => isOnLan,
    onUp: (up) => {
      peer = up;
      events.push(`up ${up.id.slice(0, 1)} ${up.instance}`);
    },
    onDown: (down, reason) => events.push(`down ${down.id.slice(0, 1)}: ${reason}`),
    onControl: (from, json) => events.push(`${from.id.slice(0, 1)} said ${json}`),
    onRefused: (id) => events.push(`refused by ${id.slice(0, 1)}`),
    onMismatch: (id, text) => events.push(`${id.slice(0, 1)} ${text}`),
    onAddressesChanged: () => undefined,
    onDialled: () => undefined,
  });
  return { table, events, dials, last: () => peer };
}

const never: Dial = () => new Promise(() => undefined);
const POLL = { timeout: 60_000, interval: 5 };
const settled = () =>
  new Promise((resolve) => setImmediate(() => setImmediate(() => setImmediate(resolve))));

describe('the link table', () => {
  test.each([
    ['each its own first', ['own', 'own']],
    ["each the other's first", ['other', 'other']],
    ['one own, one other', ['own', 'other']],
    ['one other, one own', ['other', 'own']],
  ])(
    'the link table keeps one and the same link on both ends where both dial: %s',
    async (_what, [first, second]) => {
      const a = newTable(A, never);
      const b = newTable(B, never);
      const byA = pairOfLinks(A, B);
      const byB = pairOfLinks(B, A);
      const orders = {
        own: [byA.atDialler, byB.atListener],
        other: [byB.atListener, byA.atDialler],
      } as const;
      const ordersB = {
        own: [byB.atDialler, byA.atListener],
        other: [byA.atListener, byB.atDialler],
      } as const;
      for (const link of orders[first as 'own']) a.table.accept(link);
      for (const link of ordersB[second as 'own']) b.table.accept(link);
      await settled();
      for (const end of Object.values(byA)) expect(end.closedWith).toBeNull();
      for (const end of Object.values(byB)) expect(end.closedWith).not.toBeNull();
      for (const { table } of [a, b]) expect(table.peers).toHaveLength(1);
      expect(a.table.get(B)?.send({ hello: 1 })).toBe(true);
      await vi.waitFor(() => expect(b.events.at(-1)).toBe('a said {"hello":1}'), POLL);
      for (const { events } of [a, b]) {
        const ups = events.filter((event) => event.startsWith('up')).length;
        expect(events.filter((event) => event.startsWith('down'))).toHaveLength(ups - 1);
      }
      a.table.stop('test');
      b.table.stop('test');
    },
  );

  /** A wants itself and B, which refuses the first dial and answers all later ones. */
  async function linkedAtSecondDial() {
    const links: FakeLink[] = [];
    let refusals = 1;
    const node = newTable(A, async () => {
      if (refusals-- > 0) return err(REFUSED);
      const { atDialler } = pairOfLinks(A, B);
      links.push(atDialler);
      return ok(atDialler);
    });
    onTestFinished(() => node.table.stop('test'));
    node.table.want(A, [AT_B]);
    node.table.want(B, [AT_B]);
    await vi.waitFor(() => expect(node.table.get(B)).not.toBeNull(), POLL);
    return { ...node, links };
  }

  test('the link table dials a wanted node by its id until it is linked', async () => {
    const { events, dials } = await linkedAtSecondDial();
    expect(events).toEqual(['refused by b', 'up b 1']);
    expect(dials).toEqual(['10.9.9.2 b', '10.9.9.2 b']);
  });

  test('the link table dials a wanted node once more when its link goes', async () => {
    const { events, dials, links } = await linkedAtSecondDial();
    links[0]?.close('the cable');
    await vi.waitFor(() => expect(links).toHaveLength(2), POLL);
    expect(events.slice(2)).toEqual(['down b: the cable', 'up b 1']);
    expect(dials).toHaveLength(3);
  });

  test('the link table dials no node again that is no longer wanted', async () => {
    const { table, dials, links } = await linkedAtSecondDial();
    table.unwant(B);
    links[0]?.close('gone');
    await settled();
    expect(table.get(B)).toBeNull();
    expect(dials).toHaveLength(2);
  });

  test('of several addresses, the link table keeps only the link of the first that answers', async () => {
    const late = pairOfLinks(A, B).atDialler;
    const quick = pairOfLinks(A, B).atDialler;
    let answerLate = (): void => undefined;
    const { table, events, dials } = newTable(A, (address) => {
      if (address.host === AT_B_TOO.host) return Promise.resolve(ok(quick));
      return new Promise((resolve) => {
        answerLate = () => resolve(ok(late));
      });
    });
    table.want(B, [AT_B, AT_B_TOO]);
    await vi.waitFor(() => expect(events).toEqual(['up b 1']), POLL);
    answerLate();
    await settled();
    expect(dials).toHaveLength(2);
    expect(quick.closedWith).toBeNull();
    expect(late.closedWith).toBe('another address answered first');
    table.stop('test');
  });

  test('the link table leaks no listener, however many addresses are dialled', async () => {
    const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
    const added = vi.spyOn(EventTarget.prototype, 'addEventListener');
    const removed = vi.spyOn(EventTarget.prototype, 'removeEventListener');
    const abortListeners = (spy: typeof added | typeof removed): number =>
      spy.mock.calls.filter(([type, listener]) => type === 'abort' && listener !== null).length;
    let waiting = 0;
    let answer = (): void => undefined;
    const together = new Promise<void>((resolve) => (answer = resolve));
    const { table, dials } = newTable(A, async (_address, _expected, signal) => {
      const stop = (): void => undefined;
      signal.addEventListener('abort', stop);
      waiting += 1;
      await together;
      signal.removeEventListener('abort', stop);
      return err(REFUSED);
    });
    const addresses = Array.from({ length: 16 }, (_, at) => ({ host: `10.9.9.${at}`, port: 2 }));
    const dialCount = 2 * addresses.length;
    for (const node of [B, C]) table.want(node, addresses);
    await vi.waitFor(() => expect(waiting).toBe(dialCount), POLL);
    answer();
    await vi.waitFor(() => expect(abortListeners(removed)).toBe(abortListeners(added)), POLL);
    expect(dials.length).toBeGreaterThanOrEqual(dialCount);
    expect(abortListeners(added)).toBeGreaterThanOrEqual(dialCount);
    expect(warned.mock.calls).toEqual([]);
    table.stop('test');
    vi.restoreAllMocks();
  });

  test('the link table says that a node refuses only where all of its addresses do', async () => {
    const unreachable: DialFailure = { kind: 'unreachable', message: 'no route' };
    let failures: readonly DialFailure[] = [REFUSED, unreachable];
    const { table, events, dials } = newTable(A, (address) =>
      Promise.resolve(err(failures[address.host === AT_B.host ? 0 : 1] ?? REFUSED)),
    );
    table.want(B, [AT_B, AT_B_TOO]);
    await vi.waitFor(() => expect(dials.length).toBeGreaterThanOrEqual(2), POLL);
    expect(events).toEqual([]);
    failures = [REFUSED, REFUSED];
    table.dialAllNow();
    await vi.waitFor(() => expect(events).toContain('refused by b'), POLL);
    table.stop('test');
  });

  test('the link table says that a node refuses once it is at no port of the host of its last link, but not while one is silent', async () => {
    const silent: DialFailure = { kind: 'timeout', message: 'no answer' };
    const wrongKey: DialFailure = { kind: 'wrong_key', message: 'another node' };
    // A `FakeLink` comes from the host of AT_B.
    const oldPort = AT_B;
    const newPort = { ...AT_B, port: 3 };
    const otherHost = AT_B_TOO;
    const answers = (at: Record<'oldPort' | 'newPort' | 'otherHost', DialFailure>) =>
      new Map([
        [`${oldPort.host}:${oldPort.port}`, at.oldPort],
        [`${newPort.host}:${newPort.port}`, at.newPort],
        [`${otherHost.host}:${otherHost.port}`, at.otherHost],
      ]);
    let failures = answers({ oldPort: REFUSED, newPort: silent, otherHost: REFUSED });
    const tried: Address[] = [];
    const { table, events } = newTable(A, (address) => {
      tried.push(address);
      return Promise.resolve(err(failures.get(`${address.host}:${address.port}`) ?? REFUSED));
    });
    const rounds = (count: number) =>
      vi.waitFor(() => expect(tried.length).toBeGreaterThanOrEqual(3 * count), POLL);
    const link = pairOfLinks(B, A).atListener;
    table.accept(link);
    table.want(B, [oldPort, newPort, otherHost]);
    link.close('frozen');
    await rounds(2);
    expect(events.filter((event) => event.startsWith('refused'))).toEqual([]);
    failures = answers({ oldPort: wrongKey, newPort: REFUSED, otherHost: silent });
    table.dialAllNow();
    await vi.waitFor(() => expect(events).toContain('refused by b'), POLL);
    table.stop('test');
  });

  test('the link table dials an address that was given by hand until it knows whose it is, then that node by its id', async () => {
    const answers = [B, C];
    const { table, events, dials } = newTable(A, async (_address, expected) =>
      ok(pairOfLinks(A, expected ?? answers.shift() ?? B).atDialler),
    );
    table.wantStatic(AT_B);
    table.wantStatic(AT_B);
    await vi.waitFor(() => expect(events).toEqual(['up b 1']), POLL);
    expect(table.addressesOf(B)).toEqual([AT_B]);
    table.close(B, 'again');
    await vi.waitFor(() => expect(dials).toEqual(['10.9.9.2 any', '10.9.9.2 b']), POLL);
    // It is no member any more: whoever answers there next may be one.
    table.unwant(B);
    table.close(B, 'no longer trusted');
    await vi.waitFor(() => expect(table.get(C)).not.toBeNull(), POLL);
    expect(dials).toEqual(['10.9.9.2 any', '10.9.9.2 b', '10.9.9.2 any']);
    table.stop('test');
  });

  test('the link table gives up an address that turns out to be its own', async () => {
    const self = pairOfLinks(A, A).atDialler;
    const { table, events, dials } = newTable(A, () => Promise.resolve(ok(self)));
    table.wantStatic(AT_B);
    await vi.waitFor(() => expect(self.closedWith).toBe('this is the same node'), POLL);
    table.dialAllNow();
    await settled();
    expect(events).toEqual([]);
    expect(dials).toHaveLength(1);
    table.stop('test');
  });

  test('the link table takes no link from its own node', () => {
    const { table } = newTable(A, never);
    table.accept(pairOfLinks(A, A).atListener);
    expect(table.peers).toEqual([]);
    table.stop('test');
  });

  test('the link table keeps only the link to the newest run of a node', () => {
    const { table, events } = newTable(A, never);
    const [old, fresh, stale] = [1, 7, 3].map((run) => pairOfLinks(B, A, [run, 1]).atListener);
    if (old === undefined || fresh === undefined || stale === undefined)
      throw new Error('three links');
    table.accept(old);
    table.accept(fresh);
    table.accept(stale);
    expect(events).toEqual([
      'up b 1',
      'down b: replaced by another link of the same node',
      'up b 7',
    ]);
    expect(old.closedWith).not.toBeNull();
    expect(fresh.closedWith).toBeNull();
    expect(stale.closedWith).not.toBeNull();
    table.stop('test');
  });

  test('the link table closes a link whose peer breaks the rules of streams', async () => {
    const { table, events, last } = newTable(A, never);
    const link = pairOfLinks(B, A).atListener;
    table.accept(link);
    link.bulk(new Uint8Array([9, 0, 0, 0, 1]));
    await vi.waitFor(
      () =>
        expect(events.at(-1)).toMatch(/^down b: protocol violation: an unknown stream frame kind/),
      POLL,
    );
    expect(last()?.send({})).toBe(false);
    table.stop('test');
  });

  test('a link table that stops ends each link once, with its streams', async () => {
    const { table, events } = newTable(A, never);
    const onAbort = vi.fn();
    table.accept(pairOfLinks(B, A).atListener);
    table.get(B)?.mux.openOutgoing(2, 0, { onAbort });

    table.stop('going down');
    table.stop('going down');
    await settled();

    expect(events).toEqual(['up b 1', 'down b: going down']);
    expect(onAbort).toHaveBeenCalledTimes(1);
  });

  test('a link table that has stopped makes no further link', async () => {
    const { table, events, dials } = newTable(A, never);
    const late = pairOfLinks(C, A).atListener;
    table.stop('going down');

    table.want(C, [AT_B]);
    table.accept(late);
    await settled();

    expect(events).toEqual([]);
    expect(dials).toEqual([]);
    expect(late.closedWith).toBe('going down');
  });
});

describe('a machine that moves', () => {
  const UNREACHABLE: DialFailure = { kind: 'unreachable', message: 'no route' };
  const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);

  /** A wants B, on a clock that only `pass` moves. */
  function wantingB(dial: Dial) {
    vi.useFakeTimers();
    const signals: AbortSignal[] = [];
    const node = newTable(A, (address, expected, signal) => {
      signals.push(signal);
      return dial(address, expected, signal);
    });
    onTestFinished(() => {
      node.table.stop('test');
      vi.useRealTimers();
    });
    node.table.want(B, [AT_B]);
    return { ...node, signals };
  }

  function linkedWithB() {
    const node = wantingB(never);
    const link = pairOfLinks(A, B).atDialler;
    node.table.accept(link);
    return { ...node, link };
  }

  /** The dials have failed for so long that their pauses are the longest. */
  async function missingB() {
    const node = wantingB(() => Promise.resolve(err(UNREACHABLE)));
    await pass(120_000);
    await vi.advanceTimersToNextTimerAsync();
    node.dials.length = 0;
    return node;
  }

  test('a link whose own address is gone is dialled anew at once', async () => {
    const { table, dials } = linkedWithB();
    table.closeAt([HERE]);
    await pass(10);
    expect(dials).toHaveLength(1);
  });

  test('a link outlasts the loss of another address', async () => {
    const { table, link } = linkedWithB();
    table.closeAt(['172.17.0.1']);
    await pass(1000);
    expect(link.closedWith).toBeNull();
  });

  test('a silent link through ssh is dialled anew after a change of addresses', async () => {
    const { table, link, dials } = linkedWithB();
    Object.assign(link, { localHost: null, isAnswering: false });
    table.closeAt([HERE]);
    await pass(1000);
    expect(dials).toHaveLength(1);
  });

  test('a link that answers no ping gives way to a new one, although the smaller id dialled it', async () => {
    const { table, link, events } = linkedWithB();
    link.isAnswering = false;
    table.accept(pairOfLinks(B, A).atListener);
    await pass(1000);
    expect(events.slice(1)).toEqual([
      'down b: replaced by another link of the same node',
      'up b 1',
    ]);
  });

  test('a node that stalls while both dial keeps the link of the smaller id', async () => {
    const { table, link } = linkedWithB();
    const second = pairOfLinks(B, A).atListener;
    link.isAnswering = false;
    second.isAnswering = false;
    table.accept(second);
    await pass(2000);
    expect(link.closedWith).toBeNull();
  });

  test('a link stays if its stalled node answers on both links in the end', async () => {
    const { table, link } = linkedWithB();
    const second = pairOfLinks(B, A).atListener;
    link.isAnswering = false;
    second.isAnswering = false;
    table.accept(second);
    await pass(700);
    link.answer();
    second.answer();
    await pass(2000);
    expect(link.closedWith).toBeNull();
  });

  test('a missing member that announces its old address is dialled at once', async () => {
    const { table, dials } = await missingB();
    table.announced(B, AT_B);
    await pass(10);
    expect(dials).toHaveLength(1);
  });

  test.each([
    ['one address', () => AT_B],
    ['ever new ports', (count: number) => ({ ...AT_B, port: 100 + count })],
  ])('a member that keeps announcing %s in vain is dialled only a few times', async (_, at) => {
    const { table, signals } = await missingB();
    signals.length = 0;
    for (let count = 0; count < 90; count++) {
      table.announced(B, at(count));
      await pass(100);
    }
    // The addresses of one dial share a signal.
    expect(new Set(signals).size).toBeLessThanOrEqual(HURRIES_BURST);
  });

  test('an announcement does not wait for a dial that hangs', async () => {
    const { table, dials } = wantingB(never);
    await pass(2000);
    table.announced(B, AT_B);
    expect(dials).toHaveLength(2);
  });

  test('a dial that hangs is called off when a later one succeeds', async () => {
    const answers = [never, () => Promise.resolve(ok(pairOfLinks(A, B).atDialler))];
    const { table, signals } = wantingB((...dial) => (answers.shift() ?? never)(...dial));
    await pass(2000);
    table.overtakeDials();
    await pass(10);
    expect(signals[0]?.aborted).toBe(true);
  });

  test('a member that announces itself is not dialled while its link answers', async () => {
    const { table, dials } = linkedWithB();
    table.announced(B, AT_B_TOO);
    await pass(1000);
    expect(dials).toEqual([]);
  });

  test('a member that announces itself is dialled if its link is silent', async () => {
    const { table, link, dials } = linkedWithB();
    link.isAnswering = false;
    table.announced(B, AT_B_TOO);
    await pass(1000);
    expect(dials).toContain('10.9.9.3 b');
  });

  test('a link that was only slow to answer is not replaced', async () => {
    const { table, link, signals } = linkedWithB();
    link.isAnswering = false;
    table.announced(B, AT_B);
    await pass(1000);
    link.answer();
    expect(signals.map(({ aborted }) => aborted)).toEqual([true]);
  });
});

describe('the address book', () => {
  test('the address book puts first where packets came from, then where a dial worked, then what was said', () => {
    const book = new KnownAddresses();
    const [said, worked, packet] = [1, 2, 3].map((n) => ({ host: `192.0.2.${n}`, port: n }));
    if (said === undefined || worked === undefined || packet === undefined)
      throw new Error('three addresses');
    book.learn(B, [said, worked, packet]);
    book.dialWorked(B, worked);
    expect(book.addressesOf(B)[0]).toEqual(worked);
    book.linked(B, '192.0.2.3:50123', false);
    expect(book.addressesOf(B)).toEqual([packet, worked, said]);
  });

  test('the address book holds a bounded number of addresses of a node, the proven ones among them', () => {
    const book = new KnownAddresses();
    const good = { host: '192.0.2.1', port: 1 };
    book.dialWorked(B, good);
    for (let n = 0; n < 500; n++) book.learn(B, [{ host: `198.51.100.${n % 250}`, port: n + 1 }]);
    expect(book.addressesOf(B)).toHaveLength(ADDRESSES_MAX);
    expect(book.addressesOf(B)[0]).toEqual(good);
    book.learn(B, [good, good]);
    expect(book.addressesOf(B).filter(({ host }) => host === good.host)).toHaveLength(1);
  });
});

describe('a node that is known on the LAN and in a tunnel', () => {
  const IN_TUNNEL: Address = { host: '100.64.0.2', port: 2 };
  const isOnLan = (host: string): boolean => host.startsWith('10.9.9.');

  /** A table on a virtual clock that has begun to dial. */
  async function dialling(dial: Dial, addresses: readonly Address[], isHome = isOnLan) {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    const node = newTable(A, dial, isHome);
    onTestFinished(() => {
      node.table.stop('test');
      vi.useRealTimers();
    });
    node.table.want(B, addresses);
    await vi.advanceTimersByTimeAsync(0);
    return node;
  }

  test('an address on the LAN is dialled before that of a tunnel', async () => {
    expect((await dialling(never, [IN_TUNNEL, AT_B])).dials).toEqual(['10.9.9.2 b']);
  });

  test('away from home, a tunnel is dialled at once', async () => {
    const { dials } = await dialling(never, [IN_TUNNEL, AT_B], () => false);
    expect(dials).toEqual(['100.64.0.2 b']);
  });

  test('a tunnel is dialled as soon as the address on the LAN has failed', async () => {
    const { dials } = await dialling(() => Promise.resolve(err(REFUSED)), [IN_TUNNEL, AT_B]);
    expect(dials).toEqual(['10.9.9.2 b', '100.64.0.2 b']);
  });

  test('however many addresses on the LAN are silent, a tunnel waits only for their head start', async () => {
    const silent = [2, 3, 4, 5, 6].map((last) => ({ host: `10.9.9.${last}`, port: 2 }));
    const { dials } = await dialling(never, [...silent, IN_TUNNEL]);
    await vi.advanceTimersByTimeAsync(HEAD_START_MS);
    expect(dials).toContain('100.64.0.2 b');
  });

  test('a dial through a tunnel does not replace the link that the peer has made on the LAN', async () => {
    let answer = (): void => undefined;
    const answered = new Promise<void>((resolve) => (answer = resolve));
    const dial: Dial = () => answered.then(() => ok(pairOfLinks(A, B).atDialler));
    const { table, events } = await dialling(dial, [IN_TUNNEL]);

    table.accept(pairOfLinks(B, A).atListener);
    answer();
    await settled();
    expect(events).toEqual(['up b 1']);
  });
});
