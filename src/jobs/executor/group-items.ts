// The journal knows a group only as one attempt. Its items are jobs to the user, with ids of their
// own, so this file derives from the group what the audit log, `jobs` and `logs` say of each.
import type { AuditEntry } from '../../mesh/index.ts';
import { groupIdOf, itemIdOf, itemIndexOf } from '../../protocol/jobs/groups.ts';
import type { LogStream } from '../../protocol/jobs/job-query.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { emptyResult, type ItemEnd, type RunResult } from '../../protocol/jobs/jobs.ts';
import { type AttemptKey, attemptName, isJobId, type JobId, sumOf } from '../../util/index.ts';
import type { AttemptFacts, AttemptRecords } from '../rules/executor/attempt-records.ts';
import { type AuditedAttempt, auditedText, endEntry } from './audit-entries.ts';

/** Where the output of an item lies in the log of its group. */
export interface ItemOutput {
  /** The group. */
  readonly job: JobId;
  readonly from: number;
  /** Absent for the last item. */
  readonly until?: number;
}

/** What the audit log says of an item's start. */
type ItemStart = Required<Pick<AuditEntry, 'command' | 'cwd' | 'user'>>;

interface BegunItem {
  readonly group: AttemptFacts;
  readonly earlier: readonly ItemEnd[];
  /** Undefined while it runs. */
  readonly end: ItemEnd | undefined;
  readonly isLast: boolean;
}

export class GroupItems {
  readonly #records: AttemptRecords;
  /** By running group. Unknown for the groups of an earlier daemon. */
  readonly #starts = new Map<string, readonly ItemStart[]>();
  /** For each group whose last item is running, the ends of the items before that one. */
  readonly #earlierEnds = new Map<string, readonly ItemEnd[]>();

  constructor(records: AttemptRecords) {
    this.#records = records;
  }

  started(
    group: AttemptKey,
    commands: readonly Command[],
    where: Omit<ItemStart, 'command'>,
  ): void {
    const starts = commands.map((command) => ({ command: auditedText(command), ...where }));
    this.#starts.set(attemptName(group), starts);
  }

  lastItemRuns(group: AttemptKey, earlierEnds: readonly ItemEnd[]): void {
    this.#earlierEnds.set(attemptName(group), earlierEnds);
  }

  /**
   * Forgets an attempt that has ended.
   * @returns the start and end of each of its items, for the audit log; none if it is no group
   */
  ended(attempt: AuditedAttempt, { items = [] }: RunResult): AuditEntry[] {
    const name = attemptName(attempt);
    const starts = this.#starts.get(name);
    this.#starts.delete(name);
    this.#earlierEnds.delete(name);

    return items.flatMap((end, index): AuditEntry[] => {
      const item = { ...attempt, job: itemIdOf(attempt.job, index) };
      return [{ event: 'start', ...item, ...starts?.[index] }, endEntry(item, end)];
    });
  }

  /**
   * Describes the item with this full id like an attempt, showing its group's command. Empty if it
   * is unknown.
   */
  factsOf(job: string): AttemptFacts[] {
    if (!isJobId(job)) return [];
    const item = this.#begunItem(job);
    if (item === null) return [];

    const { group, end } = item;
    if (end === undefined) return [{ ...group, job }];

    const result = { ...emptyResult(end.outcome), ...end };
    const standInWhileGroupRuns = { atMs: group.startedAtMs, acked: true };
    const endOfGroup = group.end ?? standInWhileGroupRuns;
    return [{ ...group, job, end: { ...endOfGroup, result } }];
  }

  /** Finds an item's output in its group's log. Null unless the job is an item that began here. */
  outputOf(job: JobId, stream: LogStream): ItemOutput | null {
    const item = this.#begunItem(job);
    if (item === null) return null;

    const { group, earlier, end, isLast } = item;
    const from = sumOf(earlier, (other) => bytesIn(stream, other));
    if (isLast || end === undefined) return { job: group.job, from };
    return { job: group.job, from, until: from + bytesIn(stream, end) };
  }

  #begunItem(job: JobId): BegunItem | null {
    const group = this.#records.find(groupIdOf(job)).at(-1);
    if (group === undefined) return null;

    const ends = group.end?.result.items ?? this.#earlierEnds.get(attemptName(group));
    if (ends === undefined) return null;

    const index = itemIndexOf(job);
    // While the group runs, its last item is not among the ends.
    const lastIndex = group.end === null ? ends.length : ends.length - 1;
    if (index > lastIndex) return null;
    return { group, earlier: ends.slice(0, index), end: ends[index], isLast: index === lastIndex };
  }
}

function bytesIn(stream: LogStream, { stdout_bytes, stderr_bytes }: ItemEnd): number {
  if (stream === 'stdout') return stdout_bytes;
  return stream === 'stderr' ? stderr_bytes : stdout_bytes + stderr_bytes;
}
