/**
 * An address at which a node may be, from mDNS discovery. Anyone can announce one, so it is only a
 * hint.
 */
export interface PeerHint {
  readonly host: string;
  readonly port: number;
  readonly claimedId: string;
  /** The name in the announcement. It must be escaped before people see it. */
  readonly claimedName: string | null;
}

export interface Announcement {
  readonly nodeId: string;
  readonly name: string;
  readonly port: number;
  readonly productVersion: string;
  /** The only address to announce (`--listen`); null announces all addresses of each interface. */
  readonly onlyHost: string | null;
}

export type DiscoveryState =
  | { readonly kind: 'off' | 'starting' | 'running' }
  | {
      readonly kind: 'failed';
      readonly message: string;
      /** The system refuses to send multicast, with EHOSTUNREACH. */
      readonly isNoRoute?: boolean | undefined;
      /** Not even this node's own packets come back. */
      readonly isBlocked?: boolean | undefined;
    };

export interface DiscoveryHandlers {
  readonly onHint: (hint: PeerHint) => void;
  readonly onGone: (claimedId: string) => void;
  /**
   * Discovery reports a failure as a state and never throws it. The daemon goes on, and `status`
   * shows it.
   */
  readonly onState: (state: DiscoveryState) => void;
}
