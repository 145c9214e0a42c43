import type { MemberState } from '../../../protocol/mesh/membership.ts';

/**
 * Rules for merging another node's claim about a member into our view of it. They follow SWIM (Das
 * et al. 2002, §4.2), with leaving added.
 *
 *            silence 5 s · link closed and redial refused · a claim of suspect or dead
 *     alive ------------------------------------------------------------------------> suspect
 *       ^  ^--------- record of a higher incarnation (a refutation) -----------------'   |
 *       |                                                                                | 4 s unrefuted
 *       '------------ record of a higher incarnation (a restart, a refutation) ------- dead
 *     any state --- the subject's own signed record that claims `left` -------------> left
 *
 * 1. The incarnation in a view only grows (`mergeClaim`).
 * 2. Within one incarnation a state only rises: alive < suspect < dead < left (`mergeClaim`).
 * 3. A member that another node calls `dead` becomes at most `suspect` here (`hearsayState`).
 * 4. A member becomes `left` only by its own signed record (`Claim.record`).
 * 5. Claims by others don't count against a member that is linked here and was heard in the last 5
 *    s (`firstHand`).
 */
export interface VersionedState {
  readonly incarnation: number;
  readonly version: number;
  readonly state: MemberState;
}

export interface Claim extends VersionedState {
  /**
   * The `state_claim` of the member's own verified record, or null if the claim came without a
   * record.
   */
  readonly record: 'here' | 'left' | null;
}

export interface Merged {
  readonly state: MemberState;
  /** Whether the claim's record replaces the one that this node has stored for the member. */
  readonly takesRecord: boolean;
}

/**
 * Null if the claim changes nothing. `firstHand`: the member is linked here and was heard within
 * the silence limit.
 */
export function mergeClaim(
  view: VersionedState | null,
  claim: Claim,
  firstHand: boolean,
): Merged | null {
  if (claim.record === null) return mergeHearsay(view, claim, firstHand);
  if (view === null || claim.incarnation > view.incarnation) {
    return {
      state: claim.record === 'left' ? 'left' : hearsayState(claim.state, firstHand),
      takesRecord: true,
    };
  }
  if (claim.incarnation < view.incarnation) return null;
  return mergeWithinIncarnation(view, claim, firstHand);
}

function mergeWithinIncarnation(
  view: VersionedState,
  claim: Claim,
  firstHand: boolean,
): Merged | null {
  const wouldUndoLeaving = view.state === 'left' && claim.record !== 'left';
  const takesRecord = claim.version > view.version && !wouldUndoLeaving;
  // A member that leaves announces it in a new version of its record, so an equal or older version
  // is no news.
  const stateIfLeaving = takesRecord ? 'left' : view.state;
  const claimed = claim.record === 'left' ? stateIfLeaving : hearsayState(claim.state, firstHand);
  const state = higher(view.state, claimed);
  return takesRecord || state !== view.state ? { state, takesRecord } : null;
}

/**
 * Merges a claim that came without a record. It counts only for the incarnation that is known here.
 */
function mergeHearsay(
  view: VersionedState | null,
  claim: Claim,
  firstHand: boolean,
): Merged | null {
  if (view === null || claim.incarnation !== view.incarnation) return null;
  const state = higher(view.state, hearsayState(claim.state, firstHand));
  return state === view.state ? null : { state, takesRecord: false };
}

/** The state to which another node's claim can lead here (rules 3 and 5). */
function hearsayState(claimed: MemberState, firstHand: boolean): MemberState {
  return !firstHand && (claimed === 'suspect' || claimed === 'dead') ? 'suspect' : 'alive';
}

const RANK: Readonly<Record<MemberState, number>> = { alive: 0, suspect: 1, dead: 2, left: 3 };

const higher = (a: MemberState, b: MemberState): MemberState => (RANK[b] > RANK[a] ? b : a);
