import type { NodeId } from '../../../util/index.ts';
import type { UnsignedGrant } from '../../../protocol/trust.ts';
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
    if (member === undefined || member.expiresWallMs === null) return [];
    const endsMs = member.expiresWallMs;
    const last = statements.find(
      ({ statement: one }) => one.kind === 'grant' && one.node === node && one.expires === endsMs,
    );
    if (last === undefined) return [];
    const lastsMs = Math.max(0, endsMs - last.statement.at);
    if (endsMs - nowWallMs > lastsMs / 2) return [];
    const { spki, name, roles } = member;
    const who = { node, spki, ...(name === null ? {} : { name }), roles: [...roles] };
    return [{ kind: 'grant', mesh: meshId, ...who, by: by.self, at: nowWallMs, expires: nowWallMs + lastsMs }];
  });
}
