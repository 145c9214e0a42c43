// One request for a slot, and its answer: `job.reserve`, then `job.reserved` or `job.refused`.
import type { JobMessageOf, Reason } from '../../../protocol/jobs/jobs.ts';
import { reasonsText } from '../../../protocol/jobs/refusal-reasons.ts';
import type { NodeId } from '../../../util/index.ts';
import { AnswerTimes } from './answer-times.ts';
import { idleNodesWithoutFolder } from './idle-without-folder.ts';
import { type OriginJob, termsOf, waitsForRestart, withRefusal } from './job-table.ts';
import type { AttemptPlace, OriginJobState } from './origin-job.ts';
import type { OriginState } from './origin-state.ts';
import type { RankedCandidate } from './placement.ts';
import { reserveMessage, sendsProject } from './reserve-message.ts';

export type ReservingState = Extract<OriginJobState, { kind: 'reserving' }>;
type Grant = JobMessageOf<'job.reserved'>;
type Refusal = JobMessageOf<'job.refused'>;

/** O3 A lease that no job needs is released (`onReserved`). */
export class SlotExchange {
  readonly #shared: OriginState;
  readonly #answerTimes = new AnswerTimes();

  constructor(shared: OriginState) {
    this.#shared = shared;
  }

  /** Asks a node for a slot. The job is `reserving` until the answer comes, or is overdue. */
  request(
    job: OriginJob,
    node: RankedCandidate,
    { tried, copies }: Pick<ReservingState, 'tried' | 'copies'>,
    nowMs: number,
  ): void {
    const { submission } = job;
    const { id, name, route } = node;
    this.#answerTimes.noteRequest(id, submission.job, nowMs);

    const reserving: ReservingState = {
      kind: 'reserving',
      node: id,
      name,
      route,
      tools: node.tools,
      differs: node.differs ?? [],
      load: node.load,
      times: node.times,
      runsInTree: sendsProject(submission, node.isSelf),
      tried,
      copies,
      askedAtMs: nowMs,
      deadlineMs: nowMs + this.#answerTimes.timeLimitMs(id, nowMs),
    };
    // A job that comes straight from another node's refusal has not waited for this machine.
    const waitedMs = tried.length === 0 ? nowMs - job.submittedAtMs : 0;
    const comesBackHere = node.isSelf && job.refusals.size > 0;
    const idleWithoutFolder = comesBackHere
      ? idleNodesWithoutFolder(job, this.#shared.candidates(), waitedMs)
      : undefined;
    this.#shared.move(
      {
        ...job,
        route,
        localCause: node.localCause,
        keptHereBy: node.keptHereBy,
        lockAdvice: node.lockAdvice,
        upgradeAdvice: node.upgradeAdvice,
        idleWithoutFolder,
      },
      reserving,
      `asks ${name} for a slot`,
    );
    this.#shared.replies.locks.noteAsked(id, submission);

    this.#shared.emit({ kind: 'send', to: id, message: this.#requestMessage(job, node) });
  }

  onReserved(from: NodeId, grant: Grant, nowMs: number): void {
    this.#answerTimes.noteGrant(from, grant.job, nowMs);
    this.#shared.replies.noteLoad(from, grant.load, nowMs);

    const { lease } = grant;
    if (lease === null) return;

    const job = this.#shared.table.get(grant.job);
    if (job === undefined || job.attempt !== grant.attempt)
      return this.#shared.release(grant, from, lease);

    const { state } = job;
    if (state.kind === 'reserving' && state.node === from)
      return this.#useSlot(job, state, placeOf(state, grant, lease), nowMs);

    const isInUse = 'place' in state && state.place.node === from && state.place.lease === lease;
    if (!isInUse) this.#shared.release(grant, from, lease);
  }

