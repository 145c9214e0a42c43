// `meshwork map`: runs a command once for each argument, as GNU parallel does, with the jobs spread
// over the mesh.
import { type Halt, parseHalt } from '../../client/batch/halt.ts';
import { mapExitCode, onSignal } from '../run/exit-code.ts';
import { addChanges, EMPTY_TOTALS, printChanges } from '../run/changes-view.ts';
import type { JobOptions } from '../job-options.ts';
import { CommandTemplate } from './command-template.ts';
import { Joblog } from './joblog.ts';
import { ARGUMENT_BYTES_MAX, argumentsIn } from './map-arguments.ts';
import { printDimError, printError, printJson, writeTo } from '../output/print.ts';
import { ProgressBar, progressLine } from '../output/progress-bar.ts';
import { beginRow, type OutStream } from '../output/screen.ts';
import type { CliContext } from '../command-context.ts';
import { SpooledJob, Spool } from './spool.ts';
import { MeshError, NEWLINE, shortened } from '../../util/index.ts';
import type { JobSpec, OutputHandler, RunReport, StopSignal } from '../../client/types.ts';
import { Batch } from '../../client/batch/batch.ts';
import type { BatchApi, BatchJob } from '../../client/batch/batch-job.ts';
import { bytesOfArgument, commandText, wellFormed } from '../argument-bytes.ts';
import { LinkReporter } from '../run/live-notices.ts';
import { referencedFds, openFilesRefusal } from '../run/open-files.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { JsonOutput, withOutput } from '../output/json-output.ts';
import { wholeNumber, badArgument } from '../bad-arguments.ts';
import { jobCommandOf, jobSpecOf } from '../job-spec.ts';

export interface MapOptions extends JobOptions {
  readonly jobs?: string;
  readonly tag?: boolean;
  readonly null?: boolean;
  readonly bar?: boolean;
  readonly halt?: string;
  readonly joblog?: string;
  readonly resumeFailed?: boolean;
}

/**
 * How many jobs are submitted at once without `-j`. That is more than a small mesh has slots; the
 * rest are queued.
 */
const PARALLEL_DEFAULT = 64;

/**
 * Runs `map`. The words are the command, `:::` and its arguments; without `:::`, each line of stdin
 * is an argument
 */
export async function mapCommand(
  { connect, words, json }: CliContext,
  options: MapOptions,
): Promise<number> {
  const separator = words.indexOf(':::');
  const command = separator < 0 ? words : words.slice(0, separator);
  const width =
    options.jobs === undefined
      ? PARALLEL_DEFAULT
      : wholeNumber('-j', options.jobs, 1, PARALLEL_MAX);
  const halt = parseHalt(options.halt ?? 'never');
  if (!halt.ok) throw badArgument(`--halt ${halt.error}`);
  if (options.resumeFailed === true && options.joblog === undefined)
    throw badArgument('--resume-failed needs the --joblog of the earlier run');
  // Reports a wrong option or an empty command before anything is read or run.
  const template = jobSpecOf(command, options, false);
  const { cwd, sync } = template;
  if (words.slice(separator + 1).some((word) => /^:::+\+?$/.test(word)))
    throw badArgument('arguments are given once, behind `:::`, or on stdin');
  if (separator < 0 && process.stdin.isTTY)
    throw badArgument('no arguments: give them after `:::` or as lines on stdin');
  const open = referencedFds(words);
  if (open.length > 0) throw openFilesRefusal(open, 'the jobs of `map`');
  const given = separator < 0 ? null : words.slice(separator + 1);
  const checked = checkedCommand(command, given ?? []);
  const api = await connect();
  let joblog: Joblog | null = null;
  let seen = EMPTY_TOTALS;
  try {
    joblog =
      options.joblog === undefined
        ? null
        : new Joblog(options.joblog, options.resumeFailed === true);
    const plan: MapPlan = {
      command: checked,
      specOf: (filled) => ({ ...template, command: jobCommandOf(filled, options) }),
      arguments: given ?? argumentsIn(process.stdin, options.null === true ? '\0' : '\n'),
      width,
      groups: true,
      halt: halt.value,
      joblog,
      tag: options.tag === true,
      json,
      bar: options.bar === true ? new ProgressBar(process.stderr) : null,
      onResult: ({ changes, executed_on: node }) => void (seen = addChanges(seen, changes, node)),
      cwd,
    };
    const batch = new MapBatch(api, plan, new Spool());
    onSignal((signal) => batch.end(signal));
    // The reader of the output has gone, as in `map … | head`.
    for (const stream of [process.stdout, process.stderr])
      stream.on('error', () => batch.end('SIGPIPE'));
    const exitCode = await batch.run();
    if (!json) printChanges(seen, cwd, sync?.root ?? null);
    return exitCode;
  } finally {
    joblog?.close();
    api.close();
    // An open stdin would keep this process alive.
    if (separator < 0) process.stdin.destroy();
  }
}

