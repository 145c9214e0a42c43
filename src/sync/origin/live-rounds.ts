// Keeps a tree in sync while jobs run in it, so that a dev server there sees edits here. A periodic
// round is a "tick". The rounds of a batch trust the file watcher, so a thorough `closing` round
// follows them. `terms` identify the tree. A job's `stage` is `done` once it has ended, `lost` if
// its fate is unknown, and `home` once its changes are here. A job gets no ticks if it `returns` no
// changes, or is a batch's second copy of a slow job.
import type { JobId } from '../../util/index.ts';
import type { TreeTerms } from '../thread/origin-interface.ts';
import { isUnchanged } from '../../protocol/sync/changes.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import type { RoundQueue } from './round-queue.ts';
import { treeIdOf, type TreeJobs } from './tree-jobs.ts';

const TICK_MS = 1000;
const POLL_MS = 200;
/**
 * If scans are slow, the pause between two rounds is this many times what a round without changes
 * takes.
 */
const PAUSE_PER_DURATION = 30;
const PAUSE_MS_MAX = 30_000;
/**
 * The fastest of this many recent rounds sets the pause, since load or a thorough scan makes single
 * rounds slow.
 */
const DURATIONS_KEPT = 3;
/**
 * On a slow link the first tick is delayed by this many round trips, or a short job would have to
 * wait for its end.
 */
const FIRST_PAUSE_TRIPS = 6;

export interface LiveRoundsOptions {
  readonly rounds: RoundQueue;
  readonly jobs: TreeJobs;
  /** Whether the job has not finished, as far as this node knows. */
  readonly isOpen: (job: JobId) => boolean;
}

interface TickSchedule {
  dueAtMs: number;
  durationsMs: number[];
}

export class LiveRounds {
  readonly #options: LiveRoundsOptions;
  readonly #trees = new Map<string, TickSchedule>();
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(options: LiveRoundsOptions) {
    this.#options = options;
  }

  /**
   * Starts the timer; call it when a job may have begun to run. The timer stops itself, so an idle
   * daemon has none.
   */
  wake(): void {
    if (!this.#isStopped) this.#timer ??= setInterval(() => this.#poll(), POLL_MS).unref();
  }

  stop(): void {
    this.#isStopped = true;
    this.#sleep();
  }

  #sleep(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #poll(): void {
    const { rounds, jobs, isOpen } = this.#options;
    const busy = new Map<string, TreeTerms>();
    for (const job of jobs.all) {
      const { stage, terms, returns } = job;
      if (stage === 'returned' && !isOpen(job.job)) jobs.forget(job);
      if (stage === 'running' && !isOpen(job.job)) jobs.update(job, { stage: 'lost' });
      const isRunning = (stage === 'running' || stage === 'lost') && isOpen(job.job);
      if (isRunning && returns && !terms.isSecondCopy) busy.set(treeIdOf(terms), terms);
    }
    const wanted = new Map([...rounds.needingClosingRound, ...busy]);
    for (const name of this.#trees.keys()) if (!wanted.has(name)) this.#trees.delete(name);
    for (const [name, terms] of wanted) {
      const firstPauseMs = Math.max(TICK_MS - POLL_MS, FIRST_PAUSE_TRIPS * (terms.tripMs ?? 0));
      const ticked = this.#trees.get(name) ?? { dueAtMs: nowMs() + firstPauseMs, durationsMs: [] };
      this.#trees.set(name, ticked);
      // A batch's own rounds make a tick needless, and its closing round waits until all ended
      // items have had theirs.
      const isNeedless = busy.has(name)
        ? nowMs() - rounds.lastSyncMs(terms) < TICK_MS - POLL_MS
        : rounds.jobsIn(terms).some(({ job, stage }) => stage === 'done' && isOpen(job));
      if (isNeedless || ticked.dueAtMs > nowMs()) continue;
      if (!busy.has(name)) rounds.needingClosingRound.delete(name);
      void this.#tick(terms, ticked, busy.has(name) ? 'tick' : 'closing');
    }
    if (
      wanted.size === 0 &&
      jobs.all.every(({ stage }) => stage !== 'running' && stage !== 'returned')
    )
      this.#sleep();
  }

  async #tick(terms: TreeTerms, ticked: TickSchedule, why: 'tick' | 'closing'): Promise<void> {
    const beganMs = nowMs();
    ticked.dueAtMs = Number.POSITIVE_INFINITY;
    const { fault, changes, sent } = await this.#options.rounds.run({ terms, why });
    const wasIdle = fault === null && isUnchanged(changes) && sent.files === 0;
    if (wasIdle)
      ticked.durationsMs = [...ticked.durationsMs, nowMs() - beganMs].slice(-DURATIONS_KEPT);
    const usualMs =
      ticked.durationsMs.length < DURATIONS_KEPT ? 0 : Math.min(...ticked.durationsMs);
    ticked.dueAtMs =
      nowMs() + Math.min(Math.max(TICK_MS - POLL_MS, PAUSE_PER_DURATION * usualMs), PAUSE_MS_MAX);
  }
}
