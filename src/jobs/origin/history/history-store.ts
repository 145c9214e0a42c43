import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  guessedCoreUse,
  type JobHistory,
  type PlacementRequest,
} from '../../../commands/rules/placement-request.ts';
import type { WorkForm } from '../../../commands/rules/work-form.ts';
import type { JobRecord } from '../../../protocol/jobs/job-record.ts';
import type { Command, JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { LONG_WORK_S } from '../../../protocol/limits.ts';
import { type Logger, messageOf, MS_PER_SECOND, type NodeId } from '../../../util/index.ts';
import {
  type DurationKeys,
  durationKeysOf,
  evidenceKeyOf,
  evidenceKeyOfForm,
} from '../../rules/history/command-key.ts';
import { DurationHistory } from '../../rules/history/duration-history.ts';
import { MemoryHistory } from '../../rules/history/memory-history.ts';
import type { NodeView } from '../../rules/scheduling/candidate.ts';
import type { AttemptPlace } from '../../rules/scheduling/origin-job.ts';
import { readHistory, writeHistory } from './history-file.ts';
import { ProjectLocator } from './project-locator.ts';

const WRITE_DELAY_MS = 20_000;
const ESTIMATES_PER_TICK = 100;

interface HistoryJob {
  readonly command: Command;
  readonly cwd: { readonly path: string };
  readonly placement: Pick<PlacementRequest, 'jobClass' | 'coreUse'>;
}

export class HistoryStore {
  readonly #path: string;
  readonly #log: Logger;
  readonly #durations: DurationHistory;
  readonly #memory: MemoryHistory;
  readonly #projects = new ProjectLocator();
  readonly #keys = new WeakMap<HistoryJob, DurationKeys>();
  #writeTimer: NodeJS.Timeout | null = null;
  #writing: Promise<void> = Promise.resolve();
  #hasLastWriteFailed = false;

  /** Starts empty if the file is unusable. */
  constructor(path: string, self: NodeId, log: Logger) {
    this.#path = path;
    this.#log = log;
    const { durations, memory } = readHistory(path, self, log);
    this.#durations = new DurationHistory(self, durations);
    this.#memory = new MemoryHistory(memory);
  }

  /**
   * Records a job's memory peak and duration. Durations of failed or interactive jobs say little,
   * and are skipped.
   */
  onFinished(
    record: JobRecord,
    spec: JobSpec,
    hadInput: boolean,
    { load, times }: Pick<AttemptPlace, 'load' | 'times'> = {},
  ): void {
    const { executed_on_id: node, duration_ms: durationMs, memory_peak_bytes: peakBytes } = record;
    const hasPassed = record.reason === 'exited' && record.return_code === 0;
    const key = this.#keyOf(spec.cwd, spec.command);

    if (times !== undefined) this.#durations.speeds.noteTimed(times);
    if (peakBytes !== undefined) {
      this.#memory.record(key, peakBytes, hasPassed);
      this.#writeSoon();
    }

    const wasInteractive = spec.terminal !== null && hadInput;
    if (!hasPassed || wasInteractive || node === null || durationMs <= 0) return;

    const isAutomatic = record.auto_routed;
    // The parts of a split suite look alike, but a faster node was given more to do.
    const isPart = !isAutomatic && spec.batch !== undefined;
    const run = { node, seconds: durationMs / MS_PER_SECOND, load, isAutomatic };
    this.#durations.record(isPart ? { ...key, kind: key.exact } : key, run);
    this.#writeSoon();
  }

  record(cwd: string, command: Command, node: NodeId, seconds: number): void {
    this.#durations.record(this.#keyOf(cwd, command), { node, seconds });
    this.#writeSoon();
  }

  /**
   * Records a run that has passed on this node, with the time that it really took.
   * @param busyShare the share of that time in which it did not only wait
   * @param form is given if the run also counts for the other lines of that form
   */
  recordWork(
    cwd: string,
    command: Command,
    seconds: number,
    busyShare: number,
    form?: WorkForm,
  ): void {
    const place = this.placeOf(cwd);
    this.#durations.recordWork(evidenceKeyOf(place, command), seconds, busyShare);
    // A short run of one test file says nothing about its script.
    if (form !== undefined && (seconds >= LONG_WORK_S || !form.takesAnyOperands))
      this.#durations.recordWork(evidenceKeyOfForm(place, form.words), seconds, busyShare);
    this.#writeSoon();
  }

  /** Finds and caches the project of a directory. The other methods use the cached answer. */
  async loadProject(cwd: string): Promise<void> {
    await this.#projects.load(cwd);
  }

  readonly placeOf = (cwd: string) => this.#projects.at(cwd);

  /** How much memory the command takes at its peak, in bytes; null if that is little or unknown. */
  memoryOf(cwd: string, command: Command): number | null {
    return this.#memory.estimate(this.#keyOf(cwd, command));
  }

  /** How many seconds the command takes here if this node is idle; null if nothing is known. */
  estimate(cwd: string, command: Command): number | null {
    return this.#durations.estimate(this.#keyOf(cwd, command));
  }

  /**
   * How many seconds the longest of the command's kept runs took, on any node; null if it has too
   * few.
   */
  longestS(cwd: string, command: Command): number | null {
    return this.#durations.longestS(this.#keyOf(cwd, command));
  }

  /** Whether the command, or else the lines of its form, usually keep this node busy for long. */
  worksLong(cwd: string, command: Command, form?: WorkForm): boolean {
    const place = this.placeOf(cwd);
    return this.#durations.worksLong(
      evidenceKeyOf(place, command),
      form && evidenceKeyOfForm(place, form.words),
    );
  }

  /** Estimates for many commands in one directory, in seconds; null for unknown ones. */
  async estimates(cwd: string, commands: readonly string[]): Promise<(number | null)[]> {
    const found: (number | null)[] = [];
    await this.loadProject(cwd);
    for (const line of commands) {
      found.push(this.estimate(cwd, { kind: 'line', line }));
      if (found.length % ESTIMATES_PER_TICK === 0) await nextTurn();
    }
    return found;
  }

  /**
   * The history of a job for placement. The key is kept, so asking again for the same object is
   * cheap.
   */
  readonly of = (job: HistoryJob, nodes: readonly NodeView[]): JobHistory => {
    const key = this.#keys.getOrInsertComputed(job, () => this.#keyOf(job.cwd.path, job.command));
    this.#durations.see(nodes);
    return this.#durations.of(key, guessedCoreUse(job.placement));
  };

  async close(): Promise<void> {
    if (this.#writeTimer !== null) this.#write();
    await this.#writing;
  }

  #keyOf(cwd: string, command: Command): DurationKeys {
    return durationKeysOf(this.placeOf(cwd), command);
  }

  #writeSoon(): void {
    this.#writeTimer ??= setTimeout(() => this.#write(), WRITE_DELAY_MS).unref();
  }

  #write(): void {
    clearTimeout(this.#writeTimer ?? undefined);
    this.#writeTimer = null;
    this.#writing = this.#writing.then(() => this.#writeOrWarnOnce());
  }

  async #writeOrWarnOnce(): Promise<void> {
    try {
      await writeHistory(this.#path, {
        durations: this.#durations.snapshot(),
        memory: this.#memory.snapshot(),
      });
      this.#hasLastWriteFailed = false;
    } catch (error) {
      // The history only makes placement better, so one warning is enough.
      if (!this.#hasLastWriteFailed) {
        this.#log.warn('the history of durations cannot be written', {
          path: this.#path,
          error: messageOf(error),
        });
      }
      this.#hasLastWriteFailed = true;
    }
  }
}
