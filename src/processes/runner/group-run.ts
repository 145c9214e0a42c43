import { assert, type JobId, sumOf } from '../../util/index.ts';
import { groupLimits, itemIdOf } from '../../protocol/jobs/groups.ts';
import type { Command, Group } from '../../protocol/jobs/job-spec.ts';
import type { ItemEnd, RunResult } from '../../protocol/jobs/jobs.ts';

/**
 * Beyond this much output no further item begins, since a client buffers output until it knows
 * whose it is.
 */
const OUTPUT_BYTES_MAX = 1024 * 1024;
/**
 * While the last item runs, the daemon is notified this often: a link or a daemon may have lost the
 * message.
 */
const REPORT_AGAIN_MS = 1000;

/**
 * Decides which items of a group begin, and adds up their results. An item is the last one if it is
 * slow, writes much, leaves processes behind, or fails in a batch that may halt. The attempt runs
 * each item as it would run it alone.
 */
export class GroupRun {
  readonly #job: JobId;
  readonly #group: Group;
  readonly #onLastItemRuns: (ended: readonly ItemEnd[]) => void;
  readonly #ended: ItemEnd[] = [];
  #startMs = 0;
  #reportTimer: NodeJS.Timeout | undefined;
  #outputBytes = 0;
  #isClosed = false;
  #hasReported = false;
  #lastResult: RunResult | null = null;

  /**
   * @param onLastItemRuns is called with the ended items, once the running item is known to be the
   *   group's last
   */
  constructor(job: JobId, group: Group, onLastItemRuns: (ended: readonly ItemEnd[]) => void) {
    this.#job = job;
    this.#group = group;
    this.#onLastItemRuns = onLastItemRuns;
  }

  /** The item that begins now; null if the group is over. */
  next(): { readonly item: JobId; readonly command: Command } | null {
    const index = this.#ended.length;
    const command = this.#group.commands[index];
    if (command === undefined) return null;

    const { slowMs, groupMs } = groupLimits(this.#group.commands.length, this.#group.item_ms);
    if (index === 0) this.#startMs = performance.now();
    else if (this.#isClosed || performance.now() - this.#startMs > groupMs) return null;

    this.#reportTimer = setTimeout(() => this.#reportLastItem(), slowMs);
    return { item: itemIdOf(this.#job, index), command };
  }

  onOutput(bytes: number): void {
    this.#outputBytes += bytes;
    if (!this.#hasReported && this.#outputBytes > OUTPUT_BYTES_MAX) this.#reportLastItem();
  }

  /** Call this when an item's processes are gone, and all its output has been read. */
  onItemEnded(result: RunResult): void {
    clearTimeout(this.#reportTimer);
    const { outcome, stdout_bytes, stderr_bytes, duration_ms } = result;
    this.#ended.push({ outcome, stdout_bytes, stderr_bytes, duration_ms });
    this.#lastResult = result;
    const hasEndedByItself = outcome.kind === 'exited' || outcome.kind === 'signaled';
    const hasFailed = outcome.kind !== 'exited' || outcome.code !== 0;
    if (!hasEndedByItself || result.left_running > 0 || (this.#group.halts && hasFailed))
      this.close();
  }

  /** Lets no further item begin. The running item is not affected. */
  close(): void {
    this.#isClosed = true;
  }

  /** The result of the last item, with the output sizes and durations of all items added up. */
  get result(): RunResult {
    assert(this.#lastResult !== null, 'the first item of a group begins in any case');
    const sum = (field: 'stdout_bytes' | 'stderr_bytes' | 'duration_ms'): number =>
      sumOf(this.#ended, (item) => item[field]);
    const sums = { stdout_bytes: sum('stdout_bytes'), stderr_bytes: sum('stderr_bytes') };
    return { ...this.#lastResult, ...sums, duration_ms: sum('duration_ms'), items: this.#ended };
  }

  #reportLastItem(): void {
    this.#hasReported = true;
    this.close();
    this.#onLastItemRuns(this.#ended);
    clearTimeout(this.#reportTimer);
    this.#reportTimer = setTimeout(() => this.#reportLastItem(), REPORT_AGAIN_MS);
  }
}
