// One start of a job, as its origin knows it. It is made at `job.start`, or when this daemon takes
// it over, and is dropped when another attempt follows or the job ends.
import type { JobEnded, Outcome } from '../../protocol/jobs/jobs.ts';
import type { StreamMux } from '../../protocol/streams/stream-mux.ts';
import type { NodeId } from '../../util/index.ts';
import type { FirstTry, MadeSources, SearchedOutput } from '../verdict/facts.ts';
import type { OutputBytes } from './origin-streams.ts';
import type { SentEnvironment } from './sent-environment.ts';

/** The attempt that an executor was asked to run or to continue over the present link. */
export interface ConnectedAttempt {
  readonly node: NodeId;
  readonly attempt: number;
  readonly mux: StreamMux;
  /** The request that was sent. Stdin may flow once the executor has answered it. */
  readonly request: 'start' | 'attach';
}

/** Follows an attempt for one hint or finding. `watchers/watchers.ts` lists them. */
export interface Watcher {
  /** Gets the output, if that comes through this daemon from its start. */
  read?(bytes: Uint8Array, name: keyof OutputBytes): void;
  /** What the attempt's end has to wait for. It is asked again after that. */
  lookLastTime?(ended: JobEnded): Promise<void> | undefined;
  /** Notices for the job, and for each item of a group, whose line has failed. */
  causesOfFailure?(): readonly string[];
  /** Notices for a job whose changes have come home, by the outcomes of its line and its checks. */
  noticesAtEnd?(outcomes: readonly Outcome[]): readonly string[];
  stop?(): void;
}

export interface Attempt {
  /** Null if the command got all of the submitter's variables, or if an earlier daemon sent it. */
  readonly sent: SentEnvironment | null;
  /** About its files and its node. */
  readonly notices: readonly string[];
  readonly watchers: Watcher[];
  /** What the watchers have found for others. */
  readonly seen: {
    output?: SearchedOutput | undefined;
    skippedInFiles?: number | null;
    made?: MadeSources | undefined;
    hasRunCtest?: boolean;
    isAwaitingServers?: () => boolean;
  };
  /** Null while the link to its node is down. */
  connection: ConnectedAttempt | null;
  /** How long its executor waits if the link is lost; absent if its own `jobs.reconnect_s` applies. */
  longWaitMs?: number | undefined;
  /** It may use a build that only its node has. That can be told only while the node has a link. */
  mayNeedBuildThere?: boolean;
  firstTry?: FirstTry & { readonly beganOnFullDisk: boolean };
  /** The timer that lets the stdout of a first try flow, and whether readers have to wait for it. */
  stdoutWait?: { readonly timer: NodeJS.Timeout; holdsStdout: boolean };
}

export const newAttempt = (
  sent: SentEnvironment | null = null,
  notices: readonly string[] = [],
): Attempt => ({ sent, notices, watchers: [], seen: {}, connection: null });

export function stopWatchers(attempt: Attempt | null): void {
  for (const watcher of attempt?.watchers ?? []) watcher.stop?.();
}
