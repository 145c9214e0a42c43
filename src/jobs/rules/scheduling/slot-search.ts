// No node knows all free slots, so an origin asks: it sends `job.reserve` to the best node, and
// after a refusal to the next. A full node sends `job.slot_free` later.
import { GROUP_MS_MIN } from '../../../protocol/groups.ts';
import type { JobMessageOf } from '../../../protocol/jobs.ts';
import { reasonsText } from '../../../protocol/refusal-reasons.ts';
import { assert, type JobId, type NodeId, RecentMap } from '../../../util/index.ts';
import { AnswerTimes } from './answer-times.ts';
import { type Candidate, freeSlots, type Rejection } from './candidate.ts';
import { type OriginJob, termsOf, withRefusal, withSignature } from './job-table.ts';
import type { AttemptPlace, CopyRequest, OriginJobState, Submission } from './origin-job.ts';
import type { OriginState } from './origin-state.ts';
import { place, type Placement, type RankedCandidate } from './placement.ts';
import { reserveForCopy, reserveMessage, sendsProject } from './reserve-message.ts';
import { whyWaitingText } from './wait-text.ts';

export const QUEUED_JOBS_MAX = 4096;
const ORIGIN_JOBS_MAX = 8192;
const LOST_LINKS_MAX = 1024;
/** How many nodes are asked in a row before a job goes back to the queue. */
const NODES_TRIED_MAX = 4;
/** How many queued jobs are tried for a free slot that the first in the queue cannot use. */
const LOOK_AHEAD_JOBS_MAX = 32;
/**
 * Nodes are asked again for waiting jobs this often, ± a quarter, because `job.slot_free` may be
 * lost.
 */
export const RETRY_MS = 1000;
/**
 * After this time a job stops waiting for memory, since the commands that use the memory may never
 * end.
 */
export const MEMORY_WAIT_MS_MAX = 600_000;
/**
 * A group that waits longer than this may be held up by something slow, and not just by the groups
 * before it.
 */
const GROUP_WAIT_MS_MAX = 3 * GROUP_MS_MIN;

export type Impossible = Extract<Placement, { kind: 'impossible' }>;
type ReservingState = Extract<OriginJobState, { kind: 'reserving' }>;

/**
 * Brings jobs from the queue to a lease: decides which nodes are asked for slots, and for which
 * jobs first.
 *
 * O3 A lease that no job needs is released (`onReserved`).
 * O4 The queue's order holds among jobs that could take the same slot (`dispatch`).
 */
export class SlotSearch {
  readonly #shared: OriginState;
  readonly #linkLostAtMs = new RecentMap<NodeId, number>(LOST_LINKS_MAX);
  readonly #answerTimes = new AnswerTimes();
  #sequence = 0;
  #retryAtMs: number | null = null;

  constructor(shared: OriginState) {
    this.#shared = shared;
  }

  get retryAtMs(): number | null {
    return this.#retryAtMs;
  }

  /**
   * If jobs wait, sets `retryAtMs` to about RETRY_MS from now, unless it is set. Called at the end
   * of each step.
   */
  scheduleRetry(nowMs: number): void {
    const { table, options } = this.#shared;
    if (table.queuedCount === 0) this.#retryAtMs = null;
    else this.#retryAtMs ??= nowMs + RETRY_MS * (0.75 + 0.5 * options.random.next());
  }

  /**
   * Puts a job into the queue.
   * @param restored what an earlier daemon had noted of the job; empty for a new one
   */
  enqueue(submission: Submission, restored: Partial<OriginJob>, nowMs: number): OriginJob {
    const job = withSignature({
      submission,
      sequence: this.#sequence++,
      submittedAtMs: nowMs,
      state: { kind: 'queued' },
      attempt: 1,
      refusals: submission.leftOut ?? new Map(),
      syncFailures: new Map(),
      avoided: [],
      reruns: [],
      lostPlace: null,
      patientUntilMs: nowMs,
      impossibleSinceMs: null,
      wasPlaceable: false,
      passedOverSinceMs: null,
      lowMemorySinceMs: null,
      route: '',
      ...restored,
    });
    // The parent of a nested job waits for it, and may hold the memory.
    const entered = termsOf(job).parent === null ? job : withoutMemoryNeed(job);
    this.#shared.table.put(entered);
    return entered;
  }

