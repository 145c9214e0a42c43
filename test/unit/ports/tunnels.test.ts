import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { JobId, NodeId } from '../../../src/util/ids.ts';
import { silentLogger } from '../../../src/util/log.ts';
import { seededRandom } from '../../../src/util/random.ts';
import { OriginPorts } from '../../../src/ports/origin-ports.ts';
import { Tunnel } from '../../../src/ports/tunnel.ts';
import { type TunnelLink, Tunnels } from '../../../src/ports/tunnels.ts';
import { StreamMux } from '../../../src/protocol/streams/stream-mux.ts';
import {
  TUNNEL_WINDOW_BYTES,
  type TunnelMessage,
  type TunnelMessageOf,
} from '../../../src/protocol/ports.ts';
import { drawSeed } from '../../fixtures/seed.ts';
import { firstOf } from '../../fixtures/short-run.ts';
import { thorough } from '../../fixtures/soak.ts';

const NODE = 'peer' as NodeId;
const JOB = 'job' as JobId;
/** A connection has a stream for each direction. */
const STREAMS_PER_CONNECTION = 2;
/** The limit for connections with one other node. */
const CONNECTIONS_MAX = 512;

async function listen(onSocket: (socket: Socket) => void): Promise<number> {
  const server = createServer({ allowHalfOpen: true }, onSocket).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

/** Two nodes whose link is lost, with all that is under way, whenever `isLost` says so. */
async function rig(
  onSocket: (socket: Socket) => void,
  { isLost = (): boolean => false, admits = true, losesDone = false } = {},
) {
  const there = await listen(onSocket);
  let links: TunnelLink[] = [];
  const sides = [0, 1].map(
    (side) =>
      new Tunnels({
        log: silentLogger,
        link: () => links[side] ?? null,
        admit: () => (admits ? ['::1', '127.0.0.1'] : null),
      }),
  );
  const relink = (): void => {
    for (const { mux } of links.splice(0)) mux.close();
    const deliver = (arrive: () => void): void =>
      void setImmediate(() => links === made && (isLost() ? relink() : arrive()));
    const made: TunnelLink[] = (['first', 'second'] as const).map((kind, side) => ({
      mux: new StreamMux((header, payload) => {
        const frame = Buffer.concat([header, payload ?? new Uint8Array()]);
        deliver(() => expect(made[1 - side]?.mux.receive(frame)).toBeNull());
      }, kind),
      send: (message) => {
        const { t } = message as TunnelMessage;
        if (t === 'port.ask' || (losesDone && side === 0 && t === 'port.done')) return true;
        deliver(() =>
          sides[1 - side]?.receive(NODE, message as TunnelMessageOf<'port.connect' | 'port.done'>),
        );
        return true;
      },
    }));
    links = made;
    for (const side of sides) side.linkUp(NODE);
  };
  relink();
  const here = await listen((socket) =>
    sides[0]?.forward(socket, { node: NODE, job: JOB, port: there }),
  );
  onTestFinished(() => sides.forEach((side) => side.resetAll()));
  return {
    sides,
    there,
    relink,
    dial: () => connect({ port: here, host: '127.0.0.1', allowHalfOpen: true }),
    streamsOpen: () => ({ here: links[0]?.mux.size, there: links[1]?.mux.size }),
  };
}

const hashOf = (bytes: Buffer): string => createHash('sha1').update(bytes).digest('hex');

it.each(firstOf([1, 2, 3, drawSeed()], 2))(
  'connections lose and repeat nothing over many lost links, seed %i',
  async (seed) => {
    const random = seededRandom(seed);
    const { dial, streamsOpen } = await rig((socket) => socket.pipe(socket), {
      isLost: () => random.next() < 0.02,
    });
    const sent = [0, 1, 70_000, 3_000_000].map((size) =>
      Buffer.alloc(size, `${size} of seed ${seed}`),
    );
    const echoes = await Promise.all(sent.map((bytes) => buffer(dial().end(bytes))));
    expect(echoes.map(hashOf)).toEqual(sent.map(hashOf));
    await expect.poll(streamsOpen).toEqual({ here: 0, there: 0 });
  },
);

it('32 of 34 connections have the wide window', async () => {
  const opened = vi.spyOn(StreamMux.prototype, 'openOutgoing');
  onTestFinished(() => opened.mockRestore());
  const { dial } = await rig((socket) => socket.on('error', () => undefined).write('hello'));
  const clients = Array.from({ length: 34 }, () => dial().on('error', () => undefined));
  await Promise.all(clients.map((client) => once(client, 'data')));
  const credits = opened.mock.calls.map(([, creditBytes]) => creditBytes);
  expect(credits).toHaveLength(STREAMS_PER_CONNECTION * clients.length);
  expect(credits.filter((bytes) => bytes > TUNNEL_WINDOW_BYTES)).toHaveLength(
    STREAMS_PER_CONNECTION * 32,
  );
});

it('a server may end its half first, and still gets all', async () => {
  let got = '';
  const { dial } = await rig((socket) =>
    socket.end('first').on('data', (chunk) => (got += String(chunk))),
  );
  const client = dial();
  await once(client.resume(), 'end');
  client.end('later');
  await expect.poll(() => got).toBe('later');
});

it.each([
  ['the other node does not admit it', { admits: false }],
  ['its server resets it', {}],
])('a connection is reset if %s', async (_, options) => {
  const { dial, streamsOpen } = await rig(
    (socket) => socket.once('data', () => socket.resetAndDestroy()),
    options,
  );
  const client = dial();
  client.write('hello');
  await expect(buffer(client)).rejects.toMatchObject({
    code: expect.stringMatching(/ECONNRESET|EPIPE/),
  });
  await expect.poll(streamsOpen).toEqual({ here: 0, there: 0 });
});

function withFakeTimeouts(): void {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
}

it('a connection is forgotten although its last message was lost with the link', async () => {
  const { dial, streamsOpen, relink } = await rig((socket) => socket.pipe(socket), {
    losesDone: true,
  });
  const resets = vi.spyOn(Tunnel.prototype, 'reset');
  onTestFinished(() => resets.mockRestore());
  await buffer(dial().end('hello'));
  await expect.poll(streamsOpen).toEqual({ here: 0, there: 0 });
  withFakeTimeouts();
  relink();
  vi.runOnlyPendingTimers();
  expect(resets).toHaveBeenCalled();
});

it('new streams for a connection that is not read add nothing to what waits for its reader', async () => {
  const port = await listen((socket) => onTestFinished(() => void socket.destroy()));
  const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
  await once(socket, 'connect');
  socket.cork();
  const tunnel = new Tunnel(socket, TUNNEL_WINDOW_BYTES, {
    sendDone: () => undefined,
    onClosed: () => undefined,
  });
  onTestFinished(() => void socket.destroy());
  const mux = new StreamMux(() => undefined, 'first');
  const theirs = new StreamMux(
    (head, bytes) => mux.receive(Buffer.concat([head, bytes ?? Buffer.of()])),
    'second',
  );
  for (let links = 0; links < 10; links++) {
    const forth = theirs.nextId();
    const back = theirs.nextId();
    tunnel.answer(mux, back, forth, 0);
    theirs
      .openOutgoing(forth, TUNNEL_WINDOW_BYTES, { onAbort: () => undefined })
      .write(Buffer.alloc(TUNNEL_WINDOW_BYTES));
  }
  expect(socket.writableLength).toBeGreaterThan(0);
  expect(socket.writableLength).toBeLessThanOrEqual(TUNNEL_WINDOW_BYTES);
});

it('the origin ends connections to its server after the last job that names it, whatever the executor does', async () => {
  const { dial, sides, there, streamsOpen } = await rig((socket) =>
    socket.on('error', () => undefined).pipe(socket),
  );
  const origin = new OriginPorts(sides[1] as Tunnels, silentLogger);
  const client = dial();
  client.write('hello');
  await once(client, 'data');
  withFakeTimeouts();
  const lastJob = 'other' as JobId;
  for (const job of [JOB, lastJob])
    origin.watch({
      job,
      attempt: 1,
      node: NODE,
      name: 'peer',
      comeHere: false,
      back: [there],
      notify: () => undefined,
    });
  const streamsAfter = (job: JobId): number | undefined => {
    origin.forget(job);
    vi.advanceTimersByTime(60_000);
    return streamsOpen().there;
  };
  const failed = once(client, 'error');
  expect(streamsAfter(JOB)).toBe(STREAMS_PER_CONNECTION);
  expect(streamsAfter(lastJob)).toBe(0);
  await failed;
});

it.runIf(thorough)(
  'half-closed connections give way at the limit, those of the port that has most first',
  async () => {
    const kept: Socket[] = [];
    let ends = 0;
    const keep = (socket: Socket): void =>
      void kept.push(
        socket
          .on('error', () => undefined)
          .on('end', () => (ends += 1))
          .resume(),
      );
    onTestFinished(() => kept.forEach((socket) => socket.destroy()));
    const { dial, sides, streamsOpen } = await rig(keep);
    const slow = await listen(keep);
    const here = await listen((socket) =>
      sides[0]?.forward(socket, { node: NODE, job: JOB, port: slow }),
    );
    const answer = buffer(connect({ port: here, host: '127.0.0.1', allowHalfOpen: true }).end());
    await expect.poll(() => ends).toBe(1);
    // Ten batches of connections to the other port go beyond CONNECTIONS_MAX.
    for (let clients = 53; clients <= 530; clients += 53) {
      for (let count = 0; count < 53; count++)
        kept.push(
          dial()
            .on('error', () => undefined)
            .end(),
        );
      await expect.poll(() => ends).toBeGreaterThan(clients);
    }
    expect(streamsOpen().here).toBeLessThanOrEqual(STREAMS_PER_CONNECTION * CONNECTIONS_MAX);
    expect(streamsOpen().there).toBeLessThanOrEqual(STREAMS_PER_CONNECTION * CONNECTIONS_MAX);

    kept[0]?.end('late');
    expect(String(await answer)).toBe('late');
  },
);
