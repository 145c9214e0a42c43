import { assert, firstIndexWhere, type JobId, RecentMap } from '../../../util/index.ts';

/**
 * Each time a job has waited this long, its priority rises by 1, up to the highest priority in the
 * queue.
 */
export const AGING_MS = 10_000;

const SUBMITTERS_KNOWN_MAX = 1024;
/**
 * A new submitter counts as having waited this many turns. If it always went first, new shells
 * could starve others.
 */
export const NEWCOMER_TURNS = 32;

export interface QueueEntry {
  readonly job: JobId;
  readonly sequence: number;
  readonly priority: number;
  readonly submitter: string;
  readonly sinceMs: number;
}

interface SubmitterLine {
  /** One list for each priority, in the order of submission. */
  readonly lanes: Map<number, QueueEntry[]>;
  /** When this submitter had its last turn: a count, not a time. */
  turn: number;
}

/** While the order is computed: a lane's first job that has no position yet. */
interface Head {
  readonly waiting: QueueEntry;
  readonly lane: readonly QueueEntry[];
  readonly index: number;
  /** The job's priority, raised by the time that it has waited. */
  readonly rank: number;
  /** Shared by all lanes of its submitter. */
  readonly submitter: { turn: number };
}

/**
 * Orders waiting jobs: the highest priority first, then the submitter whose last turn is longest
 * ago, then the job that came first. Waiting raises a job's priority, at most to the highest in the
 * queue, so that no job waits for ever.
 */
export class JobQueue {
  readonly #lines = new Map<string, SubmitterLine>();
  /**
   * The last turn of each submitter, also of those without waiting jobs, whose commands may still
   * run.
   */
  readonly #lastTurns = new RecentMap<string, number>(SUBMITTERS_KNOWN_MAX);
  /** Jobs that were taken and may come back, with the turn that their submitter had before. */
  readonly #turnsBeforeTaking = new Map<JobId, number>();
  #size = 0;
  #turnCount = 0;
  #cachedOrder: {
    readonly nowMs: number;
    readonly countMax: number;
    readonly order: readonly QueueEntry[];
  } | null = null;

  get size(): number {
    return this.#size;
  }

  /** Adds a job. If it was taken before and comes back, its submitter gets the turn back. */
  put(waiting: QueueEntry): void {
    const line = this.#lines.getOrInsertComputed(waiting.submitter, () => ({
      lanes: new Map(),
      turn: this.#lastTurns.get(waiting.submitter) ?? this.#turnCount - NEWCOMER_TURNS,
    }));
    const turnBefore = this.#turnsBeforeTaking.get(waiting.job);
    if (turnBefore !== undefined) {
      const hadLatestTurn = line.turn === this.#turnCount;
      if (hadLatestTurn) this.#turnCount -= 1;
      line.turn = Math.min(line.turn, turnBefore);
      this.#lastTurns.set(waiting.submitter, line.turn);
      this.#turnsBeforeTaking.delete(waiting.job);
    }
    const lane = line.lanes.getOrInsert(waiting.priority, []);
    lane.splice(positionOf(lane, waiting.sequence), 0, waiting);
    this.#cachedOrder = null;
    this.#size += 1;
  }

  /** Removes a job without using up its submitter's turn. */
  remove(waiting: QueueEntry): void {
    const line = this.#lines.get(waiting.submitter);
    const lane = line?.lanes.get(waiting.priority);
    assert(line !== undefined && lane !== undefined, 'a queued job is not in the queue');
    const position = positionOf(lane, waiting.sequence);
    assert(lane[position]?.sequence === waiting.sequence, 'a queued job is not in the queue');
    lane.splice(position, 1);
    this.#cachedOrder = null;
    this.#size -= 1;
    if (lane.length === 0) line.lanes.delete(waiting.priority);
    if (line.lanes.size === 0) this.#lines.delete(waiting.submitter);
  }

  /**
   * Removes a job and uses up its submitter's turn. Call `settled` once the job can no longer
   * return to the queue.
   */
  take(waiting: QueueEntry): void {
    const line = this.#lines.get(waiting.submitter);
    assert(line !== undefined, 'a job was taken that is not in the queue');
    this.#turnsBeforeTaking.set(waiting.job, line.turn);
    this.#turnCount += 1;
    line.turn = this.#turnCount;
    this.#lastTurns.set(waiting.submitter, line.turn);
    this.remove(waiting);
  }

  settled(job: JobId): void {
    this.#turnsBeforeTaking.delete(job);
  }

  inOrder(nowMs: number, countMax: number): readonly QueueEntry[] {
    const [firstLine] = this.#lines.values();
    const [firstLane] = firstLine?.lanes.values() ?? [];
    const hasOneLane = this.#lines.size === 1 && firstLine?.lanes.size === 1;
    if (hasOneLane && firstLane !== undefined) return firstLane.slice(0, countMax);

    const cached = this.#cachedOrder;
    if (cached?.nowMs === nowMs && cached.countMax >= countMax)
      return cached.order.slice(0, countMax);

    const order = this.#computeOrder(nowMs, Math.min(countMax, this.#size));
    this.#cachedOrder = { nowMs, countMax, order };
    return order;
  }

  /** Simulates the next `count` turns without changing the queue. */
  #computeOrder(nowMs: number, count: number): QueueEntry[] {
    const lines = [...this.#lines.values()];
    const highestPriority = Math.max(...lines.flatMap(({ lanes }) => [...lanes.keys()]));
    const headAt = (
      lane: readonly QueueEntry[],
      index: number,
      submitter: Head['submitter'],
    ): Head[] => {
      const waiting = lane[index];
      if (waiting === undefined) return [];
      const raise = Math.floor(Math.max(0, nowMs - waiting.sinceMs) / AGING_MS);
      const rank = Math.min(highestPriority, waiting.priority + raise);
      return [{ waiting, lane, index, rank, submitter }];
    };
    const heads = lines.flatMap(({ lanes, turn }) => {
      const submitter = { turn };
      return [...lanes.values()].flatMap((lane) => headAt(lane, 0, submitter));
    });
    const order: QueueEntry[] = [];
    while (order.length < count) {
      const first = heads.reduce((best, head) => (isBefore(head, best) ? head : best));
      order.push(first.waiting);
      first.submitter.turn = this.#turnCount + order.length;
      heads.splice(
        heads.indexOf(first),
        1,
        ...headAt(first.lane, first.index + 1, first.submitter),
      );
    }
    return order;
  }
}

const isBefore = (a: Head, b: Head): boolean =>
  (b.rank - a.rank ||
    a.submitter.turn - b.submitter.turn ||
    a.waiting.sequence - b.waiting.sequence) < 0;

/** The index of the job with this sequence number in its lane, or where to insert it. */
const positionOf = (lane: readonly QueueEntry[], sequence: number): number =>
  firstIndexWhere(lane.length, (at) => (lane[at]?.sequence ?? 0) >= sequence);
