import type { MeshId, NodeId } from '../../util/index.ts';
import type { Daemon } from '../../protocol/mesh/doubles.ts';
import type { HelloFault, Homes } from '../../protocol/mesh/hello.ts';
import type { Route } from '../../protocol/mesh/link-causes.ts';
import type { DialAddress } from '../../protocol/mesh/membership.ts';
import type { ProtocolRange } from '../../protocol/version.ts';
import type { LinkSpeed } from '../rules/link-meter.ts';

/**
 * An authenticated link to a peer: a control socket for JSON messages, and a bulk socket for stream
 * data.
 */
export interface PeerLink {
  readonly peer: NodeId;
  /**
   * The incarnation with which the peer's process started. A link to a newer process replaces one
   * to an older.
   */
  readonly peerIncarnation: number;
  /** Null if the peer's hello does not describe its daemon. */
  readonly peerDaemon: Daemon | null;
  /** The peer's own. If it is not this node's, only what protocol/frozen.ts lists is sent. */
  readonly protocol: number;
  /** Whether commands at the peer see projects at the projects' own paths. */
  readonly ownPaths: boolean;
  readonly homes?: Homes | undefined;
  readonly dialledByUs: boolean;
  /**
   * The `host:port` from which the packets come, `[host]:port` for IPv6; `ssh://…` if this node
   * dialled by ssh.
   */
  readonly remoteAddress: string;
  /** The address of this machine at which the link ends; null if this node dialled by ssh. */
  readonly localHost: string | null;
  /** When the last byte came on either socket, on the monotonic clock. */
  readonly heardAtMs: number;
  readonly speed: LinkSpeed;
  ping(): void;
  /** Pings, and calls `onAnswer` once the peer is proven to have been alive after this call. */
  askForAnswer(onAnswer: () => void): void;
  /** Settles with the reason of the link's end, whether or not a receiver is attached. */
  readonly ended: Promise<string>;
  /**
   * Returns false if the link is closed, or had to be closed because too many control bytes were
   * queued.
   */
  sendControl(json: string): boolean;
  /**
   * Sends one stream frame on the bulk socket; its bytes must not change afterwards. A closed link
   * drops it.
   */
  sendBulk(header: Uint8Array, payload: Uint8Array | null): void;
  /**
   * Sets the receiver, once. It first gets the messages that came before. `onClose` is called
   * exactly once, never during a call to the link, and nothing is delivered after `close`.
   */
  attach(handlers: PeerLinkHandlers): void;
  /** Closes both sockets. The reason, cut to 123 bytes, also reaches the peer's `onClose`. */
  close(reason: string): void;
}

export interface PeerLinkHandlers {
  readonly onControl: (json: string) => void;
  readonly onBulk: (frame: Uint8Array) => void;
  readonly onClose: (reason: string) => void;
}

export type Address = DialAddress;

/**
 * Why a dial failed. `refused`: nobody listens there, so a peer whose link just closed is suspect
 * at once.
 */
export type DialFailure = DialFault & {
  /** Present only if this node has called the dial off. No other message lacks the address. */
  readonly isCalledOff?: true;
  /** Present only if it failed with EHOSTUNREACH. */
  readonly isNoRoute?: true;
  /** Present only if the key there is this node's own, as at an address that both machines have. */
  readonly isOwnKey?: true;
  /** Present only after the dial of a link, to an IP address of another machine. */
  readonly route?: Route;
};

type DialFault =
  | { readonly kind: 'refused' | 'unreachable' | 'timeout' | 'other'; readonly message: string }
  /**
   * The peer has another key than expected, or one of the two sides does not trust the other's key.
   */
  | { readonly kind: 'untrusted' | 'wrong_key'; readonly message: string }
  /** The peer knows that this node's key was revoked in the mesh. */
  | { readonly kind: 'revoked'; readonly message: string }
  | { readonly kind: 'protocol_mismatch'; readonly message: string; readonly theirs: ProtocolRange }
  /** ssh refused the login of this node's user. Frequent retries could get that user locked out. */
  | { readonly kind: 'refused_login'; readonly message: string };

export interface HelloFacts {
  readonly mesh: MeshId;
  readonly incarnation: number;
  readonly name: string;
  readonly ownPaths: boolean;
  readonly homes?: Homes;
  readonly daemon?: Daemon;
}

export type Trust = 'trusted' | 'unknown' | 'revoked';

/** The sender of a pairing request. TLS proves its key, but it may be a stranger. */
export interface PairContext {
  readonly peer: NodeId;
  /** The public key in the peer's certificate (SubjectPublicKeyInfo, DER). */
  readonly peerSpki: Uint8Array;
  /**
   * 32 bytes that only the two ends of this TLS connection know (RFC 8446 §7.5). Proofs over them
   * can't be relayed.
   */
  readonly exporter: Uint8Array;
  readonly remoteAddress: string;
  /** The version that both sides speak. At the inviter it is null if there is none. */
  readonly protocol: number | null;
}

/** A trusted peer whose hello was refused. `status` shows a notice of it. */
export interface PeerRefusal {
  readonly peer: NodeId;
  readonly fault: HelloFault;
}

export interface ListenOptions {
  readonly host: string;
  readonly port: number;
  readonly onLink: (link: PeerLink) => void;
  /** Answers a pairing request. `request` is JSON of at most 4 KiB, not checked further. */
  readonly onPair: (request: unknown, context: PairContext) => unknown;
  readonly onRefused?: (refusal: PeerRefusal) => void;
}

export interface DialOptions extends Address {
  /** The id that belongs to the key found there; null accepts any trusted key but our own. */
  readonly expectedPeer: NodeId | null;
  readonly signal?: AbortSignal;
  /**
   * Limit for the whole dial, both sockets with TLS and hello: by default 6 s. Through ssh it is
   * always 20 s.
   */
  readonly timeoutMs?: number;
}

export interface PairOptions extends DialOptions {
  /** The inviter's id from the token. It is checked before the request is made. */
  readonly expectedPeer: NodeId;
  readonly makeRequest: (context: PairContext) => unknown;
}
