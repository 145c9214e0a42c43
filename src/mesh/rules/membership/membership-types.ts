import type { MeshId, NodeId, Random } from '../../../util/index.ts';
import type { Facts, Load } from '../../../protocol/mesh/facts.ts';
import type {
  MemberAddress,
  MemberMessage,
  MemberState,
} from '../../../protocol/mesh/membership.ts';

export interface MembershipOptions {
  readonly self: NodeId;
  readonly mesh: MeshId;
  /**
   * The stored incarnation plus 1, already on the disk. Every hello of this process carries this
   * number.
   */
  readonly incarnation: number;
  readonly random: Random;
  /** Returns base64 of this node's signature over the UTF-8 of `text`. */
  readonly sign: (text: string) => string;
  /** Checks such a signature against the key of `id`. */
  readonly isSignedBy: (id: NodeId, text: string, sig: string) => boolean;
  /** When the last byte came over the link to a peer; null without a link. */
  readonly heardAtMs?: (peer: NodeId) => number | null;
}

export type MembershipInput =
  /** `link` numbers the link, so that the late end of a replaced one is recognised and ignored. */
  | {
      readonly kind: 'link_up';
      readonly peer: NodeId;
      readonly link: number;
      /** Differs for each run of the peer's daemon. */
      readonly instance: number | string;
    }
  | { readonly kind: 'link_down'; readonly peer: NodeId; readonly link: number }
  | { readonly kind: 'dial_refused'; readonly peer: NodeId }
  | { readonly kind: 'message'; readonly from: NodeId; readonly msg: MemberMessage }
  /** New facts or addresses of this node. It announces itself after the first of these. */
  | {
      readonly kind: 'local_changed';
      readonly facts: Facts;
      readonly addresses: readonly MemberAddress[];
    }
  | { readonly kind: 'load'; readonly load: Load }
  /**
   * The ids whose records count; may include this node's. Other members are forgotten and their
   * links closed.
   */
  | { readonly kind: 'trust_changed'; readonly trusted: ReadonlySet<NodeId> }
  | { readonly kind: 'persisted'; readonly incarnation: number }
  /**
   * Storing the incarnation failed, so it is not announced. This node tries again when it is next
   * accused.
   */
  | { readonly kind: 'persist_failed'; readonly incarnation: number }
  /** Announces that this node leaves, for good. */
  | { readonly kind: 'leave' }
  | { readonly kind: 'timer' }
  | { readonly kind: 'woke' };

export type ChangeCause =
  | 'record'
  | 'linked'
  | 'unlinked'
  | 'silence'
  | 'refused'
  | 'hearsay'
  | 'unrefuted'
  | 'forgotten'
  | 'untrusted';

export type MembershipEffect =
  | { readonly kind: 'send'; readonly to: NodeId; readonly msg: MemberMessage }
  | { readonly kind: 'broadcast'; readonly msg: MemberMessage }
  /** Store durably, then answer `persisted`. */
  | { readonly kind: 'persist_incarnation'; readonly incarnation: number }
  /**
   * A row of `members()` changed; null stands for no row. A change of load alone is not reported.
   */
  | Readonly<{
      kind: 'changed';
      peer: NodeId;
      was: MemberState | null;
      state: MemberState | null;
      cause: ChangeCause;
    }>
  /**
   * Keep dialling until a link is made or `dial_unwanted` comes. A later `dial_wanted` replaces the
   * addresses.
   */
  | {
      readonly kind: 'dial_wanted';
      readonly peer: NodeId;
      readonly addresses: readonly MemberAddress[];
    }
  | { readonly kind: 'dial_unwanted'; readonly peer: NodeId }
  | { readonly kind: 'close_link'; readonly peer: NodeId; readonly reason: string };

/** One row of the member table. Times are on the caller's monotonic clock. */
export interface Member {
  readonly id: NodeId;
  readonly state: MemberState;
  readonly reachable: boolean;
  readonly facts: Facts;
  readonly addresses: readonly MemberAddress[];
  readonly load: Load | null;
  readonly loadAtMs: number | null;
  /**
   * When the member last sent something itself, or when its newest record arrived if that was
   * later.
   */
  readonly heardAtMs: number;
  readonly incarnation: number;
  readonly version: number;
}
