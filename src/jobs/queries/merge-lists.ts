import type { ListedJob } from '../../protocol/control-reports.ts';
import type { PlainQuestion, WatchQuestion } from '../../protocol/jobs/job-query.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { JOBS_LISTED_MAX } from '../../protocol/limits.ts';
import {
  append,
  compareTexts,
  firstThatFit,
  type JobId,
  largestOf,
  type NodeId,
  sumOf,
  totalOf,
} from '../../util/index.ts';
import { blockersOf, type Claim } from '../rules/blockers.ts';

/**
 * Size of a list of records as JSON. It leaves room for the rest of the message in a frame of 1
 * MiB.
 */
const RECORDS_BYTES_MAX = 640 * 1024;
const ENDED_LISTED = 20;

interface RecordList {
  readonly records: JobRecord[];
  readonly more: number;
}

export interface ReportedRecord {
  readonly record: JobRecord;
  readonly by: NodeId;
}

export const reportedBy = (by: NodeId, records: readonly JobRecord[]): ReportedRecord[] =>
  records.map((record) => ({ record, by }));

/**
 * Keeps one record of each job: the origin's, else that of the newest attempt, else the first.
 * `stopped` and `cluster_wait` are added from the executor's record, since only the executor knows
 * them.
 */
export function mergeReported(reported: readonly ReportedRecord[]): ReportedRecord[] {
  const isOrigin = ({ record, by }: ReportedRecord): boolean => record.origin_id === by;
  const best = new Map<JobId, ReportedRecord>();
  for (const one of reported) {
    const kept = best.get(one.record.job);
    const isBetter =
      kept === undefined || isOrigin(one) || one.record.attempt > kept.record.attempt;
    const hasRecordOfOrigin = kept !== undefined && isOrigin(kept);
    if (isBetter && !hasRecordOfOrigin) best.set(one.record.job, one);
  }

  for (const { record, by } of reported) {
    const kept = best.get(record.job);
    const isExecutor = kept?.record.executed_on_id === by && kept.record.attempt === record.attempt;
    if (!isExecutor || kept.record.state !== 'running') continue;
    const { stopped, cluster_wait: wait } = record;
    const added = {
      ...(stopped === true && { stopped }),
      ...(wait ? { detail: wait, cluster_wait: wait } : {}),
    };
    best.set(record.job, { ...kept, record: { ...kept.record, ...added } });
  }
  return [...best.values()];
}

/**
 * Finds jobs for which several other nodes claim to be the origin. One of them lies, but it is
 * unknown which.
 */
export function contestedJobs(
  reported: readonly ReportedRecord[],
  self: NodeId,
): Map<JobId, NodeId[]> {
  const claims = new Map<JobId, NodeId[]>();
  for (const { record, by } of reported)
    if (record.origin_id === by) append(claims, record.job, by);
  for (const [job, claimants] of claims)
    if (new Set(claimants).size < 2 || claimants.includes(self)) claims.delete(job);
  return claims;
}

/**
 * Checks an answer of node `by`: keeps only requested records, of jobs that were submitted or run
 * at that node.
 */
export function validRecords(
  by: NodeId,
  question: PlainQuestion,
  records: readonly JobRecord[],
): JobRecord[] {
  const wasAskedFor = (job: JobId): boolean => {
    if (question.kind === 'list' || question.kind === 'watch') return true;
    return question.kind === 'find' ? job.startsWith(question.prefix) : job === question.job;
  };
  const isOfSender = ({ origin_id, executed_on_id }: JobRecord): boolean =>
    origin_id === by || executed_on_id === by;
  return records.filter((record) => wasAskedFor(record.job) && isOfSender(record));
}

/**
 * Puts unfinished jobs first, then the newest. Ids begin with the time of submission, so they sort
 * by age.
 */
export function sortRecords(records: readonly JobRecord[]): JobRecord[] {
  const rank = ({ state }: JobRecord): number => (state === 'finished' ? 1 : 0);
  return records.toSorted((a, b) => rank(a) - rank(b) || compareTexts(b.job, a.job));
}

