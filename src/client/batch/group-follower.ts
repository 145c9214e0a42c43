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
  #pending: number[] | null = null;
  #index = 0;

  constructor(handlers: readonly Handler[], onDealt: () => void) {
    this.#handlers = handlers;
    this.#onDelivered = onDealt;
  }

  hasDeliveredAll(index: number): boolean {
    return this.#pending?.[index] === 0;
  }

  /**
   * Sets the items' byte counts, at the first call only. Buffered bytes are passed on without back
   * pressure.
   */
  setSizes(sizes: readonly number[]): void {
    this.#pending ??= [...sizes];
    for (const bytes of this.#buffered.splice(0)) void this.write(bytes);
  }

  readonly write: Handler = (bytes) => {
    const pending = this.#pending;
    if (pending === null) return void this.#buffered.push(Buffer.from(bytes));
    const waits: Promise<void>[] = [];
    for (let rest = bytes; rest.byteLength > 0;) {
      while (pending[this.#index] === 0) this.#index += 1;
      const left = pending[this.#index];
      const part = rest.subarray(0, left);
      if (left !== undefined) pending[this.#index] = left - part.byteLength;
      rest = rest.subarray(part.byteLength);
      waits.push(...[this.#handlers[this.#index]?.(part) ?? []].flat());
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
  const isLost = error?.code === 'incomplete' && run.error === undefined;
  return {
    ...run,
    notices: [...new Set([...run.notices, ...notices])],
    ...(isLost && { success: false, error }),
  };
}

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
  readonly #splitters: readonly [OutputSplitter, OutputSplitter];
  readonly #runs = new Map<number, RunReport>();
  #ended = 0;
  #lastState: JobEvent | null = null;

  constructor(members: readonly M[], giveBack: (members: readonly M[]) => void) {
    this.#members = [...members];
    this.#giveBack = giveBack;
    const endComplete = (): void => this.#endComplete();
    const stdout = members.map(({ io }) => io.onStdout);
    const stderr = members.map(({ io }) => io.onStderr);
    this.#splitters = [
      new OutputSplitter(stdout, endComplete),
      new OutputSplitter(stderr, endComplete),
    ];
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

  get io(): Omit<JobIo, 'stdin'> {
    return {
      onStdout: this.#splitters[0].write,
      onStderr: this.#splitters[1].write,
      onEvent: (event) => {
        if (event.kind === 'state' && event.state === 'running') this.#lastState = event;
        if (event.kind === 'state') this.current?.io.onEvent?.(event);
      },
      onGroupEvent: (event) => this.#onGroupEvent(event),
    };
  }

  /**
   * Ends the remaining members. One without a result gets the group's, or `lost` if the group's
   * command ended.
   */
  finish(whole: RunReport): void {
    for (const splitter of this.#splitters) splitter.setSizes([]);
    const lost = new MeshError('lost', "this machine's daemon has no record of how it ended");
    const otherwise = ranToEnd(whole) ? refusalReport(lost, whole.cwd) : whole;
    for (; this.#ended < this.#members.length; this.#ended++) {
      const run = this.#runs.get(this.#ended);
      const hasAll = this.#splitters.every((splitter) => splitter.hasDeliveredAll(this.#ended));
      const member = this.#members[this.#ended];
      if (run === undefined) member?.end(otherwise);
      else member?.end(hasAll ? run : withLossOf(whole, run));
    }
  }

  #onGroupEvent(event: GroupEvent): void {
    if (event.kind === 'item') this.#runs.set(event.index, event.run);
    else {
      const isNews = !this.isCountKnown;
      this.isCountKnown = true;
      const back = this.#members.splice(event.count);
      const running = this.#lastState ?? {
        kind: 'state',
        state: 'running',
        node: null,
        detail: '',
      };
      for (const { io } of isNews ? this.#members : []) io.onEvent?.(running);
      for (const [at, splitter] of this.#splitters.entries())
        splitter.setSizes(event.sizes.map((sizes) => sizes[at] ?? 0));
      if (back.length > 0) this.#giveBack(back);
    }
    this.#endComplete();
  }

  /**
   * Ends the members that have their result and all their output. The last one's output ends with
   * the group.
   */
  #endComplete(): void {
    for (
      let run = this.#runs.get(this.#ended);
      run !== undefined;
      run = this.#runs.get(this.#ended)
    ) {
      if (!this.#splitters.every((splitter) => splitter.hasDeliveredAll(this.#ended))) return;
      this.#members[this.#ended++]?.end(run);
    }
  }
}