  /**
   * Queues a new job. Refuses it if the queue is full, or if no node can take it and no further
   * link is expected.
   */
  onSubmit(submission: Submission, nowMs: number): void {
    const { table } = this.#shared;
    assert(table.get(submission.job) === undefined, 'a job id was submitted twice');
    const isFull = table.queuedCount >= QUEUED_JOBS_MAX || table.size >= ORIGIN_JOBS_MAX;
    const job = this.enqueue(submission, {}, nowMs);
    if (isFull) {
      const message = `${table.queuedCount - 1} jobs wait for a slot already, more are not taken; nothing ran`;
      return this.#shared.refuse(job, 'queue_full', message, [], nowMs);
    }
    const placement = this.#placementOf(job, this.#shared.candidates(), nowMs);
    if (placement.kind === 'candidates') return table.put({ ...job, wasPlaceable: true });
    if (this.#waitsForLinks(job, placement, nowMs)) return this.#noteWaitReason(job, placement);
    this.#shared.refuse(job, placement.code, placement.message, placement.rejected, nowMs);
  }

  /**
   * Starts the job in a granted slot, or first sends its files. Releases the slot if the job no
   * longer needs it.
   */
  onReserved(from: NodeId, message: JobMessageOf<'job.reserved'>, nowMs: number): void {
    const { table, replies } = this.#shared;
    this.#answerTimes.noteGrant(from, message.job, nowMs);
    replies.noteLoad(from, message.load, nowMs);
    const { lease } = message;
    if (lease === null) return;
    const job = table.get(message.job);
    const state = job?.attempt === message.attempt ? job.state : undefined;
    if (job !== undefined && state?.kind === 'reserving' && state.node === from) {
      const { node, name, route, tools, loadFactor, runsInTree, askedAtMs: reservedAtMs } = state;
      const { instance, cwd, other_directory: isOtherDirectory = false } = message;
      const differs = [...state.differs, ...(message.differs ?? [])];
      const details = {
        isOtherDirectory,
        route,
        tools,
        loadFactor,
        ...(differs.length === 0 ? {} : { differs }),
      };
      const at: AttemptPlace = {
        node,
        name,
        lease,
        instance,
        cwd,
        ...details,
        reservedAtMs,
        syncMs: 0,
      };
      if (runsInTree) this.#shared.beginSync(job, at, nowMs);
      else this.#shared.start(job, at, nowMs);
      if (state.copies.length > 0)
        this.#shared.emit({ kind: 'send_ahead', job: message.job, copies: state.copies });
      return;
    }
    const inUse =
      state !== undefined &&
      'place' in state &&
      state.place.node === from &&
      state.place.lease === lease;
    if (inUse) return;
    const release = {
      t: 'job.release',
      job: message.job,
      attempt: message.attempt,
      lease,
    } as const;
    this.#shared.emit({ kind: 'send', to: from, message: release });
  }

  /**
   * Remembers a final refusal. If the job waited for this answer, asks the next node for a slot.
   */
  onRefused(from: NodeId, message: JobMessageOf<'job.refused'>, nowMs: number): void {
    const { table, replies } = this.#shared;
    this.#answerTimes.noteRefusal(from, message.job, nowMs);

    // Lack of memory and `draining` are temporary, like a lack of slots: the node's later reports
    // show a change. A node that shuts down also says `draining`.
    const job = table.get(message.job);
    const mayWait = message.load.draining === true || (job !== undefined && waitsForRestart(job));
    const temporary = mayWait ? ['memory', 'draining'] : ['memory'];
    const isTemporary =
      message.full || message.reasons.every(({ code }) => temporary.includes(code));
    replies.noteLoad(from, message.load, nowMs);
    const locked = message.reasons.find(({ code }) => code === 'locked')?.text ?? null;
    if (job !== undefined) replies.locks.noteReason(from, job.submission, locked);
    const isFull = isTemporary && locked === null;
    if (isFull)
      replies.noteFull(from, nowMs, message.full ? reasonsText(message.reasons) : undefined);
    if (job === undefined || job.attempt !== message.attempt) return;
    if (isFull && job.submission.placement.slotless) replies.noteFullForSlotless(from);
    // A late refusal counts too: the node will say the same again.
    const updated = isTemporary ? job : withRefusal(job, from, message.reasons);
    table.put(updated);
    if (updated.state.kind === 'reserving' && updated.state.node === from)
      this.tryNext(updated, updated.state, nowMs);
    else this.reconsider(message.job, nowMs);
  }

  /**
   * Checks a queued job again after a change. Refuses it if no node can take it any more, unless
   * that is temporary.
   */
  reconsider(id: JobId, nowMs: number): void {
    const job = this.#shared.table.get(id);
    if (job?.state.kind === 'queued')
      this.#check(job, this.#placementOf(job, this.#shared.candidates(), nowMs), nowMs);
  }

  /**
   * Once `retryAtMs` has passed, checks all queued jobs again, and reports the positions of the
   * first ones.
   */
  onTimer(nowMs: number): void {
    if (this.#retryAtMs === null || nowMs < this.#retryAtMs) return;
    this.#retryAtMs = null;
    this.#shared.replies.expireOldestRefusals(NODES_TRIED_MAX);
    const nodes = this.#shared.candidates();
    const placements = new Map<string, Placement>();
    for (const job of this.#shared.table.inState('queued')) {
      const placement = placements.get(job.signature) ?? this.#placementOf(job, nodes, nowMs);
      placements.set(job.signature, placement);
      if (!shouldSplitGroup(job, placement, nowMs)) this.#check(job, placement, nowMs);
      else
        this.#shared.refuse(
          job,
          'refused',
          'no node that takes this group has a slot; nothing ran',
          [],
          nowMs,
        );
    }
    this.#shared.announceProgress(nowMs);
  }

  /** Asks nodes to take the waiting jobs, in order. Jobs that need no slot come first. */
  dispatch(nowMs: number): void {
    const { table, replies } = this.#shared;
    if (table.queuedCount === 0) return;
    let nodes = this.#askInOrder(
      () => table.slotlessQueued(),
      true,
      this.#shared.candidates(),
      nowMs,
    );
    for (const job of table.nestedQueued().slice(0, LOOK_AHEAD_JOBS_MAX)) {
      if (
        replies.mayAskToLend(job.submission.job, nowMs) &&
        this.#askParentToLend(job, nodes, nowMs)
      )
        nodes = this.#shared.candidates();
    }
    this.#askInOrder(() => table.queued(nowMs, this.#lookAhead), false, nodes, nowMs);
  }

