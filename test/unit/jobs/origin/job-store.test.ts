import { array, assert, constantFrom, integer, nat, property, tuple } from 'fast-check';
import { expect, test } from 'vitest';
import { type JobId, type LeaseId, makeJobId, type MeshId } from '../../../../src/util/ids.ts';
import { JobStore, type JobStoreOptions } from '../../../../src/jobs/origin/journal/job-store.ts';
import {
  DROPPED_KEPT_MAX,
  JobStoreState,
} from '../../../../src/jobs/origin/journal/job-store-state.ts';
import type { OriginEntry } from '../../../../src/protocol/jobs/journal-entries.ts';
import { MemoryJournalFile } from '../../../fixtures/memory-journal.ts';
import { ended, jobRecord } from '../../../fixtures/job-record.ts';
import { BETA, silent, specOf } from './origin-rig.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { openEntryOf } from '../../../../src/jobs/origin/journal/entry-conversion.ts';

const jobId = (number: number): JobId => makeJobId(number, new Uint8Array(16));
const recordFixture = (job: JobId) => jobRecord({ job, ...ended });
const DAY_MS = 86_400_000;
const PLACE = {
  node: BETA,
  name: 'beta',
  lease: 'a'.repeat(26) as LeaseId,
  instance: 'i',
  cwd: '/w',
  route: 'the best',
  tools: {},
  sync_ms: 0,
};

function storeOn(file: MemoryJournalFile, options: Partial<JobStoreOptions> = {}): JobStore {
  return new JobStore(file.open(), file.values, {
    log: silent,
    keepMax: 100,
    keepDays: 7,
    wallMs: () => 0,
    ...options,
  });
}

/** What the store tells of itself, to be compared. */
const contentOf = (store: JobStore) => ({
  open: [...store.open],
  finished: [...store.finished],
  dropped: [...store.dropped],
  unresolved: store.unresolved.map(({ job, attempt, mustBeEnded }) => ({
    job,
    attempt,
    mustBeEnded,
  })),
});

const open = (number: number): OriginEntry => openEntryOf(jobId(number), specOf(), null, number);
const started = (number: number, attempt = 1): OriginEntry => ({
  e: 'started',
  job: jobId(number),
  attempt,
  place: PLACE,
  queue_ms: 5,
});
const rerun = (number: number, { over } = { over: false }): OriginEntry => ({
  e: 'rerun',
  job: jobId(number),
  attempt: 1,
  over,
  text: 'lost',
  stdout_before: 7,
  stderr_before: 0,
});
const finished = (number: number): OriginEntry => ({
  e: 'finished',
  record: recordFixture(jobId(number)),
});

test('what the job store has noted is there after a crash', () => {
  const file = new MemoryJournalFile();
  const store = storeOn(file);
  for (const entry of [open(1), started(1), open(2), finished(2), open(3), started(3), rerun(3)])
    store.note(entry);
  store.note({ e: 'cancel', job: jobId(1) });
  store.note({ e: 'detached', job: jobId(3) });
  store.note({ e: 'stdin_ended', job: jobId(1), bytes: 12 });
  file.crash();
  const next = storeOn(file);
  expect(contentOf(next)).toEqual(contentOf(store));
  expect(next.open.get(jobId(1))).toMatchObject({
    place: PLACE,
    cancel_asked: true,
    stdin_bytes: 12,
    queue_ms: 5,
  });
  expect(next.open.get(jobId(3))).toMatchObject({
    attempt: 2,
    place: null,
    reruns: ['lost'],
    avoided: [BETA],
    lost_at: PLACE,
    spec: { durable: true },
    stdout_before: 7,
  });
  expect(next.unresolved).toMatchObject([{ job: jobId(3), attempt: 1, mustBeEnded: true }]);
  expect(next.notices).toEqual([]);
});

test('an attempt that was not started is not unresolved: its job waits for the next', () => {
  const state = new JobStoreState();
  for (const entry of [open(1), started(1), { e: 'requeued', job: jobId(1), attempt: 1 } as const])
    state.apply(entry);
  expect(state.open.get(jobId(1))).toMatchObject({ attempt: 2, place: null });
  expect(state.unresolved).toEqual([]);
});

test('an attempt whose executor has told that it is lost is not unresolved', () => {
  const state = new JobStoreState();
  for (const entry of [open(2), started(2), rerun(2, { over: true })]) state.apply(entry);
  expect(state.unresolved).toEqual([]);
});

test('entries of jobs that nobody knows are skipped', () => {
  const state = new JobStoreState();
  for (const entry of [started(1), rerun(1), { e: 'cancel', job: jobId(1) } as const])
    state.apply(entry);
  state.apply({ e: 'late', record: recordFixture(jobId(1)) });
  expect(state.entries()).toEqual([]);
});

