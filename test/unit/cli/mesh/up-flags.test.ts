import { expect, test } from 'vitest';
import {
  conflictingFlags,
  daemonFlagsOf,
  flagWords,
  requireGivenPeers,
  type UpOptions,
  withFlags,
} from '../../../../src/cli/mesh/up-flags.ts';
import type { SettingsReport } from '../../../../src/client/types.ts';

const OF_LIVE_DAEMON: SettingsReport = {
  name: 'desk',
  listen: '0.0.0.0:47470',
  peers: ['10.0.0.2:1'],
  mdns: true,
  slots: 4,
  labels: { room: 'office', empty: '' },
  path_for_peers: '/usr/bin',
  mcp: { timeout_s: 300, wait_s: 0, roots: [], output_max_bytes: 0, allow_destructive: false },
  route_os: 'same',
  notify: true,
  detached: true,
  flags: [],
  variables: {},
  awaiting_restart: [],
};

test.each<[UpOptions, readonly string[]]>([
  [{}, []],
  [
    {
      name: 'desk',
      listen: '0.0.0.0:47470',
      slots: '4',
      peer: ['10.0.0.2:1'],
      label: ['room=office'],
    },
    [],
  ],
  [{ mdns: true }, []],
  [{ listen: '0.0.0.0' }, []],
  [{ name: 'lap' }, ['name desk, not lap']],
  [{ slots: '8' }, ['slots 4, not 8']],
  [{ mdns: false }, ['mdns on, not off']],
  [{ peer: ['10.0.0.2:1', '10.0.0.3:1'] }, ['peer 10.0.0.2:1, not 10.0.0.3:1']],
  [{ label: ['room=a=b', 'gpu=yes'] }, ['label room office, not a=b', 'label gpu unset, not yes']],
])('the flags %j differ from those of a live daemon in %j', (options, differing) => {
  expect(conflictingFlags(options, OF_LIVE_DAEMON)).toEqual(differing);
});

test('flags reach the detached daemon as they were given', () => {
  const options: UpOptions = {
    name: 'a',
    listen: '[::1]:0',
    peer: ['x:1', 'y:2'],
    mdns: false,
    slots: '2',
    label: ['k=v'],
  };
  expect(flagWords(options)).toEqual([
    '--name',
    'a',
    '--listen',
    '[::1]:0',
    '--peer',
    'x:1',
    '--peer',
    'y:2',
    '--no-mdns',
    '--slots',
    '2',
    '--label',
    'k=v',
  ]);
});

test('a daemon gets no flags if none were given', () => {
  expect(flagWords({})).toEqual([]);
});

const EARLIER = ['--name', 'a', '--peer', 'x:1', '--no-mdns', '--slots', '2'];

test('flags for a restart are merged into those of the start', () => {
  expect(withFlags(EARLIER, { name: 'b', peer: ['y:2'], slots: '3' })).toEqual([
    '--peer',
    'x:1',
    '--no-mdns',
    '--name',
    'b',
    '--peer',
    'y:2',
    '--slots',
    '3',
  ]);
});

test('a restart without flags keeps those of the start', () => {
  expect(withFlags(EARLIER, {})).toEqual(EARLIER);
});

test('a label for a restart replaces the earlier one with its key', () => {
  const labels = ['--label', 'room=a', '--label', 'disk=ssd'];
  expect(withFlags(labels, { label: ['disk=ssd', 'room=b'] })).toEqual([
    '--label',
    'disk=ssd',
    '--label',
    'room=b',
  ]);
});

test.each([
  { earlier: '--no-mdns', mdns: true, now: '--mdns' },
  { earlier: '--mdns', mdns: false, now: '--no-mdns' },
])('$now for a restart replaces $earlier', ({ earlier, mdns, now }) => {
  expect(withFlags([earlier, '--slots', '2'], { mdns })).toEqual(['--slots', '2', now]);
});

test('flags that were not given leave their settings unset', () => {
  expect(daemonFlagsOf({})).toMatchObject({
    mdns: undefined,
    slots: undefined,
    labels: undefined,
    detached: false,
  });
});

test('flags become settings', () => {
  expect(
    daemonFlagsOf({ slots: '3', label: ['k=v=w', 'k2='], mdns: false, detachedChild: true }),
  ).toMatchObject({
    slots: 3,
    labels: { k: 'v=w', k2: '' },
    mdns: false,
    detached: true,
  });
});

test.each(['novalue', '=v'])('the label %j is refused', (label) => {
  expect(() => daemonFlagsOf({ label: [label] })).toThrow(/KEY=VALUE/);
});

test.each<[string, UpOptions, string]>([
  ['--peer a:1 --slots 2 --peer b:1', { noPeer: ['a:1'] }, '--slots 2 --peer b:1'],
  ['--no-mdns --peer a', { noPeer: ['a:47470'] }, '--no-mdns'],
  ['--peer a:47470 --name a', { noPeer: ['a'] }, '--name a'],
  ['--peer a:1', { noPeer: ['a:1'], peer: ['b:1'] }, '--peer b:1'],
])('a restart of a daemon with `%s` by %j leaves `%s`', (earlier, options, later) => {
  expect(withFlags(earlier.split(' '), options).join(' ')).toBe(later);
});

test.each([
  { address: '10.0.0.2:1', why: /comes from `peers` in config.toml/ },
  { address: '10.0.0.3:1', why: /no such peer \(it has 10.0.0.2:1\)/ },
])('--no-peer refuses $address, which no --peer has given', ({ address, why }) => {
  expect(() => requireGivenPeers([address], OF_LIVE_DAEMON)).toThrow(why);
});
