import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/util/ids.ts';
import type { TrustSet } from '../../../src/mesh/rules/trust/trust-set.ts';
import type { Role } from '../../../src/protocol/mesh/trust.ts';
import { requireAdmin, secondAdminAdvice } from '../../../src/mesh/require-admin.ts';
import { expiryNotice, noAdminNotice } from '../../../src/mesh/mesh-notices.ts';

test.each<{ roles: Role[][]; notice: unknown }>([
  { roles: [['admin', 'submit']], notice: null },
  { roles: [['admin'], ['admin']], notice: null },
  { roles: [['admin'], ['run']], notice: null },
  {
    roles: [['submit'], ['run']],
    notice: expect.stringMatching(/no admin any more.*meshwork leave/),
  },
])(
  'a mesh whose members have the roles $roles gets a notice only if none is an admin',
  ({ roles, notice }) => {
    const members = new Map(
      roles.map((own, at) => [`node${at}`, { node: `node${at}`, roles: own }]),
    );
    expect(noAdminNotice({ members } as unknown as TrustSet)).toEqual(notice);
  },
);

const DAY_MS = 86_400_000;
const SELF = 'self' as NodeId;
const FOR_EVER = { members: new Map([[SELF, { expiresWallMs: null }]]) };
const FOR_90_DAYS = { members: new Map([[SELF, { expiresWallMs: 90 * DAY_MS }]]) };

function noticeOn(day: number, trust: object, reportedBy?: string): string | null {
  const whole = { members: new Map(), revoked: new Set(), ...trust } as unknown as TrustSet;
  return expiryNotice(whole, SELF, day * DAY_MS, reportedBy);
}

test('a membership without an end gets no notice', () => {
  expect(noticeOn(1, FOR_EVER)).toBeNull();
});

test('a membership whose end is far gets no notice', () => {
  expect(noticeOn(45, FOR_90_DAYS)).toBeNull();
});

test('a notice says that the membership of this node ends soon', () => {
  expect(noticeOn(88, FOR_90_DAYS)).toMatch(
    /member until 1970-04-01; admins that it is linked with renew that/,
  );
});

test('a notice says that the membership of this node has ended', () => {
  expect(noticeOn(91, {})).toMatch(/no member .* any more: the time .* has ended.*meshwork join/);
});

test('a notice says that this node was revoked', () => {
  expect(noticeOn(1, { revoked: new Set([SELF]) })).toMatch(/was revoked.*meshwork leave/);
});

// A node that is revoked has a grant that holds, since nobody sends it the revocation.
test('a notice names the member that says that this node was revoked', () => {
  expect(noticeOn(88, FOR_90_DAYS, 'desk')).toMatch(
    /^this node was revoked in its mesh, says desk: .*meshwork leave/,
  );
});

test('an error names admins as they are called now', () => {
  const admin = 'admin' as NodeId;
  const members = new Map([
    [SELF, { node: SELF, name: 'laptop', roles: ['submit'] }],
    [admin, { node: admin, name: 'desk', roles: ['admin'] }],
  ]);
  const mesh = { trust: { members } as unknown as TrustSet, nameOf: () => 'desk2' };
  expect(() => requireAdmin(mesh, SELF, 'invite')).toThrow(
    'only an admin can invite (desk2); nothing was changed',
  );
});

test('the advice for a second admin names a member to promote', () => {
  expect(secondAdminAdvice(['laptop'])).toBe(
    '`meshwork promote laptop` makes laptop an admin, too',
  );
});
