import type { Reason } from '../../protocol/jobs/jobs.ts';
import type { AttemptKey, LeaseId } from '../../util/index.ts';

/**
 * `syncing`: a project's files are sent. `preparing`: their dependencies are installed at the
 * executor.
 */
export type SyncPhase = 'syncing' | 'preparing';

/**
 * Identifies an attempt with its slot and file transfer. An attempt that could not start gets a new
 * lease.
 */
export interface LeaseKey extends AttemptKey {
  readonly lease: LeaseId;
}

/**
 * Answers to a `sync` effect. An answer with another lease than the job's present one is outdated
 * and ignored.
 */
export type SyncInput =
  /** The transfer goes on. This must come within SYNC_SILENCE_MS. */
  | (LeaseKey & {
      readonly kind: 'sync_progress';
      readonly phase: SyncPhase;
      /** One line for people, without the node's name. */
      readonly detail: string;
      /** How long the files that the job waits for should still take. Absent if that is not known. */
      readonly leftMs?: number;
    })
  | (LeaseKey & { readonly kind: 'synced'; readonly cwd: string })
  /** A lost link is reported by `link_down` instead. */
  | (LeaseKey & {
      readonly kind: 'sync_failed';
      readonly reason: Reason;
      /** The node is not asked again for this job. */
      readonly final: boolean;
      /** The node is asked again only if the job has no other. */
      readonly isAvoided?: true;
    });

/**
 * Tells the executor's state machine how the file transfer for a lease goes. Ignored if there is no
 * such lease.
 */
export type LeaseInput =
  /** The files are on their way, so the lease lasts for at least `ttlMs` from now. */
  | (LeaseKey & { readonly kind: 'renew'; readonly ttlMs: number })
  /** The files are in place. The attempt may be started within `ttlMs`, and runs in `cwd`. */
  | (LeaseKey & { readonly kind: 'ready'; readonly cwd: string; readonly ttlMs: number })
  /** The files will not come, so the slot is free. */
  | (LeaseKey & { readonly kind: 'unlease' });
