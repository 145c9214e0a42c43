// Keeps a tree in sync by periodic rounds while jobs run in it, so that a dev server there sees
// edits here. It also runs the thorough round that closes a batch, whose own rounds trust the file
// watcher.
import type { JobId } from '../../util/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { isUnchanged } from '../../protocol/sync/changes.ts';
import type { TreeTerms } from '../thread/origin-interface.ts';
import type { RoundQueue } from './round-queue.ts';
import type { Demand } from './round-request.ts';
import { treeIdOf, type TreeJobs } from './tree-jobs.ts';

const TICK_MS = 1000;
const POLL_MS = 200;
const PAUSE_MS_MIN = TICK_MS - POLL_MS;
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

interface LiveRoundsOptions {
  readonly rounds: RoundQueue;
  readonly jobs: TreeJobs;
  /** Whether the job has not finished, as far as this node knows. */
  readonly isOpen: (job: JobId) => boolean;
  /** Whether the job has its slot, and waits only for its files or for its start. */
  readonly isAboutToStart: (job: JobId) => boolean;
}

interface TickSchedule {
  /** Infinite while a round is under way. */
  dueAtMs: number;
  /** How long the last rounds without changes took. */
  durationsMs: number[];
}

export class LiveRounds {
  readonly #options: LiveRoundsOptions;
  readonly #schedules = new Map<string, TickSchedule>();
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
    const { rounds, jobs } = this.#options;
    this.#settleFinishedJobs();

    const withRunningJobs = this.#treesWithRunningJobs();
    const needingRounds = new Map([...rounds.needingClosingRound, ...withRunningJobs]);
    for (const tree of this.#schedules.keys())
      if (!needingRounds.has(tree)) this.#schedules.delete(tree);
    for (const [tree, terms] of needingRounds) {
      if (withRunningJobs.has(tree)) this.#tickIfDue(terms);
      else this.#closeIfDue(terms);
    }

    const hasJobsToSettle = jobs.all.some(
      ({ stage }) => stage === 'running' || stage === 'returned',
    );
    if (needingRounds.size === 0 && !hasJobsToSettle) this.#sleep();
  }

  #settleFinishedJobs(): void {
    const { jobs, isOpen } = this.#options;
    for (const job of jobs.all) {
      if (job.stage === 'returned' && !isOpen(job.job)) jobs.forget(job);
      if (job.stage === 'running' && !isOpen(job.job)) jobs.update(job, { stage: 'lost' });
    }
  }

  /** A job with `--no-return` does not count, nor does a batch's second copy or a run of `compare`. */
  #treesWithRunningJobs(): Map<string, TreeTerms> {
    const { jobs, isOpen } = this.#options;
    const trees = new Map<string, TreeTerms>();
    for (const { job, stage, terms, returns, isCompared } of jobs.all) {
      const mayBeRunning = (stage === 'running' || stage === 'lost') && isOpen(job);
      if (mayBeRunning && returns && !terms.isSecondCopy && isCompared !== true)
        trees.set(treeIdOf(terms), terms);
    }
    return trees;
  }

  #tickIfDue(terms: TreeTerms): void {
    const { rounds, isAboutToStart } = this.#options;
    // After a large round, a node needs seconds to start the job. A periodic round would delay it.
    if (rounds.jobsIn(terms).every(({ job }) => isAboutToStart(job))) return;

    const schedule = this.#ensureSchedule(terms);
    // A batch's own rounds make a tick needless.
    const hadRoundJustNow = nowMs() - rounds.lastSyncMs(terms) < PAUSE_MS_MIN;
    if (hadRoundJustNow || schedule.dueAtMs > nowMs()) return;

    void this.#runRound({ terms, why: 'tick' }, schedule);
  }

  /** The closing round of a batch waits until all ended items, and a compared run, have had their own. */
  #closeIfDue(terms: TreeTerms): void {
    const { rounds, isOpen } = this.#options;
    const schedule = this.#ensureSchedule(terms);
    const awaitsItems = rounds
      .jobsIn(terms)
      .some(
        ({ job, stage, isCompared }) => (stage === 'done' || isCompared === true) && isOpen(job),
      );
    if (awaitsItems || schedule.dueAtMs > nowMs()) return;

    rounds.needingClosingRound.delete(treeIdOf(terms));
    void this.#runRound({ terms, why: 'closing' }, schedule);
  }

  #ensureSchedule(terms: TreeTerms): TickSchedule {
    const tree = treeIdOf(terms);
    const firstPauseMs = Math.max(PAUSE_MS_MIN, FIRST_PAUSE_TRIPS * (terms.tripMs ?? 0));
    const schedule = this.#schedules.get(tree) ?? {
      dueAtMs: nowMs() + firstPauseMs,
      durationsMs: [],
    };
    this.#schedules.set(tree, schedule);
    return schedule;
  }

  async #runRound(demand: Demand, schedule: TickSchedule): Promise<void> {
    const beganMs = nowMs();
    schedule.dueAtMs = Number.POSITIVE_INFINITY;
    const { fault, changes, sent } = await this.#options.rounds.run(demand);

    const wasIdle = fault === null && isUnchanged(changes) && sent.files === 0;
    if (wasIdle)
      schedule.durationsMs = [...schedule.durationsMs, nowMs() - beganMs].slice(-DURATIONS_KEPT);

    // A round may date a sent source to the next whole second, and wait until then. So a round that
    // has sent files counts for up to half of the pause, or the next edit would be late.
    const pauseMs = pauseMsAfter(schedule.durationsMs);
    const waitedMs = sent.files === 0 ? 0 : Math.min(nowMs() - beganMs, pauseMs / 2);
    schedule.dueAtMs = nowMs() + pauseMs - waitedMs;
  }
}

function pauseMsAfter(durationsMs: readonly number[]): number {
  if (durationsMs.length < DURATIONS_KEPT) return PAUSE_MS_MIN;
  const pauseMs = PAUSE_PER_DURATION * Math.min(...durationsMs);
  return Math.min(Math.max(PAUSE_MS_MIN, pauseMs), PAUSE_MS_MAX);
}
