import type { Facts } from '../../../protocol/mesh/facts.ts';
import type { ClientEnvironment, JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { JobId, MeshId, NodeId } from '../../../util/index.ts';
import type { OutputBytes } from '../origin-streams.ts';

/** What the daemon knows of a job apart from the scheduler's state. */
export interface JobFacts {
  readonly job: JobId;
  readonly origin: { readonly id: NodeId; readonly name: string };
  readonly mesh?: MeshId | undefined;
  readonly spec: JobSpec;
  readonly environment?: ClientEnvironment | null;
  readonly projectOf: (cwd: string) => string;
  /** Wall clock, milliseconds. */
  readonly submittedMs: number;
  readonly factsOfNode: (node: NodeId) => Facts | null;
  readonly notices: readonly string[];
  /** How much output of the last attempt has arrived here; null if nobody read it. */
  readonly received: OutputBytes | null;
}

/** Why this node ends a job of its own accord. */
export type Loss =
  /** Its daemon goes down. */
  | { readonly kind: 'shutdown' }
  /** It can't follow the job any more. */
  | { readonly kind: 'lost'; readonly reason: string };

/** What the daemon knows of a job that has ended. */
export interface RecordContext extends JobFacts {
  readonly finishedMs: number;
  /** The outputs that the client stopped reading, as in `run … | head`. */
  readonly unread?: readonly (keyof OutputBytes)[];
  /** This node asked to cancel the job. If not, a cancelled attempt was ended by its executor. */
  readonly cancelAsked: boolean;
  /** Why this node has ended the job of its own accord; null if it has not. */
  readonly lostBecause: Loss | null;
  /** Those of `notices` which say that the packages there differ from those here. */
  readonly noticesOnPackages?: readonly string[] | undefined;
  readonly noticesIfFailed: readonly string[];
  /** Filters the project's recurring notices. */
  readonly notShownRecently: (recurring: readonly string[]) => readonly string[];
}
