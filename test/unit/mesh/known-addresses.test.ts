import { networkInterfaces } from 'node:os';
import { describe, expect, test } from 'vitest';
import { base32, type NodeId } from '../../../src/util/ids.ts';
import { KnownAddresses } from '../../../src/mesh/known-addresses.ts';
import { isOwnHost } from '../../../src/mesh/own-addresses.ts';
import { ADDRESSES_MAX } from '../../../src/protocol/mesh/membership.ts';

const NODE = base32(new Uint8Array(33).fill(1)).slice(0, 52) as NodeId;
const DIALLED_BY_US = true;
const DIALLED_BY_PEER = false;
const at = (host: number, port = 47470) => ({ host: `203.0.113.${host}`, port });
const many = (from: number, count: number) =>
  Array.from({ length: count }, (_, index) => at(from + index));

test('what a node says of itself again and again leaves room for where it is next', () => {
  const book = new KnownAddresses();
  for (let said = 0; said < 4 * ADDRESSES_MAX; said++) book.learn(NODE, [at(1), at(2), at(3)]);
  expect(book.learn(NODE, [at(9)])).toContainEqual(at(9));
});

test('where a node says that it is now takes the place of where it was long ago, and is tried before', () => {
  const book = new KnownAddresses();
  for (let host = 1; host <= 2 * ADDRESSES_MAX; host++) {
    const known = book.learn(NODE, [at(host)]);
    expect(known[0]).toEqual(at(host));
    expect(known.length).toBeLessThanOrEqual(ADDRESSES_MAX);
  }
  book.learn(NODE, many(100, 3));
  expect(book.addressesOf(NODE).slice(0, 3)).toEqual(many(100, 3));
});

function bookFullOfLinks(): KnownAddresses {
  const book = new KnownAddresses();
  for (let host = 1; host <= 2 * ADDRESSES_MAX; host++) book.dialWorked(NODE, at(host));
  return book;
}

test('where a link stood last comes before where the node says that it is', () => {
  expect(bookFullOfLinks().learn(NODE, [at(200)])[0]).toEqual(at(2 * ADDRESSES_MAX));
});

test('where links stood does not keep out where the node says that it is', () => {
  expect(bookFullOfLinks().learn(NODE, [at(200)])).toContainEqual(at(200));
});

test('at the host where it was last, the port that it says it is at now is tried before the others', () => {
  const book = new KnownAddresses();
  book.learn(NODE, [at(1, 1000), at(2)]);
  book.dialWorked(NODE, at(1, 1000));
  book.linked(NODE, '203.0.113.1:40000', DIALLED_BY_PEER);
  expect(book.learn(NODE, [at(1, 2000), at(2)])).toEqual([at(1, 2000), at(1, 1000), at(2)]);
  book.dialWorked(NODE, at(1, 2000));
  expect(book.addressesOf(NODE)).toEqual([at(1, 2000), at(1, 1000), at(2)]);
});

test('the end of a tunnel is forgotten once the tunnel is, and all else stays', () => {
  const book = new KnownAddresses();
  const tunnel = { host: '127.0.0.1', port: 40_123 };
  book.learn(NODE, [at(1)]);
  book.dialWorked(NODE, tunnel);
  book.forget(NODE, tunnel);
  expect(book.addressesOf(NODE)).toEqual([at(1)]);
  book.linked(NODE, '203.0.113.1:40000', DIALLED_BY_US);
  expect(book.atLastLinkedHost(NODE, [tunnel])).toEqual([]);
});

