// Signs and verifies the statements (grants and revocations) on which trust in a mesh rests.
import { createHash, createPublicKey, verify, type KeyObject } from 'node:crypto';
import { assert, base32, isMeshId, type MeshId, type NodeId } from '../../util/index.ts';
import type { Identity } from './identity-interface.ts';
import {
  hashedText,
  ROLES,
  signedText,
  type Grant,
  type Revoke,
  type Statement,
  type StatementHash,
  type UnsignedGrant,
  type UnsignedRevoke,
} from '../../protocol/trust.ts';

const SIGNATURE_BYTES = 64;
/** RFC 8410 §4: `SEQUENCE { SEQUENCE { OID 1.3.101.112 } BIT STRING (33) }`, followed by the 32 bytes of the key. */
const ED25519_SPKI_PREFIX = Buffer.from('302a300506032b6570032100', 'hex');
const ED25519_SPKI_BYTES = 44;

const sha256 = (bytes: Uint8Array): Uint8Array => createHash('sha256').update(bytes).digest();

/** A node's id is the hash of its public key. @param spki SubjectPublicKeyInfo, DER */
export const nodeIdOf = (spki: Uint8Array): NodeId => base32(sha256(spki)) as NodeId;

/** @returns false for a wrong signature, and for a key that is malformed or not Ed25519 */
export function isSigned(spki: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean {
  if (signature.byteLength !== SIGNATURE_BYTES) return false;
  const key = ed25519Key(spki);
  return key !== null && verify(null, bytes, key, signature);
}

function ed25519Key(spki: Uint8Array): KeyObject | null {
  if (spki.byteLength !== ED25519_SPKI_BYTES) return null;
  if (ED25519_SPKI_PREFIX.compare(spki, 0, ED25519_SPKI_PREFIX.length) !== 0) return null;
  return createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' });
}

/** A statement whose signature was checked, with its hash. The trust rules accept statements only in this form. */
export interface Genuine<S extends Statement = Statement> {
  readonly statement: S;
  readonly hash: StatementHash;
}

const ascii = (text: string): Uint8Array => Buffer.from(text, 'latin1');

const hashOf = (statement: Statement): StatementHash => base32(sha256(ascii(hashedText(statement))));

type Signer = Pick<Identity, 'sign'>;

export function signGrant(signer: Signer, grant: UnsignedGrant): Genuine<Grant> {
  const statement = { ...grant, sig: signature(signer, signedText(grant)) };
  return { statement, hash: hashOf(statement) };
}

export function signRevoke(signer: Signer, revoke: UnsignedRevoke): Genuine<Revoke> {
  const statement = { ...revoke, sig: signature(signer, signedText(revoke)) };
  return { statement, hash: hashOf(statement) };
}

const signature = (signer: Signer, text: string): string => Buffer.from(signer.sign(ascii(text))).toString('base64');

/** Makes a mesh of one: this node grants itself all roles. The hash of that statement is the mesh's id. */
export function createGenesis(
  identity: Identity,
  name: string,
  nowWallMs: number,
): { readonly meshId: MeshId; readonly genesis: Genuine<Grant> } {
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
 * Returns the genuine statements: those signed with a key whose hash is the signer's id. A grant must also contain the
 * key of the node that it names. Each check takes about 0.15 ms of processor time.
 */
export function verifyItems(
  items: readonly { readonly statement: Statement; readonly signerSpki: string }[],
): Genuine[] {
  const genuine: Genuine[] = [];
  for (const { statement, signerSpki } of items) {
    const spki = Buffer.from(signerSpki, 'base64');
    if (nodeIdOf(spki) !== statement.by) continue;
    if (statement.kind === 'grant' && !namesItsKey(statement)) continue;
    const signed = Buffer.from(statement.sig, 'base64');
    if (!isSigned(spki, ascii(signedText(statement)), signed)) continue;
    genuine.push({ statement, hash: hashOf(statement) });
  }
  return genuine;
}

const namesItsKey = (grant: Grant): boolean => nodeIdOf(Buffer.from(grant.spki, 'base64')) === grant.node;

/** Checks a complete set of statements, in which grants name the keys of all signers. @returns the genuine ones */
export function verifySet(statements: readonly Statement[]): Genuine[] {
  const keys = new Map<string, string>();
  for (const statement of statements) {
    if (statement.kind === 'grant' && namesItsKey(statement)) keys.set(statement.node, statement.spki);
  }
  const items = statements.flatMap((statement) => {
    const signerSpki = keys.get(statement.by);
    return signerSpki === undefined ? [] : [{ statement, signerSpki }];
  });
  return verifyItems(items);
}
