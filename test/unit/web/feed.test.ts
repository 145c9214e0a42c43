import { expect, it, onTestFinished, vi } from 'vitest';
import type { JobId, NodeId } from '../../../src/util/ids.ts';
import { Feed, type FeedApi } from '../../../src/web/feed.ts';
import { barsOf } from '../../../src/web/page/lanes.ts';
import { NO_MESH, withChanges } from '../../../src/web/page/mesh.ts';
import { watchedPage } from '../../../src/jobs/queries/merge-lists.ts';
import type { WatchQuestion } from '../../../src/protocol/jobs/job-query.ts';
import type { JobRecord } from '../../../src/protocol/jobs/job-record.ts';
import { NO_CHANGES } from '../../../src/protocol/sync/changes.ts';
import { jobRecord } from '../../fixtures/job-record.ts';
import { sharedRun } from '../../fixtures/shared-run.ts';
import { rowOf } from '../../../src/web/job-row.ts';

const NOW_MS = 1_800_000_000_000;
const jobOf = (at: number, origin: string, more: Partial<JobRecord> = {}): JobRecord =>
  jobRecord({
    job: String(at).padStart(26, '0') as JobId,
    origin_id: origin as NodeId,
    submitted_ms: NOW_MS - 60_000,
    ...more,
  });
const ended = (atMs: number, durationMs = 100): Partial<JobRecord> => ({
  state: 'finished',
  reason: 'exited',
  return_code: 0,
  finished_ms: atMs,
  duration_ms: durationMs,
});

/** A page that watches nodes with these jobs. Its own node is `a`. */
function watching(jobs: Record<string, JobRecord[]>) {
  vi.useFakeTimers({ now: NOW_MS });
  onTestFinished(() => void vi.useRealTimers());
  const away = new Set<string>();
  const hanging = new Set<string>();
  const failing = new Set<string>();
  const call = async (method: string, asked: WatchQuestion & { node: string }) => {
    if (method === 'status')
      return {
        mesh_id: 'm',
        local_node: 'a',
        nodes: Object.keys(jobs).map((id) => ({ id, name: id, reachable: !away.has(id) })),
      };
    if (failing.has(asked.node)) throw new Error('too old');
    if (hanging.has(asked.node)) await new Promise(() => undefined);
    return { ...watchedPage(jobs[asked.node] ?? [], asked), now_ms: Date.now() };
  };
  const newFeed = () => new Feed(async () => ({ call }) as FeedApi);
  let feed = newFeed();
  let mesh = NO_MESH;
  const poll = async () => {
    const asked = feed.changes(mesh.version);
    await vi.advanceTimersByTimeAsync(400);
    const changes = await asked;
    mesh = withChanges(mesh, changes);
    return { changed: changes.rows.length, rows: mesh.rows, notices: mesh.notices };
  };
  return { poll, away, hanging, failing, restart: () => void (feed = newFeed()) };
}

/** Gathers 5,000 jobs of 50 nodes. Then one node hangs, and another one gets a new job. */
async function watchLargeMesh() {
  const names = Array.from({ length: 50 }, (_, at) => `n${at}`);
  const jobs = Object.fromEntries(names.map((name) => [name, [] as JobRecord[]]));
  const jobsOfBusyNode = 2000;
  for (let at = 0; at < 5000; at++) {
    const origin = at < jobsOfBusyNode ? 'n0' : `n${at % 50}`;
    jobs[origin]?.push(jobOf(at, origin, ended(NOW_MS - 50_000)));
  }
  const { poll, hanging } = watching(jobs);
  // One answer has at most half of these rows.
  await poll();
  const gathered = await poll();

  hanging.add('n3');
  jobs['n7']?.push(jobOf(5000, 'n7', ended(Date.now())));
  return { gathered, withNewJob: await poll(), withoutNews: await poll() };
}

const pollsOfLargeMesh = sharedRun(watchLargeMesh);

