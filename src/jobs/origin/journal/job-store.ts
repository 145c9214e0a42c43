import { dirname, join } from 'node:path';
import {
  type JobId,
  type Logger,
  type MeshId,
  countOf,
  DAY_MS,
  MeshError,
  messageOf,
  MIB,
  tryOrWarn,
} from '../../../util/index.ts';
import type { JobRecord } from '../../../protocol/job-record.ts';
import {
  type DroppedEntry,
  type OpenEntry,
  type OriginEntry,
  originEntrySchema,
} from '../../../protocol/journal-entries.ts';
import { JobStoreState, type UnresolvedEntry } from './job-store-state.ts';
import {
  type JobVariables,
  type SplitEntry,
  type VariableStore,
  splitOffVariables,
  VariableFiles,
  withVariables,
} from './variable-files.ts';
import { tryOpenJournal, StateJournal } from '../../../platform/storage/state-journal.ts';
import type { OpenedJournal } from '../../../platform/storage/journal.ts';

const REWRITE_BYTES_MIN = 8 * MIB;
/**
 * How many records are dropped at once. Without this limit, a lowered setting could block the
 * daemon for long.
 */
const DROPPED_AT_ONCE_MAX = 256;

export interface JobStoreOptions {
  readonly log: Logger;
  readonly keepMax: number;
  readonly keepDays: number;
  readonly wallMs: () => number;
}

/**
 * The jobs submitted here, in a journal: unfinished (`open`) ones for the next daemon, and finished
 * ones for `jobs`. A job's variables may be secrets, so they go to a file that is deleted when it
 * ends; its entry then has `values_apart`.
 */
export class JobStore {
  readonly #options: JobStoreOptions;
  readonly #state = new JobStoreState();
  readonly open: ReadonlyMap<JobId, OpenEntry> = this.#state.open;
  readonly finished: ReadonlyMap<JobId, JobRecord> = this.#state.finished;
  readonly dropped: ReadonlyMap<JobId, DroppedEntry> = this.#state.dropped;
  readonly parents: ReadonlyMap<JobId, JobId> = this.#state.parents;
  readonly #journal: StateJournal<OriginEntry>;
  readonly #uncertain: ReadonlySet<JobId>;
  readonly #variables: VariableStore;
  readonly #variablesLost = new Set<JobId>();

  /**
   * Never throws: if the journal cannot be opened, the node still runs foreground jobs, and
   * `status` says so.
   */
  static open(path: string, options: JobStoreOptions): JobStore {
    return new JobStore(
      tryOpenJournal(path),
      new VariableFiles(join(dirname(path), 'values')),
      options,
    );
  }

