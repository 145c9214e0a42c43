import type { NodeId } from '../../util/index.ts';

/** This node's key. The private half never leaves identity.ts. */
export interface Identity {
  readonly nodeId: NodeId;
  readonly spki: Uint8Array;
  /** Returns the raw Ed25519 signature of 64 bytes (RFC 8032). */
  sign(bytes: Uint8Array): Uint8Array;
}
