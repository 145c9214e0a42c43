import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { NodeId } from '../../../src/util/ids.ts';
import { type Logger, silentLogger } from '../../../src/util/log.ts';
import { NearbyMachines } from '../../../src/mesh/nearby.ts';
import {
  AddressSaver,
  loadAddresses,
  nextIncarnation,
  saveAddresses,
  saveIncarnation,
} from '../../../src/mesh/stored-state.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const A = 'a'.repeat(52) as NodeId;
const B = 'b'.repeat(52) as NodeId;

function warnings(): { readonly log: Logger; readonly warned: string[] } {
  const warned: string[] = [];
  return { warned, log: { ...silentLogger, warn: (message) => void warned.push(message) } };
}

test('the first address of a member is saved at once, and later ones together', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const path = join(folder(), 'members.json');
  const book = new Map<NodeId, { host: string; port: number }[]>();
  const saver = new AddressSaver(path, () => book, silentLogger);
  for (const id of [A, B]) {
    book.set(id, [{ host: '192.0.2.1', port: 47_470 }]);
    saver.changed();
    vi.advanceTimersByTime(1);
    expect([...loadAddresses(path, silentLogger).keys()]).toEqual([A]);
  }
  vi.runOnlyPendingTimers();
  expect(loadAddresses(path, silentLogger)).toEqual(book);
});

describe("a node's incarnation", () => {
  test("a node's incarnation grows with every start", () => {
    const path = join(folder(), 'state.json');
    const first = nextIncarnation(path, silentLogger);
    expect(nextIncarnation(path, silentLogger)).toBe(first + 1);
    saveIncarnation(path, 500);
    expect(nextIncarnation(path, silentLogger)).toBe(501);
  });

  test("a node's incarnation is in a private file before it is used", () => {
    const path = join(folder(), 'state.json');
    saveIncarnation(path, 500);
    nextIncarnation(path, silentLogger);
    expect(JSON.parse(readFileSync(path, 'utf8'))).toEqual({ version: 1, incarnation: 501 });
    expect(statSync(path).mode & 0o077).toBe(0);
  });

  test.each([
    '',
    '{',
    'null',
    '{"version":2,"incarnation":5}',
    '{"version":1,"incarnation":-1}',
    '{"version":1}',
    '\0\0\0',
  ])("a node's incarnation is above any earlier one where the file is damaged: %j", (text) => {
    const path = join(folder(), 'state.json');
    writeFileSync(path, text);
    const { log, warned } = warnings();
    const incarnation = nextIncarnation(path, log);
    expect(incarnation).toBeGreaterThan(1_700_000_000);
    expect(warned).toHaveLength(1);
    expect(nextIncarnation(path, log)).toBe(incarnation + 1);
  });
});

const savedWay = (host: string): string =>
  JSON.stringify({ version: 1, peers: [{ id: A, addresses: [{ host, port: 0, ssh: true }] }] });

describe('the last addresses of peers', () => {
  test('the last addresses of peers come back as they were saved', () => {
    const path = join(folder(), 'members.json');
    expect(loadAddresses(path, silentLogger)).toEqual(new Map());
    const book = new Map([
      [
        A,
        [
          { host: '10.0.0.2', port: 47_470 },
          { host: 'fd00::1', port: 1 },
          { host: 'ada@box', port: 0, ssh: true as const },
        ],
      ],
      [B, []],
    ]);
    saveAddresses(path, book, silentLogger);
    expect(loadAddresses(path, silentLogger)).toEqual(book);
  });

  test.each([
    '{',
    '[]',
    JSON.stringify({ version: 1, peers: [{ id: 'me', addresses: [] }] }),
    savedWay('-oProxyCommand=x'),
  ])('the last addresses of peers are none where the file is damaged: %j', (text) => {
    const path = join(folder(), 'members.json');
    writeFileSync(path, text);
    const { log, warned } = warnings();
    expect(loadAddresses(path, log)).toEqual(new Map());
    expect(warned).toHaveLength(1);
  });

  test('the last addresses of peers are lost with a warning where they cannot be saved', () => {
    const path = join(folder(), 'members.json');
    mkdirSync(join(path, 'in the way'), { recursive: true });
    const { log, warned } = warnings();
    saveAddresses(path, new Map([[A, []]]), log);
    expect(warned).toHaveLength(1);
  });
});

describe('machines nearby', () => {
  const hint = (n: number, name: string | null = `m${n}`) => ({
    host: `10.0.${n >> 8}.${n & 255}`,
    port: 47_470,
    claimedId: `id${n}`,
    claimedName: name,
  });

  test('machines nearby are at most 64, the latest heard', () => {
    const nearby = new NearbyMachines();
    for (let n = 0; n < 1000; n++) nearby.add(hint(n), n);
    const listed = nearby.list(1000);
    expect(listed).toHaveLength(64);
    expect(listed.at(-1)).toEqual({ name: 'm999', address: '10.0.3.231:47470' });
    for (let n = 0; n < 100; n++) nearby.add(hint(999), 1000 + n);
    expect(nearby.list(1100)).toHaveLength(64);
  });

  test('machines nearby go when they have been silent for two and a half hours', () => {
    const silentMsMax = 2.5 * 3_600_000;
    const nearby = new NearbyMachines();
    nearby.add({ ...hint(1), claimedId: A }, 0);
    nearby.add({ ...hint(2), claimedId: B }, 100_000);
    expect(nearby.list(silentMsMax)).toHaveLength(2);
    expect(nearby.list(silentMsMax + 1)).toEqual([{ name: 'm2', address: '10.0.0.2:47470' }]);
  });

  test('a machine nearby goes when it is forgotten, as after it has joined', () => {
    const nearby = new NearbyMachines();
    nearby.add({ ...hint(2), claimedId: B }, 100_000);
    nearby.forget(B);
    expect(nearby.list(100_000)).toEqual([]);
  });

  test('a machine nearby keeps the address that was seen first', () => {
    const nearby = new NearbyMachines();
    nearby.add({ ...hint(1, null), claimedId: A }, 0);
    nearby.add({ ...hint(2, null), claimedId: A }, 1);
    expect(nearby.list(2)).toMatchObject([{ address: '10.0.0.1:47470' }]);
  });

  test('a machine nearby that announces no name is called by its id', () => {
    const nearby = new NearbyMachines();
    nearby.add({ ...hint(1, null), claimedId: A }, 0);

    expect(nearby.list(2)).toEqual([{ name: 'aaaaaaaa', address: '10.0.0.1:47470' }]);
  });
});
