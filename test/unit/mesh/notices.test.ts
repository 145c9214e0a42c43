import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/util/ids.ts';
import type { TrustSet } from '../../../src/mesh/rules/trust/trust-set.ts';
import type { Role } from '../../../src/protocol/trust.ts';
import { requireAdmin, secondAdminAdvice } from '../../../src/mesh/require-admin.ts';
import { expiryNotice, noAdminNotice } from '../../../src/mesh/mesh-notices.ts';

const said = (...members: readonly (readonly Role[])[]): string => {
  const entries = members.map((roles, at) => [
    `node${at}` as NodeId,
    { node: `node${at}` as NodeId, name: null, roles },
  ]);
  const trust = { members: new Map(entries as never) } as unknown as TrustSet;
  return noAdminNotice(trust) ?? '';
};

test('a notice says whether a mesh is left without an admin', () => {
  expect(said(['admin', 'submit'])).toBe('');
  expect(said(['admin'], ['admin'])).toBe('');
  expect(said(['admin'], ['run'])).toBe('');
  expect(said(['submit'], ['run'])).toMatch(/no admin any more.*meshwork leave/);
});

test('a notice says when the membership of this node ends, or has ended', () => {
  const DAY_MS = 86_400_000;
  const self = 'self' as NodeId;
  const saidAt = (
    day: number,
    expiresWallMs: number | null,
    isRevoked = false,
    says?: string,
  ): string | null => {
    const members = day > 90 || isRevoked ? new Map() : new Map([[self, { expiresWallMs }]]);
    const trust = { members, revoked: new Set(isRevoked ? [self] : []) } as unknown as TrustSet;
    return expiryNotice(trust, self, day * DAY_MS, says);
  };
  expect([saidAt(1, null), saidAt(45, 90 * DAY_MS)]).toEqual([null, null]);
  expect(saidAt(88, 90 * DAY_MS)).toMatch(
    /member until 1970-04-01; admins that it is linked with renew that/,
  );
  expect(saidAt(91, 90 * DAY_MS)).toMatch(
    /no member .* any more: the time .* has ended.*meshwork join/,
  );
  expect(saidAt(1, null, true)).toMatch(/was revoked.*meshwork leave/);
  // A node that is revoked has a grant that holds, since nobody sends it the revocation.
  expect(saidAt(88, 90 * DAY_MS, false, 'desk')).toMatch(
    /^this node was revoked in its mesh, says desk: .*meshwork leave/,
  );
});

test('an error names admins as they are called now, and a member leaves before it becomes one', () => {
  const self = 'self' as NodeId;
  const admin = 'admin' as NodeId;
  const members = new Map([
    [self, { node: self, name: 'laptop', roles: ['submit'] }],
    [admin, { node: admin, name: 'desk', roles: ['admin'] }],
  ]);
  const mesh = { trust: { members } as unknown as TrustSet, nameOf: () => 'desk2' };
  expect(() => requireAdmin(mesh, self, 'invite')).toThrow(
    'only an admin can invite (desk2); nothing was changed',
  );
  expect(secondAdminAdvice(['laptop'])).toBe(
    '`meshwork promote laptop` makes laptop an admin, too',
  );
});
