import { nothingRun } from '../../util/index.ts';
import type { ApiClient } from '../api-client.ts';
import { refusalReport, type RunReport } from '../run-reports.ts';
import { optionsAllowGroup } from '../../protocol/jobs/job-options.ts';
import type { GroupEvent, JobEvent, JobSpec, StopSignal } from '../types.ts';
import { PRIORITY_MAX } from '../../protocol/limits.ts';
import type { JobHandle, JobIo } from '../job-session.ts';
import { GroupFollower, type GroupMember } from './group-follower.ts';
import { GroupSizes } from './group-sizes.ts';

/** The batch stops supplying extra items for groups once this many wait here. */
const QUEUE_MAX = 1024;
/** Only a few groups wait for a slot, because later ones can be sized from more measurements. */
const GROUPS_WAITING_MAX = 2;
/** If a job runs or waits for this long, holding items back to form groups is of no use. */
const LONG_MS = 1000;
/** The commands of a group must fit into one line, also when each is quoted. */
const GROUP_CHARS_MAX = 24_000;
/** These errors mean that the daemon has not accepted a job. */
const NOT_ACCEPTED: readonly string[] = [
  'protocol_mismatch',
  'bad_argument',
  'limit',
  'queue_full',
];

export type ItemHandle = Pick<JobHandle, 'cancel' | 'detach'> & {
  readonly result: Promise<RunReport>;
};

interface DispatchPlan {
  /**
   * How many jobs may be under way at once. A group is one job, since it runs one item at a time.
   */
  readonly width: number;
  /**
   * Whether several short items may be sent as one job. If so, the items must differ only in their
   * commands.
   */
  readonly groups: boolean;
  readonly halts: boolean;
  /** Called when further jobs may be submitted, although no item has ended. */
  readonly onCapacity: () => void;
}

interface Item extends GroupMember {
  /** The item's position in the order of submission. */
  readonly place: number;
  /** An item with stdin joins no group. */
  readonly io: GroupMember['io'] & Partial<Pick<JobIo, 'stdin'>>;
  readonly estimateMs: number;
  spec: JobSpec;
  isAlone: boolean;
  isCancelled: boolean;
  /** The job that runs the item; null while the item has not been sent. */
  job: Pick<JobHandle, 'cancel' | 'detach'> | null;
}

type JobState = Extract<JobEvent, { kind: 'state' }>['state'];

interface SentJob {
  /** Whether the job is a group. It becomes false if the group's last item turns out to be slow. */
  isGroup: boolean;
  /**
   * A job holds a slot while `starting` or `running`, but not while its changes are copied back.
   */
  stage: 'waiting' | 'starting' | 'running' | 'returning';
  /** When the stage began. Absent while the daemon examines the job. */
  sinceMs?: number;
}

const charsOf = ({ command }: JobSpec): number =>
  (command.kind === 'line' ? command.line : command.argv.join()).length;

const isLongInItsStage = ({ sinceMs }: SentJob): boolean =>
  sinceMs !== undefined && performance.now() - sinceMs > LONG_MS;

/** The state of a job does not tell whether its files are being sent or copied back. */
function stageAfter(before: SentJob['stage'], state: JobState): SentJob['stage'] {
  if (state === 'running') return 'running';
  const hasRun = before === 'running' || before === 'returning';
  return hasRun ? 'returning' : 'starting';
}

/** Whether it is certain that nothing of a job has run. */
function isRejected({ reason, job_id: job, error }: RunReport): boolean {
  const isRecordedJob = job !== null;
  return reason === 'refused' && (isRecordedJob || NOT_ACCEPTED.includes(error?.code ?? ''));
}

/**
 * Submits the items of a batch in their order: as jobs of their own or, once they have proved
 * short, in groups.
 */
export class Dispatch {
  readonly #api: Pick<ApiClient, 'submit'>;
  readonly #plan: DispatchPlan;
  readonly #sizes: GroupSizes;
  #queue: Item[] = [];
  #submittedCount = 0;
  #isStopped = false;
  readonly #jobs = new Map<JobHandle, SentJob>();

  constructor(api: Pick<ApiClient, 'submit'>, plan: DispatchPlan) {
    this.#api = api;
    this.#plan = plan;
    this.#sizes = new GroupSizes(plan.halts);
  }

