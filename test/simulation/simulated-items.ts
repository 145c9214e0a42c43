import type { Exit } from '../../src/processes/spawn.ts';
import type { JobId } from '../../src/util/ids.ts';
import { GroupRun } from '../../src/processes/runner/group-run.ts';
import { type Cause, outcomeOf } from '../../src/processes/runner/command-run.ts';
import type { Command } from '../../src/protocol/jobs/job-spec.ts';
import {
  emptyResult,
  type ItemEnd,
  type JobMessageOf,
  type Outcome,
  type RunResult,
} from '../../src/protocol/jobs/jobs.ts';
import {
  type OutgoingStream,
  STREAM_WINDOW_BYTES,
  type StreamMux,
} from '../../src/protocol/streams/stream-mux.ts';
import type { BatchLedger, Item } from './batch-ledger.ts';
import type { Played } from './simulated-runner.ts';
import type { VirtualClock } from './virtual-clock.ts';

const START_MS = 4;
const KILL_MS = 5;
const RECHECK_MS = 100;
const TERMINATED: Exit = { code: null, signal: 'SIGTERM' };
const NOT_FOUND: Outcome = { kind: 'spawn_failed', message: 'there is no such program' };

type Start = JobMessageOf<'job.start'>;

/**
 * One output of an attempt. It is kept as the runner's log keeps it, and has at most one reader.
 */
class OutputLog {
  bytes = 0;
  readonly #chunks: Buffer[] = [];
  #reader: OutgoingStream | null = null;
  #isOver = false;

  get isHeldBack(): boolean {
    return (this.#reader?.queuedBytes ?? 0) > 0;
  }

  write(chunk: Buffer): void {
    this.bytes += chunk.length;
    this.#chunks.push(chunk);
    this.#reader?.write(chunk);
  }

  read(mux: StreamMux, id: number, offset: number): void {
    this.#reader = mux.openOutgoing(id, STREAM_WINDOW_BYTES, {});
    this.#reader.write(Buffer.concat(this.#chunks).subarray(offset));
    if (this.#isOver) this.#reader.end();
  }

  end(how: 'end' | 'abort'): void {
    this.#isOver = true;
    this.#reader?.[how]();
  }
}

/** The processes of one attempt: a single item, or a group's items under the real GroupRun. */
export class ItemProcesses implements Played {
  readonly #clock: VirtualClock;
  readonly #ledger: BatchLedger;
  readonly #start: Start;
  readonly #logs = [new OutputLog(), new OutputLog()] as const;
  #group: GroupRun | null = null;
  #running: { readonly item: Item; readonly end: (exit: Exit) => void } | null = null;
  #cause: Cause = 'exited';
  #isOver = false;
  #onEnded: (result: RunResult) => void = () => undefined;

  constructor(clock: VirtualClock, ledger: BatchLedger, start: Start) {
    this.#clock = clock;
    this.#ledger = ledger;
    this.#start = start;
  }

  /** Sends both outputs over a link, from these offsets on. */
  read(mux: StreamMux, streams: Start['streams'], stdoutOffset = 0, stderrOffset = 0): void {
    if (streams === null) return;
    this.#logs[0].read(mux, streams.stdout, stdoutOffset);
    this.#logs[1].read(mux, streams.stderr, stderrOffset);
  }

  begin(
    onLastItemRuns: (ended: readonly ItemEnd[]) => void,
    onEnded: (result: RunResult) => void,
  ): void {
    const { job, spec } = this.#start;
    this.#onEnded = onEnded;
    if (spec.group === undefined)
      return this.#later(START_MS, () =>
        this.#run(job, spec.command, (result) => this.#finish(result)),
      );
    const group = new GroupRun(job, spec.group, (ended) => onLastItemRuns([...ended]));
    this.#group = group;
    this.#later(START_MS, () => this.#runNext(group));
  }

  cancel(): void {
    this.#cause = 'cancelled';
    this.#group?.close();
    this.#later(KILL_MS, () => this.#running?.end(TERMINATED));
  }

  onRunnerKilled(): void {
    this.#isOver = true;
    if (this.#running !== null) this.#ledger.onItemEnd(this.#running.item, null);
    // This ends the timers of the group.
    this.#group?.onItemEnded(emptyResult({ kind: 'unknown', message: 'its runner is gone' }));
    for (const log of this.#logs) log.end('abort');
  }

  #runNext(group: GroupRun): void {
    const next = group.next();
    if (next === null) return this.#finish(group.result);
    this.#run(next.item, next.command, (result) => {
      group.onItemEnded(result);
      this.#later(0.1, () => this.#runNext(group));
    });
  }

  /** An item writes its stdout when it begins, and its stderr when it ends by itself. */
  #run(id: JobId, command: Command, onEnded: (result: RunResult) => void): void {
    const item = this.#ledger.itemOf(command.kind === 'line' ? command.line : '');
    if (item.kind === 'unstartable') return onEnded(emptyResult(NOT_FOUND));
    const sinceMs = this.#clock.nowMs;
    const write = (at: 0 | 1): number => {
      const chunk = this.#ledger.onItemWrites(item, at);
      this.#logs[at].write(chunk);
      this.#group?.onOutput(chunk.length);
      return chunk.length;
    };
    const end = (exit: Exit): void => {
      if (this.#running?.item !== item) return;
      this.#running = null;
      const sizes = { stdout_bytes: written, stderr_bytes: exit === TERMINATED ? 0 : write(1) };
      this.#ledger.onItemEnd(item, exit.code);
      const rest = {
        left_running: item.kind === 'leaving' ? 1 : 0,
        duration_ms: this.#clock.nowMs - sinceMs,
      };
      onEnded({ ...emptyResult(outcomeOf(this.#cause, exit)), ...sizes, ...rest });
    };
    const endIfFree = (): void => {
      if (!this.#ledger.mustWait(item)) end({ code: item.exitCode, signal: null });
      else if (this.#running?.item === item) this.#later(RECHECK_MS, endIfFree);
    };
    this.#running = { item, end };
    this.#ledger.onItemBegin(item, id);
    const written = write(0);
    this.#later(item.durationMs, endIfFree);
  }

  /** An attempt keeps its slot until its output is handed to the link. */
  #finish(result: RunResult): void {
    if (this.#logs.some((log) => log.isHeldBack))
      return this.#later(RECHECK_MS, () => this.#finish(result));
    this.#isOver = true;
    for (const log of this.#logs) log.end('end');
    this.#onEnded(result);
  }

  #later(delayMs: number, run: () => void): void {
    this.#clock.after(delayMs, () => {
      if (!this.#isOver) run();
    });
  }
}
