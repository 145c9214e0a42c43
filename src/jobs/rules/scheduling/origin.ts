import { assert, type JobId, type NodeId, unreachable } from '../../../util/index.ts';
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import type { NodeAway } from '../../../protocol/jobs/job-record.ts';
import type { JobMessage } from '../../../protocol/jobs/jobs.ts';
import { CHANGES_WAIT_MS, LINK_CLOSED_MS_MAX } from '../../../protocol/timings.ts';
import { AttemptWatch } from './attempt-watch.ts';
import { AwayLimits } from './away-limits.ts';
import type { Candidate, UnseenMember } from './candidate.ts';
import { countStrandedBy, type Impossible, placementOf } from './job-placement.ts';
import { assessNode, reasonsOf } from './node-objections.ts';
import type { JobStatus, OriginEffect, OriginInput, Submission } from './origin-job.ts';
import { OriginState, type OriginOptions } from './origin-state.ts';
import type { Placement } from './placement.ts';
import { QueueWatch } from './queue-watch.ts';
import { type AwayForecast, ReachWatch } from './reach-watch.ts';
import { withSample } from './run-load.ts';
import { SlotExchange } from './slot-exchange.ts';
import { SlotSearch } from './slot-search.ts';
import { SlowCopies } from './slow-copies.ts';
import { SyncWatch } from './sync-watch.ts';

/**
 * The origin's side of all its jobs. It asks nodes for slots, has jobs wait, and follows each job
 * to its outcome.
 *
 * A job is `queued`, `reserving` a slot, `syncing` its files if it has any, `starting`, and
 * `running`. It is queued again if a node refuses it or says that it did not start it, or for a
 * re-run that the submitter has allowed. It is `detached` while the link to its executor is lost,
 * and `cancelling` until the executor has ended it.
 *
 * The rules O1 to O7 hold for every job. Each is stated in the file that enforces it: O1 and O5 (no
 * command runs twice) in `attempt-watch.ts`, O3 (leases) in `slot-exchange.ts`, O4 (the queue's
 * order) in `slot-search.ts`, O6 (file transfers) in `sync-watch.ts`, and O7 (silent nodes) in
 * `reach-watch.ts`.
 * O2 Every submitted job gets exactly one `finish` effect (JobTable.remove asserts this). If its
 *    outcome was unknown then, and the executor reports it afterwards, one `late` effect follows.
 *    A job that gets a second try (`../tries/first-try.ts`) is restored after that, and has another.
 */
export class Origin {
  readonly #shared: OriginState;
  readonly #queue: QueueWatch;
  readonly #exchange: SlotExchange;
  readonly #search: SlotSearch;
  readonly #sync: SyncWatch;
  readonly #slowCopies: SlowCopies;
  readonly #limits: AwayLimits;
  readonly #attempts: AttemptWatch;
  readonly #reach: ReachWatch;

  constructor(options: OriginOptions) {
    this.#shared = new OriginState(options);
    this.#queue = new QueueWatch(this.#shared);
    this.#exchange = new SlotExchange(this.#shared);
    this.#search = new SlotSearch(this.#shared, this.#queue, this.#exchange);
    this.#sync = new SyncWatch(this.#shared, this.#queue);
    this.#slowCopies = new SlowCopies(this.#shared, this.#sync);
    this.#reach = new ReachWatch(this.#shared, (...asked) => this.#forecastOf(...asked));
    this.#limits = new AwayLimits(this.#shared, this.#reach);
    this.#attempts = new AttemptWatch(this.#shared, this.#queue, this.#limits);
  }

  get jobsQueued(): number {
    return this.#shared.table.queuedCount;
  }

  get jobsKept(): number {
    return this.#shared.table.size;
  }

  candidates(): Candidate[] {
    return this.#shared.candidates();
  }

  /** Notes the load of each node on which a job runs. Call it once a second. */
  sampleLoads(): void {
    const { table } = this.#shared;
    const running = table.inState('running');
    const nodes = running.length === 0 ? [] : this.candidates();
    for (const job of running) {
      const { state } = job;
      if (state.kind !== 'running' || state.place.load === undefined) continue;

      const node = nodes.find(({ id }) => id === state.place.node);
      if (node === undefined) continue;
      const place = { ...state.place, load: withSample(state.place.load, node) };
      table.put({ ...job, state: { ...state, place } });
    }
  }