/** @throws MeshError if one of the `given` arguments can't be inserted into it safely */
function checkedCommand(words: readonly string[], given: readonly string[]): CommandTemplate {
  const command = new CommandTemplate(words);
  for (const [at, arg] of given.entries()) {
    const fault = command.faultOf({ arg, seq: at + 1, slot: 1 });
    if (fault !== null) throw badArgument(`argument ${at + 1}: ${fault}`);
  }
  for (const word of command.unsupported)
    printError(`${word} stays as it is: map replaces {} {.} {/} {//} {/.} {#} {%}`);
  return command;
}

const PARALLEL_MAX = 1024;
const PROGRESS_MS = 250;
/** How many characters of a job's argument are shown in messages about that job. */
const NAME_CHARS_MAX = 200;
/** How many different notices are counted. Further ones are printed with each job. */
const NOTICES_COUNTED_MAX = 100;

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

interface Argument {
  /** From 1: the number of the job in the joblog. */
  readonly seq: number;
  readonly arg: string;
  /** What `{%}` stands for. It is chosen when the job starts. */
  slot: number;
}

/**
 * The batch of one `map`: prints the output grouped by job and in the order of the arguments, and
 * keeps the joblog.
 */
export class MapBatch {
  readonly #plan: MapPlan;
  readonly #spool: Spool;
  readonly #batch: Batch<Argument, SpooledJob>;
  readonly #announced = new Set<string>();
  readonly #reach = new LinkReporter(printDimError);
  #hasStarted = false;
  #isEmpty = true;
  #neverRan = 0;
  /** For each notice, how many further jobs had it after the first. */
  readonly #repeated = new Map<string, number>();
  readonly #takenSlots = new Set<number>();
  #signal: string | null = null;