  /** Whether the batch should supply more than `width` items, so that groups can be filled. */
  get wantsMore(): boolean {
    return this.#sizes.areItemsShort && this.#queue.length < QUEUE_MAX;
  }

  /** Sends no more items. Those that wait here, or come back from a group, end as cancelled. */
  stop(): void {
    this.#isStopped = true;
    for (const item of this.#queue.splice(0)) endUnsent(item);
  }

  /**
   * Accepts an item, which may wait until the next `flush`.
   * @param estimateMs its duration according to the history
   */
  submit(spec: JobSpec, io: Item['io'], estimateMs: number | null): ItemHandle {
    const { promise: result, resolve: end } = Promise.withResolvers<RunReport>();
    const item: Item = {
      place: this.#submittedCount++,
      estimateMs: estimateMs ?? 0,
      spec,
      io,
      end,
      isAlone: false,
      isCancelled: false,
      job: null,
    };

    if (this.#mayJoinGroup(item)) this.#queue.push(item);
    else this.#sendAlone(item);

    return {
      result,
      cancel: (signal) => this.#cancel(item, signal),
      detach: async () => (await item.job?.detach()) ?? false,
    };
  }

  /**
   * Submits waiting items as far as the limits allow. Call it periodically, since one limit
   * (LONG_MS) expires.
   */
  flush(): void {
    while (this.#jobs.size < this.#plan.width) {
      const count = this.#nextCount();
      const isHeldBack = count > 1 ? this.#hasEnoughGroups() : this.#hasEnoughSingles();
      if (isHeldBack) return;

      const [first, ...others] = this.#queue.splice(0, count);
      if (first === undefined) return;
      if (others.length === 0) this.#sendAlone(first);
      else this.#sendGroup(first, others);
    }
  }

  #mayJoinGroup({ spec }: Item): boolean {
    return this.#plan.groups && optionsAllowGroup(spec) && !spec.idempotent;
  }

  #hasEnoughGroups(): boolean {
    const waitingGroups = this.#count(({ isGroup, stage }) => isGroup && stage === 'waiting');
    return waitingGroups >= GROUPS_WAITING_MAX;
  }

  /** Whether the next single item should be held back, since it may yet go into a group. */
  #hasEnoughSingles(): boolean {
    const jobs = [...this.#jobs.values()];
    const waiting = jobs.filter(({ stage }) => stage === 'waiting');
    if (!this.#sizes.hasEnoughJobs(jobs.length, waiting.length)) return false;

    // A group runs long although its items are short, so the times below would prove nothing.
    const hasGroupGotSlot = jobs.some(({ isGroup, stage }) => isGroup && stage !== 'waiting');
    if (hasGroupGotSlot) return true;

    const areAllStuck = waiting.length === jobs.length && waiting.some(isLongInItsStage);
    const hasLongRun = jobs.some((job) => job.stage === 'running' && isLongInItsStage(job));
    return !areAllStuck && !hasLongRun;
  }

  #count(isMeant: (job: SentJob) => boolean): number {
    return [...this.#jobs.values()].filter(isMeant).length;
  }

  /** How many items from the front of the queue go into the next job. */
  #nextCount(): number {
    const candidates = this.#queue.slice(0, this.#sizes.next(this.#queue.length));
    const { shortMs } = this.#sizes;

    let count = 0;
    let chars = 0;
    for (const { isAlone, estimateMs, spec } of candidates) {
      if (isAlone || estimateMs > shortMs) break;
      chars += charsOf(spec);
      if (chars > GROUP_CHARS_MAX) break;
      count += 1;
    }
    return Math.max(1, count);
  }

