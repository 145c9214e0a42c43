import type { Halt } from '../../client/batch/halt.ts';
import { EXIT_MESHWORK, mapExitCode } from '../run/exit-code.ts';
import type { CommandTemplate, Item } from './command-template.ts';
import type { Joblog, JoblogOutcome } from './joblog.ts';
import { ARGUMENT_BYTES_MAX } from './map-arguments.ts';
import { printDimError, printError, printJson, writeTo } from '../output/print.ts';
import { type ProgressBar, progressLine } from '../output/progress-bar.ts';
import { beginRow, type OutStream } from '../output/screen.ts';
import { SpooledJob, type Spool } from './spool.ts';
import { MeshError, NEWLINE, nothingRun, shortened } from '../../util/index.ts';
import type { JobSpec, OutputHandler, RunReport, StopSignal } from '../../client/types.ts';
import { Batch } from '../../client/batch/batch.ts';
import type { BatchApi, BatchJob } from '../../client/batch/batch-job.ts';
import { bytesOfArgument, commandText } from '../argument-bytes.ts';
import { LinkReporter } from '../run/live-notices.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { JsonOutput, withOutput } from '../output/json-output.ts';
import { BatchWaitLine } from './batch-wait-line.ts';
import { MapNotices } from './map-notices.ts';
import { UnknownItems } from './unknown-items.ts';

export const PARALLEL_MAX = 1024;
const PROGRESS_MS = 250;
const NAME_CHARS_MAX = 200;

export interface MapPlan {
  readonly command: CommandTemplate;
  readonly specOf: (words: readonly string[]) => JobSpec;
  readonly arguments: AsyncIterable<string> | Iterable<string>;
  readonly width: number;
  /** Whether several short items may be sent together as one job (a group). */
  readonly groups?: boolean;
  readonly halt: Halt | null;
  readonly joblog: Joblog | null;
  readonly tag: boolean;
  readonly json: boolean;
  readonly bar: ProgressBar | null;
  readonly onResult?: (run: RunReport) => void;
  readonly cwd: string;
}

/**
 * The batch of one `map`: prints the output grouped by job and in the order of the arguments, and
 * keeps the joblog.
 */
export class MapBatch {
  readonly #plan: MapPlan;
  readonly #spool: Spool;
  readonly #batch: Batch<Item, SpooledJob>;
  readonly #unknownItems: UnknownItems;
  readonly #notices = new MapNotices();
  readonly #linkReporter = new LinkReporter(printDimError);
  readonly #waitLine = new BatchWaitLine(() => this.#batch.unfinished, process.stderr, printError);
  #hasStarted = false;
  #hasItemBegun = false;
  /** The last error that was printed for all the items that have it. */
  #lastAbsence: string | null = null;
  #hasNoArguments = true;
  #cancelledUnbegun = 0;
  #lostUpdate: string | undefined;
  readonly #takenSlots = new Set<number>();
  #signal: string | null = null;