/** A store that keeps three jobs for a day. Five have finished, a millisecond apart. */
function storeWithFiveFinished() {
  const file = new MemoryJournalFile();
  const clock = { nowMs: 0 };
  const options = { keepMax: 3, keepDays: 1, wallMs: () => clock.nowMs };
  const store = storeOn(file, options);
  for (let number = 1; number <= 5; number++) {
    store.note({ e: 'finished', record: { ...recordFixture(jobId(number)), finished_ms: number } });
  }
  return { file, clock, options, store };
}

test('the oldest finished jobs are dropped where there are too many', () => {
  const { store } = storeWithFiveFinished();
  expect([...store.finished.keys()]).toEqual([3, 4, 5].map(jobId));
  expect(store.dropped.get(jobId(1))).toMatchObject({ at_ms: 0 });
});

test('finished jobs are dropped when they are too old', () => {
  const { store, clock } = storeWithFiveFinished();
  clock.nowMs = DAY_MS + 5;
  store.dropOld();
  expect([...store.finished.keys()]).toEqual([jobId(5)]);
  expect(store.dropped.get(jobId(4))).toMatchObject({ at_ms: clock.nowMs });
});

test('dropped jobs are remembered after a crash', () => {
  const { file, store, clock, options } = storeWithFiveFinished();
  clock.nowMs = DAY_MS + 5;
  store.dropOld();
  file.crash();
  expect(contentOf(storeOn(file, options))).toEqual(contentOf(store));
});

test('jobs of the first release belong to the mesh in which they were found, others to their own', async () => {
  const [found, other] = ['f', 'g'].map((char) => char.repeat(52) as MeshId);
  const file = new MemoryJournalFile();
  const first = storeOn(file);
  for (const entry of [open(1), finished(2), open(3), finished(3)]) first.note(entry);
  first.note({ e: 'finished', record: { ...recordFixture(jobId(4)), mesh: other } });
  first.note({ e: 'dropped', job: jobId(3), at_ms: 1 });
  file.crash();
  const store = storeOn(file);
  const meshes = (of: JobStore) => ({
    open: [...of.open.values()].map((job) => job.mesh),
    finished: [...of.finished.values()].map((job) => job.mesh),
    dropped: [...of.dropped.values()].map((job) => job.mesh),
  });
  if (found === undefined) throw new Error('no mesh');
  store.compact(found);
  expect(meshes(store)).toEqual({ open: [found], finished: [found, other], dropped: [found] });
  await store.close();
  file.crash();
  const later = storeOn(file);
  later.compact('h'.repeat(52) as MeshId);
  expect(meshes(later)).toEqual(meshes(store));
});

test('a compaction writes the journal anew, without what is too old to be kept', async () => {
  const file = new MemoryJournalFile();
  const first = storeOn(file);
  for (let number = 1; number <= 600; number++) {
    first.note({ e: 'finished', record: { ...recordFixture(jobId(number)), finished_ms: number } });
  }
  file.crash();
  const store = storeOn(file, { keepMax: 1000, keepDays: 1, wallMs: () => DAY_MS + 599 });
  store.compact('f'.repeat(52) as MeshId);
  await store.close();
  expect([...store.finished.keys()]).toEqual([599, 600].map(jobId));
  // Only the entries that hold a whole record name its command, `make`.
  const left = file.open();
  expect(
    typeof left === 'string'
      ? []
      : left.entries.filter((entry) => JSON.stringify(entry).includes('make')),
  ).toHaveLength(2);
});

/** Three jobs with secret values, which have come to the store in the three possible ways. */
async function storeWithSecrets() {
  const file = new MemoryJournalFile();
  const store = storeOn(file);
  const spec = { ...specOf(), env: { LANG: 'C', TOKEN: 'hunter2' } };
  const environment = { KEY: 'hunter3' };
  await store.noteDurably({ ...openEntryOf(jobId(1), spec, null, 1), environment });
  store.note(openEntryOf(jobId(2), spec, null, 2));
  await store.noteDurably({ e: 'detached', job: jobId(2), environment });
  store.note({ ...openEntryOf(jobId(3), spec, null, 3), environment });
  return { file, store };
}

test('the values of the variables of unfinished jobs are there after a crash', async () => {
  const { file, store } = await storeWithSecrets();
  const unfinished = [...store.open.values()];
  expect(unfinished.map(({ spec: { env }, environment }) => ({ ...env, ...environment }))).toEqual(
    Array.from({ length: 3 }, () => ({ LANG: 'C', TOKEN: 'hunter2', KEY: 'hunter3' })),
  );
  file.crash();
  expect([...storeOn(file).open.values()]).toEqual(unfinished);
});

test('the values of variables are removed when their job has finished', async () => {
  const { file } = await storeWithSecrets();
  file.crash();
  const next = storeOn(file);
  next.compact('f'.repeat(52) as MeshId);
  for (const number of [1, 2, 3]) {
    expect(file.values.jobs()).toContain(jobId(number));
    next.note(finished(number));
    expect(file.values.jobs()).not.toContain(jobId(number));
  }
});