it('the page gathers 5,000 jobs of 50 nodes', async () => {
  expect((await pollsOfLargeMesh()).gathered.rows).toHaveLength(5000);
});

it('the page is told of a new job alone, although another node hangs', async () => {
  expect((await pollsOfLargeMesh()).withNewJob.changed).toBe(1);
});

it('the page is told of no job if none has changed', async () => {
  expect((await pollsOfLargeMesh()).withoutNews.changed).toBe(0);
});

const B = 'b' as NodeId;
const ENDED_AT_B = 1;
const GOES_ON = 2;

/** A page that has seen two jobs of `a` run, of which the executor `b` says that one has ended. */
async function watchingDisagreement() {
  const jobs: Record<string, JobRecord[]> = {
    a: [jobOf(ENDED_AT_B, 'a'), jobOf(GOES_ON, 'a')],
    b: [jobOf(ENDED_AT_B, 'a', ended(NOW_MS)), jobOf(GOES_ON, 'a', { executed_on_id: B })],
  };
  const { poll, away } = watching(jobs);
  const results = async () =>
    Object.fromEntries((await poll()).rows.map(({ id, result }) => [Number(id), result]));
  return { jobs, away, results, firstResults: await results() };
}

it('the page believes the origin of a job rather than its executor', async () => {
  const { firstResults } = await watchingDisagreement();
  expect(firstResults).toEqual({ [ENDED_AT_B]: 'running', [GOES_ON]: 'running' });
});

it('the page believes the executor of a job while its origin is away', async () => {
  const { away, results } = await watchingDisagreement();
  away.add('a');
  expect(await results()).toEqual({ [ENDED_AT_B]: 'ok', [GOES_ON]: 'running' });
});

it('the page learns of an end that came while a silent origin still seemed to be there', async () => {
  const { away, results } = await watchingDisagreement();
  while (Date.now() < NOW_MS + 10_000) await results();

  away.add('a');

  expect(await results()).toMatchObject({ [ENDED_AT_B]: 'ok' });
});

it('the page marks a job as unknown once its origin has left and its executor is away', async () => {
  const { jobs, away, results } = await watchingDisagreement();
  delete jobs['a'];
  await results();

  away.add('b');
  expect(await results()).toEqual({ [ENDED_AT_B]: 'ok', [GOES_ON]: 'unknown' });
});

/** A page that has seen `b` with one unfinished job of its own, and has then lost `b`. */
async function watchingLostNode(facts: Partial<JobRecord>) {
  const watched = watching({ a: [], b: [jobOf(1, 'b', facts)] });
  await watched.poll();
  watched.away.add('b');
  vi.advanceTimersByTime(60_000);
  return { ...watched, rows: (await watched.poll()).rows };
}

it.each([
  { state: 'running', executed_on_id: B },
  { state: 'queued', executed_on_id: null, queue_position: 1 },
] as const)(
  'the page marks a $state job as unknown from the last answer of its only node on',
  async (facts) => {
    const { rows } = await watchingLostNode(facts);
    expect(rows).toMatchObject([{ result: 'unknown', endMs: NOW_MS }]);
  },
);

it('the page shows an unknown job as running again once its node is back', async () => {
  const { poll, away } = await watchingLostNode({ executed_on_id: B });
  away.delete('b');
  expect((await poll()).rows).toMatchObject([{ result: 'running', endMs: null }]);
});

it('the page learns that no changes of a job wait any more, long after its end', async () => {
  const changes = { ...NO_CHANGES, held_back: ['.envrc'] };
  const held = jobOf(1, 'a', { ...ended(NOW_MS - 50_000), changes });
  const jobs = { a: [held] };
  const { poll } = watching(jobs);
  expect((await poll()).rows[0]?.needsLook).toBe(true);

  jobs.a = [{ ...held, all_applied: true, revised_ms: Date.now() }];
  expect((await poll()).rows[0]?.needsLook).toBeUndefined();
});

