import { assert } from '../../src/util/assert.ts';
import type { JobId } from '../../src/util/ids.ts';
import { ranToEnd, type RunReport } from '../../src/client/run-reports.ts';
import type { JobSpec } from '../../src/protocol/jobs/job-spec.ts';

/**
 * `leaving` leaves processes behind. A `meeting` item does not end before its partner has begun.
 */
export type ItemKind =
  | 'short'
  | 'slow'
  | 'failing'
  | 'unstartable'
  | 'wordy'
  | 'leaving'
  | 'meeting';

export interface Item {
  readonly index: number;
  readonly kind: ItemKind;
  readonly durationMs: number;
  readonly exitCode: number;
  /** The sizes of its stdout and stderr. */
  readonly bytes: readonly [number, number];
  readonly partner: number | null;
}

/** A job that the front has submitted: one item, or a group. */
export interface SentJob {
  readonly items: readonly Item[];
  readonly sinceMs: number;
  id: string | null;
}

interface Fate {
  /** The last job that had the item. */
  job: SentJob | null;
  ranAs: JobId | null;
  /** Null unless it has ended by itself. */
  exitCode: number | null;
  readonly wrote: [Buffer, Buffer];
  readonly got: [Uint8Array[], Uint8Array[]];
  result: RunReport | null;
  resultAtMs: number;
}

export interface Fault {
  readonly node: number;
  readonly fromMs: number;
  readonly untilMs: number;
}

const NOTHING: Buffer = Buffer.alloc(0);
/** The node that the batch is started on. */
export const HOME = 0;

export const lineOf = ({ index }: Item): string => `make ${index}`;
const isUnknown = ({ reason }: RunReport): boolean => reason === 'unknown' || reason === 'lost';

/**
 * What the items of a batch really did, against what its front was told. Each broken rule becomes a
 * violation.
 *
 * B1 No item runs twice, or begins after it was told to have ended. At most `width` run at once;
 *    with 1, in order.
 * B2 An item gets one result. An exit code is the item's own, and what is told to have never run
 *    never ran.
 * B3 An item gets its own bytes and no others. It gets all, unless its result says that some are
 *    missing.
 * B4 An item is unknown only if its job was under way at a fault of its node, and at most one job
 *    for each slot is.
 * B5 An item is cancelled only if its batch was stopped or its job was cancelled. Otherwise every
 *    item gets a result.
 */
export class BatchLedger {
  readonly violations: string[] = [];
  readonly faults: Fault[] = [];
  /** The jobs that somebody has cancelled by their ids. */
  readonly cancelled = new Set<string>();
  /** The node that each job was last sent to. */
  readonly nodes = new Map<string, number>();
  /** What has happened, of the things that the simulation is there for. */
  readonly seen = new Set<string>();
  isStopped = false;
  readonly #items: readonly Item[];
  readonly #width: number;
  readonly #nowMs: () => number;
  readonly #fates: readonly Fate[];
  /** Items that were called unknown are not counted: nobody can wait for them. */
  readonly #running = new Set<Item>();
  #lastBegun = -1;

  constructor(items: readonly Item[], width: number, nowMs: () => number) {
    this.#items = items;
    this.#width = width;
    this.#nowMs = nowMs;
    const nothingYet = { job: null, ranAs: null, exitCode: null, result: null, resultAtMs: 0 };
    this.#fates = items.map(() => ({ ...nothingYet, wrote: [NOTHING, NOTHING], got: [[], []] }));
  }

  itemOf(line: string): Item {
    const item = this.#items[Number(line.split(' ')[1])];
    assert(item !== undefined, `there is no item "${line}"`);
    return item;
  }

