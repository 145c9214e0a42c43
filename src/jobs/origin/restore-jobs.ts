// Takes over the jobs that the journal lists as unfinished after a restart. A background job goes
// back to the scheduler at once, and a foreground job when its client has reconnected.
import { nowMs } from '../../platform/machine-loop.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { asBackgroundJob, runsInBackground } from '../../protocol/jobs/job-spec.ts';
import type { OpenEntry } from '../../protocol/jobs/journal-entries.ts';
import { errorCodeOf, type JobId, messageOf } from '../../util/index.ts';
import { type ActiveJob, activeJobOf, type EndRequest, requestEnd } from './active-job.ts';
import { queueMsOf, statusFromJournal, withEarlierRunTime } from './earlier-jobs.ts';
import { backgroundEntryOf, restoredOf, unresolvedOf } from './journal/entry-conversion.ts';
import { outlastsClient } from './long-waits.ts';
import type { SharedStateWithEnds } from './origin-ends.ts';
import { factsOfJob, isUnfinished } from './shared-state.ts';
import type { PreparedJob } from './preparation/job-preparation.ts';
import { liveRecordOf } from './records/job-records.ts';
import {
  CANCELLED_BEFORE_PLACEMENT,
  HOME_COPIED,
  JOURNAL_DAMAGED,
  refusedResult,
  VARIABLES_LOST,
} from './unplaced-results.ts';

const wasSent = (entry: OpenEntry): boolean => entry.place !== null;

export class OriginRestore {
  readonly #shared: SharedStateWithEnds;
  readonly #waitingForClient = new Map<JobId, OpenEntry>();
  #resumeQueue: Promise<void> = Promise.resolve();

  constructor(shared: SharedStateWithEnds) {
    this.#shared = shared;
  }

  get waitingForClient(): readonly JobId[] {
    return [...this.#waitingForClient.keys()];
  }

  begin(): void {
    const { store, log, post: tellScheduler, timings } = this.#shared;
    for (const unresolved of store.unresolved)
      tellScheduler({ kind: 'restore_unresolved', unresolved: unresolvedOf(unresolved) });

    const unfinished = [...store.open.values()];
    for (const entry of unfinished) this.#endResumeOrAwaitClient(entry);

    const waitingCount = this.#waitingForClient.size;
    if (unfinished.length > 0)
      log.info('jobs of an earlier daemon', {
        jobs: unfinished.length,
        waitForClient: waitingCount,
      });
    if (waitingCount > 0) setTimeout(() => this.#giveUpOnClients(), timings.clientMs).unref();
  }

  #endResumeOrAwaitClient(entry: OpenEntry): void {
    const obstacle = wasSent(entry) ? null : this.#whyItMustNotStart(entry.job);
    // A job that must not start is ended without waiting for its client. A damaged journal has been
    // rewritten by now, so the next daemon would see no reason against the start.
    if (obstacle !== null) return this.#endJob(entry, { kind: 'lost', reason: obstacle });

    if (runsInBackground(entry.spec)) this.resume(activeJobOf(entry));
    else this.#waitingForClient.set(entry.job, entry);
  }

  #whyItMustNotStart(job: JobId): string | null {
    const { store, isNewCopy } = this.#shared;
    if (isNewCopy === true) return HOME_COPIED;
    if (store.mayHaveLostStart(job)) return JOURNAL_DAMAGED;
    return store.hasLostVariables(job) ? VARIABLES_LOST : null;
  }

  takeForClient(job: JobId): OpenEntry | null {
    const entry = this.#waitingForClient.get(job) ?? null;
    this.#waitingForClient.delete(job);
    return entry;
  }

  /** @returns false if the job does not wait for its client */
  endIfWaiting(job: JobId, request: EndRequest): boolean {
    const entry = this.takeForClient(job);
    if (entry === null) return false;

    // The first request counts, and the journal may have one from before the restart.
    this.#endJob(entry, entry.cancel_asked ? { kind: 'cancelled' } : request);
    return true;
  }

  record(job: JobId): JobRecord | null {
    const entry = this.#waitingForClient.get(job);
    if (entry === undefined) return null;

