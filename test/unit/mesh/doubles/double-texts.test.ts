import { expect, test } from 'vitest';
import { describeDoubled } from '../../../../src/mesh/doubles/double-texts.ts';
import { doubledNodeOf, untoldDaemon } from '../../../../src/mesh/rules/doubles/daemons.ts';
import type { Daemon } from '../../../../src/protocol/mesh/doubles.ts';
import type { NodeId } from '../../../../src/util/ids.ts';

const DESK = 'd'.repeat(52) as NodeId;

/** @param homes the lineage: the folders through which the key has come, the oldest first */
function daemonAt(host: string, homes: readonly string[]): Daemon {
  const addresses = [{ host, port: 47_470 }];
  return { node: DESK, run: host, homes: [...homes], host: 'mac', path: '/mw', addresses, sig: '' };
}

const ORIGINAL = daemonAt('10.0.0.1', ['a']);
const COPY = daemonAt('10.0.0.2', ['a', 'b']);

function described(daemons: readonly Daemon[], self: Daemon) {
  const doubled = doubledNodeOf(DESK, daemons);
  if (doubled === null) throw new Error('these are no doubles');
  return describeDoubled(doubled, 'desk', self);
}

test.each([
  { other: 'its copy', daemon: COPY },
  { other: 'a copy of its copy', daemon: daemonAt('x', ['a', 'b', 'c']) },
])('a daemon is known as the original beside $other', ({ daemon }) => {
  expect(doubledNodeOf(DESK, [daemon, ORIGINAL])?.original).toBe(ORIGINAL);
});

test.each([
  { other: 'a clone of its disk', daemon: daemonAt('x', ['a']) },
  { other: 'a copy without a lineage', daemon: daemonAt('x', ['b']) },
  { other: 'a daemon of an earlier release', daemon: untoldDaemon(DESK, 'x') },
])('no original can be told between a daemon and $other', ({ daemon }) => {
  expect(doubledNodeOf(DESK, [daemon, ORIGINAL])?.original).toBeNull();
});

test('neither of two copies of one home is the original', () => {
  expect(doubledNodeOf(DESK, [COPY, daemonAt('x', ['a', 'c'])])?.original).toBeNull();
});

test('doubles with one host name and one path are told apart by their addresses', () => {
  expect(described([COPY, ORIGINAL], ORIGINAL).found).toContain(
    'the original runs on mac (here, 10.0.0.1:47470, /mw), and a copy of its MESHWORK_HOME on mac (10.0.0.2:47470, /mw)',
  );
});

test.each([
  { at: 'the copy', self: COPY, remedy: 'meshwork leave --copy' },
  {
    at: 'the original',
    self: ORIGINAL,
    remedy: 'on the copy, mac (10.0.0.2:47470, /mw): meshwork leave --copy',
  },
])('the remedy for a double at $at is "$remedy"', ({ self, remedy }) => {
  expect(described([COPY, ORIGINAL], self).remedy).toBe(remedy);
});

test("no control character in a double's host name reaches the terminal", () => {
  const copy = { ...COPY, host: '\u001B[2J' };
  expect(described([copy, ORIGINAL], ORIGINAL).found).not.toContain('\u001B');
});
