import { statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { InviteToken } from '../../src/protocol/mesh/pairing.ts';
import {
  frame,
  identityOf,
  openTls,
  pairRaw,
  type PemPair,
  say,
  staysSmall,
  tokenOf,
  UPGRADE,
  upgradeText,
} from '../fixtures/hostile-peer.ts';
import { daemonPid, logOf } from '../fixtures/node-probes.ts';
import { isAlive, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { sized } from '../fixtures/soak.ts';
import { makeTestIdentity, type TestIdentity } from '../fixtures/test-certificate.ts';
import { until, WAIT_MS_MAX } from '../fixtures/until.ts';

const MIB = 1024 * 1024;
const GROWTH_BYTES_MAX = 20 * MIB;
/**
 * Of a normal life; and of each kind of refusal one each 10 s, however long a slow machine takes
 * for the attack.
 */
const OTHER_LINES_MAX = 60;
const KINDS_MAX = 10;
const REFUSALS_EVERY_MS = 10_000;

let mesh: TestMesh;
let target: TestNode;
let port = 0;
let stranger: TestIdentity;
/** The only key that a test admits to the mesh of the target. */
let honest: TestIdentity;

beforeAll(async () => {
  mesh = await TestMesh.start(['target']);
  target = mesh.node('target');
  ({ port } = target);
  stranger = await makeTestIdentity();
  honest = await makeTestIdentity();
});
afterAll(() => mesh.stop());

const statusOf = async (keys: PemPair | null, text: string): Promise<number> => {
  const answer = await say(await openTls(port, keys), text);
  return Number(/^HTTP\/1\.1 (\d+)/.exec(answer)?.[1] ?? 0);
};
const withHeader = (name: string, value: string): string =>
  upgradeText({ ...UPGRADE, [name]: value });
const without = (name: string): string =>
  upgradeText(Object.fromEntries(Object.entries(UPGRADE).filter(([key]) => key !== name)));
/** The daemon is the same one, has admitted no stranger, and answers. */
async function unharmed(): Promise<void> {
  const status = await target.status();
  expect(status.daemon_pid).toBe(target.pid);
  const members = status.nodes.filter(({ id }) => id !== honest.nodeId);
  expect(members.map(({ name }) => name)).toEqual(['target']);
  expect(isAlive(daemonPid(target))).toBe(true);
}

describe('who has no place in the mesh is refused before any method', () => {
  it.each<[string, number, () => string]>([
    ['control under an unknown key', 403, () => upgradeText()],
    [
      'bulk under an unknown key',
      403,
      () => withHeader('Sec-WebSocket-Protocol', 'meshwork.bulk.1'),
    ],
    ['an Origin', 403, () => withHeader('Origin', 'https://example.org')],
    [
      'an Origin on a pairing',
      403,
      () =>
        upgradeText({ ...UPGRADE, 'Sec-WebSocket-Protocol': 'meshwork.pair.1', Origin: 'null' }),
    ],
    ['another path', 404, () => upgradeText(UPGRADE, '/')],
    ['a path above', 404, () => upgradeText(UPGRADE, '/meshwork/../meshwork')],
    ['a wrong subprotocol', 400, () => withHeader('Sec-WebSocket-Protocol', 'chat')],
    ['no subprotocol', 400, () => without('Sec-WebSocket-Protocol')],
    ['no WebSocket', 426, () => 'GET /meshwork HTTP/1.1\r\nHost: x\r\n\r\n'],
    ['a POST', 404, () => 'POST /api/run HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}'],
  ])('a stranger (%s) is refused with HTTP %i', async (_, status, text) => {
    expect(await statusOf(stranger, text())).toBe(status);
    await unharmed();
  });

  it('a client without a certificate gets HTTP 401', async () => {
    expect(await statusOf(null, upgradeText())).toBe(401);
    await unharmed();
  });

  it('a client with TLS 1.2 gets no handshake', async () => {
    await expect(openTls(port, stranger, { maxVersion: 'TLSv1.2' })).rejects.toThrow();
    await unharmed();
  });
});

describe('tokens', () => {
  it('a token works only for the first key that uses it', async () => {
    const apart = await TestMesh.start(['inviter']);
    onTestFinished(() => apart.stop());
    const node = apart.node('inviter');
    const token = await tokenOf(node);
    const first = await pairRaw(node.port, stranger, stranger, token);
    expect(first.reply?.['t']).toBe('pair.granted');
    expect((await pairRaw(node.port, stranger, stranger, token)).reply?.['t']).toBe('pair.granted');
    const other = await makeTestIdentity();
    expect((await pairRaw(node.port, other, other, token)).reply).toMatchObject({
      code: 'token_used',
    });
    // `pairRaw` asks for the role admin, too, which this token does not give.
    const roles = (await node.call('status', {})).nodes.map(({ roles: own }) => own.join());
    expect(roles.filter((own) => own.includes('admin')).length).toBe(1);
  });

  it('five wrong guesses use a token up, so that the sixth is refused although it is right', async () => {
    const token = await tokenOf(target);
    for (let guess = 1; guess <= 5; guess++) {
      const wrong = { ...token, secret: new Uint8Array(16).fill(guess) };
      const keys = await makeTestIdentity();
      expect((await pairRaw(port, keys, keys, wrong)).reply).toMatchObject({ t: 'pair.refused' });
    }
    expect((await pairRaw(port, stranger, stranger, token)).reply).toMatchObject({
      code: 'token_guesses_exhausted',
    });
    await unharmed();
  });

  it('tokens are refused when expired, unknown, for another inviter, replayed, or under another id', async () => {
    const short = await tokenOf(target, 1000);
    const expiresAt = performance.now() + 1100;
    const good = await tokenOf(target);
    const unknown = { ...good, invite: 'aaaaaaaaaaaaa' as InviteToken['invite'] };
    expect((await pairRaw(port, stranger, stranger, unknown)).reply).toMatchObject({
      t: 'pair.refused',
    });
    const otherInviter = { ...good, inviter: stranger.nodeId };
    expect((await pairRaw(port, stranger, stranger, otherInviter)).reply).toMatchObject({
      t: 'pair.refused',
    });
    // The proof that was made for one connection is replayed on another.
    const { mac } = await pairRaw(port, stranger, stranger, good, { name: '$(touch x)' });
    expect((await pairRaw(port, stranger, stranger, good, { mac })).reply).toMatchObject({
      t: 'pair.refused',
    });
    const impostor = await makeTestIdentity();
    expect((await pairRaw(port, impostor, stranger, good)).reply).toMatchObject({
      t: 'pair.refused',
    });
    const wrongShape = { wants: ['root'] };
    expect((await pairRaw(port, stranger, stranger, good, wrongShape)).reply).toMatchObject({
      t: 'pair.refused',
    });
    await until('the short one is over', () => performance.now() > expiresAt, WAIT_MS_MAX);
    expect((await pairRaw(port, stranger, stranger, short)).reply).toMatchObject({
      code: 'token_expired',
    });
    await unharmed();
  });
});

describe('malformed and huge', () => {
  const pairing = { ...UPGRADE, 'Sec-WebSocket-Protocol': 'meshwork.pair.1' };
  /** Sends the bytes in a pairing, which any key may open, and waits until that is closed. */
  async function sendUntilClosed(bytes: Buffer): Promise<string> {
    const socket = await openTls(port, stranger);
    const text = await say(socket, upgradeText(pairing), (sofar) => sofar.includes('\r\n\r\n'));
    expect(text).toContain('101');
    return say(socket, bytes);
  }

  it.each<[string, () => Buffer]>([
    ['a zero-length frame', () => frame(0x81, Buffer.alloc(0))],
    ['a frame that declares 2 GiB', () => frame(0x81, Buffer.alloc(1024), 2 ** 31)],
    ['a frame that declares 2^62 bytes', () => frame(0x81, Buffer.alloc(0), 2 ** 62)],
    [
      'a fragment bomb',
      () =>
        Buffer.concat([
          frame(0x01, Buffer.from('x')),
          ...Array.from({ length: 5000 }, () => frame(0x00, Buffer.from('x'))),
        ]),
    ],
    [
      'empty fragments without end',
      () =>
        Buffer.concat([
          frame(0x01, Buffer.alloc(0)),
          ...Array.from({ length: 5000 }, () => frame(0x00, Buffer.alloc(0))),
        ]),
    ],
    ['5 KiB of JSON', () => frame(0x81, Buffer.from(JSON.stringify({ t: 'x'.repeat(5000) })))],
    ['binary', () => frame(0x82, Buffer.from('{}'))],
    ['deep nesting', () => frame(0x81, Buffer.from('['.repeat(4000)))],
  ])('a connection that sends malformed or huge data is closed: %s', async (_, bytes) => {
    await sendUntilClosed(bytes());
    await unharmed();
  });

  const startsWithoutEnd = Buffer.concat(
    Array.from({ length: 200 }, () => frame(0x01, Buffer.from('x'))),
  );

  /** @returns false if the daemon has turned the connection away, which is a right answer, too */
  async function connectBadly(index: number): Promise<boolean> {
    const key = index % 3 === 0 ? null : stranger;
    const opensPairing = index % 2 === 0;
    const request = opensPairing ? upgradeText(pairing) : withHeader('X-Fill', 'x'.repeat(6000));
    const hugeFrame = frame(0x81, Buffer.alloc(16 * 1024), 2 ** 31);
    const frames = index % 4 === 0 ? startsWithoutEnd : hugeFrame;
    try {
      const socket = await openTls(port, key);
      await say(socket, request, () => true);
      socket.write(frames);
      await say(socket, Buffer.alloc(0));
      return true;
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      return false;
    }
  }

  async function flood(waves: number): Promise<void> {
    const gotThrough: boolean[] = [];
    for (let wave = 0; wave < waves; wave++)
      gotThrough.push(
        ...(await Promise.all(Array.from({ length: 50 }, (_, at) => connectBadly(at)))),
      );
    expect(gotThrough, 'whether each connection of the flood reached the daemon').toContain(true);
  }

  /** What the daemon allocates once for such connections is no growth. */
  const warmedUp = sharedRun(() => flood(sized(25, 4)));

  it('a flood of malformed connections leaves the daemon small', async () => {
    await warmedUp();
    await staysSmall(target, GROWTH_BYTES_MAX, () => flood(sized(10, 4)));
    await unharmed();
  });

  it('a flood of malformed connections adds few lines to the log', async () => {
    await warmedUp();
    const linesBefore = logOf(target).split('\n').length;
    const startedMs = performance.now();

    await flood(sized(10, 4));

    const spans = Math.ceil((performance.now() - startedMs) / REFUSALS_EVERY_MS);
    const linesAdded = logOf(target).split('\n').length - linesBefore;
    expect(linesAdded).toBeLessThan(OTHER_LINES_MAX + KINDS_MAX * spans);
  });

  it('an honest key can pair after a flood of malformed connections', async () => {
    await warmedUp();
    const token = await tokenOf(target);
    expect((await pairRaw(port, honest, honest, token)).reply?.['t']).toBe('pair.granted');
  });
});

describe('what lies on the disk', () => {
  it('what a node keeps on the disk is for its owner alone', () => {
    const modeOf = (...path: string[]): string =>
      (statSync(join(target.home, ...path)).mode & 0o777).toString(8);
    expect(modeOf('control.sock')).toBe('600');
    expect(modeOf('identity')).toBe('700');
    expect(modeOf('identity', 'key.pem')).toBe('600');
    for (const file of ['daemon.log', 'audit.log', 'trust.json', 'state.json'])
      expect(modeOf(file)).toBe('600');
  });

  it('the key on the disk is the one from which a node has its id', async () => {
    expect((await identityOf(target.home)).nodeId).toBe(target.id);
  });
});
