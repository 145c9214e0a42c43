import type { AttemptKey } from '../util/index.ts';
import type { Load } from '../protocol/mesh/facts.ts';
import type { JobReserve, Outcome, Reason } from '../protocol/jobs/jobs.ts';
import type { RunRequest } from './runner-client.ts';

export type Launchable = Pick<
  RunRequest,
  'job' | 'attempt' | 'command' | 'env' | 'timeout_ms' | 'terminal' | 'launch'
>;

/** The machines on which a launcher runs commands. */
export interface OtherMachines {
  /**
   * The reason why a command on those machines can't see its project at its own path; null if there
   * is no obstacle.
   */
  whyNoViews(): string | null;
  /**
   * The listener is called when the answer of `whyNoViews` has changed between null and a reason.
   */
  onViews(listener: () => void): void;
}

/**
 * How this node starts commands: as its own children, or on other machines by a program such as
 * `srun`.
 */
export interface Launcher {
  /**
   * Null if commands run on this machine. Otherwise they get no links to trees and no forwarded
   * ports here.
   */
  readonly elsewhere: OtherMachines | null;
  load(own: Load): Load;
  adaptReserve(reserve: JobReserve): JobReserve;
  /** The reasons why the requested command can't be started now; empty if there are none. */
  refusals(reserve: JobReserve): readonly Reason[];
  /**
   * Rewrites a request for the runner, so that the runner starts the command through this launcher.
   * @param changeList of the command's tree, if it has one
   */
  adaptRun<T extends Launchable>(request: T, changeList?: string): T;
  /**
   * Why a started command is still waiting to run, in a few words; undefined if it runs or the
   * reason is unknown.
   */
  whyWaiting(attempt: AttemptKey): string | undefined;
  ended(attempt: AttemptKey, outcome: Outcome): void;
}

/**
 * The default launcher: commands run on this machine, as children of the runner, so it changes
 * nothing.
 */
export const LOCAL_LAUNCHER: Launcher = {
  elsewhere: null,
  load: (own) => own,
  adaptReserve: (reserve) => reserve,
  refusals: () => [],
  adaptRun: (request) => request,
  whyWaiting: () => undefined,
  ended: () => undefined,
};