  constructor(api: BatchApi, plan: MapPlan, spool: Spool) {
    const { command, width, halt, cwd, bar } = plan;
    this.#plan = plan;
    this.#spool = spool;
    this.#unknownItems = new UnknownItems(api, plan.joblog);
    this.#batch = new Batch<Item, SpooledJob>(api, {
      items: this.#arguments(),
      // With this, the batch looks up how long each command took before, for the order and for the
      // time left.
      commandOf:
        width > 1 || bar !== null ? (item) => commandText(command.wordsFor(item)) : undefined,
      specOf: (item) => this.#specOf(item),
      outputOf: () =>
        new SpooledJob(spool, (notice) => this.#notices.announce(notice), this.#linkReporter),
      cwd,
      width,
      // No groups if the command uses `{%}`: more items would be under way than there are slot
      // numbers.
      groups: plan.groups === true && !command.hasSlot,
      halt,
      onHalt: (failed, finished) => {
        const what = halt?.when === 'now' ? 'what still ran is ended' : 'what runs still finishes';
        printError(`--halt: ${failed} of ${finished} jobs failed; no more are started, ${what}`);
      },
      onEnd: (job, run) => this.#onEnd(job, run),
      print: (job) => this.#print(job),
      isFull: () => spool.full,
    });
  }

  /**
   * @returns the exit code: that of the signal that ended the batch, 125 if jobs have overwritten
   *   each other's work, else the number of failed jobs, at most 101
   */
  async run(): Promise<number> {
    const timer = setInterval(() => {
      this.#showProgress({ isLast: false });
      // The job to print next may be back in the queue. Then wake the blocked outputs, since it may
      // need their slots.
      if (this.#spool.mustOverflow()) this.#spool.wake();
    }, PROGRESS_MS);
    // A terminal has only one line of progress, and `--bar` takes it.
    if (this.#plan.bar === null && !this.#plan.json) this.#waitLine.showReasons();
    this.#waitLine.reportAwaitedNodes();

    try {
      await this.#batch.run();
    } finally {
      clearInterval(timer);
      this.#waitLine.close();
      this.#showProgress({ isLast: true });
      this.#spool.close();
      this.#notices.printRepeats();
      if (this.#signal === null) this.#reportUnstarted();
    }

    if (this.#signal !== null) return signalExitCode(this.#signal);
    if (this.#lostUpdate !== undefined) {
      printError(`${this.#lostUpdate}: run them on one machine, with --on NODE [incomplete]`);
      return EXIT_MESHWORK;
    }
    return mapExitCode(this.#batch.progress.failed + this.#unknownItems.leftOut.length);
  }

  #reportUnstarted(): void {
    const unstarted = this.#batch.unstarted + this.#cancelledUnbegun;
    if (unstarted > 0) printError(`${unstarted} of the arguments read were not started`);
    this.#unknownItems.reportLeftOut();
    if (this.#hasNoArguments) printError('there were no arguments: nothing was run');
  }

  /**
   * Ends all running jobs and starts no more. Their output so far is still printed, if it has a
   * reader.
   */
  end(signal: StopSignal | 'SIGPIPE'): void {
    this.#signal ??= signal;
    this.#waitLine.onSignal(signal);
    this.#batch.stop(signal === 'SIGPIPE' ? 'SIGTERM' : signal);
  }

  /** All arguments except those whose jobs succeeded in an earlier run, or may have. */
  async *#arguments(): AsyncGenerator<Item, void, undefined> {
    let seq = 0;
    for await (const arg of this.#plan.arguments) {
      seq += 1;
      this.#hasNoArguments = false;

      const item = { seq, arg, slot: 1 };
      const earlier = this.#plan.joblog?.earlier.get(seq);
      if (earlier !== undefined) this.#requireSameCommand(item, earlier.command);
      if (earlier === undefined || (await this.#runsAgain(item, earlier))) yield item;
    }
  }

  async #runsAgain(item: Item, { succeeded, unknown, command }: JoblogOutcome): Promise<boolean> {
    if (unknown === undefined) return !succeeded;
    const mayRetry = this.#plan.specOf(this.#plan.command.wordsFor(item)).retries > 0;
    const name = shortened(item.arg, NAME_CHARS_MAX);
    return this.#unknownItems.isDue(unknown, { seq: item.seq, command, name, mayRetry });
  }

  /** @throws MeshError unless the joblog's command is that of the item, with any number for `{%}` */
  #requireSameCommand(item: Item, logged: string): void {
    const { command } = this.#plan;
    const lineWithSlot = (slot: number): string => commandText(command.wordsFor({ ...item, slot }));
    const slotsMax = command.hasSlot ? PARALLEL_MAX : 1;
    for (let slot = 1; slot <= slotsMax; slot++) if (lineWithSlot(slot) === logged) return;

    const what = `job ${item.seq} was \`${logged}\`, and would now be \`${lineWithSlot(1)}\``;
    const state = this.#hasStarted ? 'no more jobs are started' : 'nothing was run';
    const remedy = 'Give the same command and arguments, or another --joblog';
    const text = `the joblog is of another batch: ${what}; ${state}. ${remedy}`;
    throw new MeshError('bad_argument', text);
  }

  #specOf(item: Item): JobSpec {
    const { command } = this.#plan;
    this.#hasStarted = true;
    while (command.hasSlot && this.#takenSlots.has(item.slot)) item.slot += 1;
    this.#takenSlots.add(item.slot);

    requireUsableArgument(item, command);
    // Only ports that lead `back` here are tunnelled, since a job that runs here may need to listen
    // on the others.
    return { ports: 'back', of_map: true, ...this.#plan.specOf(command.wordsFor(item)) };
  }

  /** Adds a job that has ended to the joblog, unless it was cancelled before it ran. */
  #onEnd({ item, output, startedMs, hasBegun }: BatchJob<Item, SpooledJob>, run: RunReport): void {
    this.#waitLine.onJobEnd();
    this.#hasItemBegun ||= hasBegun;
    this.#lostUpdate ??= run.notice_facts?.lost_update;
    this.#takenSlots.delete(item.slot);
    output.stdout.seal();
    output.stderr.seal();
    this.#plan.onResult?.(run);
    if (run.reason === 'cancelled' && !hasBegun) return void (this.#cancelledUnbegun += 1);

    const tookMs = run.job_id === null ? performance.now() - startedMs : run.duration_ms;
    const command = commandText(this.#plan.command.wordsFor(item));
    this.#plan.joblog?.append({
      seq: item.seq,
      command,
      startMs: Date.now() - tookMs,
      runtimeMs: tookMs,
      run,
    });
  }

  /**
   * Prints a job's output when it has ended, or live from now on if the spool has no space for
   * later jobs.
   */
  async #print(job: BatchJob<Item, SpooledJob>): Promise<void> {
    const sink = this.#plan.json ? this.#jsonSink(job.item.arg) : this.#textSink(job.item.arg);
    this.#spool.mustOverflow = () => !job.hasBegun;
    await new Promise<void>((resolve) => {
      this.#spool.whenFull(resolve);
      void job.ended.then(() => resolve());
    });

    // A slow job may run twice at once (`--idempotent`). Only one output can be printed, so the
    // second is cancelled.
    job.keepOneCopy();
    try {
      if (this.#signal !== 'SIGPIPE') {
        await job.output.stdout.drain(sink.stdout);
        await job.output.stderr.drain(sink.stderr);
        const run = await job.ended;
        // An item that was cancelled before it became a job is not reported here. It counts as not
        // started.
        if (run.job_id !== null || run.reason !== 'cancelled') sink.end(run);
      }
    } catch {
      this.end('SIGPIPE');
    }

    job.output.discard();
    await job.ended;
    this.#spool.mustOverflow = () => false;
  }

  /**
   * Prints output at once, as text. `#print` passes a job's output on only when it is the job's
   * turn.
   */
  #textSink(arg: string): Sink {
    const writerTo = (stream: OutStream): OutputHandler =>
      this.#plan.tag ? tagged(`${arg}\t`, stream) : (bytes) => writeTo(stream, bytes);
    return {
      stdout: writerTo(process.stdout),
      stderr: writerTo(process.stderr),
      end: ({ error, job_id: job, notices }) => {
        const name = shortened(arg, NAME_CHARS_MAX);
        if (error !== undefined) this.#printFailure(name, error);
        if (job === null) return;
        for (const notice of notices)
          if (notice !== error?.message) this.#notices.report(name, notice);
      },
    };
  }

  /** When a node has stayed away in the midst of the batch, all the rest fails for that one reason. */
  #printFailure(name: string, { code, message }: NonNullable<RunReport['error']>): void {
    const isOfAbsence = code === 'node_unreachable' && this.#hasItemBegun;
    if (!isOfAbsence) return printError(`${name}: ${message} [${code}]`);
    if (message === this.#lastAbsence) return;

    this.#lastAbsence = message;
    printError(`${name}, and the further items that need the same: ${message} [${code}]`);
  }

  #jsonSink(arg: string): Sink {
    const stdout = new JsonOutput();
    const stderr = new JsonOutput();
    return {
      stdout: (bytes) => stdout.push(bytes),
      stderr: (bytes) => stderr.push(bytes),
      end: (run) => {
        const facts = run.job_id === null ? { error: run.error } : withOutput(run, stdout, stderr);
        if (!printJson({ arg: arg.toWellFormed(), ...facts }, 0)) this.end('SIGPIPE');
      },
    };
  }

  #showProgress({ isLast }: { readonly isLast: boolean }): void {
    const { bar } = this.#plan;
    if (bar === null) return;
    const { progress } = this.#batch;
    const share =
      progress.complete && progress.arguments > 0 ? progress.finished / progress.arguments : null;
    bar.show(() => progressLine(progress, isLast), share, isLast);
  }
}