  #cancel(item: Item, signal?: StopSignal): void {
    item.isCancelled = true;
    if (item.job !== null) return item.job.cancel(signal);
    this.#queue = this.#queue.filter((other) => other !== item);
    endUnsent(item);
  }

  #send(sent: SentJob, spec: JobSpec, io: Item['io'], onEnd: (run: RunReport) => void): JobHandle {
    const onEvent: JobIo['onEvent'] = (event) => {
      io.onEvent?.(event);
      if (event.kind === 'state') this.#noteState(sent, event.state);
    };
    const job = this.#api.submit(spec, { stdin: null, ...io, onEvent });
    this.#jobs.set(job, sent);

    const ended = (run: RunReport): void => {
      this.#jobs.delete(job);
      onEnd(run);
    };
    job.result.then(ended, (error: unknown) => ended(refusalReport(error, spec.cwd)));
    return job;
  }

  #noteState(sent: SentJob, state: JobState): void {
    sent.sinceMs ??= performance.now();
    if (state === 'queued') return;

    const before = sent.stage;
    sent.stage = stageAfter(before, state);
    if (sent.stage !== before) sent.sinceMs = performance.now();
    if (before === 'waiting') this.#onSlotTaken();
  }

  #onSlotTaken(): void {
    const slotsHeld = this.#count(({ stage }) => stage === 'starting' || stage === 'running');
    this.#sizes.noteSlotsHeld(slotsHeld);
    this.#plan.onCapacity();
  }

  #sendAlone(item: Item): void {
    item.job = this.#send({ isGroup: false, stage: 'waiting' }, item.spec, item.io, (run) => {
      if (this.#mayJoinGroup(item) && run.reason === 'exited')
        this.#sizes.noteItem(run.duration_ms, run.dispatch_ms);
      item.end(run);
    });
  }

  #sendGroup(first: Item, others: readonly Item[]): void {
    const items = [first, ...others];
    const sent: SentJob = { isGroup: true, stage: 'waiting' };
    const follower: GroupFollower<Item> = new GroupFollower(items, (notBegun) => {
      const ranNothing = follower.members.length === 0;
      if (ranNothing) this.#sizes.noteEmptyGroup();
      this.#requeue(notBegun, ranNothing);
    });

    const commands = items.map(({ spec }) => spec.command);
    const group = { commands, halts: this.#plan.halts, item_ms: Math.round(this.#sizes.meanMs) };
    const onGroupEvent = (event: GroupEvent): void => {
      if (event.kind === 'begun' && event.is_slow) {
        sent.isGroup = false;
        this.#sizes.noteSlow();
      }
      follower.onGroupEvent(event);
    };
    const io = { ...follower.io, onGroupEvent };
    const onEnd = (run: RunReport): void => this.#onGroupEnd(sent, follower, run);
    const job = this.#send(sent, { ...first.spec, group }, io, onEnd);

    for (const item of items) item.job = this.#itemHandleInGroup(item, job, follower);
  }

  /**
   * A halting batch cancels its waiting items. That must not cancel the group while an earlier item
   * of it runs.
   */
  #itemHandleInGroup(item: Item, job: JobHandle, follower: GroupFollower<Item>): Item['job'] {
    const cancel = (signal?: StopSignal): void => {
      const sent = this.#jobs.get(job);
      if (sent === undefined) return;
      if (sent.stage === 'waiting' || follower.current === item) job.cancel(signal);
    };
    return { cancel, detach: () => Promise.resolve(false) };
  }

  #onGroupEnd(sent: SentJob, follower: GroupFollower<Item>, run: RunReport): void {
    // With a count of 0 the follower gives all items back, which then get their own refusals.
    if (isRejected(run) && !follower.isCountKnown)
      return follower.onGroupEvent({ kind: 'begun', count: 0, sizes: [] });

    const begunCount = follower.members.length;
    if (run.reason === 'exited' && begunCount > 0 && sent.isGroup)
      this.#sizes.noteItem(run.duration_ms / begunCount, run.dispatch_ms);

    follower.finish(run);
    this.#plan.onCapacity();
  }

  #requeue(items: readonly Item[], ranNothing: boolean): void {
    for (const item of items) {
      item.job = null;
      // The same group could fail in the same way again. Sent alone, each item gets its own result.
      item.isAlone ||= ranNothing;
      item.isCancelled ||= this.#isStopped;
      // Returned items get a higher priority: output is printed in order, so later items have to
      // wait for them.
      item.spec = { ...item.spec, priority: Math.min(PRIORITY_MAX, item.spec.priority + 1) };
      item.io.onEvent?.({ kind: 'state', state: 'queued', node: null, detail: 'waits for a slot' });
      if (item.isCancelled) endUnsent(item);
    }

    // Restore the original order: if later items filled the output buffer, an earlier one would
    // never be sent.
    const wanted = items.filter(({ isCancelled }) => !isCancelled);
    this.#queue = [...wanted, ...this.#queue].sort((a, b) => a.place - b.place);
    this.#plan.onCapacity();
  }
}

function endUnsent({ end, spec }: Item): void {
  const error = nothingRun('cancelled', 'it was cancelled before it began');
  end(refusalReport(error, spec.cwd));
}
