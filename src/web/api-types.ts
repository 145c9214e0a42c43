// The messages between the server of `meshwork ui` and its page. Texts of other nodes come with controls escaped.
import type { Check } from '../protocol/doctor.ts';
import type { DiffReport, NodeReport } from '../protocol/control-socket.ts';
import type { JobRecord } from '../protocol/job-record.ts';
import type { LoadSample } from '../protocol/job-query.ts';

export type Result = 'waiting' | 'running' | 'ok' | 'failed' | 'cancelled';

/** A job as lists and the time line need it. Times are in milliseconds since 1970. */
export interface Row {
  readonly id: string;
  readonly command: string;
  readonly origin: string;
  /** The id of the node that runs it; null while it has none. */
  readonly node: string | null;
  readonly nodeName: string;
  readonly project: string;
  readonly result: Result;
  /** For people: how it ended, or what it waits for. */
  readonly text: string;
  readonly submittedMs: number;
  /** When the command itself began; null if it has not. */
  readonly startMs: number | null;
  readonly endMs: number | null;
  /** It takes no slot, so no job waits for it. */
  readonly slotless?: true;
  /** Its place in the queue of its origin, with the nodes that could run it. */
  readonly queue?: { readonly position: number; readonly nodes: readonly string[] };
  /** It is a job of a split run, whose batch and command these are. */
  readonly split?: { readonly run: string; readonly command: string };
  /** It has conflicts, or changes that were held back. */
  readonly needsLook?: true;
  /** It has failed, and not by a mistyped name or because its user ended it. */
  readonly isFailure?: true;
}

export type Machine = NodeReport & { readonly isOnBattery: boolean };

export interface Changes {
  /** The page names this in its next question. */
  readonly version: number;
  /** There are more changed rows than one answer holds. */
  readonly hasMore: boolean;
  /** Rows of earlier answers are void, as after this node has joined another mesh. */
  readonly isNew: boolean;
  readonly rows: readonly Row[];
  readonly gone: readonly string[];
  /** By node, all of the last hour, if they have changed. */
  readonly samples: Readonly<Record<string, readonly LoadSample[]>>;
  readonly self: string;
  readonly machines: readonly Machine[];
  readonly nearby: readonly { readonly name: string; readonly address: string }[];
  readonly notices: readonly string[];
  /** Why the daemon does not answer; null if it does. */
  readonly fault: string | null;
}

export interface Output {
  readonly base64: string;
  readonly attempt: number;
  readonly nextOffset: number;
  /** Bytes before these were left out. */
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
}

/** The requests of the page, each with its question and its answer. */
export interface Requests {
  readonly changes: [{ readonly version: number }, Changes];
  readonly job: [{ readonly job: string }, { readonly record: JobRecord; readonly row: Row; readonly digest: string }];
  /** Without `offset`, the end of the output so far. */
  readonly output: [{ readonly job: string; readonly offset?: number }, Output];
  readonly diff: [{ readonly job: string }, DiffReport];
  readonly act: [Act, { readonly lines: readonly string[]; readonly job: string }];
  readonly invite: [object, { readonly token: string; readonly seconds: number; readonly notices: readonly string[] }];
  readonly health: [object, { readonly checks: readonly Check[] }];
}
