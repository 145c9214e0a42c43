import { describe, expect, it } from 'vitest';
import { base32, type InviteId, type NodeId } from '../../../../../src/util/ids.ts';
import {
  INVITE_TRIES_MAX,
  InviteTable,
  INVITES_CLOSED_MAX,
  INVITES_OPEN_MAX,
} from '../../../../../src/mesh/rules/trust/invites.ts';
import { INVITE_TTL_MS_MAX } from '../../../../../src/protocol/limits.ts';
import type { Grant } from '../../../../../src/protocol/mesh/trust.ts';

const inviteId = (n: number): InviteId =>
  base32(new Uint8Array([n >>> 8, n, 0, 0, 0, 0, 0, 1])) as InviteId;
const nodeId = (n: number): NodeId => base32(new Uint8Array(32).fill(n)) as NodeId;
const SECRET = new Uint8Array(16).fill(9);
const TTL_MS = 10 * 60_000;
const RIGHT_PROOF = true;
const WRONG_PROOF = false;

function bookWith(count = 1, ttlMs = TTL_MS): InviteTable {
  const book = new InviteTable();
  for (let n = 0; n < count; n++) {
    const made = book.create(
      { id: inviteId(n), secret: SECRET, roles: ['submit', 'run'], ttlMs },
      0,
    );
    expect(made.ok).toBe(true);
  }
  return book;
}

const codeOf = (result: ReturnType<InviteTable['redeem']>): string =>
  result.ok ? 'ok' : result.error.code;

describe('an invitation', () => {
  it('an invitation gives its roles for the first right proof', () => {
    const first = bookWith().redeem(inviteId(0), nodeId(1), RIGHT_PROOF, 10);
    expect(first).toEqual({ ok: true, value: { roles: ['submit', 'run'], grant: null } });
  });

  const grant = { kind: 'grant', node: nodeId(1), sig: 'x' } as unknown as Grant;

  function usedBook(): InviteTable {
    const book = bookWith();
    book.redeem(inviteId(0), nodeId(1), RIGHT_PROOF, 10);
    book.granted(inviteId(0), grant);
    return book;
  }

  it('the node that has used an invitation gets the same grant again, even after its end', () => {
    const again = usedBook().redeem(inviteId(0), nodeId(1), RIGHT_PROOF, TTL_MS * 2);
    expect(again.ok && again.value.grant).toBe(grant);
  });

  it('a used invitation refuses other nodes', () => {
    expect(codeOf(usedBook().redeem(inviteId(0), nodeId(2), RIGHT_PROOF, 20))).toBe('token_used');
  });

  it('an invitation keeps no grant of another node', () => {
    const book = bookWith();
    book.redeem(inviteId(0), nodeId(1), RIGHT_PROOF, 10);
    book.granted(inviteId(0), { kind: 'grant', node: nodeId(2) } as unknown as Grant);
    const again = book.redeem(inviteId(0), nodeId(1), RIGHT_PROOF, 11);
    expect(again.ok && again.value.grant).toBeNull();
  });

  it('an invitation expires', () => {
    const book = bookWith();
    expect(codeOf(book.redeem(inviteId(0), nodeId(1), RIGHT_PROOF, TTL_MS))).toBe('token_expired');
    expect(book.openCount(TTL_MS)).toBe(0);
  });

  it('five wrong proofs make an invitation void, and no other', () => {
    const book = bookWith(2);
    for (let n = 0; n < INVITE_TRIES_MAX; n++) {
      expect(codeOf(book.redeem(inviteId(0), nodeId(n + 1), WRONG_PROOF, 1))).toBe('bad_token');
    }
    expect(codeOf(book.redeem(inviteId(0), nodeId(1), RIGHT_PROOF, 1))).toBe(
      'token_guesses_exhausted',
    );
    expect(codeOf(book.redeem(inviteId(1), nodeId(1), RIGHT_PROOF, 1))).toBe('ok');
  });

  it('an invitation stands four wrong proofs', () => {
    const book = bookWith();
    for (let n = 1; n < INVITE_TRIES_MAX; n++) book.redeem(inviteId(0), nodeId(n), WRONG_PROOF, 1);
    expect(codeOf(book.redeem(inviteId(0), nodeId(1), RIGHT_PROOF, 1))).toBe('ok');
  });

  it('an invitation answers a wrong proof as an unknown id, in every state', () => {
    const book = bookWith(4);
    book.redeem(inviteId(1), nodeId(1), RIGHT_PROOF, 1);
    for (let n = 0; n < INVITE_TRIES_MAX; n++) book.redeem(inviteId(2), nodeId(1), WRONG_PROOF, 1);
    const unknown = book.redeem(inviteId(99), nodeId(1), WRONG_PROOF, 1);
    expect(codeOf(unknown)).toBe('bad_token');
    expect(book.redeem(inviteId(99), nodeId(1), RIGHT_PROOF, 1)).toEqual(unknown);
    expect(book.redeem(inviteId(0), nodeId(1), WRONG_PROOF, 1)).toEqual(unknown);
    expect(book.redeem(inviteId(1), nodeId(1), WRONG_PROOF, 1)).toEqual(unknown);
    expect(book.redeem(inviteId(2), nodeId(1), WRONG_PROOF, 1)).toEqual(unknown);
    expect(book.redeem(inviteId(3), nodeId(1), WRONG_PROOF, TTL_MS + 1)).toEqual(unknown);
  });

  it('only a known invitation has a secret', () => {
    const book = bookWith();
    expect(book.secretOf(inviteId(99))).toBeNull();
    expect(book.secretOf(inviteId(0))).toBe(SECRET);
  });

  it.each([0, -1, 999, INVITE_TTL_MS_MAX + 1, Number.NaN])('no invitation lasts %d ms', (ttlMs) => {
    const invite = { id: inviteId(0), secret: SECRET, roles: ['submit'] as const, ttlMs };
    const made = new InviteTable().create(invite, 0);
    expect(made).toMatchObject({ ok: false, error: { code: 'bad_argument' } });
  });
});

