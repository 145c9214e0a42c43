import type { LeaseInput, LeaseKey } from '../../../sync/rules/sync-events.ts';
import type { AttemptKey, JobId, NodeId } from '../../../util/index.ts';
import type {
  JobMessage,
  JobMessageOf,
  JobReserve,
  Reason,
  RunResult,
  StopSignal,
} from '../../../protocol/jobs/jobs.ts';
import type { TerminalSize } from '../../../protocol/jobs/job-spec.ts';

export type AttemptResult = RunResult & {
  readonly check_codes?: number[] | undefined;
  readonly counted_skips?: number | undefined;
  readonly changed_dependencies?: string | undefined;
  readonly origin_away_ms?: number | undefined;
  readonly memory_peak_bytes?: number | undefined;
};

/**
 * What the executor has granted to an attempt: a slot (its own, a borrowed one or none), cpus,
 * memory and locks.
 */
export interface Grant {
  /** Reserved until the attempt ends; 0 if nothing was asked for. */
  readonly cpus: number;
  readonly memoryBytes: number;
  /**
   * The most memory that earlier runs took. It is not reserved. Absent if unknown, or after a
   * restart.
   */
  readonly memoryPeakBytes?: number | undefined;
  readonly parent: JobId | null;
  /** The jobs in which `parent` is nested. */
  readonly ancestors?: JobId[] | undefined;
  readonly locks?: string[] | undefined;
  /**
   * For a nested job, the attempt whose slot, cpus and memory it borrows; null if it borrows
   * nothing.
   */
  readonly lender: AttemptKey | null;
  /** The attempt takes no slot, as with a shell, so it has none to lend. */
  readonly slotless?: true | undefined;
  /** The attempt only waits, and its origin replaces it: see `job.reserve`. */
  readonly standby?: true | undefined;
}

/** What is known of an attempt from its start on, whether it still runs or not. */
export interface GivenAttempt extends AttemptKey {
  readonly from: NodeId;
  /** The attempt goes on without its client and its origin (`--background`). */
  readonly isBackground: boolean;
  /**
   * How long the attempt survives a lost link, if its origin asked for another time than the
   * executor's setting.
   */
  readonly reconnectMs?: number | undefined;
  readonly nesting: number;
  /** See `secret_recipients` of `JobSpec`. */
  readonly secretRecipients?: NodeId[] | undefined;
  readonly grant: Grant;
}

export type RestoredAttempt = GivenAttempt & RunState;
export type RunState =
  | { readonly kind: 'running' }
  | { readonly kind: 'ended'; readonly result: AttemptResult };

export interface EarlierAttempts {
  readonly attempts: readonly RestoredAttempt[];
  /** Attempts that were handed to a runner and are over. They must never start again. */
  readonly given: readonly AttemptKey[];
  /**
   * Attempts that still run, although the journal has lost them. The daemon ends them, and reports
   * each end.
   */
  readonly unjournaled: readonly AttemptKey[];
  /** False if the journal may lack some attempts that were handed to a runner. */
  readonly isWhole: boolean;
}

/** Where a command may run here, and what its origin is told about that. */
export interface Place {
  /** If files are sent, this path is valid only once they are in place. */
  readonly cwd: string;
  /** Nothing proves that `cwd` has the same files as the submitter's directory. */
  readonly isOtherDirectory?: boolean;
  /** The settings and versions that differ from the origin's, as phrases after the node's name. */
  readonly differs?: readonly string[];
  /** The one of these that announces a tunnel to a server of the origin. */
  readonly tunnelPhrase?: string | undefined;
}

/**
 * Whether this node's trust, policy, tools and directories allow a job. Slots are not considered.
 */
export type CheckResult =
  | (Place & {
      readonly ok: true;
      /** Required tools that this node's facts do not list, but that are on the PATH of jobs. */
      readonly toolsFound: readonly string[];
    })
  | { readonly ok: false; readonly reasons: readonly Reason[] };

export interface FinishedCheck extends AttemptKey {
  readonly from: NodeId;
  readonly checkResult: CheckResult;
}

export type ExecutorInput =
  | { readonly kind: 'message'; readonly from: NodeId; readonly message: JobMessage }
  | (FinishedCheck & { readonly kind: 'checked' })
  | (AttemptKey & { readonly kind: 'started' })
  | (AttemptKey & { readonly kind: 'ended'; readonly result: AttemptResult })
  | (AttemptKey & { readonly kind: 'not_run'; readonly reason: Reason })
  | (AttemptKey & {
      readonly kind: 'attach_ready';
      /** How many bytes of stdin had arrived. */
      readonly stdinOffset: number;
    })
  | {
      readonly kind: 'link_down';
      readonly peer: NodeId;
      /** When the last byte came over the link. */
      readonly heardAtMs?: number | undefined;
    }
  | { readonly kind: 'slots_changed'; readonly slots: number }
  | { readonly kind: 'runner_answers'; readonly answers: boolean }
  /** The runner's process is gone and its commands were killed, so their outcomes are unknown. */
  | { readonly kind: 'runner_lost'; readonly message: string }
  /** Comes once, before any other input. */
  | (EarlierAttempts & { readonly kind: 'restored' })
  | LeaseInput
  /**
   * Ends the job, whichever origin submitted it. The caller has checked that the requester may do
   * so.
   */
  | { readonly kind: 'cancel'; readonly job: JobId }
  /** The stored result of an ended attempt was deleted to free space. */
  | (AttemptKey & { readonly kind: 'dropped' })
  | { readonly kind: 'timer' };

export type ExecutorEffect =
  /** Check the policy and the directory, then answer `checked` exactly once. */
  | { readonly kind: 'check'; readonly from: NodeId; readonly reserve: JobReserve }
  /** A `job.ended` waits until the attempt's streams on that link have ended. */
  | { readonly kind: 'send'; readonly to: NodeId; readonly message: JobMessage }
  /** Give the attempt to the runner, then answer `started` and `ended`, or else `not_run`. */
  | {
      readonly kind: 'run';
      readonly from: NodeId;
      readonly start: JobMessageOf<'job.start'>;
      readonly cwd: string;
      readonly grant: Grant;
      readonly runsInTree: boolean;
      /** The user has chosen this node, by its name or by a requirement. */
      readonly isPlacedByUser: boolean;
    }
  /**
   * Connect the attempt with the streams that the message names, instead of earlier ones; answer
   * `attach_ready`.
   */
  | {
      readonly kind: 'attach';
      readonly from: NodeId;
      readonly attach: JobMessageOf<'job.attach'>;
      readonly isRunning: boolean;
      readonly isBackground: boolean;
    }
  /**
   * The attempt runs in the background from now on. Close its streams without any effect on the
   * command.
   */
  | (AttemptKey & { readonly kind: 'detach' })
  | (AttemptKey & { readonly kind: 'resize'; readonly size: TerminalSize })
  /**
   * A lease for which files are sent ended without a start. End the session that sends them, if
   * there is one.
   */
  | (LeaseKey & { readonly kind: 'lease_ended' })
  /** The origin has the outcome on its disk. */
  | (AttemptKey & { readonly kind: 'acked' })
  /**
   * End the whole process tree, then answer `ended`. `awayMs` is set if the reason is that its
   * origin stays away.
   */
  | (AttemptKey & {
      readonly kind: 'kill';
      readonly signal: StopSignal;
      readonly awayMs?: number | undefined;
    });
