import { dirname, join } from 'node:path';
import type { OpenedJournal } from '../../../platform/storage/journal.ts';
import { StateJournal, tryOpenJournal } from '../../../platform/storage/state-journal.ts';
import type { JobRecord } from '../../../protocol/jobs/job-record.ts';
import {
  type DroppedEntry,
  type OpenEntry,
  type OriginEntry,
  originEntrySchema,
} from '../../../protocol/jobs/journal-entries.ts';
import {
  type AttemptKey,
  countOf,
  DAY_MS,
  type JobId,
  type Logger,
  MeshError,
  type MeshId,
  messageOf,
  MIB,
  tryOrWarn,
} from '../../../util/index.ts';
import {
  JobStoreState,
  journalEntryOfUnresolved,
  type UnresolvedEntry,
} from './job-store-state.ts';
import {
  hasVariableFile,
  type JobVariables,
  type SplitEntry,
  splitOffVariables,
  VariableFiles,
  type VariableStore,
  withVariables,
} from './variable-files.ts';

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
  /** Adds to each record of the journal the fields that it was stored without. */
  readonly upgradeRecord?: (record: JobRecord) => JobRecord;
}

/**
 * The jobs submitted here, in a journal: unfinished ones for the next daemon, and finished ones for
 * the command `jobs`.
 */
export class JobStore {
  readonly #options: JobStoreOptions;
  readonly #state = new JobStoreState();
  readonly open: ReadonlyMap<JobId, OpenEntry> = this.#state.open;
  readonly finished: ReadonlyMap<JobId, JobRecord> = this.#state.finished;
  readonly dropped: ReadonlyMap<JobId, DroppedEntry> = this.#state.dropped;
  readonly parents: ReadonlyMap<JobId, JobId> = this.#state.parents;
  readonly #journal: StateJournal<OriginEntry>;
  readonly #mayHaveLostStart: ReadonlySet<JobId>;
  readonly #variableFiles: VariableStore;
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

