import { DAY_MS, type MeshId, type NodeId } from '../../../util/index.ts';
import type { Grant, Role, StatementHash } from '../../../protocol/trust.ts';
import { namedNodes, evaluateStatements, type Rulings, type VerifiedStatement } from './authority.ts';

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

/** The members of a mesh and their roles, derived from verified statements. Roles come from nowhere else. */
export interface TrustSet {
  readonly meshId: MeshId;
  readonly members: ReadonlyMap<NodeId, TrustedNode>;
  /** Revoked for good. Such a machine can return only with a new key. */
  readonly revoked: ReadonlySet<NodeId>;
  /** When the next grant expires, in milliseconds since 1970, tolerance included; null if none does. */
  readonly nextExpiryWallMs: number | null;
}

/** Derives the trust set. Nodes with the same statements get the same set, in whatever order the statements came. */
export function evaluate(statements: readonly VerifiedStatement[], meshId: MeshId, nowWallMs: number): TrustSet {
  const rulings = evaluateStatements(statements, meshId);
  if (rulings === null) return { meshId, members: new Map(), revoked: new Set(), nextExpiryWallMs: null };
  return trustSetOf(rulings, meshId, nowWallMs);
}

/** Like `evaluate`, if the statements were evaluated before. */
export function trustSetOf(rulings: Rulings, meshId: MeshId, nowWallMs: number): TrustSet {
  const valid = validGrants(rulings, nowWallMs);
  const members = new Map<NodeId, TrustedNode>();
  let nextExpiryWallMs: number | null = null;
  for (const [node, grants] of valid) {
    if (rulings.inForce.has(node)) continue;
    members.set(node, trustedNodeOf(node, grants));
  }
  for (const grants of valid.values()) {
    for (const { statement } of grants) {
      if (statement.expires === undefined) continue;
      const endsMs = statement.expires + EXPIRY_TOLERANCE_MS;
      if (nextExpiryWallMs === null || endsMs < nextExpiryWallMs) nextExpiryWallMs = endsMs;
    }
  }
  const named = namedNodes(rulings);
  const revoked = new Set([...rulings.inForce.keys()].filter((node) => named.has(node)));
  return { meshId, members, revoked, nextExpiryWallMs };
}

/** Grants count only if their signer has a valid one (as in RFC 5280 §6), and of a revoked signer only those kept. */
function validGrants(rulings: Rulings, nowWallMs: number): Map<NodeId, VerifiedStatement<Grant>[]> {
  const valid = new Map<NodeId, VerifiedStatement<Grant>[]>([[rulings.genesis.statement.node, [rulings.genesis]]]);
  const admins = new Set<NodeId>();
  const pending: NodeId[] = [rulings.genesis.statement.node];
  for (let issuer = pending.pop(); issuer !== undefined; issuer = pending.pop()) {
    if (admins.has(issuer)) continue;
    admins.add(issuer);
    for (const grant of rulings.grantsBy.get(issuer) ?? []) {
      const { node, roles, expires } = grant.statement;
      if (rulings.isVoid(grant)) continue;
      if (expires !== undefined && expires + EXPIRY_TOLERANCE_MS <= nowWallMs) continue;
      const grants = valid.get(node);
      if (grants === undefined) valid.set(node, [grant]);
      else grants.push(grant);
      if (roles.includes('admin')) pending.push(node);
    }
  }
  return valid;
}

function trustedNodeOf(node: NodeId, grants: readonly VerifiedStatement<Grant>[]): TrustedNode {
  const newest = grants.toSorted(
    (a, b) => b.statement.at - a.statement.at || (a.hash < b.hash ? -1 : a.hash > b.hash ? 1 : 0),
  );
  const roles = (['submit', 'run', 'admin'] as const).filter((role) =>
    grants.some(({ statement }) => statement.roles.includes(role)),
  );
  let expiresWallMs: number | null = 0;
  for (const { statement } of grants) {
    if (expiresWallMs === null || statement.expires === undefined) expiresWallMs = null;
    else expiresWallMs = Math.max(expiresWallMs, statement.expires);
  }
  const name = newest.find(({ statement }) => statement.name !== undefined)?.statement.name ?? null;
  return { node, spki: newest[0]?.statement.spki ?? '', name, roles, expiresWallMs };
}

/** The `kept` list for a revocation of `node`: its grants that give others membership. Sorted, so that it is unique. */
export function keptGrants(rulings: Rulings, node: NodeId): StatementHash[] {
  const hashes = (rulings.grantsBy.get(node) ?? [])
    .filter((grant) => !rulings.isVoid(grant) && !rulings.inForce.has(grant.statement.node))
    .map((grant) => grant.hash);
  return [...new Set(hashes)].toSorted();
}
