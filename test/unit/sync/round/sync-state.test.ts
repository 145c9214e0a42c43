import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { SyncState } from '../../../../src/sync/round/state/sync-state.ts';
import { Shelf } from '../../../../src/sync/shelf/shelf.ts';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'sync-state-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

const storedIn = (file: string): unknown => JSON.parse(readFileSync(join(folder, file), 'utf8'));

test('the facts of a sync state are written and read with the names of release 1.0.0', () => {
  const state = new SyncState(folder);
  const unrenamed = {
    identities: { here: 'a', there: 'b' },
    count: '1',
    nextCount: '2',
    isRestored: true,
    atMs: 1,
    sinceMs: { here: 2, there: 3 },
    lastJobs: ['job'],
    deletions: [{ atMs: 4, count: 5 }],
    renaming: { on: 'here', renames: [] },
    prepared: ['node_modules'],
  } as const;
  state.update({
    ...unrenamed,
    unfinishedFirstRound: 'a b',
    restoreNotice: 'restored',
    lastFullScanMs: 6,
    mayHaveMissedChanges: false,
    hasPendingGitChanges: true,
    pauseReason: 'paused',
  });
  state.flush();

  const stored = {
    ...unrenamed,
    begun: 'a b',
    untold: 'restored',
    fullSinceMs: 6,
    mayHoldMore: false,
    owesGit: true,
    rests: 'paused',
  };
  expect(storedIn('facts')).toEqual([['', stored]]);
  expect(new SyncState(folder).facts).toEqual(state.facts);
});

test('a sync state that starts anew keeps the notice of a restore that no command has shown', () => {
  const state = new SyncState(folder);
  state.update({ restoreNotice: 'restored', pauseReason: 'paused' });

  state.startAnew();

  expect(new SyncState(folder).facts).toMatchObject({
    restoreNotice: 'restored',
    pauseReason: null,
  });
});

test('a sync state that starts anew still knows the secrets that were sent', () => {
  const state = new SyncState(folder);
  const secretsForAudit = { ever: ['.env'], sinceLastStart: ['.env'], madeThere: [] };
  state.update({ secretsForAudit });

  state.startAnew();

  expect(new SyncState(folder).facts).toMatchObject({ secretsForAudit });
});

test('an intention is written and read with the names of release 1.0.0', () => {
  const state = new SyncState(folder);
  const change = { path: 'a', seen: undefined, entry: undefined };
  const provenance = { hash: 'abc', atMs: 1 };
  const shelfFile = { path: 'a', before: undefined, after: undefined, isApplied: true };
  state.intentions.set('call', {
    tree: ['node', 'shared'],
    intents: [{ ...change, provenance, shelfFile }, change],
  });
  state.flush();

  const intents = [{ path: 'a', made: provenance, turns: shelfFile }, { path: 'a' }];
  expect(storedIn('intentions')).toEqual([['call', { pair: ['node', 'shared'], intents }]]);
  expect(new SyncState(folder).intentions.all).toEqual(state.intentions.all);
});

test('a sync state keeps its lists of paths in the files of release 1.0.0', () => {
  const state = new SyncState(folder);
  state.pathsInDoubt.set('a', true);
  state.pending.set('b', true);
  state.timesToRaise.set('c', true);
  state.sentDuringJobs.set('d', 1);
  state.flush();

  expect(Object.fromEntries(readdirSync(folder).map((file) => [file, storedIn(file)]))).toEqual({
    doubted: [['a', true]],
    owed: [['b', true]],
    renewed: [['c', true]],
    arrived: [['d', 1]],
  });
});

test('the warning about a shelved set is written and read with the name of release 1.0.0', () => {
  const file = join(folder, 'shelf');
  const files = [{ path: 'a', isApplied: false }];
  const set = { jobs: ['job'], nodeName: 'b', why: 'conflict', atMs: 1, files, git: [] } as const;
  const id = new Shelf(file).put({ ...set, evictionWarning: { atMs: 2 } });

  expect(storedIn('shelf')).toEqual([[id, { ...set, named: { atMs: 2 } }]]);
  expect(new Shelf(file).get(id)?.evictionWarning).toEqual({ atMs: 2 });
});
