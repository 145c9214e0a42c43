import type { NodeId } from '../../../util/index.ts';
import type { Statement, UnsignedGrant } from '../../../protocol/trust.ts';
import type { VerifiedStatement } from './authority.ts';
import type { TrustSet } from './trust-set.ts';

/**
 * New grants for linked members whose grants have passed half of their time, each for as long as the one before. So a
 * member may be out of every admin's reach for half of that time at least. None if `self` is no admin.
 */
export function renewalsDue(
  { members, meshId }: TrustSet,
  statements: readonly VerifiedStatement[],
  by: { readonly self: NodeId; readonly linked: readonly NodeId[] },
  nowWallMs: number,
): UnsignedGrant[] {
  if (members.get(by.self)?.roles.includes('admin') !== true) return [];
  return by.linked.flatMap((node): UnsignedGrant[] => {
    const member = members.get(node);
    const lastsMs = termOf(statements, node, member?.expiresWallMs ?? null);
    if (member === undefined || lastsMs === null) return [];
    if ((member.expiresWallMs ?? 0) - nowWallMs > lastsMs / 2) return [];
    const { spki, name, roles } = member;
    const who = { node, spki, ...(name === null ? {} : { name }), roles: [...roles] };
    return [{ kind: 'grant', mesh: meshId, ...who, by: by.self, at: nowWallMs, expires: nowWallMs + lastsMs }];
  });
}

/** For how long the node got its grant that ends at `endsWallMs`; null if there is none. */
function termOf(statements: readonly VerifiedStatement[], node: NodeId, endsWallMs: number | null): number | null {
  const isIt = ({ statement }: { readonly statement: Statement }): boolean =>
    statement.kind === 'grant' && statement.node === node && statement.expires === endsWallMs;
  const found = endsWallMs === null ? undefined : statements.find(isIt);
  return endsWallMs === null || found === undefined ? null : Math.max(0, endsWallMs - found.statement.at);
}
