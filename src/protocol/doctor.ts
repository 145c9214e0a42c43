import type { LinkCause, OwnNetwork, Route } from './mesh/link-causes.ts';
import type { MemberState } from './mesh/membership.ts';

/** One line of `meshwork doctor`. This file has the types of that command's report. */
export interface Check {
  readonly name: string;
  readonly node: string;
  /** `doctor` prints it only if several nodes have that name. */
  readonly node_id?: string;
  readonly ok: boolean;
  /** For people: the cause first, then what it leads to. */
  readonly found: string;
  /** The command that fixes the problem; null if nothing is wrong, or no single command does. */
  readonly remedy: string | null;
}

export interface DoubleFinding {
  readonly name: string;
  readonly found: string;
  readonly remedy: string;
}

/** What became of the last attempt to reach an address. */
export interface DialAnswer {
  readonly address: string;
  /** `linked`, or the kind of failure (src/mesh/transport/link-interface.ts). */
  readonly kind: string;
  readonly message: string;
  /** Present only if it failed with EHOSTUNREACH. */
  readonly isNoRoute?: true;
  /** Present only if the key there is this node's own. People are not told of such an answer. */
  readonly isOwnKey?: true;
  readonly route?: Route;
}

export interface PeerFindings {
  readonly id: string;
  readonly name: string;
  /** Null if no record of the peer has arrived since this daemon started. */
  readonly state: MemberState | null;
  /** Present only if its daemon was told to stop, and said so. */
  readonly stopped?: true;
  /** Present only if its daemon has said that another one follows, which is not overdue yet. */
  readonly restarting?: true;
  readonly reachable: boolean;
  /** Its address that the link uses. */
  readonly linked_at: string | null;
  /** The peer has an address that does not belong to this machine. */
  readonly elsewhere: boolean;
  /** Where it is dialled, also addresses that it had earlier. */
  readonly addresses: readonly string[];
  readonly dials: readonly DialAnswer[];
  /**
   * Present only if the peer has no link, and evidence of the cause is still to come: the end of a
   * first dial, or the answers of other members or of its machine.
   */
  readonly dialling?: true;
  /** Why the peer has no link; null if it has one. */
  readonly cause: LinkCause | null;
  /** What a linked Mac says of its permission for the local network, unless all is well. */
  readonly local_network?: 'trying' | 'denied' | undefined;
  /**
   * Why the peer is too old for a link, or was refused, as a phrase to follow
   * its name.
   */
  readonly refused: string | null;
  readonly version: string | null;
  /** Whether the peer has another protocol, so that it gets no jobs and no questions. */
  readonly has_other_protocol: boolean;
  /** Null if the peer has this node's version. `text` follows its name. */
  readonly upgrade: { readonly text: string; readonly remedy: string } | null;
  /** How far its clock is ahead of this machine's; null before its first heartbeat. */
  readonly clock_ahead_ms: number | null;
  readonly overloaded_ms: number | null;
}

/**
 * The daemon's report, which the client of `doctor` evaluates. A nullable text says what is wrong,
 * if anything.
 */
export interface DoctorReport {
  readonly id: string;
  readonly name: string;
  /** Hash of the program that the daemon was started from. */
  readonly program: string;
  readonly listen: { readonly host: string; readonly port: number };
  readonly mdns: {
    readonly state: 'off' | 'starting' | 'running' | 'failed';
    readonly message: string;
    /** Not even this node's own packets come back. */
    readonly blocked: boolean;
  };
  /** Why projects of other nodes can't be shown at their own paths; null if they can. */
  readonly own_paths: string | null;
  readonly control_groups: string | null;
  readonly runner: string | null;
  /** What jobs keep from an earlier daemon for now, which is no fault. */
  readonly earlier_runner: string | null;
  /** What was wrong with the login environment when the daemon started. */
  readonly login: string | null;
  readonly admins: readonly string[];
  readonly doubles: readonly DoubleFinding[];
  /** The peers that have lately refused files because of their quota. */
  readonly full_quotas: readonly string[];
  /** Hash of the last line that was written to the audit log. */
  readonly audit_last: string;
  /** Says which entries are missing from the audit log. It is printed after the log's name. */
  readonly audit_loss: string | null;
  /** On a Mac: what to allow if connections to the local network fail. */
  readonly local_network: string | null;
  readonly network: OwnNetwork;
  readonly peers: readonly PeerFindings[];
  /** Addresses of `--peer` at which no member has answered yet. */
  readonly unanswered: readonly DialAnswer[];
}
