import { carriesCookie, type JobTree, membersOf } from '../../processes/index.ts';
import {
  attemptKey,
  type AttemptKey,
  attemptName,
  type JobId,
  type Logger,
  messageOf,
  MS_PER_SECOND,
  RecentMap,
  sumOf,
} from '../../util/index.ts';
import { environmentOf } from '../../platform/system/linux.ts';
import type { ProcessTable } from '../../platform/system/system-interface.ts';
import { system } from '../../platform/system/this-system.ts';
import { LONG_WORK_S } from '../../protocol/limits.ts';

const SCAN_MS_MIN = 1000;
/** Commands that run for less time are not worth a scan of all processes. */
const AGE_MS_MIN = 250;
/** Reading a large process table is slow, so at most a fiftieth of the time is spent on it. */
const SCAN_COST_FACTOR = 50;
/**
 * However slow they are, a command gets so many scans, one for each step of its age. Scans are
 * slowest on an overloaded machine, where it matters most whether a command computes.
 */
const FIRST_SCANS = 3;
const FIRST_SCANS_STEP_MS = (LONG_WORK_S * MS_PER_SECOND) / (FIRST_SCANS + 1);
/** While all commands only wait, scans rest for a tenth of that time, up to REST_MS_MAX. */
const IDLE_PER_REST = 10;
const REST_MS_MAX = 15_000;
/** The origin asks for the busy share of its job right after the end. */
const BUSY_SHARES_MAX = 256;

interface Watched extends AttemptKey {
  /** Null for an attempt that an earlier daemon started, until its processes are found. */
  leaderPid: number | null;
  readonly startedMs: number;
  /** True if this daemon started the attempt, so that the measured peak covers the whole run. */
  readonly isWatchedFromStart: boolean;
  currentBytes: number;
  peakBytes: number | null;
  scans: number;
  busyScans: number;
  /** When a scan has last found it busy, or with another size. */
  activeMs: number;
}

/**
 * Measures about every second how much memory each command here takes, with all of its processes,
 * and whether it works or only waits.
 */
export class MemoryWatch {
  readonly #log: Logger;
  readonly #watched = new Map<string, Watched>();
  readonly #busyShares = new RecentMap<JobId, number>(BUSY_SHARES_MAX);
  #isScanPlanned = false;
  #lastScanMs = 0;
  #lastScanCostMs = 0;

  constructor(log: Logger) {
    this.#log = log;
  }

  /**
   * Starts measuring.
   * @param leaderPid the pid of the attempt's first process; null if an earlier daemon started it
   */
  started(attempt: AttemptKey, leaderPid: number | null): void {
    this.#watched.set(attemptName(attempt), {
      ...attemptKey(attempt),
      leaderPid,
      startedMs: performance.now(),
      isWatchedFromStart: leaderPid !== null,
      currentBytes: 0,
      peakBytes: null,
      scans: 0,
      busyScans: 0,
      activeMs: performance.now(),
    });
    if (!this.#isScanPlanned) this.#planScan();
  }

  /**
   * Follows a group to its next item, since each item is the leader of a process session of its
   * own.
   */
  leaderChanged(attempt: AttemptKey, leaderPid: number): void {
    const watched = this.#watched.get(attemptName(attempt));
    if (watched !== undefined) watched.leaderPid = leaderPid;
  }

  /** The attempt's memory use at the last scan, in bytes; 0 if it is not known. */
  currentBytes(attempt: AttemptKey): number {
    return this.#watched.get(attemptName(attempt))?.currentBytes ?? 0;
  }

  /** Identifies the attempt's process tree. Undefined unless its processes are running. */
  treeOf(attempt: AttemptKey): JobTree | undefined {
    return this.#watched.get(attemptName(attempt));
  }

  /**
   * Stops measuring.
   * @returns the peak in bytes; null for very short commands and those of an earlier daemon
   */
  ended(attempt: AttemptKey): number | null {
    const name = attemptName(attempt);
    const { peakBytes = null, scans = 0, busyScans = 0 } = this.#watched.get(name) ?? {};
    this.#watched.delete(name);
    if (scans > 0) this.#busyShares.set(attempt.job, busyScans / scans);
    return peakBytes;
  }

  /** The share of the scans at which a job that has just ended here was busy; 0 if it had none. */
  busyShareOf(job: JobId): number {
    return this.#busyShares.get(job) ?? 0;
  }

  #planScan(): void {
    this.#isScanPlanned = true;
    setTimeout(() => void this.#scanAndPlanNext(), SCAN_MS_MIN).unref();
  }

  async #scanAndPlanNext(): Promise<void> {
    const nowMs = performance.now();
    const isDue = ({ startedMs, activeMs, scans, isWatchedFromStart }: Watched): boolean => {
      const ageMs = nowMs - startedMs;
      const lacksScans = isWatchedFromStart && scans < FIRST_SCANS;
      if (lacksScans && ageMs >= (scans + 1) * FIRST_SCANS_STEP_MS) return true;

      const restMs = Math.min((nowMs - activeMs) / IDLE_PER_REST, REST_MS_MAX);
      const pauseMs = Math.max(restMs, this.#lastScanCostMs * SCAN_COST_FACTOR);
      return ageMs >= AGE_MS_MIN && nowMs - this.#lastScanMs >= pauseMs;
    };
    if (this.#watched.values().some(isDue)) await this.#scan();

    this.#isScanPlanned = false;
    if (this.#watched.size > 0) this.#planScan();
  }

  async #scan(): Promise<void> {
    this.#lastScanMs = performance.now();
    try {
      const table = await system.processes();
      for (const watched of this.#watched.values()) measure(watched, table);
    } catch (error) {
      // Until a scan succeeds, new commands are admitted on outdated figures of memory use.
      this.#log.warn('how much memory commands take cannot be found out', {
        error: messageOf(error),
      });
    }
    this.#lastScanCostMs = performance.now() - this.#lastScanMs;
  }
}

function measure(watched: Watched, table: ProcessTable): void {
  watched.leaderPid ??= findLeader(watched, table);
  if (watched.leaderPid === null) return;

  const noneKnownFromEarlier = new Map<number, string>();
  const recogniseNone = (): boolean => false;
  const members = membersOf(table.rows, watched.leaderPid, noneKnownFromEarlier, recogniseNone);
  const bytes = sumOf(members, ({ pid }) => table.bytesOf(pid));
  const isBusy = members.some(({ pid }) => table.isBusy(pid));
  if (isBusy || bytes !== watched.currentBytes) watched.activeMs = performance.now();
  watched.currentBytes = bytes;
  watched.scans += 1;
  if (isBusy) watched.busyScans += 1;
  if (watched.isWatchedFromStart)
    watched.peakBytes = Math.max(watched.peakBytes ?? 0, watched.currentBytes);
}

/**
 * Each command leads a session, and its processes inherit a variable that names the attempt: the
 * "cookie".
 */
function findLeader(attempt: Watched, { rows }: ProcessTable): number | null {
  return rows.find(({ pid }) => carriesCookie(environmentOf(pid), attempt))?.sid ?? null;
}
