import { groupIdOf, itemIdOf, itemIndexOf } from '../../protocol/groups.ts';
import {
  type AttemptKey,
  attemptName,
  isJobId,
  type JobId,
  type NodeId,
} from '../../util/index.ts';
import type { AttemptRecords, AttemptFacts } from '../rules/executor/attempt-records.ts';
import { reasonOf } from '../../protocol/refusal-reasons.ts';
import type { Launcher } from '../../processes/index.ts';
import type { LogStream } from '../../protocol/job-query.ts';
import type { Command, Group } from '../../protocol/job-spec.ts';
import { emptyResult, type ItemEnd, type Reason, type RunResult } from '../../protocol/jobs.ts';
import type { AuditEntry } from '../../mesh/index.ts';
import type { Config } from '../../settings/config-schema.ts';

export const OUTCOME_CHARS_MAX = 200;

/** The fields by which each entry of the audit log names an attempt. */
export interface AuditedAttempt extends AttemptKey {
  /** The attempt's origin. */
  readonly by: NodeId;
}

/**
 * Where the output of an item lies in the log of its group. `until` is absent for the last item.
 */
export interface ItemOutput {
  readonly job: JobId;
  readonly from: number;
  readonly until?: number;
}

/** The reasons why this node accepts no groups. The batch then sends their items one by one. */
export function groupRefusals(
  exec: Pick<Config['exec'], 'output_max_bytes'>,
  launcher?: Pick<Launcher, 'elsewhere'>,
) {
  const obstacles = [
    (launcher?.elsewhere ?? null) === null ? [] : 'it has a launcher',
    exec.output_max_bytes === 0 ? [] : 'it limits the output of each command',
  ];
  return obstacles
    .flat()
    .map((why): Reason => reasonOf('not_accepted', `takes no groups of commands, since ${why}`));
}

/** A request to the runner has at most 1 MiB, and must also carry the environment. */
const ITEMS_BYTES_MAX = 256 * 1024;

/**
 * Builds a group's part of the runner's request. The client resubmits items that don't fit, as
 * unstarted ones.
 */
export function groupRequest(
  group: Group,
  wrap: (item: Command) => Command,
): { command: Command; items: Group } {
  const commands: Command[] = [];
  let bytes = 0;
  for (const item of group.commands) {
    const command = wrap(item);
    bytes += Buffer.byteLength(JSON.stringify(command));
    if (bytes > ITEMS_BYTES_MAX && commands.length > 0) break;
    commands.push(command);
  }
  return { command: { kind: 'argv', argv: ['/bin/sh', '-c', ':'] }, items: { ...group, commands } };
}

export const textOf = (command: Command): string =>
  command.kind === 'line' ? command.line : JSON.stringify(command.argv);

type Start = Required<Pick<AuditEntry, 'command' | 'cwd' | 'user'>>;

const endEntry = (attempt: AuditedAttempt, { outcome, duration_ms: ms }: ItemEnd): AuditEntry => ({
  event: 'end',
  ...attempt,
  outcome: JSON.stringify(outcome).slice(0, OUTCOME_CHARS_MAX),
  duration_ms: Math.round(ms),
});

/**
 * Tracks the items of groups (batch commands that share one job). The journal records only the
 * groups.
 */
export class GroupItems {
  readonly #records: AttemptRecords;
  /**
   * For each running group, the audit fields of its items' starts. Unknown for groups of an earlier
   * daemon.
   */
  readonly #starts = new Map<string, readonly Start[]>();
  /** For each group whose last item is running, the results of the items before that one. */
  readonly #ended = new Map<string, readonly ItemEnd[]>();

  constructor(records: AttemptRecords) {
    this.#records = records;
  }

  started(key: AttemptKey, commands: readonly Command[], where: Omit<Start, 'command'>): void {
    const starts = commands.map((command) => ({ command: textOf(command), ...where }));
    this.#starts.set(attemptName(key), starts);
  }

  lastItemRuns(key: AttemptKey, ended: readonly ItemEnd[]): void {
    this.#ended.set(attemptName(key), ended);
  }

  /**
   * Call this at the end of any attempt.
   * @returns its entries for the audit log, with those of each item
   */
  ended(attempt: AuditedAttempt, result: RunResult): AuditEntry[] {
    const starts = this.#starts.get(attemptName(attempt));
    this.#starts.delete(attemptName(attempt));
    this.#ended.delete(attemptName(attempt));
    const items = (result.items ?? []).flatMap((item, at): AuditEntry[] => {
      const own = { ...attempt, job: itemIdOf(attempt.job, at) };
      return [{ event: 'start', ...own, ...starts?.[at] }, endEntry(own, item)];
    });
    return [...items, endEntry(attempt, result)];
  }

  /**
   * Describes the item with this full id like an attempt, showing its group's command. Empty if it
   * is unknown.
   */
  factsOf(job: string): AttemptFacts[] {
    const { group, items } = (isJobId(job) ? this.#find(job) : null) ?? {};
    if (group === undefined || !isJobId(job)) return [];
    const item = items?.[itemIndexOf(job)];
    if (item === undefined) return [{ ...group, job }];
    const result = { ...emptyResult(item.outcome), ...item, changes: null };
    return [{ ...group, job, end: { atMs: group.startedAtMs, acked: true, ...group.end, result } }];
  }

  /**
   * Where an item's output lies in its group's log. Null if the job is not an item that has started
   * here.
   */
  outputOf(job: JobId, stream: LogStream): ItemOutput | null {
    const found = this.#find(job);
    if (found === null) return null;
    const { group, items } = found;
    const index = itemIndexOf(job);
    const bytesOf = (item: ItemEnd): number =>
      (stream === 'stderr' ? 0 : item.stdout_bytes) + (stream === 'stdout' ? 0 : item.stderr_bytes);
    const before = (count: number): number =>
      items.slice(0, count).reduce((sum, item) => sum + bytesOf(item), 0);
    const isLast = index === items.length - (group.end === null ? 0 : 1);
    return { job: group.job, from: before(index), ...(isLast ? {} : { until: before(index + 1) }) };
  }

  #find(job: JobId): { readonly group: AttemptFacts; readonly items: readonly ItemEnd[] } | null {
    const group = this.#records.find(groupIdOf(job)).at(-1);
    const items = group?.end?.result.items ?? (group && this.#ended.get(attemptName(group)));
    if (group === undefined || items === undefined) return null;
    const begun = items.length + (group.end === null ? 1 : 0);
    return itemIndexOf(job) < begun ? { group, items } : null;
  }
}
