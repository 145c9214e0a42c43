import { describe, expect, it } from 'vitest';
import type { FileEntry } from '../../../../../src/protocol/sync/file-entry.ts';
import {
  latestTimes,
  raiseSources,
  type TimeRules,
} from '../../../../../src/sync/rules/round/file-times.ts';
import { type MaybeEntry, timeOf } from '../../../../../src/sync/rules/round/path-states.ts';

/** The times of files in seconds, by path. `*.o` and `*.swp` are ignored, and null is a deletion. */
type Times = Readonly<Record<string, number | null>>;

const us = (seconds: number): number => Math.round(seconds * 1e6);
const ignoredRootOf = (path: string): string | null => (/\.(?:o|swp)$/.test(path) ? path : null);

function fileAt(path: string, seconds: number): FileEntry {
  const file = { kind: 'file', size: 1, mode: 0o644, timeUs: us(seconds) } as const;
  return { ...file, hash: `${seconds}`, ...(ignoredRootOf(path) === null ? {} : { top: path }) };
}

const planOf = (times: Times): Map<string, MaybeEntry> =>
  new Map(
    Object.entries(times).map(([path, at]) => [path, at === null ? undefined : fileAt(path, at)]),
  );

const entriesOf = (times: Times): Map<string, FileEntry> =>
  new Map(
    Object.entries(times).flatMap(([path, at]) => (at === null ? [] : [[path, fileAt(path, at)]])),
  );

interface Round {
  readonly agreed?: Times;
  /** What has changed at each endpoint. */
  readonly here?: Times;
  readonly there?: Times;
  readonly rules?: Partial<TimeRules>;
}

/** The times in seconds that the round gives its files. */
function timesAfter({ here = {}, there = {}, rules, ...round }: Round): Record<string, number> {
  const agreed = { 'a.c': 1, 'b.c': 2, ...round.agreed };
  const plan = planOf({ ...there, ...here });
  const states = {
    agreed: entriesOf(agreed),
    here: entriesOf({ ...agreed, ...here }),
    there: entriesOf({ ...agreed, ...there }),
    changed: new Set(plan.keys()),
    ignoredRootOf,
    builds: new Set<string>(),
  };

  raiseSources(states, plan, {
    newestUnsyncedUs: { here: 0, there: 0 },
    limitUs: us(1000),
    lagThereUs: 0,
    isWritten: () => true,
    isLocalEdit: () => true,
    held: new Set(),
    stillToRaise: [],
    sentDuringJobs: [],
    ...rules,
  });
  return Object.fromEntries([...plan].map(([path, entry]) => [path, timeOf(entry) / 1e6]));
}

const unsynced = (here: number, there: number): Partial<TimeRules> => ({
  newestUnsyncedUs: { here: us(here), there: us(there) },
});

const ROUNDS: readonly (Round & { readonly what: string; readonly times: Times })[] = [
  {
    what: 'an edit during a build there gets the second after its products',
    here: { 'a.c': 10.2 },
    there: { 'a.o': 12.5 },
    times: { 'a.c': 13, 'a.o': 12.5 },
  },
  {
    what: 'an edit just after a product of a running build gets the next second',
    here: { 'a.c': 12.7 },
    there: { 'a.o': 12.5 },
    times: { 'a.c': 13 },
  },
  {
    what: 'an edit in a later second than the products keeps its time',
    here: { 'a.c': 13.1 },
    there: { 'a.o': 12.5 },
    times: { 'a.c': 13.1 },
  },
  {
    what: 'a change there gets the second after the products that stay here',
    there: { 'a.c': 12.7 },
    rules: unsynced(12.5, 0),
    times: { 'a.c': 13 },
  },
  {
    what: 'an edit after the products there keeps its time if it has been built here',
    here: { 'a.c': 12.7 },
    rules: unsynced(12.8, 12.5),
    times: { 'a.c': 12.7 },
  },
  {
    what: "an edit has not been built here just because the editor's swap file is later",
    here: { 'a.c': 12.7, '.a.c.swp': 12.8 },
    there: { 'a.o': 12.5 },
    times: { 'a.c': 13 },
  },
  {
    what: 'an edit after an agreed product keeps its time, as in one folder',
    agreed: { 'a.o': 12.5 },
    here: { 'a.c': 12.7 },
    times: { 'a.c': 12.7 },
  },
  {
    what: 'an edit that a slow clock dates before an agreed product gets the second after it',
    agreed: { 'a.o': 12.5 },
    here: { 'a.c': 12.2 },
    times: { 'a.c': 13 },
  },
  {
    what: 'a source that `mv` has brought gets the second after the products',
    here: { 'a.c': 3 },
    rules: { ...unsynced(0, 12.5), isWritten: () => false },
    times: { 'a.c': 13 },
  },
  {
    what: 'the sibling of a source that was deleted during a build gets the second after it',
    here: { 'a.c': null },
    there: { 'a.o': 12.5 },
    times: { 'b.c': 13 },
  },
  {
    what: 'the oldest sibling stands in, since a recent one may be generated from a later edit',
    agreed: { 'parser.c': 5, 'parser.y': 6 },
    here: { 'a.c': null },
    there: { 'a.o': 12.5 },
    times: { 'b.c': 13 },
  },
  {
    what: 'a source that was sent during a job gets the second after its products',
    agreed: { 'a.c': 12.7 },
    there: { 'a.o': 12.5 },
    rules: { sentDuringJobs: ['a.c'] },
    times: { 'a.c': 13 },
  },
  {
    what: 'a source that was sent during a job passes the products of a slow clock',
    agreed: { 'a.c': 70 },
    there: { 'a.o': 12.5 },
    rules: { sentDuringJobs: ['a.c'], lagThereUs: us(60) },
    times: { 'a.c': 73 },
  },
  {
    what: 'an edit gets a later second than a source that was generated there meanwhile',
    here: { 'a.y': 10.2 },
    there: { 'a.c': 11, 'a.o': 12.5 },
    times: { 'a.c': 13.000001, 'a.y': 14 },
  },
  {
    what: 'sources keep their order if one is raised to the time of another',
    here: { 'a.c': 10.2, 'b.c': 13 },
    there: { 'a.o': 12.5 },
    times: { 'a.c': 13, 'b.c': 13.000001 },
  },
];

for (const { what, times, ...round } of ROUNDS)
  it(what, () => expect(timesAfter(round)).toMatchObject(times));

describe('files from a clock that is far ahead', () => {
  const files = { 'built.c': 70, 'built.o': 71, 'edited.c': 72 };

  it.each([
    { path: 'built.c', latest: 10.5 },
    { path: 'built.o', latest: 10.5 },
    { path: 'edited.c', latest: 11 },
  ] as const)('$path from a clock that is far ahead is dated $latest', ({ path, latest }) => {
    const placings = [...entriesOf(files)].map(([name, entry]) => ({ path: name, entry }));
    const latestUsOf = latestTimes(placings, { nowUs: us(10.5), newestPlacedUs: 0 });
    expect(latestUsOf(fileAt(path, files[path]))).toBe(us(latest));
  });

  it('a product from a clock that is far ahead is not dated before a source that came earlier', () => {
    const entry = fileAt('built.o', files['built.o']);
    const clock = { nowUs: us(10.5), newestPlacedUs: us(11) };
    expect(latestTimes([{ path: 'built.o', entry }], clock)(entry)).toBe(us(11));
  });
});
