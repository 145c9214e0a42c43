// A group is several commands of a batch that run as one job. Each item that has run gets a record
// of its own.
import { groupLine } from '../../commands/rules/group-line.ts';
import type { GroupEvent } from '../../protocol/control-reports.ts';
import {
  GROUP_ITEMS_MAX,
  groupIdOf,
  isListed,
  itemIdOf,
  itemIndexOf,
} from '../../protocol/jobs/groups.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { COMMAND_CHARS_MAX, type JobSpec } from '../../protocol/jobs/job-spec.ts';
import { optionsAllowGroup } from '../../protocol/jobs/job-options.ts';
import {
  emptyResult,
  endedByItself,
  hasPassed,
  type ItemEnd,
  type JobEnded,
  type Outcome,
} from '../../protocol/jobs/jobs.ts';
import { type JobId, nothingRun } from '../../util/index.ts';
import { runObjectOf } from '../rules/run-object.ts';
import type { AttemptPlace, JobResult, JobStatus } from '../rules/scheduling/origin-job.ts';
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
  if (spec.group === undefined) return { job, spec };

  const line = groupLine(spec.group.commands);
  if (!optionsAllowGroup(spec) || line.length > COMMAND_CHARS_MAX)
    throw nothingRun('bad_argument', 'these commands cannot run as a group');
  return { job: groupIdOf(job), spec: { ...spec, command: { kind: 'line', line } } };
}

/** One item of a group, as if it had been submitted alone. */
export function itemOf(group: ActiveJob, index: number): ActiveJob {
  const { group: { commands = [] } = {}, ...spec } = group.spec;
  const command = commands[index] ?? spec.command;
  return { ...group, job: itemIdOf(group.job, index), spec: { ...spec, command }, streams: null };
}

/**
 * The items of a group that have started. Null if the job is no group, or if the executor may have
 * lost their list.
 */
export function begunItems({ spec }: ActiveJob, { ended }: EndedResult): readonly ItemEnd[] | null {
  if (spec.group === undefined) return null;
  if (ended.items !== undefined) return ended.items;

  const mayListBeLost = ended.outcome.kind === 'unknown' || ended.lost === true;
  return mayListBeLost ? null : [];
}

/** The end of an item that another one followed, as if the executor had reported it alone. */
function endOfEarlierItem(
  group: Pick<JobEnded, 'job' | 'attempt' | 'lost'>,
  item: ItemEnd,
): JobEnded {
  // If the executor's disk has lost output, any item may be affected.
  const { job, attempt, lost } = group;
  const facts = { ...emptyResult(item.outcome), lost, ...item };
  return { t: 'job.ended', job, attempt, ...facts };
}

/** The results of an ended group's items. What is known only of the whole goes to the last one. */
export function itemResults(group: EndedResult, items: readonly ItemEnd[]): EndedResult[] {
  return items.map((item, index) => {
    const isLast = index === items.length - 1;
    const ended = isLast ? { ...group.ended, ...item } : endOfEarlierItem(group.ended, item);
    return { ...group, ended };
  });
}

interface PlacedGroup extends JobStatus {
  readonly job: JobId;
  readonly place: AttemptPlace;
}

/**
 * The result of an item that has ended while its group still runs. The group has no result yet, so
 * the node and the times are taken from its status.
 */
export function resultOfEarlierItem(group: PlacedGroup, item: ItemEnd): EndedResult {
  const { place, route, automatic, reruns, syncMs } = group;
  return {
    kind: 'ended',
    place,
    ended: endOfEarlierItem(group, item),
    // Attempts are numbered from 1, so the number of the present one is also their count.
    attempts: group.attempt,
    queueMs: place.reservedAtMs - group.submittedAtMs,
    // The scheduler works this time out only when the whole group ends, so the item reports none.
    dispatchMs: 0,
    syncMs,
    route,
    automatic,
    reruns,
  };
}

/**
 * The outcome that decides if a group's changes come home. Its items share a tree, so all changes
 * do if one item ended by itself. Of such items, the first failure counts, or else a success.
 * Undefined if no item ended by itself.
 */
export function outcomeForChanges(items: readonly ItemEnd[]): Outcome | undefined {
  const uninterrupted = items.map(({ outcome }) => outcome).filter(endedByItself);
  const firstFailure = uninterrupted.find((outcome) => !hasPassed(outcome));
  return firstFailure ?? uninterrupted[0];
}

type OutputSizes = Pick<ItemEnd, 'stdout_bytes' | 'stderr_bytes'>;

/**
 * The event that tells a client that exactly `count` items have started. It has the sizes of the
 * outputs of all but the last of them, which gets the remaining output.
 */
export const begunEvent = (
  count: number,
  items: readonly OutputSizes[],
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
  const isEndedGroup = group !== undefined && group.group === job;
  if (!isEndedGroup) return [];

  const possibleIds = Array.from({ length: GROUP_ITEMS_MAX }, (_, index) => itemIdOf(job, index));
  const items = possibleIds.flatMap((id) => finished.get(id) ?? []);
  const itemEvents = items.map((item): GroupEvent => ({
    kind: 'item',
    index: itemIndexOf(item.job),
    run: runObjectOf(item),
  }));

  // The count lets the client submit the other items again, so it is told only if no record of a
  // started item is missing.
  const hasNoGaps = items.every((item, index) => itemIndexOf(item.job) === index);
  const areOutcomesKnown = !isListed(group);
  const isCountCertain = areOutcomesKnown && items.length > 0 && hasNoGaps;
  return isCountCertain ? [begunEvent(items.length, items), ...itemEvents] : itemEvents;
}
