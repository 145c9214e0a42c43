// The messages between the server of `meshwork ui` and its page. The server escapes control
// characters in texts.
import type { StatsReport } from '../protocol/jobs/stats-report.ts';
import type { Check } from '../protocol/doctor.ts';
import type { DiffReport, NodeReport, UndoQuestion } from '../protocol/control-reports.ts';
import type { JobRecord } from '../protocol/jobs/job-record.ts';
import type { LoadSample } from '../protocol/jobs/job-query.ts';

/**
 * A job is `unknown` if its origin has given up waiting for its executor, or if it had not ended
 * when the last node that knew of it went out of reach. Its real result may still follow.
 */
export type Result = 'waiting' | 'running' | 'ok' | 'failed' | 'cancelled' | 'unknown';

/** A job as lists and the time line need it. Times are in milliseconds since 1970. */
export interface Row {
  readonly id: string;
  readonly command: string;
  readonly origin: string;
  readonly originName: string;
  /** The id of the node that runs it; null while it has none. */
  readonly node: string | null;
  readonly nodeName: string;
  readonly project: string;
  readonly result: Result;
  /** Its state or how it ended, in the words of `meshwork jobs`. */
  readonly text: string;
  /** What an unfinished job does, or waits for. */
  readonly detail?: string;
  readonly submittedMs: number;
  /** When the command itself began; null if it has not. */
  readonly startMs: number | null;
  readonly endMs: number | null;
  /** The job takes no slot, so no other job waits for it. */
  readonly slotless?: true;
  /** The locks that it holds, or waits for. */
  readonly locks?: readonly string[];
  /** Its place in the queue of its origin, with the nodes that could run it. */
  readonly queue?: { readonly position: number; readonly nodes: readonly string[] };
  /** The split test suite of which the job is a part. */
  readonly split?: {
    /** The id of the suite's batch. */
    readonly run: string;
    readonly command: string;
    /** This job submits the parts, and ends with the result of the whole suite. */
    readonly isWhole?: true;
  };
  /** The id of the `map`, or of the call of an agent's tool, of which the job is one item. */
  readonly batch?: string;
  /** What lists show in the place of the long command of an item. The page works it out. */
  readonly label?: string;
  /** Held changes of the job, or losers of its conflicts, wait for `apply`. */
  readonly needsLook?: true;
  /**
   * The job belongs in the banner of failures: it failed, and not by a mistyped name or because its
   * user ended it.
   */
  readonly isFailure?: true;
  /** Its command was not found. That belongs in the banner only for an item of a `map`. */
  readonly isNotFound?: true;
}

export type Machine = NodeReport & { readonly isOnBattery: boolean };

/**
 * The answer to the page's poll: the jobs that changed since its last poll, and the state of all
 * nodes.
 */
export interface MeshUpdate {
  /** The page sends this with its next request, and then gets only what has changed since. */
  readonly version: number;
  /** There are more changed rows than one answer holds. */
  readonly hasMore: boolean;
  /**
   * The page must discard the rows of earlier answers, for example after this node has joined
   * another mesh.
   */
  readonly isNew: boolean;
  readonly rows: readonly Row[];
  readonly gone: readonly string[];
  /**
   * The load samples of the whole last hour, by node id. Only nodes with new samples are included.
   */
  readonly samples: Readonly<Record<string, readonly LoadSample[]>>;
  readonly self: string;
  readonly machines: readonly Machine[];
  readonly nearby: readonly { readonly name: string; readonly address: string }[];
  readonly notices: readonly string[];
  /** Why the daemon does not answer; null if it does. */
  readonly fault: string | null;
  /** When the daemon last answered. It is the page's present, so timers stop without the daemon. */
  readonly nowMs: number;
}

export interface Output {
  readonly base64: string;
  readonly attempt: number;
  readonly nextOffset: number;
  /** Some output before these bytes was skipped. */
  readonly isCut: boolean;
  readonly hasEnded: boolean;
}

export interface Act {
  readonly job: string;
  readonly action: 'cancel' | 'again' | 'apply' | 'undo';
  /** The `digest` of the job as the page shows it. */
  readonly seen: string;
  /** An absolute path, which limits `apply` to one file. */
  readonly path?: string | undefined;
  /** From the question of `undo` to which the user says yes. */
  readonly consent?: string | undefined;
}

interface Exchange<Question, Answer> {
  readonly question: Question;
  readonly answer: Answer;
}

export interface JobDetails {
  readonly record: JobRecord;
  readonly row: Row;
  /** A hash of all that "Run again" would run. */
  readonly digest: string;
}

export interface ActResult {
  /** What was done, for people. */
  readonly lines: readonly string[];
  /** The job to show next. */
  readonly job: string;
  readonly question?: UndoQuestion;
}

export interface Invite {
  readonly token: string;
  /** How long the token is valid. */
  readonly seconds: number;
  readonly notices: readonly string[];
}

/** The requests of the page by name. */
export interface Requests {
  readonly changes: Exchange<{ readonly version: number }, MeshUpdate>;
  readonly job: Exchange<{ readonly job: string }, JobDetails>;
  /** Without `offset`, the answer has only the end of the output so far. */
  readonly output: Exchange<{ readonly job: string; readonly offset?: number }, Output>;
  readonly diff: Exchange<{ readonly job: string }, DiffReport>;
  readonly act: Exchange<Act, ActResult>;
  readonly invite: Exchange<object, Invite>;
  readonly stats: Exchange<object, StatsReport>;
  readonly health: Exchange<object, { readonly checks: readonly Check[] }>;
}