test('the values of variables are never in the journal', async () => {
  const { file } = await storeWithSecrets();
  expect(Buffer.from(file.content).toString()).not.toContain('hunter');

  file.crash();
  const next = storeOn(file);
  next.compact('f'.repeat(52) as MeshId);
  for (const number of [1, 2, 3]) next.note(finished(number));
  await next.close();
  expect(Buffer.from(file.content).toString()).not.toContain('hunter');
});

test('the variables of a job of the first release leave the journal at the next start', async () => {
  const file = new MemoryJournalFile();
  const opened = file.open();
  const spec = { ...specOf(), env: { TOKEN: 'hunter2' } };
  if (typeof opened !== 'string') opened.journal.append(openEntryOf(jobId(1), spec, null, 1));
  file.crash();
  const store = storeOn(file);
  store.compact('f'.repeat(52) as MeshId);
  await store.close();
  expect(Buffer.from(file.content).toString()).not.toContain('hunter');
  file.crash();
  expect(storeOn(file).open.get(jobId(1))?.spec.env).toEqual({ TOKEN: 'hunter2' });
});

test('the job store knows that a job has lost the stored values of its variables', () => {
  const file = new MemoryJournalFile();
  storeOn(file).note(openEntryOf(jobId(1), { ...specOf(), env: { TOKEN: 'hunter2' } }, null, 1));
  file.values.remove(jobId(1));
  file.crash();
  expect(storeOn(file).hasLostVariables(jobId(1))).toBe(true);
});

test('no more dropped ids are remembered than the bound', () => {
  const state = new JobStoreState();
  for (let number = 0; number <= DROPPED_KEPT_MAX; number++)
    state.apply({ e: 'dropped', job: jobId(number), at_ms: 1 });
  expect(state.dropped.size).toBe(DROPPED_KEPT_MAX);
  expect(state.dropped.has(jobId(0))).toBe(false);
});

test('the entries that a state of the job store gives add up to that state', async () => {
  const kinds = constantFrom('open', 'started', 'rerun', 'finished', 'requeued', 'dropped');
  await assert(
    property(array(tuple(kinds, integer({ min: 1, max: 4 }))), (steps) => {
      const state = new JobStoreState();
      for (const [kind, number] of steps) {
        const entries: Record<typeof kind, OriginEntry> = {
          open: open(number),
          started: started(number),
          rerun: rerun(number),
          finished: finished(number),
          requeued: { e: 'requeued', job: jobId(number), attempt: 1 },
          dropped: { e: 'dropped', job: jobId(number), at_ms: 3 },
        };
        if (kind === 'started' && state.open.get(jobId(number))?.attempt !== 1) continue;
        state.apply(entries[kind]);
      }
      const again = new JobStoreState();
      for (const entry of state.entries()) again.apply(entry);
      expect(again.entries()).toEqual(state.entries());
    }),
  );
});

test.runIf(thorough)('damage to the job store is told, and costs only what it hit', async () => {
  const file = new MemoryJournalFile();
  const store = storeOn(file);
  for (let number = 1; number <= 50; number++) store.note(finished(number));
  const whole = file.content;
  await assert(
    property(nat(whole.byteLength - 1), integer({ min: 0, max: 7 }), (at, bit) => {
      const damaged = new MemoryJournalFile();
      damaged.damage(() => whole.map((byte, i) => (i === at ? byte ^ (1 << bit) : byte)));
      const found = storeOn(damaged);
      // A damaged line break costs both of its lines.
      expect(found.finished.size).toBeGreaterThanOrEqual(50 - 2);
      expect(found.notices.join()).toContain('could not be read');
      // Told once: what was whole was written anew.
      expect(storeOn(damaged).notices).toEqual([]);
    }),
    { numRuns: 60 },
  );
});

test('the job store takes an entry of another shape for damage', () => {
  const file = new MemoryJournalFile();
  file.open().journal.append({ e: 'of the future' });
  expect(storeOn(file).notices).toHaveLength(1);
});

test('what a full disk refused is written once it has room', async () => {
  const file = new MemoryJournalFile();
  const store = storeOn(file);
  file.full = true;
  expect(store.note(open(1))).toBe(false);
  await expect(store.noteDurably(open(2))).rejects.toMatchObject({ code: 'io' });
  expect(store.notices.join()).toContain('no space left');
  file.full = false;
  expect(store.note(started(1))).toBe(true);
  await expect.poll(() => store.notices).toEqual([]);
  file.crash();
  expect(contentOf(storeOn(file))).toEqual(contentOf(store));
});

test('without a journal the job store goes on in memory, with a notice', async () => {
  const store = JobStore.open('/nonexistent/folder/origin.journal', {
    log: silent,
    keepMax: 10,
    keepDays: 1,
    wallMs: () => 0,
  });
  expect(store.note(open(1))).toBe(false);
  expect(store.open.size).toBe(1);
  expect(store.notices).toHaveLength(1);
  await expect(store.sync()).rejects.toMatchObject({ code: 'io' });
  await store.close();
});