  /**
   * How far into the queue to look. Jobs with locks extend it, or many of them would hide all jobs
   * behind them.
   */
  get #lookAhead(): number {
    return LOOK_AHEAD_JOBS_MAX + this.#shared.table.lockingCount;
  }

  /**
   * Asks nodes to take one job after the other while any node is worth asking.
   * @returns the updated nodes
   */
  #askInOrder(
    jobs: () => OriginJob[],
    slotless: boolean,
    known: Candidate[],
    nowMs: number,
  ): Candidate[] {
    let nodes = known;
    const hasHope = (): boolean =>
      nodes.some((node) => this.#shared.replies.isWorthAsking(node, slotless));
    const hopeless = new Set<string>();
    for (const job of hasHope() ? jobs() : []) {
      if (!hasHope() || hopeless.size >= this.#lookAhead) break;
      if (hopeless.has(job.signature)) continue;
      if (this.#ask(job, [], nodes, nowMs)) nodes = this.#shared.candidates();
      else hopeless.add(job.signature);
    }
    return nodes;
  }

  /**
   * Asks the best node not tried yet. If there is none, the job waits again, or ends if no node can
   * take it.
   */
  tryNext(job: OriginJob, state: ReservingState, nowMs: number): void {
    const tried = [...state.tried, state.node];
    const queued: OriginJob = { ...job, state: { kind: 'queued' } };
    this.#shared.table.put(queued);
    const isAsked =
      tried.length < NODES_TRIED_MAX && this.#ask(queued, tried, this.#shared.candidates(), nowMs);
    if (!isAsked) this.#shared.announceWaiting(job.submission.job, nowMs);
  }

  onReserveTimeout(job: OriginJob, state: ReservingState, nowMs: number): void {
    this.#shared.replies.noteFull(state.node, nowMs);
    if (job.submission.placement.slotless) this.#shared.replies.noteFullForSlotless(state.node);
    this.tryNext(job, state, nowMs);
  }

  /**
   * If no slot is free anywhere, asks this node to run a nested job: its parent may lend one. False
   * if not asked.
   */
  #askParentToLend(job: OriginJob, nodes: readonly Candidate[], nowMs: number): boolean {
    const placement = this.#placementOf(job, nodes, nowMs);
    const placeable = this.#check(job, placement, nowMs);
    if (placeable === null || placement.kind === 'impossible') return false;
    const { replies, table } = this.#shared;
    const open = placement.ordered.filter(
      ({ id }) => !replies.locks.isBlocked(id, job.submission, table),
    );
    if (open.some(({ id }) => nodes.some((node) => node.id === id && freeSlots(node) > 0)))
      return false;
    const own = nodes.find(({ isSelf }) => isSelf);
    const next = open.find(({ id }) => id === own?.id);
    if (next === undefined) return false;
    replies.noteLendAsked(job.submission.job, nowMs);
    this.#requestSlot(placeable, next, { tried: [], copies: [] }, nowMs);
    return true;
  }

  isPlaceable(job: OriginJob, nowMs: number): boolean {
    return this.#placementOf(job, this.#shared.candidates(), nowMs).kind === 'candidates';
  }

  /** How many queued jobs only that node could take, whether it is drained already or not. */
  countStrandedBy(id: NodeId, nowMs: number): number {
    const nodes = this.#shared.candidates().map((node) => {
      return node.id === id && node.load !== null
        ? { ...node, load: { ...node.load, draining: true } }
        : node;
    });
    const isStranded = new Map<string, boolean>();
    return this.#shared.table.inState('queued').filter((job) => {
      const known =
        isStranded.get(job.signature) ??
        waitsForUndrainOf(id, this.#placementOf(job, nodes, nowMs));
      isStranded.set(job.signature, known);
      return known;
    }).length;
  }

  /**
   * Asks the best node for a slot.
   * @returns false if no node is worth asking, or if the job was refused
   */
  #ask(
    job: OriginJob,
    tried: readonly NodeId[],
    nodes: readonly Candidate[],
    nowMs: number,
  ): boolean {
    const placement = this.#placementOf(job, nodes, nowMs);
    const placeable = this.#check(job, placement, nowMs);
    if (placeable === null || placement.kind === 'impossible') return false;
    const { replies, table } = this.#shared;
    const { slotless } = job.submission.placement;
    const worth = new Set(
      nodes.filter((node) => replies.isWorthAsking(node, slotless)).map((node) => node.id),
    );
    const fresh = placement.ordered.filter(({ id }) => !job.avoided.includes(id));
    // A slotless nested job stays here if it can: only here can the jobs that it submits borrow its
    // parent's slot.
    const here =
      slotless && termsOf(job).parent !== null ? fresh.filter(({ isSelf }) => isSelf) : [];
    const open = ([here, fresh].find(({ length }) => length > 0) ?? placement.ordered).filter(
      ({ id }) =>
        worth.has(id) && !tried.includes(id) && !replies.locks.isBlocked(id, job.submission, table),
    );
    const next = open.find(({ score }) => score.usableMemoryBytes === null);
    if (next === undefined) {
      this.#noteWait(placeable, placement.passedOver.length > 0, open.length > 0, nowMs);
      return false;
    }
    const copies = next.isSelf ? copyRequestsOf(job, placement.missingCopies) : [];
    this.#requestSlot(placeable, next, { tried, copies }, nowMs);
    return true;
  }

  /**
   * Notes that a job waits for a faster node or for memory, although a slot is free. Ends a long
   * wait for memory.
   */
  #noteWait(job: OriginJob, isPassedOver: boolean, lacksMemory: boolean, nowMs: number): void {
    const passedOverSinceMs = isPassedOver ? (job.passedOverSinceMs ?? nowMs) : null;
    const lowMemorySinceMs = job.lowMemorySinceMs ?? (lacksMemory ? nowMs : null);
    const waiting = { ...job, passedOverSinceMs, lowMemorySinceMs };
    if (lacksMemory && nowMs - (lowMemorySinceMs ?? nowMs) >= MEMORY_WAIT_MS_MAX) {
      this.#shared.table.put(withoutMemoryNeed(waiting));
    } else if (
      passedOverSinceMs !== job.passedOverSinceMs ||
      lowMemorySinceMs !== job.lowMemorySinceMs
    ) {
      this.#shared.table.put(waiting);
    }
  }

  #requestSlot(
    job: OriginJob,
    next: RankedCandidate,
    { tried, copies }: Pick<ReservingState, 'tried' | 'copies'>,
    nowMs: number,
  ): void {
    const { submission, attempt } = job;
    const { id: node, name, route, tools, isSelf, installed, spared, score, differs = [] } = next;
    const runsInTree = sendsProject(submission, isSelf);
    const asked = {
      node,
      name,
      route,
      tools,
      differs,
      loadFactor: score.loadFactor,
      runsInTree,
      tried,
      copies,
      askedAtMs: nowMs,
    };
    this.#answerTimes.noteRequest(node, submission.job, nowMs);
    const deadlineMs = nowMs + this.#answerTimes.timeLimitMs(node, nowMs);
    this.#shared.move(
      { ...job, route },
      { kind: 'reserving', ...asked, deadlineMs },
      `asks ${name} for a slot`,
    );
    this.#shared.replies.locks.noteAsked(node, submission);
    const { parent } = termsOf(job);
    const ancestors = parent === null ? [] : this.#shared.options.ancestorsOf?.(parent);
    const message = reserveMessage(submission, {
      attempt,
      dryRun: false,
      isSelf,
      installed,
      spared,
      ancestors,
    });
    this.#shared.emit({ kind: 'send', to: node, message });
  }

  #placementOf(job: OriginJob, nodes: readonly Candidate[], nowMs: number): Placement {
    const { table, options } = this.#shared;
    const { rules, random, historyOf } = options;
    const { submission, refusals, passedOverSinceMs: sinceMs } = job;
    const others = table.queuedCount - (table.get(submission.job)?.state.kind === 'queued' ? 1 : 0);
    const backlog = {
      jobs: Math.max(0, others),
      passedOverMs: sinceMs === null ? 0 : nowMs - sinceMs,
    };
    const history = historyOf === undefined ? {} : { history: historyOf(submission) };
    const unseen = this.#shared.unseen();
    return place(submission.placement, {
      nodes,
      unseen,
      rules,
      random,
      refusals,
      backlog,
      ...history,
    });
  }

  /**
   * Whether a node may still turn up that can take the job, because this node has just started and
   * lacks links.
   */
  mayChangeWithLinks({ code, rejected }: Impossible, nowMs: number): boolean {
    const { settledAtMs } = this.#shared.options;
    if (settledAtMs === undefined || nowMs >= settledAtMs()) return false;
    const unseen = new Set(this.#shared.unseen().map(({ id }) => id));
    if (code === 'unknown_node') return unseen.size > 0;
    return rejected.some(({ id, isTemporary }) => isTemporary || unseen.has(id));
  }

  noteLinkLost(node: NodeId, nowMs: number): void {
    this.#linkLostAtMs.set(node, nowMs);
  }

  /**
   * Whether the job waits for a link. A node's restart is timed from its link's loss, so a batch
   * waits only once.
   */
  #waitsForLinks(job: OriginJob, placement: Impossible, nowMs: number): boolean {
    const { timings, options } = this.#shared;
    const mayBeRestarting = ({ id, reasons }: Rejection): boolean => {
      const awayMs = nowMs - (this.#linkLostAtMs.get(id) ?? Number.NEGATIVE_INFINITY);
      if (
        awayMs >= timings.restoreMs ||
        reasons.some(({ code }) => code !== 'state' && code !== 'unreachable')
      )
        return false;
      return (
        awayMs < timings.impossibleMs ||
        options.nodes().find((node) => node.id === id)?.stopped !== true
      );
    };
    const isAwaited = waitsForRestart(job) && placement.rejected.some(mayBeRestarting);
    return isAwaited || this.mayChangeWithLinks(placement, nowMs);
  }

  #noteWaitReason(job: OriginJob, placement: Placement): void {
    const nodes = placement.kind === 'impossible' ? [] : placement.ordered.map(({ id }) => id);
    this.#shared.noteWaitReason(job, {
      text: whyWaitingText(job, placement, this.#shared.replies),
      nodes,
    });
  }

  /**
   * Refuses a queued job that no node can take, unless that is temporary.
   * @returns the updated job; null if refused
   */
  #check(job: OriginJob, placement: Placement, nowMs: number): OriginJob | null {
    const { impossibleSinceMs: sinceMs } = job;
    const keep = (changed: OriginJob): OriginJob => {
      this.#shared.table.put(changed);
      return changed;
    };
    this.#noteWaitReason(job, placement);
    if (placement.kind === 'candidates')
      return sinceMs === null && job.wasPlaceable
        ? job
        : keep({ ...job, impossibleSinceMs: null, wasPlaceable: true });
    // Only a drained node could run the job. It waits until that node is undrained, or until it is
    // cancelled.
    if (job.wasPlaceable && placement.rejected.some(({ drained }) => drained))
      return keep({ ...job, impossibleSinceMs: null });
    const isTemporary = job.wasPlaceable && placement.rejected.some((one) => one.isTemporary);
    // After a restart or a lost link, the job waits until `patientUntilMs`, unless its named node
    // has refused it.
    const isAnswered = job.submission.placement.target.kind === 'node' && job.refusals.size > 0;
    const isPatient =
      (nowMs < job.patientUntilMs && !isAnswered) || this.#waitsForLinks(job, placement, nowMs);
    if (
      isPatient ||
      (isTemporary && (sinceMs === null || nowMs - sinceMs < this.#shared.timings.impossibleMs))
    )
      return keep({ ...job, impossibleSinceMs: sinceMs ?? nowMs });
    this.#shared.refuse(job, placement.code, placement.message, placement.rejected, nowMs);
    return null;
  }
}

