import { expect, test, describe } from 'vitest';
import { subnetTest } from '../../../../../src/mesh/discovery/interfaces.ts';
import { orderAddresses } from '../../../../../src/mesh/rules/membership/address-order.ts';
import {
  chooseLink,
  dialBackoffMs,
  DIALS_UNDER_WAY_MAX,
  DIAL_TARGETS_MAX,
  DialSchedule,
} from '../../../../../src/mesh/rules/membership/dialling.ts';
import { A, B } from './fixtures.ts';
import { seededRandom } from '../../../../../src/util/random.ts';

const at = (last: number) => [{ host: `10.0.0.${last}`, port: 47_470 }];
const schedule = () => new DialSchedule(seededRandom(7));

test.each([
  { failures: 1, min: 125, max: 250 },
  { failures: 2, min: 250, max: 500 },
  { failures: 5, min: 2000, max: 4000 },
  { failures: 8, min: 15_000, max: 30_000 },
  { failures: 1000, min: 15_000, max: 30_000 },
])('after $failures failures the next dial waits $min to $max ms', ({ failures, min, max }) => {
  expect(dialBackoffMs(failures, 0)).toBe(min);
  expect(dialBackoffMs(failures, 0.999_999)).toBe(max);
});

describe('a target', () => {
  test('a target is dialled at once', () => {
    const dials = schedule();
    dials.want('b', at(2), 0);
    expect(dials.nextDeadlineMs()).toBe(0);
    expect(dials.takeDue(0)).toEqual([{ key: 'b', addresses: at(2) }]);
  });

  test('a target is not given out again while it is being dialled', () => {
    const dials = schedule();
    dials.want('b', at(2), 0);
    dials.takeDue(0);
    expect(dials.takeDue(0)).toEqual([]);
    expect(dials.nextDeadlineMs()).toBeNull();
  });

  test('a target is dialled again some time after a failure', () => {
    const dials = schedule();
    dials.want('b', at(2), 0);
    dials.takeDue(0);
    const failedAtMs = 100;
    dials.failed('b', failedAtMs);
    const next = dials.nextDeadlineMs() ?? 0;
    expect(next).toBeGreaterThanOrEqual(failedAtMs + 125);
    expect(next).toBeLessThanOrEqual(failedAtMs + 250);
    expect(dials.takeDue(next - 1)).toEqual([]);
    expect(dials.takeDue(next)).toHaveLength(1);
  });

  test('a target is left alone while it is linked', () => {
    const dials = schedule();
    dials.want('b', at(2), 0);
    dials.linked('b');
    expect(dials.nextDeadlineMs()).toBeNull();
    dials.want('b', at(3), 50);
    expect(dials.nextDeadlineMs()).toBeNull();
  });

  test('a target is dialled at once, at its newest addresses, when its link closes', () => {
    const dials = schedule();
    dials.want('b', at(2), 0);
    dials.linked('b');
    dials.want('b', at(3), 50);
    dials.unlinked('b', 60);
    expect(dials.takeDue(60)).toEqual([{ key: 'b', addresses: at(3) }]);
  });

  test('a dial that fails after the peer dialled us changes nothing', () => {
    const dials = schedule();
    dials.want('b', at(2), 0);
    dials.takeDue(0);
    dials.linked('b');
    dials.failed('b', 10);
    expect(dials.nextDeadlineMs()).toBeNull();
  });

  test('new addresses void the back-off, the same ones do not', () => {
    const dials = schedule();
    dials.want('b', at(2), 0);
    dials.takeDue(0);
    dials.failed('b', 0);
    const backedOff = dials.nextDeadlineMs();
    dials.want('b', at(2), 1);
    expect(dials.nextDeadlineMs()).toBe(backedOff);
    dials.want('b', at(9), 1);
    expect(dials.nextDeadlineMs()).toBe(1);
  });

  test('`resetBackoff` voids the back-off of every dial', () => {
    const dials = schedule();
    dials.want('b', at(2), 0);
    for (let i = 0; i < 9; i++) {
      dials.takeDue(dials.nextDeadlineMs() ?? 0);
      dials.failed('b', 1000);
    }
    dials.resetBackoff(2000);
    expect(dials.takeDue(2000)).toHaveLength(1);
  });

  test('a target is gone once unwanted, even while being dialled', () => {
    const dials = schedule();
    dials.want('b', at(2), 0);
    dials.takeDue(0);
    dials.unwant('b');
    dials.failed('b', 1);
    expect(dials.nextDeadlineMs()).toBeNull();
  });

  test('a target without addresses waits for some', () => {
    const dials = schedule();
    dials.want('b', [], 0);
    expect(dials.nextDeadlineMs()).toBeNull();
    expect(dials.takeDue(0)).toEqual([]);
    dials.want('b', at(2), 5);
    expect(dials.takeDue(5)).toHaveLength(1);
  });
});

/** More targets are due than may be dialled at once. The last one has been due the longest. */
function crowded() {
  const dials = schedule();
  for (let i = 0; i < DIALS_UNDER_WAY_MAX + 5; i++) dials.want(`n${i}`, at(i), 100 - i);
  return { dials, first: dials.takeDue(100) };
}

test('the dials under way are bounded', () => {
  const { dials, first } = crowded();
  expect(first).toHaveLength(DIALS_UNDER_WAY_MAX);
  expect(dials.nextDeadlineMs()).toBeNull();
  dials.linked(first[0]?.key ?? '');
  expect(dials.takeDue(100)).toHaveLength(1);
});