  unseen(): readonly UnseenMember[] {
    return this.#shared.unseen();
  }

  mayChangeWithLinks(placement: Impossible, nowMs: number): boolean {
    return this.#queue.mayChangeWithLinks(placement, nowMs);
  }

  /** How many queued jobs could run only on that node, and so would be stuck if it were drained. */
  countStrandedBy(node: NodeId): number {
    return countStrandedBy(this.#shared, node);
  }

  /** Whether this node takes such a job, and has its programs. */
  canRunHere(request: PlacementRequest): boolean {
    const { rules, random } = this.#shared.options;
    const nodes = this.candidates();
    const self = nodes.find(({ isSelf }) => isSelf);
    if (self === undefined) return false;
    const context = { nodes, unseen: this.unseen(), rules, random };
    return reasonsOf(assessNode(self, self, request, context)).length === 0;
  }

  /** Where a command would go that is no job. No node is asked. */
  placementOf(submission: Submission): Placement {
    const refusals = new Map(submission.leftOut);
    return placementOf(this.#shared, { submission, refusals }, this.candidates());
  }

  statusOf(job: JobId, nowMs: number): JobStatus | null {
    return this.#shared.statusOf(job, nowMs);
  }

  /** What becomes of the job if its node stays out of reach; null if the node is in reach. */
  awayOf(job: JobId, nowMs: number): NodeAway | null {
    return this.#reach.awayOf(job, nowMs);
  }

  /** The nodes that are out of reach, each with what becomes of one of its jobs. */
  awayNodes(nowMs: number): Map<NodeId, NodeAway> {
    return this.#reach.awayNodes(nowMs);
  }

  nodeNameOf(job: JobId): string | null {
    const state = this.#shared.table.get(job)?.state;
    return state !== undefined && 'place' in state ? state.place.name : null;
  }

  /**
   * Finished jobs with an unknown outcome whose commands still run, as their nodes have said since.
   */
  get resumedJobs(): readonly JobId[] {
    return this.#attempts.resumed;
  }

  /** When to call `step` with `timer`; null if nothing is due. */
  nextDeadlineMs(): number | null {
    const deadlineMs = Math.min(
      this.#shared.table.nextDeadlineMs(),
      this.#search.retryAtMs ?? Number.POSITIVE_INFINITY,
      this.#slowCopies.reviewAtMs ?? Number.POSITIVE_INFINITY,
      this.#attempts.nextDeadlineMs(),
      this.#reach.nextDeadlineMs(),
    );
    return Number.isFinite(deadlineMs) ? deadlineMs : null;
  }

  /**
   * Handles one event, then asks nodes for the slots that waiting jobs need. The caller carries out
   * the effects.
   */
  step(input: OriginInput, nowMs: number): OriginEffect[] {
    this.#handle(input, nowMs);
    this.#search.dispatch(nowMs);
    if (input.kind === 'submit') this.#shared.announceWaiting(input.submission.job, nowMs);
    this.#search.scheduleRetry(nowMs);
    const effects = this.#shared.takeEffects();
    this.#slowCopies.afterStep(effects, nowMs);
    const mayDependOnNewNode = effects.some(({ kind }) => kind === 'state');
    if (mayDependOnNewNode) this.#reach.begin(nowMs);
    return effects;
  }

  /**
   * What will happen to a job if its node stays silent, and when at the latest. A job that has left
   * the table has ended, and only waits for its changes. A file transfer fails as soon as the link
   * is closed.
   */
  #forecastOf(id: JobId, silentSinceMs: number, nowMs: number): AwayForecast | null {
    const closedAtMs = silentSinceMs + LINK_CLOSED_MS_MAX;
    const job = this.#shared.table.get(id);
    if (job === undefined) return { fate: 'changes_wait', atMs: closedAtMs + CHANGES_WAIT_MS };
    return job.state.kind === 'syncing'
      ? { fate: 'not_begun', atMs: closedAtMs }
      : this.#limits.forecastOf(job, nowMs);
  }

  #handle(input: OriginInput, nowMs: number): void {
    switch (input.kind) {
      case 'submit':
        return this.#queue.onSubmit(input.submission, nowMs);
      case 'restore':
        assert(
          this.#shared.table.get(input.job.submission.job) === undefined,
          'a job was restored twice',
        );
        return this.#attempts.onRestore(input.job, nowMs);
      case 'restore_unresolved':
        // An earlier daemon had stopped waiting for this attempt, which may still run.
        return this.#attempts.onRestoreUnresolved(input.unresolved);
      case 'message':
        this.#reach.onReceived(input.from);
        return this.#onMessage(input.from, input.message, nowMs);
      case 'link_up':
        this.#reach.onReceived(input.node);
        return this.#attempts.onLinkUp(input.node, nowMs);
      case 'link_down':
        return this.#onLinkDown(input.node, nowMs);
      case 'nodes_changed':
        return this.#attempts.onNodesChanged(nowMs);
      case 'cancel':
        return this.#onCancel(input.job, nowMs);
      case 'start_not_written':
        return this.#attempts.onStartNotWritten(input, input.reason, nowMs);
      case 'sync_progress':
      case 'synced':
      case 'sync_failed':
        return this.#sync.onInput(input, nowMs);
      case 'timer':
        return this.#onTimer(nowMs);
      default:
        unreachable(input);
    }
  }

