import {
  err,
  formatDuration,
  type InviteId,
  type NodeId,
  ok,
  type Result,
} from '../../../util/index.ts';
import type { Grant, Role } from '../../../protocol/mesh/trust.ts';
import { INVITE_TTL_MS_MAX } from '../../../protocol/limits.ts';

const INVITE_TTL_MS_MIN = 1000;
export const INVITES_OPEN_MAX = 64;
/** Wrong proofs that void an invitation. The next proof is refused even if it is right. */
export const INVITE_TRIES_MAX = 5;
/**
 * Used and expired invitations that are kept, so that their holders learn why they fail. Oldest are
 * dropped.
 */
export const INVITES_CLOSED_MAX = 256;

interface NewInvite {
  readonly id: InviteId;
  readonly secret: Uint8Array;
  readonly roles: readonly Role[];
  readonly ttlMs: number;
  /** For how long the newcomer is a member, unless it is renewed. Without it: for ever. */
  readonly termMs?: number | undefined;
}

interface InviteRefusal {
  readonly code:
    | 'bad_token'
    | 'token_expired'
    | 'token_used'
    | 'token_guesses_exhausted'
    | 'bad_argument'
    | 'limit';
  readonly message: string;
}

export interface Redemption {
  readonly roles: readonly Role[];
  readonly termMs: number | undefined;
  /**
   * The grant made for this node before, whose reply was lost. If null, sign one and pass it to
   * `granted`.
   */
  readonly grant: Grant | null;
}

type InviteState =
  | { readonly kind: 'open'; readonly triesLeft: number }
  | { readonly kind: 'bound'; readonly node: NodeId; readonly grant: Grant | null }
  | { readonly kind: 'exhausted' };

interface Invite extends NewInvite {
  readonly expiresAtMs: number;
  state: InviteState;
}

/**
 * The invitations made since this daemon started. They are in memory only, so a restart voids them.
 *
 * | state     | wrong proof            | right proof                             | right proof after the end |
 * |-----------|------------------------|-----------------------------------------|---------------------------|
 * | open      | bad_token, a try less  | bound to that node                      | token_expired             |
 * | bound     | bad_token              | same node: again; other: token_used     | the same                  |
 * | exhausted | bad_token              | token_guesses_exhausted                 | the same                  |
 *
 * A wrong proof gets the same answer as an unknown id, so nobody can find out which ids exist.
 */
export class InviteTable {
  readonly #invites = new Map<InviteId, Invite>();

  create(invite: NewInvite, nowMs: number): Result<null, InviteRefusal> {
    const { id, ttlMs } = invite;
    if (!(ttlMs >= INVITE_TTL_MS_MIN && ttlMs <= INVITE_TTL_MS_MAX)) {
      const range = `${formatDuration(INVITE_TTL_MS_MIN)} to ${formatDuration(INVITE_TTL_MS_MAX)}`;
      return refuse(
        'bad_argument',
        `an invitation may last ${range}, not ${formatDuration(ttlMs)}; none was made`,
      );
    }
    if (this.openCount(nowMs) >= INVITES_OPEN_MAX) {
      const remedy = 'Wait until some are used or end';
      return refuse('limit', `${INVITES_OPEN_MAX} invitations are open; none was made. ${remedy}`);
    }

    const state = { kind: 'open', triesLeft: INVITE_TRIES_MAX } as const;
    this.#invites.set(id, { ...invite, expiresAtMs: nowMs + ttlMs, state });
    this.#forgetOldestClosed(nowMs);
    return ok(null);
  }

  #forgetOldestClosed(nowMs: number): void {
    const closed = [...this.#invites.values()].filter((one) => !isOpen(one, nowMs));
    for (const { id } of closed.slice(0, -INVITES_CLOSED_MAX)) this.#invites.delete(id);
  }

  openCount(nowMs: number): number {
    return [...this.#invites.values()].filter((invite) => isOpen(invite, nowMs)).length;
  }

  secretOf(id: InviteId): Uint8Array | null {
    return this.#invites.get(id)?.secret ?? null;
  }

  /**
   * Answers a joiner whose proof was checked. The first right proof binds the invitation to `node`.
   */
  redeem(
    id: InviteId,
    node: NodeId,
    proofOk: boolean,
    nowMs: number,
  ): Result<Redemption, InviteRefusal> {
    const invite = this.#invites.get(id);
    if (invite === undefined) return refuse('bad_token', UNKNOWN);
    const { state } = invite;
    if (!proofOk) {
      if (state.kind === 'open') invite.state = afterWrongProof(state.triesLeft);
      return refuse('bad_token', UNKNOWN);
    }

    switch (state.kind) {
      case 'open':
        if (nowMs >= invite.expiresAtMs) return refuse('token_expired', EXPIRED);
        invite.state = { kind: 'bound', node, grant: null };
        return ok({ roles: invite.roles, termMs: invite.termMs, grant: null });
      case 'bound':
        if (state.node !== node) return refuse('token_used', USED);
        return ok({ roles: invite.roles, termMs: invite.termMs, grant: state.grant });
      case 'exhausted':
        return refuse('token_guesses_exhausted', EXHAUSTED);
    }
  }

  /**
   * Remembers the grant made for a redemption, in case the node asks again because the reply was
   * lost.
   */
  granted(id: InviteId, grant: Grant): void {
    const invite = this.#invites.get(id);
    if (invite?.state.kind === 'bound' && invite.state.node === grant.node)
      invite.state = { ...invite.state, grant };
  }
}

const isOpen = (invite: Invite, nowMs: number): boolean =>
  invite.state.kind === 'open' && nowMs < invite.expiresAtMs;

function afterWrongProof(triesLeft: number): InviteState {
  return triesLeft > 1 ? { kind: 'open', triesLeft: triesLeft - 1 } : { kind: 'exhausted' };
}

const refuse = (code: InviteRefusal['code'], message: string): Result<never, InviteRefusal> =>
  err({ code, message });

const NEW_ONE =
  'Nothing was changed. Make a new token with "meshwork invite" on a node of the mesh';
const UNKNOWN = `the inviting node does not know this token (it may have been restarted since). ${NEW_ONE}`;
const EXPIRED = `this token has expired. ${NEW_ONE}`;
const USED = `another machine has used this token: it works once. ${NEW_ONE}`;
const EXHAUSTED = `this token was guessed at wrongly ${INVITE_TRIES_MAX} times and is void. ${NEW_ONE}`;
