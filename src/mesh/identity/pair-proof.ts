// Pairing: how a joining node proves to its inviter that it knows the invitation's secret, without
// sending it.
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { assert, base32, type InviteId, isInviteId, type NodeId } from '../../util/index.ts';
import { PAIR_EXPORTER_BYTES } from '../../protocol/mesh/hello.ts';
import { INVITE_ID_BYTES, INVITE_SECRET_BYTES } from '../../protocol/mesh/pairing.ts';

/** A proof is valid only for this TLS session, these two nodes and this invitation. */
interface PairProofInput {
  /** Keying material exported from the TLS session on which the proof is sent. */
  readonly exporter: Uint8Array;
  readonly inviter: NodeId;
  readonly joiner: NodeId;
  readonly invite: InviteId;
}

/**
 * The secret for unknown invitations, so that checking them takes as long as checking known ones.
 */
const DECOY_SECRET = randomBytes(INVITE_SECRET_BYTES);

/**
 * The joiner's proof that it knows the secret: base64 of HMAC-SHA256(secret, exporter ‖ inviter ‖
 * joiner ‖ invite).
 */
export function makePairProof(secret: Uint8Array, input: PairProofInput): string {
  return proofBytes(secret, input).toString('base64');
}

/**
 * Checks a proof in constant time.
 * @param secret null if the invitation is unknown
 * @param mac base64, as received
 */
export function checkPairProof(
  secret: Uint8Array | null,
  input: PairProofInput,
  mac: string,
): boolean {
  const expected = proofBytes(secret ?? DECOY_SECRET, input);
  const given = Buffer.from(mac, 'base64');
  const equal = given.length === expected.length && timingSafeEqual(given, expected);
  return equal && secret !== null;
}

function proofBytes(
  secret: Uint8Array,
  { exporter, inviter, joiner, invite }: PairProofInput,
): Buffer {
  assert(
    exporter.byteLength === PAIR_EXPORTER_BYTES,
    `an exporter of ${exporter.byteLength} bytes`,
  );
  // All fields but the last have a fixed length, so no two inputs give the same bytes.
  return createHmac('sha256', secret)
    .update(exporter)
    .update(inviter)
    .update(joiner)
    .update(invite)
    .digest();
}

export function makeInviteSecret(): { readonly id: InviteId; readonly secret: Uint8Array } {
  const id = base32(randomBytes(INVITE_ID_BYTES));
  assert(isInviteId(id), 'eight bytes make an invite id');
  return { id, secret: randomBytes(INVITE_SECRET_BYTES) };
}
