import { networkInterfaces } from 'node:os';
import { createHash } from 'node:crypto';
import { createServer, connect as connectTcp, type Socket } from 'node:net';
import { afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { NodeId } from '../../../../src/util/ids.ts';
import { MIB } from '../../../../src/util/units.ts';
import type { PeerLink } from '../../../../src/mesh/transport/link-interface.ts';
import { encodeStreamHeader, FRAME_DATA } from '../../../../src/protocol/streams/stream-frame.ts';
import { STREAM_WINDOW_BYTES, StreamMux } from '../../../../src/protocol/streams/stream-mux.ts';
import { isLacking } from '../../../fixtures/needs.ts';
import { drawBytes } from '../../../fixtures/seed.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { makeTestIdentity, type TestIdentity } from '../../../fixtures/test-certificate.ts';
import { Cleanup, OTHER_MESH, startPeer, type TestPeer, trustEachOther } from './link-harness.ts';
import { until } from '../../../fixtures/until.ts';

let ids: readonly [TestIdentity, TestIdentity, TestIdentity];
const cleanup = new Cleanup();

beforeAll(async () => {
  ids = [await makeTestIdentity(), await makeTestIdentity(), await makeTestIdentity('p256')];
});
afterEach(async () => cleanup.run());

interface Recorded {
  readonly control: string[];
  readonly bulk: Uint8Array[];
  readonly closed: string[];
}

function record(link: PeerLink): Recorded {
  const recorded: Recorded = { control: [], bulk: [], closed: [] };
  link.attach({
    onControl: (json) => recorded.control.push(json),
    onBulk: (frame) => recorded.bulk.push(Uint8Array.from(frame)),
    onClose: (reason) => recorded.closed.push(reason),
  });
  return recorded;
}

async function dialOk(from: TestPeer, to: TestPeer, port = to.port): Promise<PeerLink> {
  const dialled = await from.transport.dial({
    host: '127.0.0.1',
    port,
    expectedPeer: to.identity.nodeId,
  });
  if (!dialled.ok) throw new Error(dialled.error.message);
  return dialled.value;
}

async function linkedPair(): Promise<{
  a: TestPeer;
  b: TestPeer;
  ours: PeerLink;
  theirs: PeerLink;
}> {
  const a = await startPeer(ids[0], cleanup);
  const b = await startPeer(ids[1], cleanup);
  trustEachOther(a, b);
  a.hello = { ...a.hello, incarnation: 7, name: 'anna' };
  b.hello = { ...b.hello, incarnation: 9, name: 'bert' };
  const ours = await dialOk(a, b);
  const theirs = await until('the link at the listener', () => b.links[0]);
  return { a, b, ours, theirs };
}

function lacksIpv6(): boolean {
  const addresses = Object.values(networkInterfaces()).flatMap((all) => all ?? []);
  const hasIt = addresses.some(({ address }) => address === '::1');
  return isLacking('IPv6', hasIt ? null : 'give the loopback interface the address ::1');
}

describe('a link', () => {
  test('a link tells each side who the other is', async () => {
    const { a, b, ours, theirs } = await linkedPair();
    expect(ours).toMatchObject({
      peer: b.identity.nodeId,
      peerIncarnation: 9,
      dialledByUs: true,
      remoteAddress: `127.0.0.1:${b.port}`,
    });
    expect(theirs).toMatchObject({
      peer: a.identity.nodeId,
      peerIncarnation: 7,
      dialledByUs: false,
    });
    expect(theirs.remoteAddress).toMatch(/^127\.0\.0\.1:\d+$/);
  });

  test.skipIf(lacksIpv6())(
    'a link works between an Ed25519 and a P-256 key, over IPv6, without knowing the peer beforehand',
    async () => {
      const a = await startPeer(ids[0], cleanup, { host: '::1' });
      const b = await startPeer(ids[2], cleanup, { host: '::1' });
      trustEachOther(a, b);
      const dialled = await a.transport.dial({
        host: '::1',
        port: b.port,
        expectedPeer: null,
      });
      expect(dialled.ok && dialled.value.peer).toBe(b.identity.nodeId);
      expect(dialled.ok && dialled.value.remoteAddress).toBe(`[::1]:${b.port}`);
    },
  );

  test('a link is made over IPv4 where every interface is listened on, and shows the IPv4 address', async () => {
    const a = await startPeer(ids[0], cleanup);
    const hasIpv6 = Object.values(networkInterfaces()).some((all) =>
      all?.some(({ family }) => family === 'IPv6'),
    );
    const b = await startPeer(ids[1], cleanup, { host: hasIpv6 ? '::' : '0.0.0.0' });
    trustEachOther(a, b);
    await dialOk(a, b);
    const theirs = await until('the link', () => b.links[0]);
    expect(theirs.remoteAddress).toMatch(/^127\.0\.0\.1:\d+$/);
  });

  test('a link carries control and bulk both ways, in order, what came before attach included', async () => {
    const { ours, theirs } = await linkedPair();
    for (let i = 0; i < 50; i++) {
      expect(theirs.sendControl(JSON.stringify({ i }))).toBe(true);
      expect(ours.sendControl(JSON.stringify({ i }))).toBe(true);
    }
    theirs.sendBulk(encodeStreamHeader(FRAME_DATA, 1), new Uint8Array([1, 2, 3]));
    ours.sendBulk(encodeStreamHeader(FRAME_DATA, 2), null);
    const here = record(ours);
    const there = record(theirs);
    await until(
      'all messages',
      () => here.control.length === 50 && there.control.length === 50 && here.bulk.length > 0,
    );
    const inOrder = Array.from({ length: 50 }, (_, i) => JSON.stringify({ i }));
    expect(here.control).toEqual(inOrder);
    expect(there.control).toEqual(inOrder);
    expect([...(here.bulk[0] ?? [])]).toEqual([1, 0, 0, 0, 1, 1, 2, 3]);
    await until('the bulk frame there', () => there.bulk.length === 1);
    expect([...(there.bulk[0] ?? [])]).toEqual([1, 0, 0, 0, 2]);
  });

  test.runIf(thorough)(
    'a link carries 50 MiB each way under credit-based flow, equal by hash',
    async () => {
      const { ours, theirs } = await linkedPair();
      const here = new StreamMux(ours.sendBulk.bind(ours), 'first');
      const there = new StreamMux(theirs.sendBulk.bind(theirs), 'second');
      const faults: string[] = [];
      for (const [link, mux] of [
        [ours, here],
        [theirs, there],
      ] as const) {
        link.attach({
          onControl: () => undefined,
          onBulk: (frame) => {
            const fault = mux.receive(frame);
            if (fault !== null) faults.push(fault);
          },
          onClose: () => mux.close(),
        });
      }
      const [up, down] = await Promise.all([
        transfer(here, there, 1, 50 * MIB),
        transfer(there, here, 2, 50 * MIB),
      ]);
      expect(faults).toEqual([]);
      expect(up.received).toBe(up.sent);
      expect(down.received).toBe(down.sent);
    },
  );

  test('a link gives the reason of a close to both sides, once', async () => {
    const { ours, theirs } = await linkedPair();
    const here = record(ours);
    const there = record(theirs);
    ours.close('an older instance');
    ours.close('again');
    expect(here.closed).toEqual([]);
    await until('closed at both', () => here.closed.length > 0 && there.closed.length > 0);
    expect(here.closed).toEqual(['an older instance']);
    expect(there.closed).toEqual(['an older instance']);
    expect(ours.sendControl('{}')).toBe(false);
    ours.sendBulk(encodeStreamHeader(FRAME_DATA, 1), null);
    expect(here.closed).toHaveLength(1);
  });

  /** The peer has sent a last message and has closed the link, before this end is attached. */
  async function attachedAfterClose(reason: string): Promise<Recorded> {
    const { ours, theirs } = await linkedPair();
    theirs.sendControl('{"last":true}');
    theirs.close(reason);
    await until('the end of the link', () => !ours.sendControl('{}'));
    const here = record(ours);
    await until('onClose', () => here.closed.length > 0);
    return here;
  }

  test('who attaches to a closed link still gets its last message', async () => {
    const here = await attachedAfterClose('gone');
    expect(here.control).toEqual(['{"last":true}']);
  });

  test('a long and strange reason for closing a link is cut and cleaned', async () => {
    const here = await attachedAfterClose(`\u001b[31m${'é'.repeat(100)}`);
    expect(here.closed[0]).toMatch(/^\?\[31mé{50,}$/);
  });

  test('a link is closed by closePeer', async () => {
    const { a, b, ours, theirs } = await linkedPair();
    const here = record(ours);
    b.transport.closePeer(a.identity.nodeId, 'revoked');
    await until('closed', () => here.closed[0] === 'revoked');
    expect(theirs.sendControl('{}')).toBe(false);
  });

  test('a new link to a peer whose last one was closed ends with the transport', async () => {
    const { a, b } = await linkedPair();
    b.transport.closePeer(a.identity.nodeId, 'revoked');
    const here = record(await dialOk(a, b));
    await b.transport.close('this node goes down');
    await until('closed', () => here.closed[0] === 'this node goes down');
  });

  test('a link is closed when the peer does not read its control messages', async () => {
    const { ours, proxy } = await linkedThroughProxy();
    const here = record(ours);
    proxy.freeze();
    const text = JSON.stringify('x'.repeat(500_000));
    // Each look sends more, so the looks must follow each other closely.
    await expect.poll(() => ours.sendControl(text), { timeout: 30_000, interval: 5 }).toBe(false);
    await until('onClose', () => here.closed.length > 0);
    expect(here.closed).toEqual(['the peer reads control messages too slowly']);
  });

  test('a link measures its round trip at both ends', async () => {
    const { ours, theirs } = await linkedPair();
    await until('the pongs', () => [ours, theirs].every(({ speed }) => speed.rttMs !== undefined));
    expect(ours.speed).toEqual({ rttMs: expect.any(Number) });
  });

  test('a link is closed at both ends when nothing is heard any more (half-open)', async () => {
    const { ours, theirs, proxy } = await linkedThroughProxy({ pingMs: 100, silenceMs: 1000 });
    const here = record(ours);
    const there = record(theirs);
    // Several silences long, kept alive by pings alone.
    const aliveUntilMs = performance.now() + 2500;
    await until('time to pass', () => performance.now() > aliveUntilMs);
    expect(here.closed).toEqual([]);
    expect(there.closed).toEqual([]);
    proxy.freeze();
    await until('closed at both', () => here.closed.length > 0 && there.closed.length > 0);
    expect(here.closed[0]).toMatch(/^nothing heard/);
    expect(there.closed[0]).toMatch(/^nothing heard/);
  });

  test('a link counts the bytes of a frame as a sign of life before the frame is whole', async () => {
    const { ours, theirs, proxy } = await linkedThroughProxy(NO_PINGS);
    const there = record(theirs);
    const sentAtMs = await sendHalfOfFrame(ours, theirs, proxy);
    await until('the receiver hears it', () => theirs.heardAtMs > sentAtMs, 5000);
    expect(there.bulk).toEqual([]);
  });

  test('a link tells the sender that bytes arrive, whose own pings wait behind them', async () => {
    const { ours, theirs, proxy } = await linkedThroughProxy(NO_PINGS);
    const sentAtMs = await sendHalfOfFrame(ours, theirs, proxy);
    await until('the sender hears of it', () => ours.heardAtMs > sentAtMs, 5000);
    expect(ours.heardAtMs).toBeGreaterThan(sentAtMs);
  });

  test('a link is closed as a pair when one of its connections breaks', async () => {
    const { ours, theirs, proxy } = await linkedThroughProxy();
    const here = record(ours);
    const there = record(theirs);
    proxy.cut(1);
    await until('closed at both', () => here.closed.length > 0 && there.closed.length > 0);
    expect(here.closed).toHaveLength(1);
    expect(there.closed).toHaveLength(1);
    await until('no connection left', () => proxy.open() === 0);
  });
});

describe('a dial fails with', () => {
  test('a dial fails with refused, where nobody listens', async () => {
    const { a, b } = await twoPeers();
    await b.transport.close('the test closes it');
    expect(await dialError(a, b)).toMatchObject({ kind: 'refused' });
  });

  test('a dial fails with wrong_key, unnoticed by the other side, where another key answers', async () => {
    const { a, b } = await twoPeers();
    const dialled = await a.transport.dial({
      host: '127.0.0.1',
      port: b.port,
      expectedPeer: ids[2].nodeId,
    });
    expect(!dialled.ok && dialled.error.kind).toBe('wrong_key');
    expect(b.links).toEqual([]);
    expect(b.logged.filter(({ fields }) => fields['kind'] !== 'flood')).toEqual([]);
  });

  const loggedKinds = ({ logged }: TestPeer): unknown[] =>
    logged.map(({ fields }) => fields['kind']);

  test('a dial fails with untrusted, where we do not trust its key', async () => {
    const { a, b } = await twoPeers();
    a.trust.set(b.identity.nodeId, 'revoked');
    expect(await dialError(a, b)).toMatchObject({ kind: 'untrusted' });
    expect(loggedKinds(b)).not.toContain('untrusted');
  });

  test('a dial fails with untrusted, where it does not know our key', async () => {
    const { a, b } = await twoPeers();
    b.trust.clear();
    expect(await dialError(a, b)).toMatchObject({ kind: 'untrusted' });
    expect(loggedKinds(b)).toContain('untrusted');
  });

  test('a dial fails with revoked, where it knows that our key was revoked', async () => {
    const { a, b } = await twoPeers();
    b.trust.set(a.identity.nodeId, 'revoked');
    expect(await dialError(a, b)).toMatchObject({ kind: 'revoked' });
    expect(loggedKinds(b)).toContain('revoked');
  });

  test('a dial fails with untrusted, where it is in another mesh', async () => {
    const { a, b } = await twoPeers();
    b.hello = { ...b.hello, mesh: OTHER_MESH };
    expect(await dialError(a, b)).toMatchObject({
      kind: 'untrusted',
      message: expect.stringContaining('another mesh'),
    });
    expect(b.refusals).toMatchObject([{ peer: a.identity.nodeId, fault: { code: 'wrong_mesh' } }]);
  });

  test('a dial fails with other, where it is this node itself', async () => {
    const { a } = await twoPeers();
    a.trust.set(a.identity.nodeId, 'trusted');
    const dialled = await a.transport.dial({
      host: '127.0.0.1',
      port: a.port,
      expectedPeer: null,
    });
    expect(!dialled.ok && dialled.error.kind).toBe('other');
    expect(!dialled.ok && dialled.error.message).toMatch(/this node itself/);
  });

  test('a dial fails with timeout, where a connection is taken and nothing is said', async () => {
    const { a } = await twoPeers();
    const silent = createServer(() => undefined).listen(0, '127.0.0.1');
    cleanup.add(() => silent.close());
    const port = await until('a port', () => portOf(silent));
    const dialled = await a.transport.dial({
      host: '127.0.0.1',
      port,
      expectedPeer: null,
      timeoutMs: 300,
    });
    expect(!dialled.ok && dialled.error.kind).toBe('timeout');
  });

  test('a dial fails with other, where it is called off', async () => {
    const { a } = await twoPeers();
    const silent = createServer(() => undefined).listen(0, '127.0.0.1');
    cleanup.add(() => silent.close());
    const port = await until('a port', () => portOf(silent));
    const controller = new AbortController();
    const dialling = a.transport.dial({
      host: '127.0.0.1',
      port,
      expectedPeer: null,
      signal: controller.signal,
    });
    controller.abort();
    const dialled = await dialling;
    expect(!dialled.ok && dialled.error.kind).toBe('other');
    expect(!dialled.ok && dialled.error.message).toMatch(/called off/);
  });

  test('a dial fails with other, where something else answers', async () => {
    const { a } = await twoPeers();
    const chatty = createServer((socket) => socket.end('SSH-2.0-OpenSSH_9.2\r\n')).listen(
      0,
      '127.0.0.1',
    );
    cleanup.add(() => chatty.close());
    const port = await until('a port', () => portOf(chatty));
    const dialled = await a.transport.dial({ host: '127.0.0.1', port, expectedPeer: null });
    expect(!dialled.ok && dialled.error.kind).toBe('other');
  });

  test('port_in_use is thrown where the port is taken', async () => {
    const { a, b } = await twoPeers();
    const options = {
      host: '127.0.0.1',
      port: b.port,
      onLink: () => undefined,
      onPair: () => null,
    };
    await expect(a.transport.listen(options)).rejects.toMatchObject({ code: 'port_in_use' });
  });
});

async function twoPeers(): Promise<{ a: TestPeer; b: TestPeer }> {
  const a = await startPeer(ids[0], cleanup);
  const b = await startPeer(ids[1], cleanup);
  trustEachOther(a, b);
  return { a, b };
}

async function dialError(from: TestPeer, to: TestPeer): Promise<unknown> {
  const expectedPeer: NodeId = to.identity.nodeId;
  const dialled = await from.transport.dial({
    host: '127.0.0.1',
    port: to.port,
    expectedPeer,
  });
  if (dialled.ok) throw new Error('the dial succeeded');
  return dialled.error;
}

/** One stream of random bytes from one mux to another, at the reader's pace. */
async function transfer(
  from: StreamMux,
  to: StreamMux,
  id: number,
  bytes: number,
): Promise<{ sent: string; received: string }> {
  const sent = createHash('sha256');
  const received = createHash('sha256');
  const block = drawBytes(256 * 1024);
  await new Promise<void>((resolve, reject) => {
    const incoming = to.openIncoming(id, STREAM_WINDOW_BYTES, {
      onData: (data) => {
        received.update(data);
        incoming.consumed(data.byteLength);
      },
      onEnd: resolve,
      onAbort: () => reject(new Error('the link was lost')),
    });
    let left = bytes;
    let pumping = false;
    const outgoing = from.openOutgoing(id, STREAM_WINDOW_BYTES, { onSent: () => pump() });
    const pump = (): void => {
      if (pumping) return;
      pumping = true;
      while (left > 0 && outgoing.queuedBytes === 0) {
        const chunk = block.subarray(0, Math.min(block.byteLength, left));
        left -= chunk.byteLength;
        sent.update(chunk);
        outgoing.write(chunk);
      }
      if (left === 0) outgoing.end();
      pumping = false;
    };
    pump();
  });
  return { sent: sent.digest('hex'), received: received.digest('hex') };
}

interface Proxy {
  readonly port: number;
  freeze(): void;
  /** Of what the dialler sends from now on, only so many bytes arrive. */
  allow(bytes: number): void;
  cut(index: number): void;
  open(): number;
}

function portOf(server: ReturnType<typeof createServer>): number | null {
  const address = server.address();
  return typeof address === 'object' && address !== null ? address.port : null;
}

/** A wire that can go dead without closing, as a network does. */
async function startProxy(toPort: number): Promise<Proxy> {
  const pairs: [Socket, Socket][] = [];
  let allowedBytes = Number.POSITIVE_INFINITY;
  const server = createServer((near) => {
    const far = connectTcp(toPort, '127.0.0.1');
    pairs.push([near, far]);
    near.on('data', (chunk: Buffer) => {
      const passed = chunk.subarray(0, allowedBytes);
      allowedBytes -= passed.length;
      far.write(passed);
    });
    far.on('data', (chunk: Buffer) => near.write(chunk));
    near.on('error', () => far.destroy()).on('close', () => far.destroy());
    far.on('error', () => near.destroy()).on('close', () => near.destroy());
  }).listen(0, '127.0.0.1');
  cleanup.add(() => {
    server.close();
    for (const pair of pairs) for (const socket of pair) socket.destroy();
  });
  const port = await until('the port of the proxy', () => portOf(server));
  return {
    port,
    freeze: () => pairs.flat().forEach((socket) => socket.pause()),
    allow: (bytes) => void (allowedBytes = bytes),
    cut: (index) => pairs[index]?.[0].destroy(),
    open: () => pairs.flat().filter((socket) => !socket.destroyed).length,
  };
}

async function linkedThroughProxy(
  keepalive = { pingMs: 5000, silenceMs: 15_000 },
): Promise<{ ours: PeerLink; theirs: PeerLink; proxy: Proxy }> {
  const a = await startPeer(ids[0], cleanup, { keepalive });
  const b = await startPeer(ids[1], cleanup, { keepalive });
  trustEachOther(a, b);
  const proxy = await startProxy(b.port);
  const ours = await dialOk(a, b, proxy.port);
  return { ours, theirs: await until('the link', () => b.links[0]), proxy };
}

const NO_PINGS = { pingMs: 600_000, silenceMs: 1_800_000 };

/**
 * Sends a frame of which only half arrives, once the first pings of the link are over.
 * @returns when it was sent
 */
async function sendHalfOfFrame(from: PeerLink, to: PeerLink, proxy: Proxy): Promise<number> {
  const quietMs = (): number => performance.now() - Math.max(from.heardAtMs, to.heardAtMs);
  await until('a quiet link', () => quietMs() > 200);
  const payload = new Uint8Array(128 * 1024);
  proxy.allow(payload.length / 2);
  const sentAtMs = performance.now();
  from.sendBulk(encodeStreamHeader(FRAME_DATA, 1), payload);
  return sentAtMs;
}
