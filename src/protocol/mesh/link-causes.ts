// Why a member has no link, as the daemon tells `doctor`. `src/mesh/rules/missing-links` finds
// these causes, and words them.

/** An address of this machine, other than loopback and link-local IPv6. */
export interface OwnAddress {
  readonly host: string;
  /** Such as `192.168.1.0/24`; null for IPv6. */
  readonly subnet: string | null;
  /** It belongs to containers, virtual machines or a tunnel. */
  readonly isVirtual: boolean;
}

export interface OwnNetwork {
  readonly os: string;
  /** The path of the daemon's Node.js, after which macOS names its permissions. */
  readonly program: string;
  readonly listen: { readonly host: string; readonly port: number };
  readonly addresses: readonly OwnAddress[];
  /** `no route`: the system refuses to send multicast, with EHOSTUNREACH. */
  readonly mdns: 'off' | 'starting' | 'running' | 'failed' | 'no route';
  /** How a Mac's last dial of linked members on its own network has ended. */
  readonly trialDial: 'answered' | 'no route' | 'unknown';
  /** Such a dial is due or under way. */
  readonly isTrying: boolean;
}

/** How this machine sends to an address. Interfaces go by their names, such as `en0`. */
export interface Route {
  /** The interfaces, other than tunnels, on whose subnets the address lies. */
  readonly lans: readonly string[];
  /** The interface that the system chooses; null if it has no route. */
  readonly via: string | null;
  /** Present only if that interface is a tunnel, such as a VPN's. */
  readonly isTunnel?: true;
}

/** The member has answered mDNS just now, or the machine at its address has rejected a dial. */
export type SignOfLife = 'mDNS' | 'rejection';

/**
 * A `witness` is a member that is linked with both nodes. `unseenBy` are the linked members that
 * have no link to the missing one either.
 */
export type LinkCause =
  /** A first dial, of this node or of the member, has not ended. */
  | { readonly kind: 'dialling' }
  | { readonly kind: 'restarting' }
  /** The member does not take this node for a member. */
  | { readonly kind: 'untrusted' }
  | { readonly kind: 'offline' }
  | { readonly kind: 'only IPv6' }
  /** `host` lies on the subnet of the interface `lan`, but is routed through `via`. */
  | { readonly kind: 'diverted'; readonly host: string; readonly lan: string; readonly via: string }
  /** macOS denies this machine the local network. */
  | { readonly kind: 'denied'; readonly unseenBy: readonly string[] }
  | { readonly kind: 'diverted there' | 'denied there'; readonly witness: string }
  /** `bothWays`: the member has said that its dials fail, too. */
  | { readonly kind: 'firewall'; readonly witness: string; readonly bothWays: boolean }
  /** A firewall, too, but no witness shows it. */
  | { readonly kind: 'closed port'; readonly sign: SignOfLife }
  | { readonly kind: 'other network'; readonly witness: string }
  /** The member's daemon does not run. */
  | { readonly kind: 'down' }
  | { readonly kind: 'no address' }
  /** Neither node may know where the other is now. */
  | { readonly kind: 'not found'; readonly sign: 'moved' | 'other subnet' | 'no mDNS' }
  /** `mayBeDenied`: this is a Mac, and nothing shows whether it may use the local network. */
  | {
      readonly kind: 'silent';
      readonly unseenBy: readonly string[];
      readonly mayBeDenied: boolean;
    };

/** What about this machine explains that mDNS fails. */
export type NetworkFault = 'offline' | 'only IPv6' | 'denied';
