// Divides the pending pieces among the nodes, and decides how much of its share a node's next part
// is.
import { sumOf } from '../../../util/index.ts';
import { costOf, type Piece, unitsOf } from './pieces.ts';

/**
 * A node's first part is this fraction of its planned work, so a node at half its speed still ends
 * in time.
 */
const FIRST_SHARE = 2 / 3;
/**
 * The rest of a node's work becomes a separate part only if it takes as long as this many test
 * runner starts.
 */
const REST_STARTS_MIN = 2;
/**
 * The same once costs and speed are measured, when the rest only guards against surprises. A
 * further part costs more than a start, since the test runner loads the project's code again, so
 * only a long suite can afford that guard.
 */
const MEASURED_REST_STARTS_MIN = 30;
/** The names of a part's units must fit into one line, and into one pattern of ctest. */
const PART_CHARS_MAX = 28_000;
const UNIT_EXTRA_CHARS = 6;

/** A node as the planner sees it at one moment. */
export interface Lane {
  /** The cost that the node completes per millisecond. */
  readonly speed: number;
  /** How many units the test runner runs at once on that node. */
  readonly width: number;
  /** How long it is until the node can begin another part. */
  readonly freeInMs: number;
  readonly isHere: boolean;
}

interface Share {
  readonly lane: Lane;
  readonly pieces: Piece[];
  /** How long it is until the lane has run them. */
  endMs: number;
}

/**
 * Gives each piece to the lane that would end it first (Graham's list scheduling). The first lane
 * wins a tie.
 * @returns a share for each lane, in their order
 */
export function divide(pieces: readonly Piece[], lanes: readonly Lane[], startMs: number): Share[] {
  const shares = lanes.map((lane): Share => ({ lane, pieces: [], endMs: lane.freeInMs + startMs }));
  const here = shares.find(({ lane }) => lane.isHere);

  for (const piece of pieces) {
    const endWithPiece = ({ endMs, lane }: Share): number => endMs + piece.costMs / lane.speed;
    const earliest = shares.reduce((least, share) =>
      endWithPiece(share) < endWithPiece(least) ? share : least,
    );
    const chosen = piece.staysHere ? (here ?? earliest) : earliest;
    chosen.endMs = endWithPiece(chosen);
    chosen.pieces.push(piece);
  }
  return shares;
}

/**
 * The next part for a node that is free; empty if others will do the rest sooner.
 * @param isMeasured whether the costs and the node's speed were measured
 */
export function nextPart(
  pending: readonly Piece[],
  own: Lane,
  others: readonly Lane[],
  { startMs, isMeasured }: { readonly startMs: number; readonly isMeasured: boolean },
): Piece[] {
  const share = divide(pending, [own, ...others], startMs)[0]?.pieces ?? [];
  const first = takeUntil(share, FIRST_SHARE * costOf(share), ({ costMs }) => costMs);
  const rest = share.slice(first.length);

  const restMsMin = (isMeasured ? MEASURED_REST_STARTS_MIN : REST_STARTS_MIN) * startMs;
  const isRestSmall = costOf(rest) / own.speed < restMsMin || unitsOf(rest).length < own.width;
  const wanted = isRestSmall || others.length === 0 ? share : first;

  return takeUntil(wanted, PART_CHARS_MAX, charsOfNames);
}

const charsOfNames = ({ units }: Piece): number =>
  sumOf(units, ({ id }) => id.length + UNIT_EXTRA_CHARS);

/** The first pieces, up to the one that reaches the bound. */
function takeUntil(
  pieces: readonly Piece[],
  bound: number,
  sizeOf: (piece: Piece) => number,
): Piece[] {
  const taken: Piece[] = [];
  let sum = 0;
  for (const piece of pieces) {
    taken.push(piece);
    sum += sizeOf(piece);
    if (sum >= bound) break;
  }
  return taken;
}
