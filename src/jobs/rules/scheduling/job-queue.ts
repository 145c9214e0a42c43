import { assert, type JobId, RecentMap } from '../../../util/index.ts';

/** Each time that a job has waited this long, its priority rises by 1, up to the highest that waits. */
export const AGING_MS = 10_000;

const SUBMITTERS_KNOWN_MAX = 1024;
/** A new submitter counts as having waited this many turns. If it went first, many new shells could starve others. */
export const NEWCOMER_TURNS = 32;

export interface Waiting {
  readonly job: JobId;
  readonly sequence: number;
  readonly priority: number;
  readonly submitter: string;
  readonly sinceMs: number;
}

interface SubmitterLine {
  /** One list for each priority, in the order of submission. */
  readonly lanes: Map<number, Waiting[]>;
  /** When this submitter had its last turn: a count, not a time. */
  turn: number;
}

/** How far a submitter's jobs are listed while the order is computed. */
interface Cursor {
  readonly lanes: { readonly waiting: readonly Waiting[]; next: number }[];
  turn: number;
  head: Waiting;
  rank: number;
  headLane: number;
}

/**
 * Orders waiting jobs: the highest priority first, then the submitter whose last turn is longest ago, then the job that
 * came first. Waiting raises a job's priority, at most to the highest that waits, so that none waits for ever.
 */
export class JobQueue {
  readonly #lines = new Map<string, SubmitterLine>();
  /** The last turn of each submitter, also of those without waiting jobs, whose commands may still run. */
  readonly #turns = new RecentMap<string, number>(SUBMITTERS_KNOWN_MAX);
  /** Jobs that were taken and may come back, with the turn that their submitter had before. */
  readonly #taken = new Map<JobId, number>();
  #size = 0;
  #turn = 0;
  #computed: { readonly nowMs: number; readonly countMax: number; readonly order: readonly Waiting[] } | null = null;

  get size(): number {
    return this.#size;
  }

  /** Adds a job. If it was taken before and comes back, its submitter gets the turn back. */
  put(waiting: Waiting): void {
    const line = this.#lines.get(waiting.submitter) ?? {
      lanes: new Map<number, Waiting[]>(),
      turn: this.#turns.get(waiting.submitter) ?? this.#turn - NEWCOMER_TURNS,
    };
    this.#lines.set(waiting.submitter, line);
    const turnBefore = this.#taken.get(waiting.job);
    if (turnBefore !== undefined) {
      if (line.turn === this.#turn) this.#turn -= 1;
      line.turn = Math.min(line.turn, turnBefore);
      this.#turns.set(waiting.submitter, line.turn);
      this.#taken.delete(waiting.job);
    }
    const lane = line.lanes.get(waiting.priority) ?? [];
    line.lanes.set(waiting.priority, lane);
    lane.splice(positionOf(lane, waiting.sequence), 0, waiting);
    this.#computed = null;
    this.#size += 1;
  }

  /** Removes a job without using up its submitter's turn. */
  remove(waiting: Waiting): void {
    const line = this.#lines.get(waiting.submitter);
    const lane = line?.lanes.get(waiting.priority);
    assert(line !== undefined && lane !== undefined, 'a queued job is not in the queue');
    const position = positionOf(lane, waiting.sequence);
    assert(lane[position]?.sequence === waiting.sequence, 'a queued job is not in the queue');
    lane.splice(position, 1);
    this.#computed = null;
    this.#size -= 1;
    if (lane.length === 0) line.lanes.delete(waiting.priority);
    if (line.lanes.size === 0) this.#lines.delete(waiting.submitter);
  }

  /** Removes a job whose turn has come, so others are next. Call `settled` once it will not come back. */
  take(waiting: Waiting): void {
    const line = this.#lines.get(waiting.submitter);
    assert(line !== undefined, 'a job was taken that is not in the queue');
    this.#taken.set(waiting.job, line.turn);
    this.#turn += 1;
    line.turn = this.#turn;
    this.#turns.set(waiting.submitter, line.turn);
    this.remove(waiting);
  }

  settled(job: JobId): void {
    this.#taken.delete(job);
  }