test('the dial that has been due the longest goes first', () => {
  expect(crowded().first[0]?.key).toBe(`n${DIALS_UNDER_WAY_MAX + 4}`);
});

test('a full schedule takes new addresses, but no new target', () => {
  const dials = schedule();
  for (let i = 0; i < DIAL_TARGETS_MAX; i++) dials.want(`m${i}`, at(1), 0);
  dials.want('one more', at(1), 0);
  expect(dials.has('one more')).toBe(false);
  dials.want('m0', at(2), 0);
  expect(dials.takeDue(0)).toContainEqual({ key: 'm0', addresses: at(2) });
});

/** For how many milliseconds the existing link has carried nothing. */
const JUST_HEARD = 0;
const ours = { peerIncarnation: 1, dialledByUs: true };
const theirs = { peerIncarnation: 1, dialledByUs: false };

test('a newer run of the peer wins over an older one, whoever dialled', () => {
  expect(chooseLink(A, B, ours, JUST_HEARD, { ...theirs, peerIncarnation: 2 })).toBe('incoming');
  expect(chooseLink(A, B, { ...ours, peerIncarnation: 2 }, JUST_HEARD, theirs)).toBe('existing');
  expect(chooseLink(B, A, { ...ours, peerIncarnation: 2 }, 60_000, theirs)).toBe('existing');
});

test('of two links of the same runs the one that the smaller id dialled stays', () => {
  expect(chooseLink(A, B, ours, JUST_HEARD, theirs)).toBe('existing');
  expect(chooseLink(A, B, theirs, JUST_HEARD, ours)).toBe('incoming');
  expect(chooseLink(B, A, ours, JUST_HEARD, theirs)).toBe('incoming');
  expect(chooseLink(B, A, theirs, JUST_HEARD, ours)).toBe('existing');
});

test.each([
  { end: 'A', first: 'A', kept: 'existing' },
  { end: 'A', first: 'B', kept: 'incoming' },
  { end: 'B', first: 'A', kept: 'existing' },
  { end: 'B', first: 'B', kept: 'incoming' },
])(
  '$end keeps the link that A has dialled, if it sees that of $first first',
  ({ end, first, kept }) => {
    const { self, peer } = end === 'A' ? { self: A, peer: B } : { self: B, peer: A };
    const existing = { peerIncarnation: 1, dialledByUs: first === end };
    const incoming = { peerIncarnation: 1, dialledByUs: first !== end };
    expect(chooseLink(self, peer, existing, JUST_HEARD, incoming)).toBe(kept);
  },
);

test('a link that has carried nothing for over 3 s gives way', () => {
  expect(chooseLink(A, B, ours, 3001, theirs)).toBe('incoming');
  expect(chooseLink(A, B, ours, 2999, theirs)).toBe('existing');
});

test('a link gives way if its dialler has dialled again', () => {
  expect(chooseLink(A, B, ours, JUST_HEARD, ours)).toBe('incoming');
  expect(chooseLink(B, A, theirs, JUST_HEARD, theirs)).toBe('incoming');
});

const local = subnetTest([
  {
    address: '192.168.1.5',
    cidr: '192.168.1.5/24',
    netmask: '255.255.255.0',
    family: 'IPv4',
    mac: '',
    internal: false,
  },
]);
const hint = (host: string) => ({ host, port: 1, source: 'hint' as const });

test("addresses are tried once each: the packet's source, known-good ones, the same subnet, then others", () => {
  const ordered = orderAddresses(
    [
      hint('172.17.0.1'),
      hint('fe80::1'),
      hint('192.168.1.9'),
      hint('192.168.2.9'),
      { host: '10.1.1.1', port: 1, source: 'known_good' },
      { host: '172.17.0.1', port: 2, source: 'known_good' },
      { host: '192.168.1.9', port: 1, source: 'packet' },
    ],
    local,
  );
  expect(ordered.map(({ host, port }) => `${host} ${port}`)).toEqual([
    '192.168.1.9 1',
    '10.1.1.1 1',
    '172.17.0.1 2',
    '172.17.0.1 1',
    'fe80::1 1',
    '192.168.2.9 1',
  ]);
});

test('the same subnet comes before others, whatever is no IPv4 address after', () => {
  const hosts = orderAddresses([hint('999.1.1.1'), hint('box.local'), hint('192.168.1.77')], local);
  expect(hosts.map(({ host }) => host)).toEqual(['192.168.1.77', '999.1.1.1', 'box.local']);
});

test('at most 16 addresses are kept, the best of them', () => {
  const many = Array.from({ length: 40 }, (_, i) => hint(`10.9.0.${i}`));
  const ordered = orderAddresses([...many, hint('192.168.1.2')], local);
  expect(ordered).toHaveLength(16);
  expect(ordered[0]?.host).toBe('192.168.1.2');
});

test('a way through ssh is tried last, and never gives way to what others say', () => {
  const many = Array.from({ length: 40 }, (_, i) => hint(`192.168.1.${i}`));
  const ordered = orderAddresses(
    [...many, { host: 'ada@box', port: 0, ssh: true, source: 'hint' }],
    local,
  );
  expect(ordered).toHaveLength(16);
  expect(ordered.at(-1)).toEqual({ host: 'ada@box', port: 0, ssh: true });
});