export function listRecords(records: readonly JobRecord[], all: boolean): RecordList {
  const sorted = sortRecords(records);
  const unfinishedCount = sorted.filter(({ state }) => state !== 'finished').length;
  const listedCount = Math.min(
    JOBS_LISTED_MAX,
    all ? sorted.length : unfinishedCount + ENDED_LISTED,
  );
  return { records: sorted.slice(0, listedCount), more: Math.max(0, sorted.length - listedCount) };
}

export interface OriginTotal {
  readonly origin: NodeId;
  readonly jobs: number;
}

export function totalsOf(records: readonly JobRecord[]): OriginTotal[] {
  const byOrigin = [...Map.groupBy(records, (record) => record.origin_id)];
  return byOrigin
    .slice(0, JOBS_LISTED_MAX)
    .map(([origin, { length }]) => ({ origin, jobs: length }));
}

/**
 * Counts the jobs that the nodes have, and each only once, although its origin and its executor both
 * have it. The jobs of a silent origin are spread over their executors.
 */
export function countJobs(totals: readonly (OriginTotal & { readonly by: NodeId })[]): number {
  return sumOf([...Map.groupBy(totals, ({ origin }) => origin)], ([origin, ofOrigin]) => {
    const counts = ofOrigin.map(({ jobs }) => jobs);
    return ofOrigin.some(({ by }) => by === origin) ? largestOf(counts) : totalOf(counts);
  });
}

export function withinBytes(
  records: readonly JobRecord[],
  bytesMax = RECORDS_BYTES_MAX,
): RecordList {
  const bytesOf = (record: JobRecord): number => Buffer.byteLength(JSON.stringify(record)) + 1;
  const fitting = firstThatFit(records, bytesMax, bytesOf);
  return { records: fitting, more: records.length - fitting.length };
}

/** Says how a job ended, to follow "job ID" in a sentence. */
export function endText(record: JobRecord): string {
  const where = record.executed_on === null ? '' : ` on ${record.executed_on}`;
  switch (record.reason) {
    case 'exited':
      return `has ended${where}: exit code ${record.return_code}`;
    case 'signaled':
      return `has ended${where}: ${record.signal ?? 'a signal'}`;
    case 'timeout':
      return `has ended${where}: its time limit`;
    case 'cancelled':
      return `was cancelled${where}`;
    case 'refused':
      return 'was refused and never ran';
    case 'lost':
      return `was lost${where}${record.error === null ? '' : ` (${record.error.message})`}`;
    case 'unknown':
      return `has an unknown outcome${where}: it can't be reached, and may still run if that node is away`;
    case null:
      return 'has ended';
  }
}

const WAITS_FOR_MAX = 16;

/** Adds to each queued job the jobs that have what it needs. */
export function withWaits(records: readonly JobRecord[]): ListedJob[] {
  const unfinished = records.filter(({ state }) => state !== 'finished').map(claimOf);
  return records.map((record) => {
    if (record.queue_position === null) return record;
    const blockers = blockersOf(claimOf(record), unfinished).slice(0, WAITS_FOR_MAX);
    return { ...record, waits_for: blockers.map(({ id }) => id) };
  });
}

function claimOf({ job, executed_on_id, slotless, locks, waits_at: nodes }: JobRecord): Claim {
  return { id: job, node: executed_on_id, slotless, locks, queue: nodes && { nodes } };
}

/** Whether a watcher that has seen the node's jobs at `sinceMs` may lack this record. */
export const mayHaveChanged = (record: JobRecord, sinceMs: number): boolean =>
  record.finished_ms === null || Math.max(record.finished_ms, record.revised_ms ?? 0) >= sinceMs;

/** Size limit of a page of records. It leaves room in the same answer for a day's load samples. */
const PAGE_BYTES_MAX = 512 * 1024;

/** One page of the jobs that have changed, newest first, for `meshwork ui`. */
export function watchedPage(
  records: readonly JobRecord[],
  { since_ms: sinceMs, before, only }: WatchQuestion,
) {
  const isWanted = (record: JobRecord): boolean =>
    mayHaveChanged(record, sinceMs) &&
    (before === undefined || record.job < before) &&
    (only === undefined || record.job === only);
  const wanted = records.filter(isWanted).sort((a, b) => (a.job < b.job ? 1 : -1));
  const page = withinBytes(wanted.slice(0, JOBS_LISTED_MAX), PAGE_BYTES_MAX).records;
  return { records: page, more: wanted.length - page.length };
}