  /** @param opened the journal, or why it could not be opened */
  constructor(
    opened: OpenedJournal | string,
    variableFiles: VariableStore,
    options: JobStoreOptions,
  ) {
    this.#options = options;
    this.#variableFiles = variableFiles;
    this.#journal = new StateJournal(opened, {
      of: 'jobs',
      log: options.log,
      schema: originEntrySchema,
      apply: (entry) => this.#state.apply(this.#upgraded(entry)),
      entries: () => this.#state.entries().map((entry) => this.#withoutSavedVariables(entry)),
      rewriteBytesMin: REWRITE_BYTES_MIN,
    });

    this.#loadVariables();
    // Jobs with retries left may start again in any case, because their submitters allowed that.
    this.#mayHaveLostStart = new Set(
      this.#journal.hasLostEntries ? this.#jobsWithNoRetryLeft() : [],
    );

    this.dropOld();
    if (this.#journal.skippedCount > 0) this.#journal.rewrite();
  }

  #upgraded(entry: OriginEntry): OriginEntry {
    const { upgradeRecord } = this.#options;
    if (upgradeRecord === undefined || !('record' in entry)) return entry;
    return { ...entry, record: upgradeRecord(entry.record) };
  }

  #withoutSavedVariables(entry: OriginEntry): OriginEntry {
    const areSaved = entry.e === 'open' && hasVariableFile(entry);
    return areSaved ? this.#splitOffVariables(entry).forJournal : entry;
  }

  #loadVariables(): void {
    for (const [job, entry] of this.#state.open) {
      if (!hasVariableFile(entry)) continue;

      const variables = this.#variableFiles.load(job);
      if (variables === null) this.#variablesLost.add(job);
      else this.#state.open.set(job, withVariables(entry, variables));
    }
  }

  #jobsWithNoRetryLeft(): JobId[] {
    return [...this.#state.open.values()]
      .filter(({ reruns, spec }) => reruns.length >= spec.retries)
      .map(({ job }) => job);
  }

  /**
   * Whether a damaged journal may have lost the entry about the job's start. If so, the job must
   * not be started again.
   */
  mayHaveLostStart(job: JobId): boolean {
    return this.#mayHaveLostStart.has(job);
  }

  get notices(): readonly string[] {
    const { skippedCount, writeError } = this.#journal;
    const damageNotice = `${countOf(skippedCount, 'entry', 'entries')} of the journal of jobs could not be read at the start (see daemon.log): what was submitted here before may be missing or be told wrong`;
    const writeNotice = `jobs are not written to this node's disk, a restart forgets them: ${writeError}`;

    const notices: string[] = [];
    if (skippedCount !== 0) notices.push(damageNotice);
    if (writeError !== null) notices.push(writeNotice);
    return notices;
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
    this.#moveVariablesToFiles();
    this.#removeVariablesOfEndedJobs();
    for (const entry of this.#recordsToDrop()) this.#state.apply(entry);
    this.#journal.rewrite();
  }

  #moveVariablesToFiles(): void {
    for (const entry of this.#state.open.values()) {
      if (hasVariableFile(entry)) continue;

      const { forMemory, variables } = this.#splitOffVariables(entry);
      if (variables !== null && this.#saveVariables(variables)) this.#state.apply(forMemory);
    }
  }

  #removeVariablesOfEndedJobs(): void {
    for (const job of this.#variableFiles.jobs()) {
      if (!this.#state.open.has(job)) this.#removeVariables(job);
    }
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
    const endingJob = entry.e === 'finished' ? this.#state.open.get(entry.record.job) : undefined;

    const { forMemory, forJournal } = this.#saveVariablesApart(entry);
    this.#state.apply(forMemory);
    const isWritten = this.#journal.append(forJournal);

    if (isWritten && endingJob !== undefined && hasVariableFile(endingJob))
      this.#removeVariables(endingJob.job);
    if (entry.e === 'finished') this.dropOld();
    return isWritten;
  }

  /** Saves an entry's variables in their file. If the disk refuses that, they stay in the entry. */
  #saveVariablesApart(entry: OriginEntry): Pick<SplitEntry, 'forMemory' | 'forJournal'> {
    const split = this.#splitOffVariables(entry);
    if (split.variables === null) return split;

    const areSaved = this.#saveVariables(split.variables);
    return areSaved ? split : { forMemory: entry, forJournal: entry };
  }

  noteUnresolved(attempt: UnresolvedEntry): void {
    this.note(journalEntryOfUnresolved(attempt));
  }

  noteResolved({ job, attempt }: AttemptKey): void {
    this.note({ e: 'settled', job, attempt });
  }

  /** Has no effect if the job is unfinished, or if its record has been dropped. */
  replaceRecord(record: JobRecord): void {
    this.note({ e: 'late', record: { ...record, revised_ms: Date.now() } });
  }

  /**
   * As `note`, but resolves when all that the next daemon needs is on the disk.
   * @throws MeshError `io` if it is not
   */
  async noteDurably(entry: OriginEntry): Promise<void> {
    const { forMemory, forJournal, variables } = this.#splitOffVariables(entry);
    this.#state.apply(forMemory);

    // The entry is appended before the variables are saved, because later entries must find their
    // job.
    this.#journal.append(forJournal);
    const saved = variables === null ? null : this.#variableFiles.saveDurably(variables);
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
    const openJob = 'job' in entry ? this.#state.open.get(entry.job) : undefined;
    return splitOffVariables(entry, openJob);
  }

  /**
   * Saves variables, which may be secrets, apart from the journal.
   * @returns false if the disk refuses them
   */
  #saveVariables(variables: JobVariables): boolean {
    try {
      this.#variableFiles.save(variables);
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
    tryOrWarn(this.#options.log, warning, { job }, () => this.#variableFiles.remove(job));
  }

  /**
   * Resolves once all entries are on the disk.
   * @throws MeshError `io`
   */
  sync(): Promise<void> {
    return this.#journal.sync();
  }

  dropOld(): void {
    for (const entry of this.#recordsToDrop().take(DROPPED_AT_ONCE_MAX)) this.note(entry);
  }

  /**
   * Yields a `dropped` entry for each expired or surplus record. Apply each entry before taking the
   * next.
   */
  *#recordsToDrop(): Generator<DroppedEntry> {
    const { keepMax, keepDays } = this.#options;
    const nowMs = this.#options.wallMs();
    for (const [job, { finished_ms: finishedMs, mesh }] of this.#state.finished) {
      const ageMs = finishedMs === null ? 0 : nowMs - finishedMs;
      const isOld = ageMs > keepDays * DAY_MS;
      if (!isOld && this.#state.finished.size <= keepMax) return;
      yield { e: 'dropped', job, at_ms: nowMs, mesh };
    }
  }

  close(): Promise<void> {
    return this.#journal.close();
  }
}
