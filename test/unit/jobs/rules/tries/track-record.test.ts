import { hash } from 'node:crypto';
import { expect, it } from 'vitest';
import {
  type Circumstances,
  LEFT_OUT_MAX,
  NO_TRACK,
  PASSED_KEYS_MAX,
  TrackRecord,
  trackSnapshotSchema,
} from '../../../../../src/jobs/rules/tries/track-record.ts';

const THEN: Circumstances = { tools: { make: '4.3', node: '' }, lockfiles: 'one' };

function withWrongFailure(): TrackRecord {
  const record = new TrackRecord();
  record.noteWrongFailure('check', 'tower', THEN);
  return record;
}

it.each<{ change: string; now: Partial<Circumstances>; leftOut: string[] }>([
  { change: 'nothing', now: {}, leftOut: ['tower'] },
  {
    change: 'a version becoming known',
    now: { tools: { make: '4.3', node: '22' } },
    leftOut: ['tower'],
  },
  { change: 'a version not known yet', now: { tools: { make: '', node: '' } }, leftOut: ['tower'] },
  { change: 'another version', now: { tools: { make: '4.4', node: '' } }, leftOut: [] },
  { change: 'a further tool', now: { tools: { ...THEN.tools, ruff: '' } }, leftOut: [] },
  { change: 'one tool for another', now: { tools: { make: '4.3', bun: '' } }, leftOut: [] },
  { change: 'another lockfile', now: { lockfiles: 'two' }, leftOut: [] },
])('after a wrong failure and $change, the nodes $leftOut are left out', ({ now, leftOut }) => {
  expect(withWrongFailure().leftOutNodes('check', () => ({ ...THEN, ...now }))).toEqual(leftOut);
});

it('a wrong failure leaves its node in for other commands', () => {
  expect(withWrongFailure().leftOutNodes('lint', () => THEN)).toEqual([]);
});

it('a pass on a node that was left out lets it in again', () => {
  const record = withWrongFailure();
  record.notePassThere('check', 'tower', 'one');
  expect(record.leftOutNodes('check', () => THEN)).toEqual([]);
});

it('a wrong failure voids the earlier passes of its node alone', () => {
  const record = new TrackRecord();
  for (const node of ['tower', 'attic']) record.notePassThere('check', node, 'one');
  record.noteWrongFailure('check', 'tower', THEN);
  expect(['tower', 'attic'].filter((node) => record.hasPassedOn('check', node, 'one'))).toEqual([
    'attic',
  ]);
});

it('passes count for the last few lockfiles that they had', () => {
  const record = new TrackRecord();
  for (const lockfiles of 'abcde') record.notePassThere('check', 'tower', lockfiles);
  const passed = 'abcdef'.split('').filter((one) => record.hasPassedOn('check', 'tower', one));
  expect(passed.join('')).toBe('bcde');
});

it.each([
  { project: 'without lockfiles', contents: '', counts: true },
  { project: 'with lockfiles', contents: 'rake', counts: false },
])('a pass of 1.4.0 counts in a project $project: $counts', ({ contents, counts }) => {
  const record = new TrackRecord({ ...NO_TRACK, passed: [['check', ['tower']]] });
  expect(record.hasPassedOn('check', 'tower', hash('sha256', contents))).toBe(counts);
});

it('only the first pass on a node is news, so that later ones cost no write', () => {
  const record = new TrackRecord();
  const [first, second] = [1, 2].map(() => record.notePassThere('check', 'tower', 'one'));
  expect({ first, second }).toEqual({ first: true, second: false });
});

it('a track record is the same after it was stored', () => {
  const record = withWrongFailure();
  record.notePassThere('lint', 'tower', 'one');
  record.noteFailureHere('test');
  const stored = trackSnapshotSchema.parse(JSON.parse(JSON.stringify(record.snapshot())));
  expect(new TrackRecord(stored).snapshot()).toEqual(record.snapshot());
});

it('a track record keeps only its newest entries', () => {
  const record = new TrackRecord();
  for (let at = 0; at <= PASSED_KEYS_MAX; at++) record.notePassThere(`${at}`, 'tower', 'one');
  for (let at = 0; at <= LEFT_OUT_MAX; at++) record.noteWrongFailure(`${at}`, 'attic', THEN);
  expect(record.snapshot()).toMatchObject({
    passed: { length: PASSED_KEYS_MAX },
    left_out: { length: LEFT_OUT_MAX },
  });
  expect(record.hasPassedOn('0', 'tower', 'one')).toBe(false);
  expect(record.hasPassedOn(`${PASSED_KEYS_MAX}`, 'tower', 'one')).toBe(true);
  expect(record.wrongFailuresOf('0')).toHaveLength(0);
  expect(record.wrongFailuresOf(`${LEFT_OUT_MAX}`)).toHaveLength(1);
});

it('of the counts of skips that were stored by lockfiles, the newest holds', () => {
  const skips: [string, number][] = [
    ['check 0123456789ab', 3],
    ['check ba9876543210', 2],
  ];
  expect(new TrackRecord({ ...NO_TRACK, skips }).skipsHere('check')).toBe(2);
});
