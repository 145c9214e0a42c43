/**
 * A group is several commands of a batch that run as one job. Each item that has run gets a record
 * of its own.
 */
import { type JobId, MeshError } from '../../util/index.ts';
import {
  GROUP_ITEMS_MAX,
  groupIdOf,
  isListed,
  itemIdOf,
  itemIndexOf,
} from '../../protocol/groups.ts';
import { groupLine } from '../../commands/rules/group-line.ts';
import type { JobResult, JobView } from '../rules/scheduling/origin-job.ts';
import type { GroupEvent } from '../../protocol/control-socket.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import { COMMAND_CHARS_MAX, type JobSpec } from '../../protocol/job-spec.ts';
import {
  emptyResult,
  type JobEnded,
  endedByItself,
  type ItemEnd,
  type Outcome,
} from '../../protocol/jobs.ts';
import { runObjectOf } from '../rules/run-object.ts';
import type { ReturnResult } from '../../sync/index.ts';
import { incompleteError, withNotice } from './records/job-records.ts';
import type { ActiveJob } from './active-job.ts';

export type EndedResult = Extract<JobResult, { kind: 'ended' }>;

/**
 * Gives a group its id and one command line for placement. Other jobs are returned unchanged.
 * @throws MeshError
 */
export function asSubmitted(
  job: JobId,
  spec: JobSpec,
): { readonly job: JobId; readonly spec: JobSpec } {
  const { group, stdin, terminal, durable, retries, sync } = spec;
  if (group === undefined) return { job, spec };
  const line = groupLine(group.commands);
  const hasOwnTree = sync !== null && (sync.clean || !sync.returns);
  if (
    stdin ||
    terminal !== null ||
    durable ||
    retries > 0 ||
    hasOwnTree ||
    line.length > COMMAND_CHARS_MAX
  )
    throw new MeshError('bad_argument', 'these commands cannot run as a group; nothing was run');
  return { job: groupIdOf(job), spec: { ...spec, command: { kind: 'line', line } } };
}

/** One item of a group, as if it had been submitted alone. */
export function itemOf(group: ActiveJob, index: number): ActiveJob {
  const { group: { commands = [] } = {}, ...spec } = group.spec;
  const command = commands[index] ?? spec.command;
  return { ...group, job: itemIdOf(group.job, index), spec: { ...spec, command }, streams: null };
}

/**
 * The items of a group that have started; null if unknown. A runner of an earlier release starts
 * none.
 */
export const begunItems = ({ ended }: EndedResult): readonly ItemEnd[] | null =>
  ended.items ?? (ended.outcome.kind === 'unknown' || ended.lost === true ? null : []);

/**
 * The result of each item that has started. Facts that are known only for the whole attempt go to
 * the last item. If the executor's disk lost output, any item may be affected.
 */
export function itemResults(
  group: EndedResult,
  items: readonly ItemEnd[],
  hasLast: boolean,
): EndedResult[] {
  const { job, attempt, lost } = group.ended;
  return items.map((item, at) => {
    const whole =
      hasLast && at === items.length - 1 ? group.ended : { ...emptyResult(item.outcome), lost };
    return { ...group, ended: { t: 'job.ended', job, attempt, changes: null, ...whole, ...item } };
  });
}

/**
 * Makes a provisional result for a group whose last item still runs. Returns null if the group has
 * no node yet.
 */
export function resultSoFar(job: JobId, view: JobView | null): EndedResult | null {
  if (view?.place == null) return null;
  const { place, attempt, route, automatic, reruns, syncMs, submittedAtMs } = view;
  const ended: JobEnded = {
    t: 'job.ended',
    job,
    attempt,
    changes: null,
    ...emptyResult({ kind: 'exited', code: 0 }),
  };
  const times = { queueMs: Math.max(0, place.reservedAtMs - submittedAtMs), dispatchMs: 0, syncMs };
  return { kind: 'ended', place, ended, attempts: attempt, ...times, route, automatic, reruns };
}

/**
 * The outcome that decides if a group's changes come home. Its items share a tree: all do if one
 * ended by itself.
 */
export function outcomeForChanges(items: readonly ItemEnd[]): Outcome | undefined {
  const whole = items.map(({ outcome }) => outcome).filter(endedByItself);
  return whole.find((outcome) => outcome.kind !== 'exited' || outcome.code !== 0) ?? whole[0];
}

export function withChanges(
  record: JobRecord,
  { changes, notices, missing }: ReturnResult,
): JobRecord {
  const error = record.error ?? (missing === null ? null : incompleteError(missing));
  return { ...notices.reduce(withNotice, record), error, changes, finished_ms: Date.now() };
}

type Sized = Pick<ItemEnd, 'stdout_bytes' | 'stderr_bytes'>;

/**
 * The event that tells a client that exactly `count` items have started. The last one has the
 * remaining output.
 */
export const begunEvent = (
  count: number,
  items: readonly Sized[],
): Extract<GroupEvent, { kind: 'begun' }> => ({
  kind: 'begun',
  count,
  sizes: items
    .slice(0, Math.max(0, count - 1))
    .map((item) => [item.stdout_bytes, item.stderr_bytes]),
});

/**
 * Repeats the events of an ended group for a client that reconnects. Other jobs have no such
 * events.
 */
export function eventsOfEnded(job: JobId, finished: ReadonlyMap<JobId, JobRecord>): GroupEvent[] {
  const group = finished.get(job);
  if (group?.group !== job) return [];
  const items = Array.from(
    { length: GROUP_ITEMS_MAX },
    (_, at) => finished.get(itemIdOf(job, at)) ?? [],
  ).flat();
  const runs = items.map((item): GroupEvent => ({
    kind: 'item',
    index: itemIndexOf(item.job),
    run: runObjectOf(item),
  }));
  // If the record of a started item is missing, no item may be run again.
  const isWhole =
    !isListed(group) && items.length > 0 && items.every((item, at) => itemIndexOf(item.job) === at);
  return isWhole ? [begunEvent(items.length, items), ...runs] : runs;
}
