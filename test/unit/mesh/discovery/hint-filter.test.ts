import { describe, expect, it } from 'vitest';
import {
  ADDRESSES_MAX,
  FORWARDED_BURST_MAX,
  FORWARDED_PER_SECOND_MAX,
  HintFilter,
  KNOWN_MAX,
  KNOWN_PER_SOURCE_MAX,
  REPEAT_MS,
  type MdnsAnswer,
} from '../../../../src/mesh/discovery/hint-filter.ts';

const PEER = 'p'.repeat(52);
const LATER_MS = 60_000;

const idOf = (n: number): string =>
  n.toString(2).replaceAll('0', 'a').replaceAll('1', 'b').padStart(52, 'c');
const answer = (over: Partial<MdnsAnswer> = {}): MdnsAnswer => ({
  id: PEER,
  port: 47_470,
  source: '10.0.0.2',
  addresses: ['10.0.0.2'],
  ...over,
});

describe('HintFilter', () => {
  it('HintFilter passes a new announcement on, its packet source first, with no name', () => {
    const hints = new HintFilter(0).offer(
      answer({ addresses: ['192.168.1.2', '10.0.0.2', 'fd00::2'] }),
      0,
    );
    expect(hints.map((hint) => hint.host)).toEqual(['10.0.0.2', '192.168.1.2', 'fd00::2']);
    expect(hints[0]).toEqual({
      host: '10.0.0.2',
      port: 47_470,
      claimedId: PEER,
      claimedName: null,
    });
  });

  it.each<[string, Partial<MdnsAnswer>]>([
    ['no id', { id: undefined }],
    ['a short id', { id: 'abc' }],
    ['an id with a path', { id: '../../etc/passwd' }],
    ['an id in capitals', { id: PEER.toUpperCase() }],
    ['port 0', { port: 0 }],
    ['port 65536', { port: 65_536 }],
    ['a fraction as port', { port: 1.5 }],
    ['a text as port', { port: '80' }],
    [
      'no usable address',
      { source: '127.0.0.1', addresses: ['0.0.0.0', '224.0.0.1', 'fe80::1', '::1', 'x', ''] },
    ],
  ])('HintFilter drops %s', (_what, over) => {
    const filter = new HintFilter(0);
    expect(filter.offer(answer(over), 0)).toEqual([]);
    expect(filter.size).toBe(0);
  });

  it('HintFilter passes the same announcement on once per interval', () => {
    const filter = new HintFilter(0);
    expect(filter.offer(answer(), 0)).toHaveLength(1);
    expect(filter.offer(answer(), REPEAT_MS - 1)).toEqual([]);
    expect(filter.offer(answer(), REPEAT_MS)).toHaveLength(1);
  });

  it('HintFilter passes a changed address on at once, and again after the interval', () => {
    const filter = new HintFilter(0);
    const changed = answer({ addresses: ['10.0.0.3'] });
    filter.offer(answer(), 0);
    // One hint is for the source of the packet, and one for the address that it announces.
    expect(filter.offer(changed, REPEAT_MS - 1)).toHaveLength(2);
    expect(filter.offer(changed, 2 * REPEAT_MS)).toHaveLength(2);
  });

  it('HintFilter passes an announcement from another source on at once', () => {
    const filter = new HintFilter(0);
    filter.offer(answer(), 0);
    expect(filter.offer(answer({ source: '10.0.0.9' }), 0)).toHaveLength(2);
  });

  it('HintFilter cuts the addresses of one announcement', () => {
    const addresses = Array.from({ length: 50 }, (_, n) => `10.0.1.${n}`);
    expect(new HintFilter(0).offer(answer({ addresses }), 0)).toHaveLength(ADDRESSES_MAX);
  });

  it('HintFilter takes few names from one source, so that a forger there leaves room for others', () => {
    const filter = new HintFilter(0);
    let passed = 0;
    for (let n = 0; n < 5000; n++) passed += filter.offer(answer({ id: idOf(n) }), n).length;
    expect(passed).toBe(KNOWN_PER_SOURCE_MAX);
    expect(filter.offer(answer({ source: '10.0.0.3', addresses: [] }), 5000)).toHaveLength(1);
  });

  const FLOOD_S = 10;
  const FLOOD_ANSWERS = 5000;

  function floodedFromForgedSources() {
    const filter = new HintFilter(0);
    let passed = 0;
    for (let n = 0; n < FLOOD_ANSWERS; n++) {
      const source = `10.1.${n >> 8}.${n & 255}`;
      passed += filter.offer(
        answer({ id: idOf(n), source, addresses: [] }),
        (n * FLOOD_S * 1000) / FLOOD_ANSWERS,
      ).length;
    }
    return { filter, passed };
  }

  it('HintFilter is bounded in number and rate when the sources are forged too', () => {
    const { filter, passed } = floodedFromForgedSources();
    expect(filter.size).toBeLessThanOrEqual(KNOWN_MAX);
    expect(passed).toBeLessThanOrEqual(FORWARDED_BURST_MAX + FORWARDED_PER_SECOND_MAX * FLOOD_S);
  });

  it('HintFilter works again after a flood from forged sources', () => {
    const { filter } = floodedFromForgedSources();
    expect(filter.offer(answer(), LATER_MS)).toHaveLength(1);
  });

  it('HintFilter offers again what the rate held back', () => {
    const filter = new HintFilter(0);
    const all = Array.from({ length: FORWARDED_BURST_MAX + 1 }, (_, n) =>
      answer({ id: idOf(n), source: `10.2.0.${n}`, addresses: [] }),
    );
    const first = all.filter((one) => filter.offer(one, 0).length > 0);
    expect(first).toHaveLength(FORWARDED_BURST_MAX);
    expect(all.filter((one) => filter.offer(one, 1000).length > 0)).toEqual(all.slice(-1));
  });
});
