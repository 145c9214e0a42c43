import { createHash, createPublicKey, verify } from 'node:crypto';
import { assert, base32, isMeshId, type NodeId } from '../../util/index.ts';
import {
  type Grant,
  type Revoke,
  type Statement,
  type StatementHash,
  type UnsignedGrant,
  type UnsignedRevoke,
  hashedText,
  ROLES,
  signedText,
} from '../../protocol/mesh/trust.ts';
import type { VerifiedStatement } from '../rules/trust/authority.ts';
import type { KeyOf, Verified } from '../rules/trust/trust-machine.ts';
import type { TrustedNode } from '../rules/trust/trust-set.ts';

/** This node's key. The private half never leaves identity.ts. */
export interface Identity {
  readonly nodeId: NodeId;
  readonly spki: Uint8Array;
  /** Returns the raw Ed25519 signature of 64 bytes (RFC 8032). */
  sign(bytes: Uint8Array): Uint8Array;
}

const SIGNATURE_BYTES = 64;
/**
 * RFC 8410 §4: `SEQUENCE { SEQUENCE { OID 1.3.101.112 } BIT STRING (33) }`, followed by the 32
 * bytes of the key.
 */
const ED25519_SPKI_PREFIX = Buffer.from('302a300506032b6570032100', 'hex');
const ED25519_SPKI_BYTES = 44;

const sha256 = (bytes: Uint8Array): Uint8Array => createHash('sha256').update(bytes).digest();

/**
 * A node's id is the hash of its public key.
 * @param spki SubjectPublicKeyInfo, DER
 */
export const nodeIdOf = (spki: Uint8Array): NodeId => base32(sha256(spki)) as NodeId;

/** @returns false also for a key that is malformed or not Ed25519 */
export function isValidSignature(
  spki: Uint8Array,
  bytes: Uint8Array,
  signature: Uint8Array,
): boolean {
  if (signature.byteLength !== SIGNATURE_BYTES || spki.byteLength !== ED25519_SPKI_BYTES)
    return false;
  if (ED25519_SPKI_PREFIX.compare(spki, 0, ED25519_SPKI_PREFIX.length) !== 0) return false;
  return verify(
    null,
    bytes,
    createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' }),
    signature,
  );
}

const ascii = (text: string): Uint8Array => Buffer.from(text, 'latin1');

const hashOf = (statement: Statement): StatementHash =>
  base32(sha256(ascii(hashedText(statement))));

type Signer = Pick<Identity, 'sign'>;

/** @returns base64 of the signature over the UTF-8 of the text */
export const signText = (signer: Signer, text: string): string =>
  Buffer.from(signer.sign(Buffer.from(text))).toString('base64');

/**
 * Checks what `signText` has made.
 * @param member undefined for a node that is no member: it has no key here, so nothing is its word
 */
export function isSignedBy(member: TrustedNode | undefined, text: string, sig: string): boolean {
  if (member === undefined) return false;
  const spki = Buffer.from(member.spki, 'base64');
  return isValidSignature(spki, Buffer.from(text), Buffer.from(sig, 'base64'));
}

export const signGrant = (signer: Signer, grant: UnsignedGrant): VerifiedStatement<Grant> =>
  signed(signer, grant);
export const signRevoke = (signer: Signer, revoke: UnsignedRevoke): VerifiedStatement<Revoke> =>
  signed(signer, revoke);

function signed<S extends UnsignedGrant | UnsignedRevoke>(signer: Signer, unsigned: S) {
  const statement = {
    ...unsigned,
    sig: Buffer.from(signer.sign(ascii(signedText(unsigned)))).toString('base64'),
  };
  return { statement, hash: hashOf(statement) };
}

/**
 * Makes a mesh of one: this node grants itself all roles. The hash of that statement is the mesh's
 * id.
 */
export function createGenesis(identity: Identity, name: string, nowWallMs: number) {
  const genesis = signGrant(identity, {
    kind: 'grant',
    mesh: '',
    node: identity.nodeId,
    spki: Buffer.from(identity.spki).toString('base64'),
    name,
    roles: [...ROLES],
    by: identity.nodeId,
    at: nowWallMs,
  });
  assert(isMeshId(genesis.hash), 'a hash is a mesh id');
  return { meshId: genesis.hash, genesis };
}

/**
 * A statement is genuine if it is signed with a key whose hash is the signer's id. A grant must
 * also contain the key of the node that it names. Each check takes about 0.15 ms of processor time.
 */
function isGenuine(statement: Statement, signerSpki: string): boolean {
  const spki = Buffer.from(signerSpki, 'base64');
  if (nodeIdOf(spki) !== statement.by) return false;
  if (statement.kind === 'grant' && !keyMatchesNode(statement)) return false;
  return isValidSignature(spki, ascii(signedText(statement)), Buffer.from(statement.sig, 'base64'));
}

const keyMatchesNode = (grant: Grant): boolean =>
  nodeIdOf(Buffer.from(grant.spki, 'base64')) === grant.node;

/**
 * Checks the signatures of statements, with keys from `keyOf` or from a grant among them. A
 * statement is left out if its signer's key is unknown.
 */
export function verifySet(statements: readonly Statement[], keyOf?: KeyOf): Verified {
  const keys = new Map<string, string>();
  for (const statement of statements) {
    if (statement.kind === 'grant' && keyMatchesNode(statement))
      keys.set(statement.node, statement.spki);
  }
  const genuine: VerifiedStatement[] = [];
  let forged = 0;
  for (const statement of statements) {
    const signerSpki = keyOf?.(statement.by) ?? keys.get(statement.by);
    if (signerSpki === undefined) continue;
    if (isGenuine(statement, signerSpki)) genuine.push({ statement, hash: hashOf(statement) });
    else forged += 1;
  }
  return { genuine, forged };
}
