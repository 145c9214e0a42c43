// Finds the node that is to get a short command although another should end it sooner, so that the
// two can be compared. `../history/node-speeds.ts` says which nodes are in doubt, and what that is worth.
import { SHORT_COMMAND_S } from '../../../commands/rules/placement-request.ts';
import type { Candidate } from './candidate.ts';
import { isSpared, type Scored, tierOf } from './ranking.ts';
import { busyThreadsOf } from './run-load.ts';
import type { Expectation } from './score.ts';

export interface TimingRun {
  readonly on: Scored;
  /** The node whose speed is in doubt. If the command runs here, that is the best one. */
  readonly of: Scored;
}

/** No command is used for timing if it, or one of its kind, would take longer on the best node. */
const TIMED_S_MAX = 20;
/** A node counts as busy if other work has more than this share of its cores. */
const BUSY_SHARE = 2 / 3;
/** Even between equal estimates, a timing run is not free. */
const COST_S_MIN = 0.5;

/** @param ranked the nodes that can take the job, the best first */
export function findTimingRun(
  ranked: readonly Scored[],
  self: Candidate,
  expected: Expectation,
): TimingRun | null {
  const [best, ...others] = ranked;
  const { ofKind, worthOfTiming, coreSlownessOf } = expected.history;
  if (best === undefined || ofKind === null || expected.hereS < SHORT_COMMAND_S) return null;
  const longestS = Math.max(ofKind.longestS, expected.hereS);
  if (longestS * best.score.slowness > TIMED_S_MAX) return null;

  for (const on of others.filter((item) => canBeTimed(item, self, expected))) {
    const isHere = on.node.isSelf;
    const of = isHere ? best : on;
    const isComparable = ofKind.timedOn.some((node) => node !== on.node.id);
    // A run on a busy node measures its speed less exactly. That is good enough only for a run
    // here, if the best node seems to have faster cores.
    const isFit = !isBusy(on) || (isHere && coreSlownessOf(best.node.id).factor < 1);
    const costS = Math.max(COST_S_MIN, on.score.finishS - best.score.finishS);
    const worthS = worthOfTiming(of.node.id, isHere ? 'here' : 'there');
    if (isComparable && isFit && costS <= worthS) return { on, of };
  }
  return null;
}

function canBeTimed(item: Scored, self: Candidate, expected: Expectation): boolean {
  const { inFlight, isSelf, ownThreads } = item.node;
  // A node's speed stays in doubt until its timing run has ended. Without this check, all commands
  // of that time would become timing runs.
  const mayBeTimedAlready = inFlight > 0 || (!isSelf && ownThreads > 0);
  return tierOf(item, expected) === 0 && !isSpared(item, self) && !mayBeTimedAlready;
}

const isBusy = ({ node }: Scored): boolean => busyThreadsOf(node) > BUSY_SHARE * node.facts.cores;