  inOrder(nowMs: number, countMax: number): readonly Waiting[] {
    const [only] = this.#lines.values();
    const [alone] = only?.lanes.values() ?? [];
    if (this.#lines.size === 1 && only?.lanes.size === 1 && alone !== undefined) return alone.slice(0, countMax);
    const known = this.#computed;
    if (known?.nowMs === nowMs && known.countMax >= countMax) return known.order.slice(0, countMax);
    const order = this.#computeOrder(nowMs, Math.min(countMax, this.#size));
    this.#computed = { nowMs, countMax, order };
    return order;
  }

  #computeOrder(nowMs: number, count: number): Waiting[] {
    let highest = Number.NEGATIVE_INFINITY;
    for (const { lanes } of this.#lines.values())
      for (const priority of lanes.keys()) highest = Math.max(highest, priority);
    const heap: Cursor[] = [];
    for (const line of this.#lines.values()) {
      const cursor = newCursor(line);
      if (findHead(cursor, highest, nowMs)) heap.push(cursor);
    }
    for (let at = (heap.length >> 1) - 1; at >= 0; at--) sink(heap, at);
    const order: Waiting[] = [];
    let turn = this.#turn;
    while (order.length < count) {
      const [first] = heap;
      assert(first !== undefined, 'the queue holds less than it counts');
      order.push(first.head);
      const lane = first.lanes[first.headLane];
      assert(lane !== undefined, 'the head of no lane');
      lane.next += 1;
      turn += 1;
      first.turn = turn;
      if (!findHead(first, highest, nowMs)) {
        const last = heap.pop();
        if (last !== undefined && last !== first) heap[0] = last;
      }
      sink(heap, 0);
    }
    return order;
  }
}

/** Stands before the submitter's first job, so that `findHead` must be called next. */
function newCursor({ lanes, turn }: SubmitterLine): Cursor {
  const [[first] = []] = lanes.values();
  assert(first !== undefined, 'an empty line');
  return {
    lanes: [...lanes.values()].map((waiting) => ({ waiting, next: 0 })),
    turn,
    head: first,
    rank: 0,
    headLane: 0,
  };
}

/** Makes `head` the submitter's highest-ranking job that is not listed yet. @returns false if all are listed */
function findHead(cursor: Cursor, highest: number, nowMs: number): boolean {
  let isFound = false;
  for (let lane = 0; lane < cursor.lanes.length; lane++) {
    const head = cursor.lanes[lane]?.waiting[cursor.lanes[lane]?.next ?? 0];
    if (head === undefined) continue;
    const rank = Math.min(highest, head.priority + Math.floor(Math.max(0, nowMs - head.sinceMs) / AGING_MS));
    if (isFound && (rank < cursor.rank || (rank === cursor.rank && head.sequence > cursor.head.sequence))) continue;
    cursor.head = head;
    cursor.rank = rank;
    cursor.headLane = lane;
    isFound = true;
  }
  return isFound;
}

function isBefore(a: Cursor, b: Cursor): boolean {
  if (a.rank !== b.rank) return a.rank > b.rank;
  return a.turn !== b.turn ? a.turn < b.turn : a.head.sequence < b.head.sequence;
}

/** Restores a binary heap whose element at that place may belong further down. */
function sink(heap: Cursor[], from: number): void {
  let at = from;
  for (;;) {
    const [left, right] = [2 * at + 1, 2 * at + 2];
    let first = at;
    for (const child of [left, right]) {
      const [candidate, best] = [heap[child], heap[first]];
      if (candidate !== undefined && best !== undefined && isBefore(candidate, best)) first = child;
    }
    const [moved, up] = [heap[at], heap[first]];
    if (first === at || moved === undefined || up === undefined) return;
    heap[at] = up;
    heap[first] = moved;
    at = first;
  }
}

/** The index of the job with this sequence number in its lane, or where to insert it. */
function positionOf(lane: readonly Waiting[], sequence: number): number {
  let low = 0;
  let high = lane.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((lane[middle]?.sequence ?? 0) < sequence) low = middle + 1;
    else high = middle;
  }
  return low;
}