/**
 * Whether a job waits for a node that restarts. Other jobs are refused at once, so that their
 * callers can decide.
 */
const waitsForRestart = (job: OriginJob): boolean =>
  termsOf(job).isOfBatch === true || job.reruns.length > 0;

/**
 * A batch takes its project to other nodes by itself, once the slots here are taken. The project of
 * a nested job may be a tree that belongs to another node.
 */
function copyRequestsOf(job: OriginJob, nodes: readonly RankedCandidate[]): CopyRequest[] {
  const { isOfBatch, parent } = termsOf(job);
  if (isOfBatch === true || parent !== null) return [];
  return nodes.map((ranked) => ({
    node: ranked.id,
    name: ranked.name,
    reserve: reserveForCopy(job.submission, ranked),
  }));
}

const waitsForUndrainOf = (id: NodeId, placement: Placement): boolean =>
  placement.kind === 'impossible' &&
  placement.rejected.some((node) => node.id === id && node.drained === true);

function withoutMemoryNeed(job: OriginJob): OriginJob {
  const { submission } = job;
  const { memoryPeakBytes: _, ...placement } = submission.placement;
  return withSignature({ ...job, submission: { ...submission, placement } });
}

/**
 * Whether a group has waited long although a node might take its items singly. If the group is
 * refused, its batch resubmits them singly. Otherwise that node would stay idle, even for ever if a
 * running item waits for a queued one.
 */
function shouldSplitGroup(
  { submission, submittedAtMs, refusals }: OriginJob,
  { rejected }: Placement,
  nowMs: number,
): boolean {
  if (submission.group === undefined || nowMs - submittedAtMs < GROUP_WAIT_MS_MAX) return false;
  return rejected.some(
    ({ id }) => refusals.has(id) || submission.placement.needsNewer?.isOlder(id) === true,
  );
}
