import { append, DAY_MS, type MeshId, type NodeId, compareTexts } from '../../../util/index.ts';
import {
  type Grant,
  type Role,
  ROLES,
  type StatementHash,
  type UnsignedGrant,
} from '../../../protocol/mesh/trust.ts';
import {
  evaluateStatements,
  grantedNodes,
  type Rulings,
  type VerifiedStatement,
} from './authority.ts';

/** How long a grant still counts after its end, because the signer's clock and ours may differ. */
export const EXPIRY_TOLERANCE_MS = DAY_MS;

export interface TrustedNode {
  readonly node: NodeId;
  readonly spki: string;
  /** The name in its newest grant that has one, else null. */
  readonly name: string | null;
  /** The roles of all its valid grants together, in the order submit, run, admin. */
  readonly roles: readonly Role[];
  /** Milliseconds since 1970; null if a grant has no end. */
  readonly expiresWallMs: number | null;
}

/**
 * The members of a mesh and their roles, derived from verified statements. Roles come from nowhere
 * else.
 */
export interface TrustSet {
  readonly meshId: MeshId;
  readonly members: ReadonlyMap<NodeId, TrustedNode>;
  /** Revoked for good. Such a machine can return only with a new key. */
  readonly revoked: ReadonlySet<NodeId>;
}

/**
 * Derives the trust set. Nodes with the same statements get the same set, in whatever order the
 * statements came.
 */
export function evaluateTrust(
  statements: readonly VerifiedStatement[],
  meshId: MeshId,
  nowWallMs: number,
): TrustSet {
  return trustSetOf(evaluateStatements(statements, meshId), meshId, nowWallMs);
}

/** Like `evaluateTrust`, for a caller that has the result of `evaluateStatements` already. */
export function trustSetOf(rulings: Rulings | null, meshId: MeshId, nowWallMs: number): TrustSet {
  const members = new Map<NodeId, TrustedNode>();
  if (rulings === null) return { meshId, members, revoked: new Set() };

  const valid = validGrants(rulings, nowWallMs);
  for (const [node, grants] of valid)
    if (!rulings.revocationsInForce.has(node)) members.set(node, trustedNodeOf(node, grants));

  const granted = grantedNodes(rulings);
  const revoked = new Set(
    [...rulings.revocationsInForce.keys()].filter((node) => granted.has(node)),
  );
  return { meshId, members, revoked };
}

export const adminsOf = ({ members }: TrustSet): NodeId[] =>
  [...members.values()].filter(({ roles }) => roles.includes('admin')).map(({ node }) => node);

/**
 * The grants that count, by the node that got them: unexpired ones whose signer is an admin by such
 * a grant (as in RFC 5280 §6). Revoking a signer voids its grants (`isVoid`), except those that the
 * revocation lists in `kept`.
 */
function validGrants(rulings: Rulings, nowWallMs: number): Map<NodeId, VerifiedStatement<Grant>[]> {
  const valid = new Map<NodeId, VerifiedStatement<Grant>[]>([
    [rulings.genesis.statement.node, [rulings.genesis]],
  ]);
  const admins = new Set([rulings.genesis.statement.node]);
  // The loop also visits the admins that it adds.
  for (const issuer of admins) {
    for (const grant of rulings.grantsBy.get(issuer) ?? []) {
      const { node, roles, expires } = grant.statement;
      if (rulings.isVoid(grant)) continue;
      if (expires !== undefined && expires + EXPIRY_TOLERANCE_MS <= nowWallMs) continue;
      append(valid, node, grant);
      if (roles.includes('admin')) admins.add(node);
    }
  }
  return valid;
}

function trustedNodeOf(node: NodeId, grants: readonly VerifiedStatement<Grant>[]): TrustedNode {
  const newestFirst = grants.toSorted(
    (a, b) => b.statement.at - a.statement.at || compareTexts(a.hash, b.hash),
  );
  const roles = ROLES.filter((role) =>
    grants.some(({ statement }) => statement.roles.includes(role)),
  );
  const lastEndMs = Math.max(0, ...grants.map(({ statement }) => statement.expires ?? Infinity));
  const expiresWallMs = lastEndMs === Infinity ? null : lastEndMs;
  const name =
    newestFirst.find(({ statement }) => statement.name !== undefined)?.statement.name ?? null;
  return { node, spki: newestFirst[0]?.statement.spki ?? '', name, roles, expiresWallMs };
}

/**
 * The grants by `node` that its revocation is to keep: those not void, to nodes not revoked.
 * Sorted, so canonical.
 */
export function keptGrants(rulings: Rulings, node: NodeId): StatementHash[] {
  const hashes = (rulings.grantsBy.get(node) ?? [])
    .filter(
      (grant) => !rulings.isVoid(grant) && !rulings.revocationsInForce.has(grant.statement.node),
    )
    .map((grant) => grant.hash);
  return [...new Set(hashes)].toSorted();
}

/**
 * Returns renewed grants for the linked members whose grants are half expired, each as long as the
 * old one. So a member can be out of every admin's reach for at least half of its term. Empty if
 * `self` is no admin.
 */
export function renewalsDue(
  { members, meshId }: TrustSet,
  statements: readonly VerifiedStatement[],
  { self, linked }: { readonly self: NodeId; readonly linked: readonly NodeId[] },
  nowWallMs: number,
): UnsignedGrant[] {
  if (members.get(self)?.roles.includes('admin') !== true) return [];

  return linked.flatMap((node): UnsignedGrant | [] => {
    const member = members.get(node);
    const term = member === undefined ? null : termOf(member, statements);
    if (member === undefined || term === null) return [];
    if (term.endsWallMs - nowWallMs > term.lastsMs / 2) return [];

    const { spki, name, roles } = member;
    return {
      kind: 'grant',
      mesh: meshId,
      node,
      spki,
      ...(name === null ? {} : { name }),
      roles: [...roles],
      by: self,
      at: nowWallMs,
      expires: nowWallMs + term.lastsMs,
    };
  });
}

/** The time for which a member's last grant holds; null if its membership has no end. */
function termOf(
  { node, expiresWallMs: endsWallMs }: TrustedNode,
  statements: readonly VerifiedStatement[],
): { readonly endsWallMs: number; readonly lastsMs: number } | null {
  if (endsWallMs === null) return null;
  const last = statements.find(
    ({ statement: one }) => one.kind === 'grant' && one.node === node && one.expires === endsWallMs,
  );
  if (last === undefined) return null;
  return { endsWallMs, lastsMs: Math.max(0, endsWallMs - last.statement.at) };
}
