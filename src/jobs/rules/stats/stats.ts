// Adds up where this node's heavy commands ran, and what kept the others here. It only counts what
// the records have measured.
import type { JobRecord, LocalCause } from '../../../protocol/jobs/job-record.ts';
import type { CauseTotal, NodeTotal, StatsReport } from '../../../protocol/jobs/stats-report.ts';
import { LONG_WORK_S } from '../../../protocol/limits.ts';
import { assert, largestOf, MS_PER_SECOND, sumOf } from '../../../util/index.ts';
import { listedCommand, readPartTitle } from '../part-title.ts';
import { hasSucceeded } from '../run-object.ts';
import { COMPARED, firstSentenceOf } from '../scheduling/route-text.ts';
import { type Hindsight, remedyFor } from './remedies.ts';

const CAUSES_MAX = 16;
const UNKNOWN = { code: 'unknown', text: 'the daemon restarted while it ran' };
const SPLIT = { code: 'split', text: 'it is a part of a split run' };
/** The remedy names this step, as long as it helps. */
const UNMARK_HINT = / \(`[^`]*unmark [^)]*\)/g;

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

const hasPassed = (job: JobRecord): boolean => hasSucceeded(job) && job.check_code === undefined;

/** A split run asks for this machine, too, but not by its user's wish. */
const causeOf = ({ local_cause: cause = UNKNOWN, command }: JobRecord): LocalCause =>
  cause.code === 'asked' && readPartTitle(command) !== null ? SPLIT : cause;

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
    causes: causesOf(local, offloaded, records),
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
  const passed = secondTries.filter(hasPassed);
  const lastPassMs = largestOf([0, ...passed.map(endOf)]);
  return secondTries.filter((job) => job.confirms_failure === true && endOf(job) > lastPassMs);
}

function hindsightOf(lastHere: JobRecord, records: Jobs): Hindsight {
  const isCompared = (job: JobRecord): boolean => causeOf(job).code === COMPARED.code;
  const ofProject = records.filter((job) => repositoryOf(job) === repositoryOf(lastHere));
  const since = ofProject.filter(
    (job) => job.command === lastHere.command && endOf(job) >= endOf(lastHere),
  );
  return {
    isProjectCompared: ofProject.some(isCompared),
    isComparedSince: since.some(isCompared),
    hasPassedSince: since.some(hasPassed),
  };
}

function causesOf(local: Jobs, offloaded: Jobs, records: Jobs): CauseTotal[] {
  const offloadedByLine = Map.groupBy(offloaded, lineOf);
  const isOffloadedSince = (ofLine: Jobs): boolean => {
    const lastHere = newestOf(ofLine);
    const there = offloadedByLine.get(lineOf(lastHere)) ?? [];
    return there.some((job) => job.auto_routed && job.submitted_ms > endOf(lastHere));
  };

  // Two missing tools have one code, but are two causes, since their remedies differ.
  const causeKeyOf = (job: JobRecord) => `${causeOf(job).code} ${causeOf(job).remedy}`;
  return groupsByTime(local, causeKeyOf)
    .slice(0, CAUSES_MAX)
    .map((jobs) => {
      const lines = groupsByTime(jobs, lineOf);
      const example = newestOf(lines[0]);
      const cause = causeOf(example);
      return {
        code: cause.code,
        ...totalOf(jobs),
        remedy: remedyFor(cause, example.command, hindsightOf(example, records)),
        text: firstSentenceOf(cause.text).replaceAll(UNMARK_HINT, ''),
        command: listedCommand(example.command),
        project: example.project ?? '',
        cwd: example.again?.cwd ?? example.project ?? '',
        offloaded_since: lines.every(isOffloadedSince),
      };
    });
}