function requireUsableArgument(item: Item, command: CommandTemplate): void {
  if (item.arg.length > ARGUMENT_BYTES_MAX) {
    const text = `the argument is longer than ${ARGUMENT_BYTES_MAX} bytes; it was not run`;
    throw new MeshError('limit', text);
  }
  if (item.arg.includes('\0')) {
    const text =
      'the arguments end with null bytes: give `-0`, or if they are UTF-16, save them as UTF-8';
    throw nothingRun('bad_argument', text);
  }

  const fault = command.faultOf(item);
  if (fault !== null) throw new MeshError('bad_argument', `${fault}; it was not run`);
}

interface Sink {
  readonly stdout: OutputHandler;
  readonly stderr: OutputHandler;
  readonly end: (run: RunReport) => void;
}

/** Writes with `tag` at the start of every line, as GNU parallel's --tag. */
function tagged(tag: string, stream: OutStream): OutputHandler {
  const prefix = bytesOfArgument(tag);
  let atLineStart = true;
  return (bytes) => {
    // The job before may have left its last line unfinished.
    if (atLineStart) beginRow(stream);

    const pieces: Uint8Array[] = [];
    for (let from = 0; from < bytes.byteLength;) {
      if (atLineStart) pieces.push(prefix);
      const newline = bytes.indexOf(NEWLINE, from);
      const to = newline < 0 ? bytes.byteLength : newline + 1;
      pieces.push(bytes.subarray(from, to));
      atLineStart = newline >= 0;
      from = to;
    }
    return writeTo(stream, Buffer.concat(pieces));
  };
}
