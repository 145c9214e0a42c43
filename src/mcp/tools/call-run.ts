// Runs the commands of one tool call. When its wait is over, unfinished ones go on in the background,
// each with an id.
import { MeshError, MIB, nothingRun } from '../../util/index.ts';
import { Batch, type Progress } from '../../client/batch/batch.ts';
import { endJob, type Halt } from '../../client/batch/halt.ts';
import type { JobTemplate } from '../../client/job-spec.ts';
import { refusalReport, type RunReport } from '../../client/run-reports.ts';
import type { JobSpec } from '../../client/types.ts';
import { CommandOutput } from '../output/command-output.ts';
import type { Daemon } from '../daemon-connection.ts';
import { KEPT_BYTES_MAX } from '../output/output-capture.ts';
import type { OutputFile } from '../output/output-files.ts';
import type { BatchEntry } from '../results/run-report.ts';
import { isOutOfTime, type ToolCall } from '../tool.ts';

/**
 * How many commands a batch submits at once. That is more than a small mesh has slots; the rest are
 * queued.
 */
const SUBMITTED_MAX = 64;
const BATCH_KEPT_BYTES_MAX = 64 * MIB;
/**
 * Estimated time to submit one command. A batch submits all remaining ones before its wait ends, so
 * each has an id.
 */
const SUBMIT_EACH_MS = 5;
/**
 * How many streams of one batch get their own file. Other long streams keep only their beginning
 * and end.
 */
const STREAM_FILES_MAX = 16;

/** What a call has settled before it looks at its commands. */
export interface CallPlan {
  readonly daemon: Daemon;
  readonly template: JobTemplate;
  /** When the call began, by `performance.now()`. */
  readonly startedMs: number;
  /** How long it waits from then on. */
  readonly waitMs: number;
}

interface CommandsPlan extends CallPlan {
  readonly commands: readonly unknown[];
  /** @throws MeshError if the command may not run, which makes only its own entry fail */
  readonly specOf: (command: unknown) => JobSpec;
  readonly halt: Halt | null;
}

export interface CommandsRun {
  /** One for each command, in their order. */
  readonly entries: readonly BatchEntry[];
  /** The ids of the jobs that go on. */
  readonly unfinished: readonly string[];
  readonly progress: Progress;
  /** To be called once the result is made. */
  readonly closeOutputs: () => void;
}

interface Numbered {
  readonly index: number;
  /** As the model has sent it, so it may be no string. */
  readonly command: unknown;
}

/**
 * Aborting the call's `signal` ends the commands, or leaves them in the background if the call is
 * out of time.
 */
export async function runCommands(plan: CommandsPlan, call: ToolCall): Promise<CommandsRun> {
  const { entries, progress } = await new CallRun(plan, call).run();
  const unfinished = unfinishedJobsOf(entries);
  const closeOutputs = (): void => entries.forEach(closeOutputsOf);

  // The client cancelled the call, so nobody will learn these ids or want the jobs.
  const isCancelled = call.signal.aborted && !isOutOfTime(call.signal);
  if (isCancelled) await Promise.all(unfinished.map((job) => endJob(plan.daemon.api, job)));
  return { entries, unfinished: isCancelled ? [] : unfinished, progress, closeOutputs };
}

function unfinishedJobsOf(entries: readonly BatchEntry[]): string[] {
  return entries
    .map(({ outcome }) => outcome.run)
    .filter(({ state }) => state !== 'finished')
    .flatMap(({ job_id: job }) => job ?? []);
}

function closeOutputsOf({ outcome: { run, stdout, stderr } }: BatchEntry): void {
  const isWhole = run.state === 'finished';
  stdout.close(isWhole);
  stderr.close(isWhole);
}