it("the page lets no member take over another's job by telling its id", async () => {
  const jobs: Record<string, JobRecord[]> = {
    c: [jobOf(1, 'c')],
    a: [jobOf(1, 'a')],
    b: [jobOf(2, 'b')],
  };
  const { poll } = watching(jobs);
  await poll();
  jobs['c']?.push(jobOf(2, 'c'));
  const { changed, rows } = await poll();
  expect(changed).toBe(0);
  expect(rows.map(({ origin }) => origin)).toEqual(['b', 'a']);
});

it('a page that has outlived its server gets all rows anew from the next one', async () => {
  const jobs = { a: [jobOf(1, 'a'), jobOf(2, 'a')] };
  const { poll, restart } = watching(jobs);
  await poll();
  jobs.a = [jobOf(3, 'a')];
  restart();
  expect((await poll()).rows.map(({ id }) => Number(id))).toEqual([3]);
});

it('the page says once why several nodes tell no jobs', async () => {
  const { poll, failing } = watching({ a: [], b: [] });
  failing.add('a').add('b');
  expect((await poll()).notices).toEqual([
    expect.stringMatching(/^jobs of a.* b may be missing here: too old$/),
  ]);
});

it('the page gives no job a negative time', () => {
  const { startMs, endMs } = rowOf(
    jobOf(1, 'a', { ...ended(0), executed_on_id: 'b' as NodeId }),
    NOW_MS,
  );
  expect(endMs).toBe(startMs);
});

const rowAt = (at: number, endMs: number, durationMs: number, more = {}) =>
  rowOf(jobOf(at, 'a', { submitted_ms: 0, ...ended(endMs, durationMs), ...more }), NOW_MS);

const SHORT_JOBS = Array.from({ length: 300 }, (_, at) => rowAt(at, 100_000 + at * 100, 100));

/** The bars of the short jobs and of two long ones that overlap, with a pixel for each second. */
function barsOfMixedJobs() {
  const rows = [...SHORT_JOBS, rowAt(300, 500_000, 300_000), rowAt(301, 600_000, 300_000)];
  const bars = barsOf(rows, { fromMs: 0, toMs: 1_000_000, widthPx: 1000, nowMs: NOW_MS });
  return bars.map((bar) => ({
    jobs: bar.rows.length,
    track: bar.track,
    waitsFrom: Math.round(bar.waitsFrom),
    left: Math.round(bar.left),
  }));
}

it('the page joins short jobs to one bar', () => {
  expect(barsOfMixedJobs()[0]).toEqual({ jobs: 300, track: 0, waitsFrom: 0, left: 100 });
});

it('the page gives long jobs that overlap tracks of their own', () => {
  expect(barsOfMixedJobs().slice(1)).toEqual([
    { jobs: 1, track: 0, waitsFrom: 138, left: 200 },
    { jobs: 1, track: 1, waitsFrom: 0, left: 300 },
  ]);
});

it('the page separates short jobs when the user zooms in', () => {
  const bars = barsOf(SHORT_JOBS, { fromMs: 100_000, toMs: 102_000, widthPx: 1000, nowMs: NOW_MS });
  // Twenty jobs of 100 ms fill the view. The first begins at its edge, and is not counted.
  const ofOneJob = bars.filter(({ left, rows }) => left > 0 && left < 990 && rows.length === 1);
  expect(ofOneJob).toHaveLength(19);
});

it('the page replaces the row of a group by its items once it has ended', async () => {
  const group = jobOf(9, 'a', { state: 'running' });
  const jobs = { a: [{ ...group, group: group.job }], b: [group] };
  const { poll } = watching(jobs);
  expect((await poll()).rows).toHaveLength(1);
  jobs.a = [9, 1, 2].map((at) => ({ ...jobOf(at, 'a', ended(Date.now())), group: group.job }));
  await poll();
  expect((await poll()).rows.map(({ id }) => Number(id)).sort((a, b) => a - b)).toEqual([1, 2]);
});
