import type { AttemptKey } from '../util/index.ts';
import type { Load } from '../protocol/facts.ts';
import type { JobMessageOf, Outcome, Reason } from '../protocol/jobs.ts';
import type { RunRequest } from './runner-client.ts';

type Reserve = JobMessageOf<'job.reserve'>;
export type Launchable = Pick<RunRequest, 'job' | 'attempt' | 'command' | 'env' | 'timeout_ms' | 'terminal' | 'launch'>;

/** The machines on which a launcher runs commands. */
export interface OtherMachines {
  /** Why a command there can't see its project at its own path; null if it can. */
  whyNoViews(): string | null;
  /** The listener is called when the answer of `whyNoViews` has changed between null and a reason. */
  onViews(listener: () => void): void;
}

/** How this node starts commands: as its own children, or on other machines by a program such as `srun`. */
export interface Launcher {
  /** Null if commands run on this machine. Otherwise they get no links to trees and no forwarded ports here. */
  readonly elsewhere: OtherMachines | null;
  /** The node's load, given that of this machine. */
  load(own: Load): Load;
  /** Adapts a request for a slot before the executor checks it. */
  asked(reserve: Reserve): Reserve;
  /** Why such a command can't be started now. */
  refusals(reserve: Reserve): readonly Reason[];
  /** Turns a command into the order for the runner. */
  order<T extends Launchable>(request: T): T;
  /** Why a command that was started does not run yet, in a few words; undefined if it does, or nobody knows. */
  waitOf(attempt: AttemptKey): string | undefined;
  ended(attempt: AttemptKey, outcome: Outcome): void;
}

export const AS_CHILD: Launcher = {
  elsewhere: null,
  load: (own) => own,
  asked: (reserve) => reserve,
  refusals: () => [],
  order: (request) => request,
  waitOf: () => undefined,
  ended: () => undefined,
};
