import { describe, expect, it } from 'vitest';
import { PAGE_STATEMENTS_MAX } from '../../../../src/mesh/rules/trust/trust-machine.ts';
import { GRANTS_MAX, REVOKES_MAX } from '../../../../src/mesh/rules/trust/statement-store.ts';
import { PAIR_STATEMENTS_MAX } from '../../../../src/protocol/mesh/pairing.ts';
import {
  DIGEST_CHARS,
  hashedText,
  KEPT_MAX,
  signedText,
  statementSchema,
  STATEMENTS_MAX,
  STATEMENTS_PER_PAGE_MAX,
  trustMessageSchema,
} from '../../../../src/protocol/mesh/trust.ts';

const NODE = 'a'.repeat(52);
const OTHER = 'b'.repeat(52);
const MESH = 'c'.repeat(52);
const grant = {
  kind: 'grant',
  mesh: MESH,
  node: NODE,
  spki: `MCowBQYDK2VwAyEA${'A'.repeat(43)}=`,
  name: 'laptop',
  roles: ['submit', 'run'],
  by: OTHER,
  at: 1_700_000_000_000,
  sig: `${'A'.repeat(86)}==`,
};
const revoke = {
  kind: 'revoke',
  mesh: MESH,
  node: NODE,
  by: OTHER,
  at: 1,
  kept: [NODE],
  sig: grant.sig,
};

describe('what is signed', () => {
  it('what is signed is pinned: a change of it needs a new domain line and protocol version', () => {
    const pinned = statementSchema.parse(grant);
    expect(signedText(pinned)).toBe(
      `meshwork/grant/1\n{"mesh":"${MESH}","node":"${NODE}","spki":"${grant.spki}","name":"laptop","roles":["submit","run"],"by":"${OTHER}","at":1700000000000,"expires":null}`,
    );
    expect(signedText(statementSchema.parse(revoke))).toBe(
      `meshwork/revoke/1\n{"mesh":"${MESH}","node":"${NODE}","by":"${OTHER}","at":1,"kept":["${NODE}"]}`,
    );
    expect(hashedText(pinned)).toBe(`${signedText(pinned)}\n${grant.sig}`);
  });

  it('what is signed does not depend on the order of keys or roles', () => {
    const { kind, ...rest } = grant;
    const backwards = Object.fromEntries(Object.entries(rest).toReversed());
    const shuffled = { ...backwards, roles: ['run', 'submit'], kind };
    expect(signedText(statementSchema.parse(shuffled))).toBe(
      signedText(statementSchema.parse(grant)),
    );
  });
});

describe('a statement', () => {
  it.each([
    { roles: [] },
    { roles: ['root'] },
    { roles: ['run', 'run'] },
    { node: '../etc/passwd' },
    { mesh: 'x' },
    { name: 'a\nb' },
    { name: '' },
    { name: 'ö' },
    { at: -1 },
    { at: 1.5 },
    { at: 1e300 },
    { expires: null },
    { sig: 'AAAA' },
    { sig: `${'A'.repeat(85)}B==` },
    { spki: `MCowBQYDK2VwAyEA${'A'.repeat(42)}B=` },
    { spki: 'A'.repeat(60) },
    { kind: 'other' },
  ])('a statement with %j is refused', (change) => {
    expect(statementSchema.safeParse({ ...grant, ...change }).success).toBe(false);
  });

  it.each([
    { having: 'all its fields', change: {}, isValid: true },
    { having: 'no mesh', change: { mesh: '' }, isValid: false },
    {
      having: 'the most grants that may stay',
      change: { kept: Array(KEPT_MAX).fill(NODE) },
      isValid: true,
    },
    {
      having: 'one more grant that stays',
      change: { kept: Array(KEPT_MAX + 1).fill(NODE) },
      isValid: false,
    },
  ])('a revocation with $having is valid: $isValid', ({ change, isValid }) => {
    expect(statementSchema.safeParse({ ...revoke, ...change }).success).toBe(isValid);
  });
});

describe('trust messages', () => {
  const hash = 'a'.repeat(DIGEST_CHARS);

  it.each([
    { having: 'one hash', have: [hash], isValid: true },
    { having: 'a hash that is too long', have: [NODE], isValid: false },
    { having: 'too many hashes', have: Array(STATEMENTS_MAX + 1).fill(hash), isValid: false },
  ])('a digest of statements with $having is valid: $isValid', ({ have, isValid }) => {
    const digest = { t: 'trust.digest', mesh: MESH, exchange: true, have };
    expect(trustMessageSchema.safeParse(digest).success).toBe(isValid);
  });

  it.each([
    { having: 'two statements', statements: [grant, revoke], isValid: true },
    { having: 'no statement', statements: [], isValid: false },
    {
      having: 'too many statements',
      statements: Array.from({ length: STATEMENTS_PER_PAGE_MAX + 1 }, () => grant),
      isValid: false,
    },
  ])('a page with $having is valid: $isValid', ({ statements, isValid }) => {
    const page = { t: 'trust.statements', mesh: MESH, statements };
    expect(trustMessageSchema.safeParse(page).success).toBe(isValid);
  });

  it('the bounds of trust messages are no lower than those of the code that fills them', () => {
    expect(PAGE_STATEMENTS_MAX).toBeLessThanOrEqual(STATEMENTS_PER_PAGE_MAX);
    expect(PAGE_STATEMENTS_MAX).toBeLessThanOrEqual(PAIR_STATEMENTS_MAX);
    expect(GRANTS_MAX + REVOKES_MAX).toBeLessThanOrEqual(STATEMENTS_MAX);
  });
});