  get runningIds(): JobId[] {
    return [...this.#running].flatMap((item) => this.#fateOf(item).ranAs ?? []);
  }

  mustWait({ partner }: Item): boolean {
    const other = this.#fates[partner ?? -1];
    return other?.ranAs === null && other.result === null && !this.isStopped;
  }

  onSubmitted({ group, command }: JobSpec): SentJob {
    const items = (group?.commands ?? [command]).map((one) =>
      this.itemOf(one.kind === 'line' ? one.line : ''),
    );
    const job = { items, sinceMs: this.#nowMs(), id: null };
    if (group !== undefined) this.seen.add('group');
    if (items.some((item) => this.#fateOf(item).job !== null)) this.seen.add('given back');
    for (const item of items) this.#fateOf(item).job = job;
    return job;
  }

  onItemBegin(item: Item, id: JobId): void {
    const fate = this.#fateOf(item);
    if (fate.ranAs !== null) this.#broken(item, 'runs twice');
    fate.ranAs = id;
    if ((fate.job?.items.length ?? 0) > 1) this.seen.add(`${item.kind} item in a group`);
    if (fate.result !== null) {
      if (!isUnknown(fate.result))
        this.#broken(item, `begins after it was told to be ${fate.result.reason}`);
      return;
    }
    this.#running.add(item);
    if (this.#running.size > this.#width)
      this.#broken(item, `is one of ${this.#running.size} that run at once`);
    if (this.#width === 1 && item.index < this.#lastBegun)
      this.#broken(item, `begins after item ${this.#lastBegun}`);
    this.#lastBegun = item.index;
  }

  /** @returns what it writes to that output */
  onItemWrites(item: Item, at: 0 | 1): Buffer {
    return (this.#fateOf(item).wrote[at] = Buffer.alloc(item.bytes[at], `${item.index}.${at} `));
  }

  onItemEnd(item: Item, exitCode: number | null): void {
    this.#running.delete(item);
    this.#fateOf(item).exitCode = exitCode;
  }

  onOutput(item: Item, at: 0 | 1, bytes: Uint8Array): void {
    const { got, result } = this.#fateOf(item);
    if (result !== null) this.#broken(item, 'gets output after its result');
    got[at].push(bytes);
  }

  onResult(item: Item, run: RunReport): void {
    const fate = this.#fateOf(item);
    if (fate.result !== null) this.#broken(item, 'gets two results');
    fate.result = run;
    fate.resultAtMs = this.#nowMs();
    if (this.#running.delete(item) && !isUnknown(run))
      this.#broken(item, `is told to be ${run.reason} and runs`);
    this.seen.add(`${run.reason} ${(fate.job?.items.length ?? 0) > 1 ? 'in a group' : 'alone'}`);
  }

  /**
   * Call this when the batch has ended and nothing runs any more.
   * @param slots of each node
   */
  checkEnd(slots: readonly number[]): void {
    const unknown = slots.map(() => new Set<SentJob>());
    for (const item of this.#items) {
      const fate = this.#fateOf(item);
      const { result, job } = fate;
      if (result === null) {
        if (!this.isStopped || job !== null) this.#broken(item, 'has no result');
        continue;
      }
      if (!isUnknown(result)) {
        this.#checkResult(item, fate, result);
        this.#checkOutput(item, fate, result);
      } else if (job === null || !this.#wasHit(job, fate.resultAtMs)) {
        this.#broken(item, `is ${result.reason} without a fault: ${result.error?.message}`);
      } else if (result.reason === 'unknown')
        unknown[this.nodes.get(job.id ?? '') ?? HOME]?.add(job);
    }
    for (const [node, jobs] of unknown.entries()) {
      const faults = this.faults.filter(
        (fault) => fault.node === node || fault.node === HOME,
      ).length;
      if (jobs.size > faults * (slots[node] ?? 0))
        this.violations.push(
          `${jobs.size} jobs of node ${node} are unknown after ${faults} faults`,
        );
    }
  }

  #wasHit({ id, sinceMs }: SentJob, endMs: number): boolean {
    const nodes = [HOME, this.nodes.get(id ?? '')];
    return this.faults.some(
      ({ node, fromMs, untilMs }) => nodes.includes(node) && fromMs <= endMs && untilMs >= sinceMs,
    );
  }

  #checkResult(item: Item, { job, ranAs, exitCode, resultAtMs }: Fate, run: RunReport): void {
    const told = `is told to be ${run.reason} (${run.error?.message ?? run.return_code})`;
    if (run.reason === 'cancelled') {
      if (!this.isStopped && !this.cancelled.has(job?.id ?? ''))
        this.#broken(item, `${told}, which nobody asked for`);
    } else if (
      run.reason === 'refused' &&
      ranAs === null &&
      job !== null &&
      this.#wasHit(job, resultAtMs)
    ) {
      if (run.error?.code !== 'spawn_failed') this.seen.add('refused after a fault');
    } else if (item.kind === 'unstartable') {
      if (run.error?.code !== 'spawn_failed') this.#broken(item, `can't be started and ${told}`);
    } else if (!ranToEnd(run) || run.return_code !== exitCode)
      this.#broken(item, `ended by ${exitCode} and ${told}`);
    if (run.success === true && exitCode !== 0)
      this.#broken(item, `is a success and ended by ${exitCode}`);
    if (ranAs !== null && run.job_id !== ranAs)
      this.#broken(item, `ran as ${ranAs} and ${told} as ${run.job_id}`);
  }

  #checkOutput(item: Item, { job, wrote, got, resultAtMs }: Fate, run: RunReport): void {
    const saysSo =
      run.truncated || run.notices.some((notice) => notice.includes('while nobody read'));
    const mayLack = saysSo && job !== null && this.#wasHit(job, resultAtMs);
    for (const at of [0, 1] as const) {
      const bytes = Buffer.concat(got[at]);
      if (!bytes.equals(mayLack ? wrote[at].subarray(0, bytes.length) : wrote[at]))
        this.#broken(
          item,
          `wrote ${wrote[at].length} bytes and got ${bytes.length}: "${bytes.subarray(0, 40).toString()}"`,
        );
    }
  }

  #fateOf({ index }: Item): Fate {
    const fate = this.#fates[index];
    assert(fate !== undefined, 'there is no such item');
    return fate;
  }

  #broken({ index, kind }: Item, text: string): void {
    this.violations.push(`${this.#nowMs().toFixed(1)} ms: item ${index} (${kind}) ${text}`);
  }
}
