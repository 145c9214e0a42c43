// Adds up where this node's heavy commands ran, and what kept the others here. It only counts what
// the records have measured.
import type { JobRecord } from '../../../protocol/jobs/job-record.ts';
import type { CauseTotal, NodeTotal, StatsReport } from '../../../protocol/jobs/stats-report.ts';
import { LONG_WORK_S } from '../../../protocol/limits.ts';
import { assert, largestOf, MS_PER_SECOND, sumOf } from '../../../util/index.ts';
import { listedCommand } from '../part-title.ts';
import { hasSucceeded } from '../run-object.ts';
import { firstSentenceOf } from '../scheduling/route-text.ts';
import { remedyFor } from './remedies.ts';

const CAUSES_MAX = 16;
const UNKNOWN = { code: 'unknown', text: 'the daemon restarted while it ran' };

export interface StatsScope {
  /** Null for all projects. */
  readonly repository: string | null;
  readonly periodMs: number;
  readonly nowMs: number;
}

type Jobs = readonly JobRecord[];

const hasRunHere = (job: JobRecord): boolean => job.executed_on_id === job.origin_id;
const repositoryOf = (job: JobRecord): string => job.repository ?? job.project ?? '';
const lineOf = (job: JobRecord): string => `${repositoryOf(job)}\0${job.command}`;
const endOf = (job: JobRecord): number => job.finished_ms ?? 0;
const timeOf = (jobs: Jobs): number => sumOf(jobs, (job) => job.duration_ms);
const totalOf = (jobs: Jobs) => ({ commands: jobs.length, ms: timeOf(jobs) });

/** A command that no list knows counts if it took long, so that all nodes are counted alike. */
function isHeavy(job: JobRecord): boolean {
  if (job.class !== 'other') return job.class === 'heavy';
  return job.duration_ms >= LONG_WORK_S * MS_PER_SECOND;
}

/** Split runs and `compare` ask for this machine, too, so such a job shows nothing to change. */
const wasKeptHere = (job: JobRecord): boolean => job.local_cause?.code !== 'asked';

/** @param records of the jobs that were submitted at this node */
export function statsOf(records: Jobs, { repository, periodMs, nowMs }: StatsScope): StatsReport {
  const known = records.filter((job) => job.class !== undefined && job.finished_ms !== null);
  const oldestMs = known.reduce((oldest, job) => Math.min(oldest, job.submitted_ms), nowMs);
  const fromMs = Math.max(nowMs - periodMs, oldestMs);

  const counted = known
    .filter((job) => job.attempts > 0 && job.executed_on_id !== null && isHeavy(job))
    .filter((job) => endOf(job) >= fromMs)
    .filter((job) => repository === null || repositoryOf(job) === repository);
  const local = counted.filter(hasRunHere);
  const offloaded = counted.filter((job) => !hasRunHere(job));
  const secondTries = local.filter((job) => job.first_try_on !== undefined);

  return {
    commands: counted.length,
    offloaded: offloaded.length,
    local: local.length,
    ran_twice: secondTries.length,
    offloaded_ms: timeOf(offloaded),
    local_ms: timeOf(local),
    second_tries_ms: timeOf(secondTries),
    confirming_tries: totalOf(confirmingTriesOf(secondTries)),
    causes: causesOf(local.filter(wasKeptHere), offloaded),
    nodes: groupsByTime(counted, (job) => job.executed_on_id).map(nodeTotalOf),
    repository,
    from_ms: fromMs,
  };
}

function groupsByTime(jobs: Jobs, keyOf: (job: JobRecord) => unknown): Jobs[] {
  return [...Map.groupBy(jobs, keyOf).values()]
    .map((group) => ({ group, ms: timeOf(group) }))
    .toSorted((one, other) => other.ms - one.ms)
    .map(({ group }) => group);
}

function newestOf(jobs: Jobs | undefined): JobRecord {
  assert(jobs !== undefined && jobs.length > 0, 'a group of jobs is empty');
  return jobs.reduce((newest, job) => (endOf(job) > endOf(newest) ? job : newest));
}

function nodeTotalOf(jobs: Jobs): NodeTotal {
  const newest = newestOf(jobs);
  return { node: newest.executed_on ?? '', local: hasRunHere(newest), ...totalOf(jobs) };
}

/** A second try that has passed shows that second tries are worth their time. */
function confirmingTriesOf(secondTries: Jobs): Jobs {
  const passed = secondTries.filter((job) => hasSucceeded(job) && job.check_code === undefined);
  const lastPassMs = largestOf([0, ...passed.map(endOf)]);
  return secondTries.filter((job) => job.confirms_failure === true && endOf(job) > lastPassMs);
}

function causesOf(local: Jobs, offloaded: Jobs): CauseTotal[] {
  const offloadedByLine = Map.groupBy(offloaded, lineOf);
  const isOffloadedSince = (ofLine: Jobs): boolean => {
    const lastHere = newestOf(ofLine);
    const there = offloadedByLine.get(lineOf(lastHere)) ?? [];
    return there.some((job) => job.auto_routed && job.submitted_ms > endOf(lastHere));
  };

  // Two missing tools have one code, but are two causes, since their remedies differ.
  const causeKeyOf = ({ local_cause: cause }: JobRecord) => `${cause?.code} ${cause?.remedy}`;
  return groupsByTime(local, causeKeyOf)
    .slice(0, CAUSES_MAX)
    .map((jobs) => {
      const lines = groupsByTime(jobs, lineOf);
      const example = newestOf(lines[0]);
      const cause = example.local_cause ?? UNKNOWN;
      return {
        code: cause.code,
        ...totalOf(jobs),
        remedy: remedyFor(cause, example.command),
        text: firstSentenceOf(cause.text),
        command: listedCommand(example.command),
        project: example.project ?? '',
        cwd: example.again?.cwd ?? example.project ?? '',
        offloaded_since: lines.every(isOffloadedSince),
      };
    });
}