describe('the book of invitations', () => {
  it('the book of invitations bounds the open ones, and takes more when some ended', () => {
    const book = bookWith(INVITES_OPEN_MAX);
    const one = { id: inviteId(900), secret: SECRET, roles: ['submit'] as const, ttlMs: TTL_MS };
    expect(book.create(one, 1)).toMatchObject({ ok: false, error: { code: 'limit' } });
    book.redeem(inviteId(0), nodeId(1), RIGHT_PROOF, 1);
    expect(book.create(one, 1).ok).toBe(true);
    expect(book.create({ ...one, id: inviteId(901) }, TTL_MS).ok).toBe(true);
  });

  it('the book of invitations forgets the oldest closed ones beyond its bound, never an open one', () => {
    const book = new InviteTable();
    const create = (n: number): void => {
      expect(
        book.create({ id: inviteId(n), secret: SECRET, roles: ['submit'], ttlMs: TTL_MS }, 0).ok,
      ).toBe(true);
    };
    create(0);
    for (let n = 1; n <= INVITES_CLOSED_MAX + 2; n++) {
      create(n);
      book.redeem(inviteId(n), nodeId(1), RIGHT_PROOF, 1);
    }
    create(1000);
    expect(codeOf(book.redeem(inviteId(1), nodeId(2), RIGHT_PROOF, 1))).toBe('bad_token');
    expect(codeOf(book.redeem(inviteId(INVITES_CLOSED_MAX), nodeId(2), RIGHT_PROOF, 1))).toBe(
      'token_used',
    );
    expect(codeOf(book.redeem(inviteId(0), nodeId(2), RIGHT_PROOF, 1))).toBe('ok');
  });
});
