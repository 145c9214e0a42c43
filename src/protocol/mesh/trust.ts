// Signed statements about who may do what in a mesh (docs/reference/protocol.md). Every node keeps
// and verifies all of them. The first is the genesis, in which a node grants itself all roles. Its
// hash is the mesh's id, so its own `mesh` is ''.
import { z } from 'zod';
import { isMeshId, isNodeId, NODE_NAME_CHARS_MAX } from '../../util/index.ts';

/**
 * `submit` may send jobs, `run` may run those of others, and `admin` may invite, promote, revoke,
 * drain, upgrade.
 */
export const ROLES = ['submit', 'run', 'admin'] as const;
export type Role = (typeof ROLES)[number];

/**
 * How many grants a revocation may keep valid (`kept`). With this many, a statement stays below 60
 * KiB.
 */
export const KEPT_MAX = 1024;
export const STATEMENTS_MAX = 4096;
export const STATEMENTS_PER_PAGE_MAX = 512;
/**
 * Characters of a statement's hash in a digest: 80 bits, enough to tell statements apart, but no
 * proof.
 */
export const DIGEST_CHARS = 16;
const WALL_MS_MAX = 8_640_000_000_000_000;

export const nodeIdSchema = z.string().refine(isNodeId, 'is not a node id');
export const meshIdSchema = z.string().refine(isMeshId, 'is not a mesh id');
const NODE_NAME = /^[A-Za-z0-9._-]+$/;
export const nodeNameSchema = z.string().regex(NODE_NAME).max(NODE_NAME_CHARS_MAX);

/** base32 of the SHA-256 of a signed statement, signature included. */
export type StatementHash = string;
const hashSchema = z.string().regex(/^[a-z2-7]{52}$/);

/** The only DER form of an Ed25519 public key (RFC 8410 §4): 44 bytes in canonical base64. */
const ED25519_SPKI_BASE64 = /^MCowBQYDK2VwAyEA[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$/;
/** 64 bytes in canonical base64. A signature has one spelling, so a statement has one hash. */
const SIGNATURE_BASE64 = /^[A-Za-z0-9+/]{85}[AQgw]==$/;

const wallMs = z.int().nonnegative().max(WALL_MS_MAX);
const rolesSchema = z
  .array(z.enum(ROLES))
  .min(1)
  .max(ROLES.length)
  .refine((roles) => new Set(roles).size === roles.length, { message: 'names a role twice' });

const grantSchema = z.object({
  kind: z.literal('grant'),
  mesh: z.union([z.literal(''), meshIdSchema]),
  node: nodeIdSchema,
  /**
   * The public key of `node`: base64 of its SubjectPublicKeyInfo. The id is the SHA-256 of that.
   */
  spki: z.string().regex(ED25519_SPKI_BASE64),
  name: nodeNameSchema.optional(),
  roles: rolesSchema,
  by: nodeIdSchema,
  /**
   * Milliseconds since 1970 on the signer's clock. It picks the newest name and a renewal's length,
   * never a right.
   */
  at: wallMs,
  /** Milliseconds since 1970. Receivers check it by their own clock, with a day of tolerance. */
  expires: wallMs.optional(),
  sig: z.string().regex(SIGNATURE_BASE64),
});
export type Grant = z.infer<typeof grantSchema>;

const revokeSchema = z.object({
  kind: z.literal('revoke'),
  mesh: meshIdSchema,
  node: nodeIdSchema,
  by: nodeIdSchema,
  at: wallMs,
  /** Hashes of the grants by `node` that stay valid. Its other grants become void. */
  kept: z.array(hashSchema).max(KEPT_MAX).optional(),
  sig: z.string().regex(SIGNATURE_BASE64),
});
export type Revoke = z.infer<typeof revokeSchema>;

export const statementSchema = z.discriminatedUnion('kind', [grantSchema, revokeSchema]);
export type Statement = z.infer<typeof statementSchema>;
export type UnsignedGrant = Omit<Grant, 'sig'>;
export type UnsignedRevoke = Omit<Revoke, 'sig'>;
type UnsignedStatement = UnsignedGrant | UnsignedRevoke;

/**
 * First line of each signed text, so that a signature made for one purpose is not valid for
 * another.
 */
const GRANT_DOMAIN = 'meshwork/grant/1\n';
const REVOKE_DOMAIN = 'meshwork/revoke/1\n';

/**
 * What a signature covers: a domain line, and JSON with keys and roles in fixed order, and null for
 * absent fields.
 */
export function signedText(statement: UnsignedStatement): string {
  if (statement.kind === 'revoke') {
    const { mesh, node, by, at, kept = null } = statement;
    return REVOKE_DOMAIN + JSON.stringify({ mesh, node, by, at, kept });
  }
  const { mesh, node, spki, name = null, by, at, expires = null } = statement;
  const roles = ROLES.filter((role) => statement.roles.includes(role));
  return GRANT_DOMAIN + JSON.stringify({ mesh, node, spki, name, roles, by, at, expires });
}

export function hashedText(statement: Statement): string {
  return `${signedText(statement)}\n${statement.sig}`;
}

/** Hashes of all statements that the sender would pass on, cut to DIGEST_CHARS. */
const trustDigestSchema = z.object({
  t: z.literal('trust.digest'),
  mesh: meshIdSchema,
  have: z.array(z.string().regex(/^[a-z2-7]{16}$/)).max(STATEMENTS_MAX),
  /**
   * Whether the receiver should answer with its own digest if the sender lists statements that it
   * lacks.
   */
  exchange: z.boolean(),
});
export type TrustDigest = z.infer<typeof trustDigestSchema>;

/**
 * Statements that the receiver lacks, each after the grant of its signer. At most 256 KiB in a
 * message.
 */
const trustStatementsSchema = z.object({
  t: z.literal('trust.statements'),
  mesh: meshIdSchema,
  statements: z.array(statementSchema).min(1).max(STATEMENTS_PER_PAGE_MAX),
});
export type TrustStatements = z.infer<typeof trustStatementsSchema>;

export const trustMessageSchema = z.discriminatedUnion('t', [
  trustDigestSchema,
  trustStatementsSchema,
]);
export type TrustMessage = z.infer<typeof trustMessageSchema>;