    const { spec, notices } = entry;
    const facts = { ...factsOfJob(this.#shared, entry, spec), notices, received: null };
    const detail = 'waits for its caller to reconnect, since the daemon has restarted';
    const atMs = nowMs();
    const record = liveRecordOf(statusFromJournal(entry, detail, atMs), facts, atMs);
    return withEarlierRunTime(record, entry);
  }

  /**
   * Gives the job to the scheduler in its earlier state. Jobs are resumed one at a time, which
   * keeps their order.
   */
  resume(active: ActiveJob): void {
    this.#shared.jobs.set(active.job, active);
    this.#resumeQueue = this.#resumeQueue.then(() => this.#examineAndSchedule(active));
  }

  async #examineAndSchedule(active: ActiveJob): Promise<void> {
    const { job, entry, spec } = active;
    const { ends, prepare } = this.#shared;

    if (entry.cancel_asked) requestEnd(active, { kind: 'cancelled' });
    if (hasLostStdin(active)) {
      const reason = 'the daemon of this node started again before all of its stdin was there';
      requestEnd(active, { kind: 'lost', reason });
    }
    if (!wasSent(entry) && active.endRequest !== null)
      return ends.finish(job, CANCELLED_BEFORE_PLACEMENT);

    let prepared: PreparedJob;
    try {
      prepared = await prepare(job, spec, active.environment);
    } catch (error) {
      if (!isUnfinished(this.#shared, active)) return;
      if (!wasSent(entry))
        return ends.finish(job, refusedResult(errorCodeOf(error), messageOf(error)));
      // A job that runs already is taken over even if its project cannot be read any more.
      prepared = bareSubmission(job, spec);
    }

    if (isUnfinished(this.#shared, active)) this.#schedule(active, prepared);
  }

  #schedule(active: ActiveJob, prepared: PreparedJob): void {
    active.prepared = prepared;
    active.stage = { at: 'scheduled', context: prepared.context };

    const restored = {
      ...restoredOf(active.entry, prepared),
      cancelAsked: active.endRequest !== null,
      queueMs: queueMsOf(active.entry),
    };
    this.#shared.post({ kind: 'restore', job: restored });
  }

  #giveUpOnClients(): void {
    for (const entry of this.#waitingForClient.values()) {
      const isRunningShell = outlastsClient(entry.spec) && wasSent(entry);
      if (isRunningShell) this.#resumeInBackground(entry);
      else this.#endForLackOfClient(entry);
    }
    this.#waitingForClient.clear();
  }

  #resumeInBackground(entry: OpenEntry): void {
    this.#shared.store.note(backgroundEntryOf(entry.job, null));
    this.resume(activeJobOf({ ...entry, spec: asBackgroundJob(entry.spec) }));
  }

  #endForLackOfClient(entry: OpenEntry): void {
    const ifUnsent = entry.failed_try === undefined ? 'nothing was run' : 'it was not run here';
    const consequence = wasSent(entry) ? 'it ran in part and was ended' : ifUnsent;
    const reason = `its client did not come back after the daemon of this node had started again: ${consequence}`;
    this.#endJob(entry, { kind: 'lost', reason });
  }

  /** Even a job that is to end is resumed, since its command may have to be stopped on its node. */
  #endJob(entry: OpenEntry, request: EndRequest): void {
    const active = activeJobOf(entry);
    requestEnd(active, request);
    this.resume(active);
  }
}

/** Stands in for the submission of a running job whose project cannot be read any more. */
function bareSubmission(job: JobId, spec: OpenEntry['spec']): PreparedJob {
  const noEvidence = {
    home_relative: null,
    boot_id: null,
    device: '0',
    inode: '0',
    clean_commit: null,
    git_prefix: null,
  };
  return {
    job,
    command: spec.command,
    cwd: { path: spec.cwd, ...noEvidence },
    placement: {
      jobClass: 'other',
      classReason: 'its project cannot be read any more',
      target: spec.target,
      requires: spec.requires,
      tools: [],
      toolsHere: [],
      pins: {},
    },
  };
}

function hasLostStdin({ spec, streams, entry }: ActiveJob): boolean {
  // At a terminal the user just goes on typing.
  if (!spec.stdin || spec.terminal !== null) return false;

  const wasAllSent = entry.stdin_bytes !== null;
  const clientSendsTheRest = streams?.hasStdin === true;
  return !wasAllSent && !clientSendsTheRest;
}
