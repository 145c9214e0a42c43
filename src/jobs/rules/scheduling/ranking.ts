import { pick, type Random } from '../../../util/index.ts';
import { type Candidate, committedSlots } from './candidate.ts';
import type { JobClass } from '../../../commands/rules/placement-request.ts';
import { type Expectation, scoreOf, type ScoreTerms } from './score.ts';

export interface Scored {
  readonly node: Candidate;
  readonly score: ScoreTerms;
}

/**
 * Scores that differ less than this from the best count as equal, because estimates are not more
 * exact.
 */
export const TIE_SHARE = 0.1;
/** Ties are resolved only for this many top ranks, since no job asks more nodes in one go. */
const TIE_PLACES_MAX = 8;

/**
 * Sorts nodes, the best first. Nodes without a free slot come last, because they would refuse. Just
 * before them come nodes that are overloaded, or have less free memory than earlier runs took.
 * Within a tier the estimated finish time decides. Near ties go to the lowest share of taken slots,
 * then to the fewest bytes to send, then to chance.
 */
export function rank(
  jobClass: JobClass,
  nodes: readonly Candidate[],
  expected: Expectation,
  random: Random,
): Scored[] {
  const scored = nodes.map((node) => ({ node, score: scoreOf(jobClass, node, expected) }));
  const tiers = [0, 1, 2].map((tier) => scored.filter((item) => tierOf(item, expected) === tier));
  return tiers.flatMap((items) => order(items, random));
}

/**
 * A node's tier in `rank`: 0 comes first, 1 is overloaded or short of memory, 2 has no free slot.
 */
export function tierOf({ node, score }: Scored, { memoryPeakBytes = 0 }: Expectation): 0 | 1 | 2 {
  if (score.slots <= 0) return 2;
  const isShortOfMemory = node.load !== null && node.load.memory_available_bytes < memoryPeakBytes;
  return isShortOfMemory || node.load?.overloaded === true ? 1 : 0;
}

/**
 * What puts a node behind others whatever its estimate, as a phrase to follow its name; null if
 * nothing does.
 */
export function handicapOf(item: Scored, expected: Expectation): string | null {
  const tier = tierOf(item, expected);
  if (tier === 0) return null;
  if (tier === 2)
    return item.score.usableMemoryBytes === null ? 'has no free slot' : 'is short of memory';
  return item.node.load?.overloaded === true ? 'is overloaded' : 'is short of memory';
}

const takenShare = ({ node }: Scored): number =>
  committedSlots(node) / Math.max(1, node.facts.slots);

/** Less than 0 bytes, so that a node that needs no sync at all wins a tie. */
const NO_SYNC = -1;
const bytesToSend = ({ score }: Scored): number => score.syncBytes ?? NO_SYNC;

function allWithLeast(items: readonly Scored[], value: (item: Scored) => number): Scored[] {
  const least = Math.min(...items.map(value));
  return items.filter((item) => value(item) === least);
}

/** Sorts by estimated finish time, and resolves near ties for the first TIE_PLACES_MAX. */
function order(items: readonly Scored[], random: Random): Scored[] {
  const rest = [...items].sort((a, b) => a.score.finishS - b.score.finishS);
  const ordered: Scored[] = [];
  while (rest.length > 0 && ordered.length < TIE_PLACES_MAX) {
    const limitS = (rest[0]?.score.finishS ?? 0) * (1 + TIE_SHARE);
    const tied = rest.filter((item) => item.score.finishS <= limitS);
    const leastBusy = allWithLeast(tied, takenShare);
    const chosen = pick(random, allWithLeast(leastBusy, bytesToSend));
    if (chosen === undefined) break;
    ordered.push(chosen);
    rest.splice(rest.indexOf(chosen), 1);
  }
  return [...ordered, ...rest];
}