  constructor(api: BatchApi, plan: MapPlan, spool: Spool) {
    const { command, width, halt, cwd, bar } = plan;
    this.#plan = plan;
    this.#spool = spool;
    this.#batch = new Batch<Argument, SpooledJob>(api, {
      items: this.#arguments(),
      // With this, the batch looks up how long each command took before, for the order and for the
      // time left.
      commandOf:
        width > 1 || bar !== null ? (item) => commandText(command.wordsFor(item)) : undefined,
      specOf: (item) => this.#specOf(item),
      outputOf: () => new SpooledJob(spool, (notice) => this.#announce(notice), this.#reach),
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
   * @returns the exit code: that of the signal that ended the batch, else the number of failed
   *   jobs, at most 101
   */
  async run(): Promise<number> {
    const timer = setInterval(() => {
      this.#showProgress(false);
      // The job to print next may be back in the queue. Then wake the blocked outputs, since it may
      // need their slots.
      if (this.#spool.mustOverflow()) this.#spool.wake();
    }, PROGRESS_MS);
    try {
      await this.#batch.run();
    } finally {
      clearInterval(timer);
      this.#showProgress(true);
      this.#spool.close();
      for (const [notice, count] of this.#repeated)
        if (count > 0) printError(`${count} more: ${notice}`);
      const unstarted = this.#batch.unstarted + this.#neverRan;
      if (this.#signal === null && unstarted > 0)
        printError(`${unstarted} of the arguments read were not started`);
      if (this.#signal === null && this.#isEmpty)
        printError('there were no arguments: nothing was run');
    }
    return this.#signal === null
      ? mapExitCode(this.#batch.progress.failed)
      : signalExitCode(this.#signal);
  }

  /**
   * Ends all running jobs and starts no more. Their output so far is still printed, if it has a
   * reader.
   */
  end(signal: StopSignal | 'SIGPIPE'): void {
    this.#signal ??= signal;
    this.#batch.stop(signal === 'SIGPIPE' ? 'SIGTERM' : signal);
  }

  /** All arguments except those whose jobs succeeded in an earlier run. */
  async *#arguments(): AsyncGenerator<Argument, void, undefined> {
    const { joblog, command } = this.#plan;
    const slots = Array.from({ length: command.hasSlot ? PARALLEL_MAX : 1 }, (_, at) => at + 1);
    let seq = 0;
    for await (const arg of this.#plan.arguments) {
      seq += 1;
      this.#isEmpty = false;
      const earlier = joblog?.earlier.get(seq);
      const lineIn = (slot: number): string => commandText(command.wordsFor({ seq, arg, slot }));
      if (earlier !== undefined && !slots.some((slot) => lineIn(slot) === earlier.command)) {
        const what = `job ${seq} was \`${earlier.command}\`, and would now be \`${lineIn(1)}\``;
        const state = this.#hasStarted ? 'no more jobs are started' : 'nothing was run';
        const remedy = 'Give the same command and arguments, or another --joblog';
        throw new MeshError(
          'bad_argument',
          `the joblog is of another batch: ${what}; ${state}. ${remedy}`,
        );
      }
      if (earlier?.succeeded !== true) yield { seq, arg, slot: 1 };
    }
  }

  #specOf(item: Argument): JobSpec {
    const { arg } = item;
    this.#hasStarted = true;
    while (this.#plan.command.hasSlot && this.#takenSlots.has(item.slot)) item.slot += 1;
    this.#takenSlots.add(item.slot);
    if (arg.length > ARGUMENT_BYTES_MAX)
      throw new MeshError(
        'limit',
        `the argument is longer than ${ARGUMENT_BYTES_MAX} bytes; it was not run`,
      );
    if (arg.includes('\0'))
      throw new MeshError(
        'bad_argument',
        'the arguments end with null bytes: give `-0`; nothing was run',
      );
    const fault = this.#plan.command.faultOf(item);
    if (fault !== null) throw new MeshError('bad_argument', `${fault}; it was not run`);
    // Only ports that lead `back` here are tunnelled, since a job that runs here may need to listen
    // on the others.
    return { ports: 'back', ...this.#plan.specOf(this.#plan.command.wordsFor(item)) };
  }

  /** Adds a job that has ended to the joblog, unless it was cancelled before it ran. */
  #onEnd(
    { item, output, startedMs, hasBegun }: BatchJob<Argument, SpooledJob>,
    run: RunReport,
  ): void {
    this.#takenSlots.delete(item.slot);
    output.stdout.seal();
    output.stderr.seal();
    this.#plan.onResult?.(run);
    if (run.reason === 'cancelled' && !hasBegun) return void (this.#neverRan += 1);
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
  async #print(job: BatchJob<Argument, SpooledJob>): Promise<void> {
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
      // The reader of the output has gone, as in `map … | head`.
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
        if (error !== undefined) printError(`${name}: ${error.message} [${error.code}]`);
        if (job !== null) for (const notice of notices) this.#printNotice(name, notice);
      },
    };
  }

  #announce(notice: string): void {
    if (this.#announced.has(notice)) return;
    if (this.#announced.size < NOTICES_COUNTED_MAX) this.#announced.add(notice);
    printError(notice);
  }

  /** Prints a notice once and then only counts it, because many jobs may have the same one. */
  #printNotice(arg: string, notice: string): void {
    if (this.#announced.has(notice)) return;
    const count = this.#repeated.get(notice);
    if (count === undefined) printError(`${arg}: ${notice}`);
    if (count !== undefined || this.#repeated.size < NOTICES_COUNTED_MAX)
      this.#repeated.set(notice, count === undefined ? 0 : count + 1);
  }

  #jsonSink(arg: string): Sink {
    const stdout = new JsonOutput();
    const stderr = new JsonOutput();
    return {
      stdout: (bytes) => stdout.push(bytes),
      stderr: (bytes) => stderr.push(bytes),
      end: (run) => {
        const facts = run.job_id === null ? { error: run.error } : withOutput(run, stdout, stderr);
        if (!printJson({ arg: wellFormed(arg), ...facts }, 0)) this.end('SIGPIPE');
      },
    };
  }

  #showProgress(isLast: boolean): void {
    const { bar } = this.#plan;
    if (bar === null) return;
    const { progress } = this.#batch;
    const share =
      progress.complete && progress.arguments > 0 ? progress.finished / progress.arguments : null;
    bar.show(() => progressLine(progress, isLast), share, isLast);
  }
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
    const parts: Uint8Array[] = [];
    for (let from = 0; from < bytes.byteLength;) {
      if (atLineStart) parts.push(prefix);
      const newline = bytes.indexOf(NEWLINE, from);
      const to = newline < 0 ? bytes.byteLength : newline + 1;
      parts.push(bytes.subarray(from, to));
      atLineStart = newline >= 0;
      from = to;
    }
    return writeTo(stream, Buffer.concat(parts));
  };
}