  #onMessage(from: NodeId, message: JobMessage, nowMs: number): void {
    switch (message.t) {
      case 'job.reserved':
        return this.#exchange.onReserved(from, message, nowMs);
      case 'job.refused':
        return this.#search.onRefused(from, message, nowMs);
      case 'job.started':
        return this.#attempts.onStarted(from, message, nowMs);
      case 'job.not_started':
        this.#sync.onNotStarted(from, message, nowMs);
        return this.#attempts.onNotStarted(from, message, nowMs);
      case 'job.ended':
        return this.#attempts.onEnded(from, message, nowMs);
      case 'job.attached':
        return this.#attempts.onAttached(from, message, nowMs);
      case 'job.gone':
        return this.#attempts.onGone(from, message, nowMs);
      case 'job.slot_free':
        return this.#shared.replies.noteSlotFree(from, message.load, nowMs);
      case 'job.items':
      case 'job.reserve':
      case 'job.release':
      case 'job.start':
      case 'job.cancel':
      case 'job.attach':
      case 'job.detach':
      case 'job.ack':
      case 'job.resize':
        return;
      default:
        unreachable(message);
    }
  }

  #onLinkDown(node: NodeId, nowMs: number): void {
    this.#shared.replies.forget(node);
    this.#queue.noteLinkLost(node, nowMs);
    this.#attempts.forgetLink(node, nowMs);
    for (const job of this.#shared.table.at(node)) {
      const { state } = job;
      if (state.kind === 'reserving') this.#search.tryNext(job, state, nowMs);
      else if (state.kind === 'syncing') this.#sync.onLinkDown(job, state, nowMs);
      else if (state.kind !== 'queued') this.#attempts.onLinkDown(job, state, nowMs);
    }
  }

  #onCancel(id: JobId, nowMs: number): void {
    const job = this.#shared.table.get(id);
    if (job === undefined) return this.#attempts.onCancelUnresolved(id);
    const { state } = job;
    // A grant that comes later finds no job and is released.
    if (state.kind === 'queued' || state.kind === 'reserving')
      this.#shared.finish(job, { kind: 'cancelled' }, nowMs);
    else if (state.kind === 'syncing') this.#sync.onCancel(job, state, nowMs);
    else this.#attempts.onCancel(job, state, nowMs);
    this.#attempts.giveUpIfSilent(id, nowMs);
  }

  #onTimer(nowMs: number): void {
    for (const job of this.#shared.table.due(nowMs)) {
      const { state } = job;
      if (state.kind === 'reserving') this.#search.onReserveTimeout(job, state, nowMs);
      else if (state.kind === 'syncing') this.#sync.onDeadline(job, state, nowMs);
      else if (state.kind !== 'queued') this.#attempts.onDeadline(job, state, nowMs);
    }
    this.#attempts.checkResumed(nowMs);
    this.#slowCopies.onTimer(nowMs);
    this.#search.onTimer(nowMs);
    this.#reach.onTimer(nowMs);
    this.#attempts.checkSilence(nowMs);
  }
}
