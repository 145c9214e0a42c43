// What sync and the queries need of the origin. `OriginService` implements it.
import type { ApiResults } from '../../protocol/control-reports.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { SentFiles } from '../../sync/index.ts';
import type { JobId, MeshId } from '../../util/index.ts';
import type { OriginInput } from '../rules/scheduling/origin-job.ts';

export interface SubmittedJob {
  readonly job: JobId;
  readonly result: Promise<ApiResults['submit']>;
}

/** What is known of the jobs that were submitted here, including ended ones that are still kept. */
export interface OriginRecords {
  record(job: JobId): JobRecord | null;
  /**
   * Newest first.
   * @param isWanted by default, groups that have ended are left out
   */
  records(isWanted?: (record: JobRecord) => boolean): readonly JobRecord[];
  /** The jobs whose ids begin like this. A group that has ended is found only by its whole id. */
  find(prefix: string): readonly JobRecord[];
  /** When the record of a job with this id prefix was deleted (wall clock), if that is known. */
  droppedAt(prefix: string, onlyInMesh?: MeshId | null): number | null;
  /** Resolves with the job's record once it has finished, and after `waitMs` at the latest. */
  wait(job: JobId, waitMs: number, signal?: AbortSignal): Promise<JobRecord | null>;
  /**
   * Removes the advice to run `meshwork apply` from the job's record, since all held changes were
   * applied.
   */
  noteApplied(job: JobId): void;
  /** The nesting depth of an unfinished job; null if the job is unknown or has finished. */
  nestingOf(job: JobId): number | null;
  parentOf(job: JobId): JobId | null;
  /** Whether an id, or the beginning of one, means a job that `parent` itself has submitted. */
  isChildOf(idOrPrefix: string, parent: string): boolean;
}

/** What the sync of a project's files asks about a job, and tells its client and the scheduler. */
export interface OriginForSync {
  /** Gives an input to the scheduler. */
  readonly post: (input: OriginInput) => void;
  /** Whether the job is unfinished, or has ended as "unknown" and still runs. */
  isOpen(job: JobId): boolean;
  /** Whether the job has its slot, and waits only for its files or for its start. */
  isAboutToStart(job: JobId): boolean;
  /**
   * Sets the notices about the files that were sent for an attempt, and notes how many these were.
   * @param onPackages those of the notices which say that the packages there differ
   */
  noteSync(
    job: JobId,
    notices: readonly string[],
    sent: SentFiles,
    onPackages?: readonly string[],
  ): void;
  /** Like `showNotice`, but only once for each text, and the job's result has the notice, too. */
  announce(job: JobId, notice: string): void;
  /**
   * Tells all who follow the job at once, see `notifyFollowers`. Does nothing if the job has
   * finished.
   */
  showNotice(job: JobId, notice: string): void;
}

/** What queries about the mesh's jobs need of those that were submitted at this node. */
export type OriginJobs = Pick<OriginRecords, 'records' | 'find' | 'droppedAt' | 'wait'> & {
  cancel(job: JobId): boolean;
};
