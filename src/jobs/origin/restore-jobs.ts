// After a restart, the journal lists the jobs that were unfinished. A background (`durable`) job
// goes back to the scheduler at once, and a foreground job when its client has reconnected. An
// entry's `place` is the node that its attempt was sent to, or null if it was still queued. The
// entry `detached` moves a job to the background, while the state `detached` means a lost link.
// `restore_loose` hands over an attempt that was given up but may still run.
import { errorCodeOf, type JobId, messageOf } from '../../util/index.ts';
import type { RestoredJob, Submission } from '../rules/scheduling/origin-job.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import type { OpenEntry } from '../../protocol/journal-entries.ts';
import type { PreparedJob } from './preparation/job-preparation.ts';
import { queueMsOf, viewFromJournal, withEarlierRunTime } from './earlier-jobs.ts';
import { liveRecordOf } from './records/job-records.ts';
import {
  markToEnd,
  JOURNAL_DAMAGED,
  activeJobOf,
  unresolvedOf,
  NOT_PLACED,
  placeOf,
  termsOf,
  VARIABLES_LOST,
  type ActiveJob,
  factsOfJob,
} from './active-job.ts';
import { outlastsClient } from './long-waits.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { type IntakeParts, refusedResult } from './job-intake.ts';

/**
 * Takes over an earlier daemon's jobs. A foreground job, except a shell, ends if its client is not
 * back in time.
 */
export class OriginRestore {
  readonly #options: IntakeParts;
  readonly #waiting = new Map<JobId, OpenEntry>();
  #resumeQueue: Promise<void> = Promise.resolve();

  constructor(options: IntakeParts) {
    this.#options = options;
  }

  get waiting(): readonly JobId[] {
    return [...this.#waiting.keys()];
  }

  begin(): void {
    const { store, log, post } = this.#options;
    for (const unresolved of store.unresolved)
      post({ kind: 'restore_loose', unresolved: unresolvedOf(unresolved) });
    const open = [...store.open.values()];
    for (const entry of open) {
      // An uncertain job is ended now, since the journal has been rewritten and the next daemon
      // would see no damage.
      if (entry.place === null && store.isUncertain(entry.job))
        this.#endJob(entry, JOURNAL_DAMAGED);
      else if (entry.place === null && store.hasLostVariables(entry.job))
        this.#endJob(entry, VARIABLES_LOST);
      else if (entry.spec.durable) this.resume(activeJobOf(entry));
      else this.#waiting.set(entry.job, entry);
    }
    if (open.length > 0)
      log.info('jobs of an earlier daemon', {
        jobs: open.length,
        waitForClient: this.#waiting.size,
      });
    if (this.#waiting.size > 0)
      setTimeout(() => this.#endWithoutClients(), this.#options.timings.clientMs).unref();
  }

  /**
   * Hands out the entry of a job whose client has reconnected; null if the job is not waiting for a
   * client.
   */
  takeForClient(job: JobId): OpenEntry | null {
    const entry = this.#waiting.get(job) ?? null;
    this.#waiting.delete(job);
    return entry;
  }

  /** @returns false if the job does not wait for its client */
  cancel(job: JobId): boolean {
    const entry = this.takeForClient(job);
    if (entry !== null) this.#endJob(entry, null);
    return entry !== null;
  }

  /** The record of a job that waits for its client; null if there is none. */
  record(job: JobId): JobRecord | null {
    const entry = this.#waiting.get(job);
    if (entry === undefined) return null;
    const { spec, notices } = entry;
    const atMs = nowMs();
    const view = viewFromJournal(
      entry,
      'waits for its client: the daemon of this node started again',
      atMs,
    );
    const record = liveRecordOf(
      view,
      { ...factsOfJob(this.#options, entry, spec), notices, received: null },
      atMs,
    );
    return withEarlierRunTime(record, entry);
  }

  /**
   * Gives the job to the scheduler in its earlier state. Jobs are resumed one at a time, which
   * keeps their order.
   */
  resume(active: ActiveJob): void {
    this.#options.jobs.set(active.job, active);
    this.#resumeQueue = this.#resumeQueue.then(() => this.#resume(active));
  }

  async #resume(active: ActiveJob): Promise<void> {
    const { job, entry, spec } = active;
    const { jobs, post, ends } = this.#options;
    if (entry.cancel_asked) markToEnd(active, null);
    // The job needs all of its stdin, or a client that sends the rest. At a terminal the user just
    // goes on typing.
    const hasStdin = active.streams?.hasStdin === true || entry.stdin_bytes !== null;
    if (spec.stdin && spec.terminal === null && !hasStdin) {
      markToEnd(active, 'the daemon of this node started again before all of its stdin was there');
    }
    if (entry.place === null && active.end !== null)
      return ends.finish(job, { kind: 'cancelled', ...NOT_PLACED });
    let prepared: PreparedJob;
    try {
      prepared = await this.#options.prepare(job, spec, active.environment);
    } catch (error) {
      if (jobs.get(job) !== active) return;
      if (entry.place === null)
        return ends.finish(job, refusedResult(errorCodeOf(error), messageOf(error)));
      // A job that runs already is taken over even if its project cannot be read any more.
      prepared = bareSubmission(job, spec);
    }
    if (jobs.get(job) !== active) return;
    const { context } = prepared;
    active.silentPorts = prepared.silentPorts;
    active.stage = {
      at: 'scheduled',
      staysHere: null,
      context,
      sent: null,
      syncNotices: [],
      passed: null,
    };
    const present = { cancelAsked: active.end !== null, queueMs: queueMsOf(entry) };
    post({ kind: 'restore', job: { ...restoredOf(entry, prepared), ...present } });
  }

  #endWithoutClients(): void {
    for (const entry of this.#waiting.values()) {
      if (outlastsClient(entry.spec) && entry.place !== null) {
        this.#options.store.note({ e: 'detached', job: entry.job });
        this.resume(activeJobOf({ ...entry, spec: { ...entry.spec, durable: true } }));
        continue;
      }
      const what = entry.place === null ? 'nothing was run' : 'it ran in part and was ended';
      this.#endJob(
        entry,
        `its client did not come back after the daemon of this node had started again: ${what}`,
      );
    }
    this.#waiting.clear();
  }

  /**
   * Ends a job of the earlier daemon.
   * @param lostBecause why this node ends it; null if its client cancelled it
   */
  #endJob(entry: OpenEntry, lostBecause: string | null): void {
    const active = activeJobOf(entry);
    markToEnd(active, lostBecause);
    this.resume(active);
  }
}

export function restoredOf(entry: OpenEntry, submission: Submission): RestoredJob {
  const { place, lost_at: lostAt } = entry;
  return {
    submission: { ...submission, terms: termsOf(entry) },
    attempt: entry.attempt,
    place: place === null ? null : placeOf(place),
    cancelAsked: entry.cancel_asked,
    reruns: entry.reruns,
    avoided: entry.avoided,
    lostAt: lostAt === null ? null : placeOf(lostAt),
    queueMs: entry.queue_ms,
  };
}

/** Stands in for the submission of a running job whose project cannot be read any more. */
function bareSubmission(job: JobId, spec: OpenEntry['spec']): Submission {
  const cwd = {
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
    cwd: { path: spec.cwd, ...cwd },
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
