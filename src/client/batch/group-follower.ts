// A group is one job for the daemon. This file makes it look like one job for each of its items.
import { MeshError } from '../../util/index.ts';
import { ranToEnd, refusalReport, type RunReport } from '../run-reports.ts';
import type { GroupEvent, JobEvent } from '../types.ts';
import type { JobIo } from '../job-session.ts';

type Handler = JobIo['onStdout'];

/**
 * Splits a group's stdout or stderr among its items. It buffers the bytes until it knows each
 * item's byte count.
 */
class OutputSplitter {
  readonly #handlers: readonly Handler[];
  readonly #onDelivered: () => void;
  #buffered: Uint8Array[] = [];
  /** How many bytes each item but the last still gets; null until that is known. */
  #bytesDue: number[] | null = null;
  #index = 0;

  constructor(handlers: readonly Handler[], onDelivered: () => void) {
    this.#handlers = handlers;
    this.#onDelivered = onDelivered;
  }

  hasDeliveredAll(index: number): boolean {
    return this.#bytesDue?.[index] === 0;
  }

  /**
   * Sets the items' byte counts, at the first call only. Buffered bytes are passed on without back
   * pressure.
   */
  setSizes(sizes: readonly number[]): void {
    this.#bytesDue ??= [...sizes];
    for (const bytes of this.#buffered.splice(0)) void this.write(bytes);
  }

  readonly write: Handler = (bytes) => {
    const bytesDue = this.#bytesDue;
    if (bytesDue === null) return void this.#buffered.push(Buffer.from(bytes));

    const waits: Promise<void>[] = [];
    let rest = bytes;
    while (rest.byteLength > 0) {
      while (bytesDue[this.#index] === 0) this.#index += 1;
      // The last item has no count, and gets all the rest.
      const dueToItem = bytesDue[this.#index];
      const piece = rest.subarray(0, dueToItem);
      if (dueToItem !== undefined) bytesDue[this.#index] = dueToItem - piece.byteLength;
      rest = rest.subarray(piece.byteLength);

      const handled = this.#handlers[this.#index]?.(piece);
      if (handled !== undefined) waits.push(handled);
    }

    this.#onDelivered();
    return waits.length === 0 ? undefined : Promise.all(waits).then(() => undefined);
  };
}

/**
 * Adds the group's error to an item's result, because only the group's result says whether output
 * was lost.
 */
function withLossOf({ error, notices }: RunReport, run: RunReport): RunReport {
  const isOutputLost = error?.code === 'incomplete' && run.error === undefined;
  return {
    ...run,
    notices: [...new Set([...run.notices, ...notices])],
    ...(isOutputLost && { success: false, error }),
  };
}

/** What members are told when they have begun, if the daemon has not yet said where. */
const RUNS_SOMEWHERE: JobEvent = { kind: 'state', state: 'running', node: null, detail: '' };

export interface GroupMember {
  readonly io: Omit<JobIo, 'stdin'>;
  end(run: RunReport): void;
}

/**
 * Follows the job of a group, and gives each item its output and result. Items that never began go
 * to `giveBack`.
 */
export class GroupFollower<M extends GroupMember> {
  /** Whether the executor has reported which items have begun. */
  isCountKnown = false;
  readonly #members: M[];
  readonly #giveBack: (members: readonly M[]) => void;
  readonly #stdout: OutputSplitter;
  readonly #stderr: OutputSplitter;
  readonly #runs = new Map<number, RunReport>();
  #nextToEnd = 0;
  #runningEvent = RUNS_SOMEWHERE;

  constructor(members: readonly M[], giveBack: (members: readonly M[]) => void) {
    this.#members = [...members];
    this.#giveBack = giveBack;

    const onDelivered = (): void => this.#endCompleteMembers();
    const stdout = members.map(({ io }) => io.onStdout);
    const stderr = members.map(({ io }) => io.onStderr);
    this.#stdout = new OutputSplitter(stdout, onDelivered);
    this.#stderr = new OutputSplitter(stderr, onDelivered);
  }

  /** The members that have begun, or all of them until that is known. */
  get members(): readonly M[] {
    return this.#members;
  }

  /**
   * The member that gets the group's state events: the first until `isCountKnown`, then the last
   * that has begun.
   */
  get current(): M | undefined {
    return this.isCountKnown ? this.#members.at(-1) : this.#members[0];
  }

  get io(): Omit<JobIo, 'stdin' | 'onGroupEvent'> {
    return {
      onStdout: this.#stdout.write,
      onStderr: this.#stderr.write,
      onEvent: (event) => {
        if (event.kind !== 'state') return;
        if (event.state === 'running') this.#runningEvent = event;
        this.current?.io.onEvent?.(event);
      },
    };
  }

  onGroupEvent(event: GroupEvent): void {
    if (event.kind === 'item') this.#runs.set(event.index, event.run);
    else this.#onBegun(event);
    this.#endCompleteMembers();
  }

  /**
   * Ends the remaining members. One without a result gets the group's, or `lost` if the group's
   * command ended.
   */
  finish(groupRun: RunReport): void {
    this.#stdout.setSizes([]);
    this.#stderr.setSizes([]);

    const lost = new MeshError('lost', "this machine's daemon has no record of how it ended");
    const fallbackRun = ranToEnd(groupRun) ? refusalReport(lost, groupRun.cwd) : groupRun;
    for (; this.#nextToEnd < this.#members.length; this.#nextToEnd++) {
      const run = this.#runs.get(this.#nextToEnd);
      const member = this.#members[this.#nextToEnd];
      if (run === undefined) member?.end({ ...fallbackRun, group_index: this.#nextToEnd });
      else member?.end(this.#hasAllOutput(this.#nextToEnd) ? run : withLossOf(groupRun, run));
    }
  }

  #onBegun({ count, sizes }: Extract<GroupEvent, { kind: 'begun' }>): void {
    const isNews = !this.isCountKnown;
    this.isCountKnown = true;
    const notBegun = this.#members.splice(count);
    if (isNews) for (const { io } of this.#members) io.onEvent?.(this.#runningEvent);

    this.#stdout.setSizes(sizes.map(([stdoutBytes]) => stdoutBytes));
    this.#stderr.setSizes(sizes.map(([, stderrBytes]) => stderrBytes));

    if (notBegun.length > 0) this.#giveBack(notBegun);
  }

  #hasAllOutput(index: number): boolean {
    return this.#stdout.hasDeliveredAll(index) && this.#stderr.hasDeliveredAll(index);
  }

  /**
   * Ends the members that have their result and all their output. The last one's output ends with
   * the group.
   */
  #endCompleteMembers(): void {
    for (;;) {
      const index = this.#nextToEnd;
      const run = this.#runs.get(index);
      if (run === undefined || !this.#hasAllOutput(index)) return;

      this.#nextToEnd += 1;
      this.#members[index]?.end(run);
    }
  }
}