  /**
   * Notes what a refusal says of its node and, if it is final, that the job is not to ask there
   * again.
   * @returns the updated job; null if it has finished, or has gone on to another attempt
   */
  noteRefusal(from: NodeId, refusal: Refusal, nowMs: number): OriginJob | null {
    const { table, replies } = this.#shared;
    const job = table.get(refusal.job);
    const isTemporary = isTemporaryRefusal(
      refusal,
      job !== undefined && this.#outwaitsShutdown(job),
    );
    const whyLocked = refusal.reasons.find(({ code }) => code === 'locked')?.text ?? null;
    const isFull = isTemporary && whyLocked === null;

    this.#answerTimes.noteRefusal(from, refusal.job, nowMs);
    replies.noteLoad(from, refusal.load, nowMs);
    if (job !== undefined) replies.locks.noteReason(from, job.submission, whyLocked);
    if (isFull)
      replies.noteFull(from, nowMs, refusal.full ? reasonsText(refusal.reasons) : undefined);
    if (job === undefined || job.attempt !== refusal.attempt) return null;

    if (isFull && job.submission.placement.slotless) replies.noteFullForSlotless(from);
    // A late refusal counts too: the node will say the same again.
    const updated = isTemporary ? job : withRefusal(job, from, refusal.reasons);
    table.put(updated);
    return updated;
  }

  /** A node that does not answer in time counts as full. */
  noteSilence(job: OriginJob, node: NodeId, nowMs: number): void {
    const { replies } = this.#shared;
    replies.noteFull(node, nowMs);
    if (job.submission.placement.slotless) replies.noteFullForSlotless(node);
  }

  /** A background job does, unless it was submitted while the node was going down already. */
  #outwaitsShutdown(job: OriginJob): boolean {
    const { submission, state, submittedAtMs } = job;
    const isInBackground = this.#shared.options.endsWithClient?.(submission.job) === false;
    const wasAskedAtOnce = state.kind === 'reserving' && state.askedAtMs === submittedAtMs;
    return waitsForRestart(job) || (isInBackground && !wasAskedAtOnce);
  }

  #requestMessage(job: OriginJob, { isSelf, installed, spared }: RankedCandidate) {
    const { parent } = termsOf(job);
    const ancestors = parent === null ? [] : this.#shared.options.ancestorsOf?.(parent);
    const terms = { attempt: job.attempt, dryRun: false, isSelf, installed, spared, ancestors };
    return reserveMessage(job.submission, terms);
  }

  #useSlot(job: OriginJob, asked: ReservingState, place: AttemptPlace, nowMs: number): void {
    if (asked.runsInTree) this.#shared.beginSync(job, place, nowMs);
    else this.#shared.start(job, place, nowMs);

    const { copies } = asked;
    if (copies.length > 0)
      this.#shared.emit({ kind: 'send_ahead', job: job.submission.job, copies });
  }
}

function placeOf(asked: ReservingState, grant: Grant, lease: AttemptPlace['lease']): AttemptPlace {
  const differs = [...asked.differs, ...(grant.differs ?? [])];
  // Only a phrase that the user is shown counts as the announcement of a tunnel.
  const tunnelPhrase = grant.differs?.find((phrase) => phrase === grant.tunnel_phrase);
  return {
    node: asked.node,
    name: asked.name,
    lease,
    instance: grant.instance,
    cwd: grant.cwd,
    isOtherDirectory: grant.other_directory ?? false,
    route: asked.route,
    tools: asked.tools,
    load: asked.load,
    times: asked.times,
    ...(differs.length > 0 && { differs }),
    tunnelPhrase,
    reservedAtMs: asked.askedAtMs,
    syncMs: 0,
  };
}

/**
 * A lack of memory and a drain are temporary, like a lack of slots: the node's later reports show
 * a change. A node that shuts down also refuses as `draining`, but its load does not say so. That
 * is temporary only for jobs that outwait a shutdown.
 */
function isTemporaryRefusal({ full, load, reasons }: Refusal, outwaitsShutdown: boolean): boolean {
  const outwaitsDraining = load.draining === true || outwaitsShutdown;
  const isTemporary = ({ code }: Reason): boolean =>
    code === 'memory' || (code === 'draining' && outwaitsDraining);
  return full || reasons.every(isTemporary);
}
