import { carriesCookie, type JobTree, membersOf } from '../../processes/index.ts';
import {
  attemptKey,
  type AttemptKey,
  attemptName,
  type Logger,
  messageOf,
} from '../../util/index.ts';
import { environmentOf } from '../../platform/system/linux.ts';
import type { ProcessTable } from '../../platform/system/system-interface.ts';
import { system } from '../../platform/system/this-system.ts';

const SCAN_MS_MIN = 1000;
/** Commands that run for less time are not worth a scan of all processes. */
const AGE_MS_MIN = 250;
/** Reading a large process table is slow, so at most a fiftieth of the time is spent on it. */
const SCAN_COST_FACTOR = 50;

interface Watched extends AttemptKey {
  /** Null for an attempt that an earlier daemon started, until its processes are found. */
  leaderPid: number | null;
  readonly startedMs: number;
  /** True if this daemon started the attempt, so that the measured peak covers the whole run. */
  readonly isWhole: boolean;
  nowBytes: number;
  peakBytes: number | null;
}

/**
 * Measures about every second how much memory each command here takes, with all of its processes.
 */
export class MemoryWatch {
  readonly #log: Logger;
  readonly #watched = new Map<string, Watched>();
  #isScanning = false;

  constructor(log: Logger) {
    this.#log = log;
  }

  /**
   * Starts measuring.
   * @param leaderPid the pid of the attempt's first process; null if an earlier daemon started it
   */
  started(attempt: AttemptKey, leaderPid: number | null): void {
    const fresh = {
      startedMs: performance.now(),
      isWhole: leaderPid !== null,
      nowBytes: 0,
      peakBytes: null,
    };
    this.#watched.set(attemptName(attempt), { ...attemptKey(attempt), leaderPid, ...fresh });
    if (!this.#isScanning) this.#scanIn(SCAN_MS_MIN);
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
    return this.#watched.get(attemptName(attempt))?.nowBytes ?? 0;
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
    const peakBytes = this.#watched.get(name)?.peakBytes ?? null;
    this.#watched.delete(name);
    return peakBytes;
  }

  async #scan(): Promise<void> {
    const startMs = performance.now();
    try {
      const isWorthIt = [...this.#watched.values()].some(
        ({ startedMs: atMs }) => startMs - atMs >= AGE_MS_MIN,
      );
      if (isWorthIt) this.#updateMemory(await system.processes());
    } catch (error) {
      // Until a scan succeeds, new commands are admitted on outdated figures of memory use.
      this.#log.warn('how much memory commands take cannot be found out', {
        error: messageOf(error),
      });
    }
    this.#isScanning = false;
    const costMs = performance.now() - startMs;
    if (this.#watched.size > 0) this.#scanIn(Math.max(SCAN_MS_MIN, costMs * SCAN_COST_FACTOR));
  }

  #scanIn(pauseMs: number): void {
    this.#isScanning = true;
    setTimeout(() => void this.#scan(), pauseMs).unref();
  }

  #updateMemory({ rows: table, bytesOf }: ProcessTable): void {
    for (const watched of this.#watched.values()) {
      // Each command leads a session. Its processes inherit a variable that names the attempt: the
      // "cookie".
      watched.leaderPid ??=
        table.find(({ pid }) => carriesCookie(environmentOf(pid), watched))?.sid ?? null;
      if (watched.leaderPid === null) continue;
      const members = membersOf(table, watched.leaderPid, new Map(), () => false);
      watched.nowBytes = members.reduce((sum, { pid }) => sum + bytesOf(pid), 0);
      if (watched.isWhole) watched.peakBytes = Math.max(watched.peakBytes ?? 0, watched.nowBytes);
    }
  }
}