describe('the addresses where a last link may have stood', () => {
  const home = { host: '192.168.1.20', port: 47470 };
  const all = [at(1, 1000), at(1, 2000), at(2), home];

  test('before any link was noted, the last one may have stood at any address', () => {
    const book = new KnownAddresses();
    book.dialWorked(NODE, home);
    expect(book.atLastLinkedHost(NODE, all)).toEqual(all);
  });

  test('the addresses where a last link may have stood are those at its host, whatever their port', () => {
    const book = new KnownAddresses();
    book.dialWorked(NODE, home);
    book.linked(NODE, '203.0.113.1:40000', DIALLED_BY_PEER);
    expect(book.atLastLinkedHost(NODE, all)).toEqual([at(1, 1000), at(1, 2000)]);
    book.linked(NODE, '198.51.100.7:40000', DIALLED_BY_PEER);
    expect(book.atLastLinkedHost(NODE, all)).toEqual([]);
  });

  test('the addresses where a last link may have stood have the host that was dialled where a name or a forwarded port leads to another', () => {
    const book = new KnownAddresses();
    const named = { host: 'laptop.example', port: 5000 };
    book.dialWorked(NODE, named);
    book.linked(NODE, '203.0.113.1:5000', DIALLED_BY_US);
    expect(book.atLastLinkedHost(NODE, [...all, named])).toEqual([at(1, 1000), at(1, 2000), named]);
  });

  test('the addresses where a last link may have stood are the way through ssh alone where the link went that way', () => {
    const book = new KnownAddresses();
    const way = { host: '203.0.113.1', port: 0, ssh: true } as const;
    book.linked(NODE, '203.0.113.1:40000', DIALLED_BY_PEER);
    expect(book.atLastLinkedHost(NODE, [...all, way])).toEqual([at(1, 1000), at(1, 2000)]);
    book.dialWorked(NODE, way);
    book.linked(NODE, 'ssh://203.0.113.1', DIALLED_BY_US);
    expect(book.atLastLinkedHost(NODE, [...all, way])).toEqual([way]);
  });

  test('the addresses where a last link may have stood are none once this machine is in another network, where others have the same addresses', () => {
    let own = '192.168.1.7';
    const book = new KnownAddresses(() => own);
    book.linked(NODE, '192.168.1.20:40000', DIALLED_BY_PEER);
    expect(book.atLastLinkedHost(NODE, all)).toEqual([home]);
    own = '10.0.0.7';
    expect(book.atLastLinkedHost(NODE, all)).toEqual([]);
    own = '192.168.1.7';
    expect(book.atLastLinkedHost(NODE, all)).toEqual([home]);
  });
});

test('addresses of this machine are known as such, others are not', () => {
  const own = Object.values(networkInterfaces()).flatMap((all) =>
    (all ?? []).map(({ address }) => address),
  );
  for (const host of ['127.0.0.1', '127.5.0.1', '::1', ...own])
    expect(isOwnHost(host), host).toBe(true);
  for (const host of ['192.0.2.1', '2001:db8::1', 'localhost.example'])
    expect(isOwnHost(host), host).toBe(false);
});

test('a way through ssh stays, however many other addresses are learned or worked', () => {
  const book = new KnownAddresses();
  const way = { host: 'ada@box', port: 0, ssh: true } as const;
  book.dialWorked(NODE, way);
  for (let host = 1; host <= 2 * ADDRESSES_MAX; host++) {
    book.dialWorked(NODE, at(host));
    book.learn(NODE, [at(100 + host)]);
  }
  expect(book.addressesOf(NODE).at(-1)).toEqual(way);
});

describe('the loopback address that a node announces without a network', () => {
  const loopback = { host: '127.0.0.1', port: 47470 };

  test('loopback is not learned from a node whose link came from another machine', () => {
    const book = new KnownAddresses();
    book.learnAnnounced(NODE, [at(1)]);
    book.linked(NODE, '203.0.113.1:40000', DIALLED_BY_PEER);
    book.learnAnnounced(NODE, [loopback]);
    expect(book.addressesOf(NODE)).toEqual([at(1)]);
  });

  test('loopback that was stored earlier is forgotten once the node announces another machine', () => {
    const book = new KnownAddresses();
    book.learn(NODE, [loopback]);
    book.learnAnnounced(NODE, [at(1)]);
    expect(book.addressesOf(NODE)).toEqual([at(1)]);
  });

  test('loopback is learned from a node that may be on this machine', () => {
    const book = new KnownAddresses();
    book.learnAnnounced(NODE, [loopback]);
    expect(book.addressesOf(NODE)).toEqual([loopback]);
  });

  test('loopback stays where a dial has worked', () => {
    const book = new KnownAddresses();
    book.dialWorked(NODE, loopback);
    book.learnAnnounced(NODE, [at(1)]);
    expect(book.addressesOf(NODE)).toContainEqual(loopback);
  });

  test('the end of a tunnel, at another port of loopback, stays', () => {
    const book = new KnownAddresses();
    const tunnel = { ...loopback, port: 9000 };
    book.learn(NODE, [tunnel]);
    book.learnAnnounced(NODE, [at(1)]);
    expect(book.addressesOf(NODE)).toContainEqual(tunnel);
  });
});