  constructor(opened: OpenedJournal | string, values: VariableStore, options: JobStoreOptions) {
    this.#options = options;
    this.#variables = values;
    const lineOf = (entry: OriginEntry): OriginEntry =>
      entry.e === 'open' && entry.values_apart === true
        ? this.#splitOffVariables(entry).line
        : entry;
    this.#journal = new StateJournal(opened, {
      of: 'jobs',
      log: options.log,
      schema: originEntrySchema,
      apply: (entry) => this.#state.apply(entry),
      entries: () => this.#state.entries().map(lineOf),
      rewriteBytesMin: REWRITE_BYTES_MIN,
    });
    for (const [job, entry] of this.#state.open) {
      if (entry.values_apart !== true) continue;
      const loaded = values.load(job);
      if (loaded === null) this.#variablesLost.add(job);
      else this.#state.open.set(job, withVariables(entry, loaded));
    }
    // Jobs with retries left are never `#uncertain`, because their submitters allowed a second run.
    const onceOnly = [...this.#state.open.values()].filter(
      ({ reruns, spec }) => reruns.length >= spec.retries,
    );
    this.#uncertain = new Set(this.#journal.hasLostEntries ? onceOnly.map(({ job }) => job) : []);
    this.dropOld();
    if (this.#journal.skippedCount > 0) this.#journal.rewrite();
  }

  /**
   * Whether the damaged journal may have lost the start of the job, which must not be started again
   * then.
   */
  isUncertain(job: JobId): boolean {
    return this.#uncertain.has(job);
  }

  get notices(): readonly string[] {
    const { skippedCount, writeError } = this.#journal;
    const damage = `${countOf(skippedCount, 'entry', 'entries')} of the journal of jobs could not be read at the start (see daemon.log): what was submitted here before may be missing or be told wrong`;
    const forgets = `jobs are not written to this node's disk, a restart forgets them: ${writeError}`;
    return [...(skippedCount === 0 ? [] : [damage]), ...(writeError === null ? [] : [forgets])];
  }

  /**
   * Attempts that were given up but may still end. The current attempt of an unfinished job is left
   * out: it can be listed only if a power cut lost the journal entry about the job's end.
   */
  get unresolved(): readonly UnresolvedEntry[] {
    return this.#state.unresolved.filter(
      ({ job, attempt }) => this.#state.open.get(job)?.attempt !== attempt,
    );
  }

  /**
   * Drops finished jobs that are too many or too old, and rewrites the journal.
   * @param mesh for jobs that name none
   */
  compact(mesh: MeshId): void {
    this.#state.assignMissingMesh(mesh);
    for (const entry of this.#state.open.values()) {
      const { noted, values } = this.#splitOffVariables(entry);
      if (entry.values_apart !== true && values !== null && this.#saveVariables(values))
        this.#state.apply(noted);
    }
    for (const job of this.#variables.jobs())
      if (!this.#state.open.has(job)) this.#removeVariables(job);
    for (const entry of this.#recordsToDrop()) this.#state.apply(entry);
    this.#journal.rewrite();
  }

  isUnresolved(job: JobId, attempt: number): boolean {
    return this.#state.isUnresolved(job, attempt);
  }

  /** Whether the job's environment variables are lost, so that it must not be started. */
  hasLostVariables(job: JobId): boolean {
    return this.#variablesLost.has(job);
  }

  /**
   * Applies an entry and writes it to the disk.
   * @returns false if the disk refused it, see `StateJournal.append`
   */
  note(entry: OriginEntry): boolean {
    const ended = entry.e === 'finished' ? this.#state.open.get(entry.record.job) : undefined;
    const { noted, line, values } = this.#splitOffVariables(entry);
    const isSaved = values === null || this.#saveVariables(values);
    this.#state.apply(isSaved ? noted : entry);
    const written = this.#journal.append(isSaved ? line : entry);
    if (written && ended?.values_apart === true) this.#removeVariables(ended.job);
    if (entry.e === 'finished') this.dropOld();
    return written;
  }

  /**
   * As `note`, but resolves when all that the next daemon needs is on the disk.
   * @throws MeshError `io` if it is not
   */
  async noteDurably(entry: OriginEntry): Promise<void> {
    const { noted, line, values } = this.#splitOffVariables(entry);
    this.#state.apply(noted);
    // The entry is appended before the variables are saved, because later entries must find their
    // job.
    this.#journal.append(line);
    const saved = values === null ? null : this.#variables.saveDurably(values);
    await Promise.all([this.sync(), saved]).catch((error: unknown) => {
      throw error instanceof MeshError ? error : new MeshError('io', messageOf(error), error);
    });
  }

  /** Removes a job that is refused because it could not be written. */
  forget(job: JobId): void {
    this.#state.open.delete(job);
    this.#removeVariables(job);
  }

  #splitOffVariables(entry: OriginEntry): SplitEntry {
    return splitOffVariables(entry, 'job' in entry ? this.#state.open.get(entry.job) : undefined);
  }

  /**
   * Saves variables, which may be secrets, apart from the journal.
   * @returns false if the disk refuses them
   */
  #saveVariables(values: JobVariables): boolean {
    try {
      this.#variables.save(values);
      return true;
    } catch (error) {
      this.#options.log.warn('the variables of a job are kept in the journal', {
        error: messageOf(error),
      });
      return false;
    }
  }

  #removeVariables(job: JobId): void {
    const warning = 'the variables of a job that has ended stay on the disk';
    tryOrWarn(this.#options.log, warning, { job }, () => this.#variables.remove(job));
  }

  /**
   * Resolves once all entries are on the disk.
   * @throws MeshError `io`
   */
  sync(): Promise<void> {
    return this.#journal.sync();
  }

  dropOld(): void {
    let dropped = 0;
    for (const entry of this.#recordsToDrop()) {
      if (dropped >= DROPPED_AT_ONCE_MAX) return;
      this.note(entry);
      dropped += 1;
    }
  }

  /**
   * Yields a `dropped` entry for each expired or surplus record. Apply each entry before taking the
   * next.
   */
  *#recordsToDrop(): Iterable<DroppedEntry> {
    const { keepMax, keepDays } = this.#options;
    const nowMs = this.#options.wallMs();
    for (const [job, { finished_ms: finishedMs, mesh }] of this.#state.finished) {
      const isOld = nowMs - (finishedMs ?? nowMs) > keepDays * DAY_MS;
      if (!isOld && this.#state.finished.size <= keepMax) return;
      yield { e: 'dropped', job, at_ms: nowMs, mesh };
    }
  }

  close(): Promise<void> {
    return this.#journal.close();
  }
}