class CallRun {
  readonly #plan: CommandsPlan;
  readonly #call: ToolCall;
  readonly #items: readonly Numbered[];
  readonly #batch: Batch<Numbered, CommandOutput>;
  readonly #entriesByIndex: BatchEntry[] = [];
  /** Those of the commands that have no entry yet, in the order of their submission. */
  readonly #openOutputs = new Set<CommandOutput>();
  #begunCount = 0;
  #streamFileCount = 0;
  #waitTimer: NodeJS.Timeout | undefined;
  #isInBackground = false;
  #whyNotStarted = new MeshError(
    'daemon_not_running',
    'the daemon went away before this command; it was not run',
  );

  constructor(plan: CommandsPlan, call: ToolCall) {
    const { commands, halt } = plan;
    this.#plan = plan;
    this.#call = call;
    this.#items = commands.map((command, index) => ({ index, command }));

    const lineOf = ({ command }: Numbered): string => (typeof command === 'string' ? command : '');
    this.#batch = new Batch<Numbered, CommandOutput>(plan.daemon.api, {
      items: this.#items,
      // Earlier durations only set the order, which a single command does not need.
      commandOf: commands.length > 1 ? lineOf : undefined,
      specOf: ({ command }) => this.#begin(command),
      outputOf: () => this.#newOutput(),
      cwd: plan.template.cwd,
      width: SUBMITTED_MAX,
      halt,
      onHalt: (failed) => {
        const text = `not started: ${failed} had failed (halt ${halt?.when},fail=${halt?.failures})`;
        this.#whyNotStarted = new MeshError('cancelled', text);
      },
      print: async ({ item, ended, output }) => {
        this.#entriesByIndex[item.index] = entryOf(item, await ended, output);
        this.#openOutputs.delete(output);
      },
    });
  }

  async run(): Promise<Pick<CommandsRun, 'entries' | 'progress'>> {
    const { commands } = this.#plan;
    const { signal, progress } = this.#call;
    const onAbort = (): void => (isOutOfTime(signal) ? this.#leaveInBackground() : this.#cancel());
    signal.addEventListener('abort', onAbort, { once: true });
    if (signal.aborted) this.#cancel();
    progress(() => progressText(this.#describe(), commands.length, this.#batch.progress));

    await this.#batch.run();
    signal.removeEventListener('abort', onAbort);
    clearTimeout(this.#waitTimer);

    const entries = this.#items.map(
      (item) => this.#entriesByIndex[item.index] ?? this.#notStarted(item),
    );
    return { entries, progress: this.#batch.progress };
  }

  /** A silent node says more about the wait than the latest command does. */
  #describe(): string {
    const outputs = [...this.#openOutputs];
    return (outputs.find(({ isOutOfReach }) => isOutOfReach) ?? outputs.at(-1))?.describe() ?? '';
  }

  #begin(command: unknown): JobSpec {
    this.#begunCount += 1;
    if (!this.#isInBackground) this.#setWaitTimer();
    return { ...this.#plan.specOf(command), durable: this.#isInBackground };
  }

  /** The wait ends in time to submit the remaining commands, so that each gets an id. */
  #setWaitTimer(): void {
    const { commands, startedMs, waitMs } = this.#plan;
    const notBegunCount = commands.length - this.#begunCount;
    const countBeyondWidth = Math.max(0, notBegunCount - SUBMITTED_MAX);
    const submittingMs = Math.min(waitMs / 2, countBeyondWidth * SUBMIT_EACH_MS);
    const leftMs = startedMs + waitMs - submittingMs - performance.now();

    clearTimeout(this.#waitTimer);
    // A call that waits at all gives its first command a moment, so that its first output is shown.
    const getsMoment = waitMs > 0 && this.#begunCount === 1;
    if (leftMs > 0 || getsMoment)
      this.#waitTimer = setTimeout(() => this.#leaveInBackground(), leftMs);
    else this.#leaveInBackground();
  }

  #leaveInBackground(): void {
    if (this.#isInBackground) return;
    this.#isInBackground = true;
    this.#batch.detach();
  }

  #cancel(): void {
    this.#whyNotStarted = nothingRun('cancelled', 'cancelled before it was submitted');
    this.#batch.stop();
  }

  #newOutput(): CommandOutput {
    const { commands, daemon } = this.#plan;
    const streams = 2 * commands.length;
    const shareBytes = Math.floor(BATCH_KEPT_BYTES_MAX / streams);
    const openFile = (name: string): OutputFile | null => {
      this.#streamFileCount += 1;
      if (this.#streamFileCount > STREAM_FILES_MAX) return null;
      return this.#call.files.create(name, daemon.settings.output_max_bytes);
    };

    const keptBytesMax = Math.min(KEPT_BYTES_MAX, shareBytes);
    const output = new CommandOutput(keptBytesMax, openFile, this.#call.client.showsResultsToModel);
    this.#openOutputs.add(output);
    return output;
  }

  /** An invalid command gets its own error, even if something else kept it from being started. */
  #notStarted(item: Numbered): BatchEntry {
    let why: unknown = this.#whyNotStarted;
    try {
      this.#plan.specOf(item.command);
    } catch (error) {
      why = error;
    }
    const refusal = refusalReport(why, this.#plan.template.cwd);
    return entryOf(item, refusal, new CommandOutput(0, () => null));
  }
}

function entryOf(
  { index, command }: Numbered,
  run: RunReport,
  { job, stdout, stderr }: CommandOutput,
): BatchEntry {
  // The daemon reports sizes only for finished commands, but job_output needs them to continue.
  const sizes = { stdout_bytes: stdout.totalBytes, stderr_bytes: stderr.totalBytes };
  const hasIdAndSizes = run.state === 'finished' && run.job_id !== null;
  const outcome = {
    run: hasIdAndSizes ? run : { ...run, job_id: run.job_id ?? job, ...sizes },
    stdout,
    stderr,
  };
  return {
    index,
    command: typeof command === 'string' ? command : JSON.stringify(command),
    outcome,
  };
}

function progressText(latest: string, total: number, { finished, failed }: Progress): string {
  if (total === 1) return latest;

  const failures = failed === 0 ? '' : `, ${failed} failed`;
  const counts = `${finished} of ${total} done${failures}`;
  return latest === '' ? counts : `${counts}; ${latest}`;
}
