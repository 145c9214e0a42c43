// Orders the nodes that can take a job, and says what has put one behind a node with a worse estimate.
import { GIB, pick, type Random } from '../../../util/index.ts';
import { MEMORY_NOTED_BYTES_MIN } from '../history/memory-history.ts';
import { type Candidate, committedSlots } from './candidate.ts';
import { isSaturated } from './run-load.ts';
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
/** The estimate for a node whose threads wait for cores is less exact still. */
const SATURATED_TIE_SHARE = 0.25;
/** An overloaded node yields although sending takes up to this long, or the run a moment longer. */
const YIELDED_SENDING_S = 2;
const YIELDED_RUN_S = 0.2;
/** From this share of memory in use, a command of unknown size may well be killed, or swap. */
const NEARLY_OUT_OF_MEMORY_PERCENT = 90;
/** With this much free, the share in use does not count. */
const AMPLE_MEMORY_BYTES = 4 * GIB;
/** Ties are resolved only for this many top ranks, since no job asks more nodes in one go. */
const TIE_PLACES_MAX = 8;
const KEPT_FREE = 'is kept free by its setting keep_free';

/**
 * Sorts nodes, the best first. Nodes without a free slot come last, because they would refuse. Just
 * before them come nodes that are to be kept free, or whose memory the command may not fit into.
 * Within a tier the estimated finish time decides, but an overloaded node yields to one that is about
 * as soon. Near ties go to the lowest share of taken slots, then to the fewest bytes to send, then to
 * chance.
 * @param self this node, whose settings count even if it can't take the job
 */
export function rank(
  nodes: readonly Candidate[],
  self: Candidate,
  expected: Expectation,
  random: Random,
): Scored[] {
  const scored = nodes.map((node) => ({ node, score: scoreOf(node, expected) }));
  const tiers = [0, 1, 2].map((tier) => scored.filter((item) => tierOf(item, expected) === tier));
  return tiers.flatMap((items) => order(items, self, random));
}

/** A node's tier in `rank`: 0 comes first, 1 is kept free or short of memory, 2 has no free slot. */
export function tierOf({ node, score }: Scored, expected: Expectation): 0 | 1 | 2 {
  if (score.slots <= 0) return 2;
  return isShortOfMemory(node, expected) || node.load?.keep_free === 'always' ? 1 : 0;
}

function isShortOfMemory({ load, isSelf }: Candidate, expected: Expectation): boolean {
  if (load === null) return false;
  const { memoryPeakBytes } = expected;
  const freeBytes = load.memory_available_bytes;
  // A command that has passed before and has no noted peak took little. Its next run may take more,
  // as a build does, so this only lets it stay where it would run without a mesh.
  const tookLittle = expected.source === 'history' && memoryPeakBytes === undefined;
  if (isSelf && tookLittle && freeBytes >= MEMORY_NOTED_BYTES_MIN) return false;
  if (load.memory_critical === true) return true;

  // With `--mem` the command is known to fit, since a node that lacks so much is not ranked at all.
  if (expected.reservesMemory === true) return false;
  if (memoryPeakBytes !== undefined) return freeBytes < memoryPeakBytes;
  if (freeBytes >= AMPLE_MEMORY_BYTES) return false;
  // A healthy Mac keeps its memory full, so the node must also call itself overloaded.
  return load.overloaded && load.memory_percent >= NEARLY_OUT_OF_MEMORY_PERCENT;
}

export const isOverloaded = ({ node }: Scored): boolean => node.load?.overloaded === true;

const wantsToBeSpared = ({ load }: Candidate): boolean => load?.keep_free !== 'never';

/** Whether the node yields to any that is not overloaded, by its own setting or by this node's. */
export const isSpared = (item: Scored, self: Candidate): boolean =>
  isOverloaded(item) && (wantsToBeSpared(item.node) || self.load?.keep_free === 'when_overloaded');

/**
 * What has put a node behind the chosen one, other than its estimate, as a phrase to follow its name;
 * null if nothing has.
 */
export function handicapOf(item: Scored, chosen: Scored, expected: Expectation): string | null {
  const tier = tierOf(item, expected);
  if (tier === tierOf(chosen, expected)) {
    if (!isOverloaded(item)) return null;
    if (!isOverloaded(chosen)) return 'is overloaded';
    return wantsToBeSpared(item.node) && !wantsToBeSpared(chosen.node) ? KEPT_FREE : null;
  }
  if (tier === 2 && item.score.usableMemoryBytes === null) return 'has no free slot';
  return tier === 1 && item.node.load?.keep_free === 'always' ? KEPT_FREE : 'is short of memory';
}

export const takenShare = ({ node }: Scored): number =>
  committedSlots(node) / Math.max(1, node.facts.slots);

/** Less than 0 bytes, so that a node that needs no sync at all wins a tie. */
const NO_SYNC = -1;
const bytesToSend = ({ score }: Scored): number => score.syncBytes ?? NO_SYNC;

function allWithLeast(items: readonly Scored[], value: (item: Scored) => number): Scored[] {
  const least = Math.min(...items.map(value));
  return items.filter((item) => value(item) === least);
}

function order(items: readonly Scored[], self: Candidate, random: Random): Scored[] {
  const rest = [...items].sort((a, b) => a.score.finishS - b.score.finishS);
  const ordered: Scored[] = [];
  while (rest.length > 0 && ordered.length < TIE_PLACES_MAX) {
    const contenders = withoutYielding(rest, self);
    const limitS = (contenders[0]?.score.finishS ?? 0) * (1 + TIE_SHARE);
    const tied = contenders.filter((item) => item.score.finishS <= limitS);
    const leastBusy = allWithLeast(tied, takenShare);
    const chosen = pick(random, allWithLeast(leastBusy, bytesToSend));
    if (chosen === undefined) break;
    ordered.push(chosen);
    rest.splice(rest.indexOf(chosen), 1);
  }
  return [...ordered, ...rest];
}

function withoutYielding(soonestFirst: readonly Scored[], self: Candidate): readonly Scored[] {
  const calm = soonestFirst.find((item) => !isOverloaded(item));
  if (calm === undefined) return soonestFirst;

  const { finishS, syncS, rttS } = calm.score;
  const calmS = finishS - Math.min(syncS + rttS, YIELDED_SENDING_S) - YIELDED_RUN_S;
  const isAboutAsLate = ({ node, score }: Scored): boolean =>
    calmS <= score.finishS * (1 + (isSaturated(node) ? SATURATED_TIE_SHARE : TIE_SHARE));
  const yields = (item: Scored): boolean =>
    isSpared(item, self) || (isOverloaded(item) && isAboutAsLate(item));
  return soonestFirst.filter((item) => !yields(item));
}
