// How slow a core of each node is beside one of this node. What the nodes say of their cores is the
// first estimate, and a Kalman filter (1960) corrects it by runs that can be compared.
//
// A node that gets all commands, or none, is never compared. So a short command is sometimes sent to
// the node that lacks such a run: a timing run.
import { type NodeId, RecentMap } from '../../../util/index.ts';

export const NODES_MAX = 256;

/** A slowness is the natural logarithm of a core's time there divided by its time here. */
export interface NodeSpeed {
  readonly slowness: number;
  readonly variance: number;
  /** The slowness that the two nodes' `core_speed` gave when this estimate began. */
  readonly claimed: number;
  /** Automatic routing has sent the node a command since the node was last compared. */
  readonly isUnchecked: boolean;
  /** The seconds that a timing run may cost. */
  readonly allowanceS: number;
}

interface Comparison {
  readonly slowness: number;
  readonly variance: number;
}

/** Measured speeds of equal cores differ by up to this factor, so such nodes count as equal. */
const EQUAL_SPEEDS_FACTOR = 1.2;
/** How far `core_speed` may be from the speed of real work. */
const CLAIM_VARIANCE = 0.6 ** 2;
/** A node may change, so each command makes what is known of it a little less certain. */
const DRIFT_VARIANCE = 0.06 ** 2;
/** A comparison that is further from the estimate counts as if it were this far, and weighs less. */
const SURPRISE_MAX = Math.log(6);
/** Chance seldom puts a comparison more standard deviations from the estimate. */
const CHANCE_DEVIATIONS = 2.5;
const SLOWNESS_MAX = Math.log(50);
/** From this uncertainty on, a node in use is timed. */
const DOUBT_VARIANCE = 0.35 ** 2;
/**
 * A node that has been this much slower than it claims has a "bad name". It is timed again, since
 * it may have recovered.
 */
const BAD_NAME = Math.log(1.4);
/** Timing runs may cost this share of the time that commands take, and a node's first one these seconds. */
const ALLOWANCE_SHARE = 0.06;
const FIRST_ALLOWANCE_S = 6;
/**
 * A timing run on this node may cost this many times more, since it is never slower than a run
 * without a mesh.
 */
const HERE_FACTOR = 4;

const within = (limit: number, value: number): number => Math.min(limit, Math.max(-limit, value));

/** The slowness that follows from the `core_speed` of this node and of another. */
export function claimedSlowness(here: number, there: number): number {
  const claimed = within(SLOWNESS_MAX, Math.log(here / there));
  return Math.abs(claimed) <= Math.log(EQUAL_SPEEDS_FACTOR) ? 0 : claimed;
}

export const speedByClaim = (claimed: number): NodeSpeed => ({
  slowness: claimed,
  variance: CLAIM_VARIANCE,
  claimed,
  isUnchecked: false,
  allowanceS: FIRST_ALLOWANCE_S,
});

export class NodeSpeeds {
  readonly #speeds = new RecentMap<NodeId, NodeSpeed>(NODES_MAX);
  readonly #claimOf: (node: NodeId) => number | null;

  /**
   * @param claimOf as `claimedSlowness` gives it; null if one of the two speeds is unknown, as just
   *   after a start. What was learned holds then, and a new node counts as equal to this one.
   */
  constructor(
    stored: Iterable<readonly [NodeId, NodeSpeed]>,
    claimOf: (node: NodeId) => number | null,
  ) {
    for (const [node, speed] of stored) this.#speeds.set(node, speed);
    this.#claimOf = claimOf;
  }

  /** What was learned of a node is dropped once it says that it has much faster or slower cores. */
  of(node: NodeId): NodeSpeed {
    const known = this.#speeds.get(node);
    const claimed = this.#claimOf(node) ?? known?.claimed ?? 0;
    const holds = known !== undefined && Math.abs(known.claimed - claimed) < BAD_NAME;
    return holds ? known : speedByClaim(claimed);
  }

  compare(node: NodeId, comparison: Comparison): void {
    const speed = this.of(node);
    const surprise = within(SURPRISE_MAX, comparison.slowness - speed.slowness);
    // A run that is far slower than expected means that the node has changed. A far faster one may
    // just have had less to do, so it is believed that readily only of a node with a bad name.
    const isBeyondChance =
      surprise ** 2 > CHANCE_DEVIATIONS ** 2 * (speed.variance + comparison.variance);
    const hasChanged =
      isBeyondChance && (surprise > 0 || speed.slowness - speed.claimed > BAD_NAME);
    const variance = hasChanged ? CLAIM_VARIANCE : speed.variance;

    // A run that is wildly off has more likely had other work, as a full build after small ones.
    const excess = comparison.slowness - speed.slowness - surprise;
    const gain = variance / (variance + comparison.variance + excess ** 2);
    const slowness = within(SLOWNESS_MAX, speed.slowness + gain * surprise);
    this.#speeds.set(node, {
      ...speed,
      slowness,
      variance: (1 - gain) * variance,
      isUnchecked: false,
      // A node that has just been slow is not timed again at once.
      allowanceS: slowness - speed.claimed > BAD_NAME ? 0 : speed.allowanceS,
    });
  }

  /** Notes that a command has taken these seconds, on any node. */
  age(seconds: number): void {
    for (const [node, speed] of Array.from(this.#speeds)) {
      const variance = Math.min(CLAIM_VARIANCE, speed.variance + DRIFT_VARIANCE);
      const allowanceS = speed.allowanceS + ALLOWANCE_SHARE * seconds;
      this.#speeds.set(node, { ...speed, variance, allowanceS });
    }
  }

  noteChosen(node: NodeId): void {
    this.#speeds.set(node, { ...this.of(node), isUnchecked: true });
  }

  /** A timing run uses up the allowance even if it fails, and so tells nothing. */
  noteTimed(node: NodeId): void {
    this.#speeds.set(node, { ...this.of(node), allowanceS: 0 });
  }

  /**
   * The seconds that it is worth to compare the node with this one; 0 if there is no doubt of it.
   * @param runs where the timing run would be
   */
  worthOfTiming(node: NodeId, runs: 'here' | 'there'): number {
    const { slowness, variance, claimed, isUnchecked, allowanceS } = this.of(node);
    const worseThanClaimed = runs === 'there' ? slowness - claimed : claimed - slowness;
    if (!isUnchecked || variance <= DOUBT_VARIANCE)
      return worseThanClaimed > BAD_NAME ? allowanceS : 0;
    return runs === 'here' ? HERE_FACTOR * allowanceS : allowanceS;
  }

  snapshot(): [NodeId, NodeSpeed][] {
    return [...this.#speeds];
  }
}
