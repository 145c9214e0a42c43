// The timeouts whose lengths depend on each other. Those that concern a single module are defined
// there.
import { MS_PER_SECOND } from '../util/index.ts';

/** Each node tells its linked peers its load this often, and sooner if it changed much. */
export const HEARTBEAT_MS = 2 * MS_PER_SECOND;
/** A linked member that misses two heartbeats and half of a third is suspect. */
export const MEMBER_SILENCE_MS = 2.5 * HEARTBEAT_MS;
/** A suspect member that stays silent for this long is declared dead. */
export const SUSPICION_MS = 2 * HEARTBEAT_MS;
/**
 * A node that works on a call, or receives a long message, says so this often. That is several times
 * within the shortest limit on silence, which is two seconds.
 */
export const SIGN_OF_LIFE_MS = 400;
export const LINK_PING_MS = 5 * MS_PER_SECOND;
/**
 * A socket from which no byte comes for three pings is closed. By then its member has been declared
 * dead.
 */
export const LINK_SILENCE_MS = 3 * LINK_PING_MS;
/**
 * A link that falls silent is closed after this time at the latest, since silence is checked only
 * at each ping.
 */
export const LINK_CLOSED_MS_MAX = LINK_SILENCE_MS + LINK_PING_MS;

/**
 * When both ends give up the jobs of a link that has been silent since `heardAtMs`. The link is
 * closed by then.
 */
export const silenceEndsAtMs = (heardAtMs: number, reconnectMs: number): number =>
  heardAtMs + Math.max(reconnectMs, LINK_CLOSED_MS_MAX);

/** A clock that jumps by more than this between two looks means that the machine has slept. */
export const SLEPT_MS = 10 * MS_PER_SECOND;

/** The answer to a job waits this long for an executor that went away with the job's changes. */
export const CHANGES_WAIT_MS = 30 * MS_PER_SECOND;

export const SYNC_PROGRESS_MS = 2.5 * MS_PER_SECOND;
/**
 * An origin gives up a transfer after this long without a message, which is 24 missed reports of
 * progress.
 */
export const SYNC_SILENCE_MS = 24 * SYNC_PROGRESS_MS;

/** A test suite that takes longer is split under `[split] auto` without a trial, or else gets a hint. */
export const LONG_SUITE_MS = 30 * MS_PER_SECOND;

/** The two timeouts that users can set. All others in `Timings` are derived from them. */
export interface BaseTimeouts {
  /**
   * `jobs.reconnect_s`: how long a job outlives the loss of its link, and a runner the loss of its
   * daemon.
   */
  readonly reconnectMs: number;
  /** `exec.stop_grace_s`: from SIGTERM to SIGKILL when a command is ended. */
  readonly stopGraceMs: number;
}

export const DEFAULT_TIMEOUTS: BaseTimeouts = {
  reconnectMs: 60 * MS_PER_SECOND,
  stopGraceMs: 5 * MS_PER_SECOND,
};

export interface Timings extends BaseTimeouts {
  /**
   * A node that refuses connections has gone down, and may be restarting: its jobs are lost after
   * this.
   */
  readonly refusedMs: number;
  /**
   * A queued job waits this long for the only node that could take it, while that node is out of
   * reach.
   */
  readonly impossibleMs: number;
  /**
   * A daemon that starts waits this long for the clients of foreground jobs that its predecessor
   * left.
   */
  readonly clientMs: number;
  /**
   * How long queued jobs wait for a node they need, after a restart of this daemon or, in a batch,
   * of that node.
   */
  readonly restoreMs: number;
  /**
   * How long an executor has to confirm that it ended a command: SIGTERM, the grace time, SIGKILL
   * and the reply.
   */
  readonly cancelMs: number;
  /**
   * Like `cancelMs`, for an executor that is out of reach, so that the request may never arrive.
   */
  readonly cancelAwayMs: number;
}

/**
 * Both ends of a link use `reconnectMs`: an origin that gave up first would report a running job as
 * lost.
 */
export function timingsOf({ reconnectMs, stopGraceMs }: BaseTimeouts): Timings {
  return {
    reconnectMs,
    stopGraceMs,
    refusedMs: reconnectMs / 6,
    impossibleMs: reconnectMs / 6,
    clientMs: reconnectMs / 4,
    restoreMs: reconnectMs / 2,
    cancelMs: stopGraceMs + 7 * MS_PER_SECOND,
    cancelAwayMs: stopGraceMs + 3 * MS_PER_SECOND,
  };
}

export const DEFAULT_TIMINGS = timingsOf(DEFAULT_TIMEOUTS);
