// The estimate for a node counts the time to send it the project. That time is spent only once, but
// a command that stays here because of it sends nothing, so all later ones would stay for the same
// reason. This file finds the nodes that lose in that way, so that they get their copy meanwhile.
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import { isOverloaded, type Scored, TIE_SHARE, tierOf } from './ranking.ts';
import { type Expectation, scoreOf } from './score.ts';

/** A copy that takes less time is not sent ahead: a command loses little by sending it itself. */
const COPY_S_MIN = 1;

/**
 * If this node is the best, finds the others that would clearly beat it if they had the project.
 * @param ranked the nodes that can take the job, the best first
 */
export function findMissingCopies(
  { workspace }: PlacementRequest,
  ranked: readonly Scored[],
  expected: Expectation,
): Scored[] {
  const [best, ...others] = ranked;
  if (best?.node.isSelf !== true || workspace === undefined) return [];

  const expectedWithCopy = { ...expected, bytesTo: () => 0 };
  return others.filter((other) => {
    const isSpared = tierOf(other, expected) > 0 || isOverloaded(other);
    if (isSpared || !workspace.lacksCopy(other.node.id)) return false;

    const withCopyS = scoreOf(other.node, expectedWithCopy).finishS;
    const copyS = other.score.finishS - withCopyS;
    return copyS >= COPY_S_MIN && withCopyS * (1 + TIE_SHARE) < best.score.finishS;
  });
}
