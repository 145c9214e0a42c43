// A restarted daemon must know which attempts it gave to the runner, so that it never starts one
// twice. So the executor writes each start and end to a journal.
import { dirname } from 'node:path';
import { z } from 'zod';
import { countOf, type Logger, type MeshId, MIB } from '../../util/index.ts';
import { AttemptRecords, type RetentionLimits } from '../rules/executor/attempt-records.ts';
import {
  type AttemptEntry,
  type GapEntry,
  attemptEntrySchema,
  gapEntrySchema,
} from '../../protocol/jobs/journal-entries.ts';
import { tryOpenJournal, StateJournal } from '../../platform/storage/state-journal.ts';
import { markLog } from '../../platform/storage/kept-output.ts';
import type { OpenedJournal } from '../../platform/storage/journal.ts';

/**
 * Stores the records of the attempts that ran on this node in
 * `MESHWORK_HOME/jobs/executor.journal`.
 */
export class AttemptJournal {
  readonly records: AttemptRecords;
  /** A notice for `status` if part of the journal could not be read; otherwise null. */
  readonly notice: string | null;
  /** The logs of the attempts lie beside the journal. */
  readonly #folder: string;
  readonly #journal: StateJournal<AttemptEntry | GapEntry>;
  /**
   * Says that the file was damaged, so that attempts of one runner process may be missing. It holds
   * until another process has replaced that runner.
   */
  #gap: GapEntry | null = null;

  /** Never throws: without its journal a node still runs jobs, and `status` says so. */
  static open(path: string, bounds: RetentionLimits, log: Logger): AttemptJournal {
    return new AttemptJournal(tryOpenJournal(path), bounds, log, path);
  }

  constructor(opened: OpenedJournal | string, bounds: RetentionLimits, log: Logger, path: string) {
    this.records = new AttemptRecords(bounds);
    this.#journal = new StateJournal(opened, {
      of: 'attempts',
      log,
      schema: z.union([attemptEntrySchema, gapEntrySchema]),
      apply: (entry) => this.#apply(entry),
      entries: () => this.#entries(),
      rewriteBytesMin: MIB,
    });

    this.#folder = dirname(path);
    for (const attempt of this.records.find(''))
      if (attempt.end?.acked === false) markLog(this.#folder, attempt, 'unfetched');

    const { skippedCount } = this.#journal;
    const hasFailedToOpen = typeof opened === 'string';
    this.notice = hasFailedToOpen ? unopenedNotice(path) : damageNotice(path, skippedCount);
    if (skippedCount > 0) this.#journal.rewrite();
  }

  /**
   * Notes a gap if the journal was damaged, and forgets one that is about an earlier runner.
   * @param runnerId null if there is no runner
   * @returns whether the journal has all attempts that this runner got
   */
  updateCompleteness(runnerId: string | null): boolean {
    const wasReadWhole = this.notice === null;
    if (!wasReadWhole && runnerId !== null) {
      this.#gap = { e: 'lacking', instance: runnerId };
      this.#journal.append(this.#gap);
    }

    if (this.#gap?.instance !== runnerId) this.#gap = null;
    return wasReadWhole && this.#gap === null;
  }

  /** Rewrites the file with what is still kept. Attempts that are stored without a mesh get this one. */
  compact(mesh: MeshId): void {
    this.records.assignMissingMesh(mesh);
    this.#journal.rewrite();
  }

  /**
   * Applies an entry and writes it to the file.
   * @returns false if the write failed, so a crash would lose it
   */
  record(entry: AttemptEntry): boolean {
    this.records.apply(entry);
    if (entry.e === 'ended') markLog(this.#folder, entry, 'unfetched');
    if (entry.e === 'acked') markLog(this.#folder, entry, 'fetched');
    return this.#journal.append(entry);
  }

  close(): Promise<void> {
    return this.#journal.close();
  }

  #apply(entry: AttemptEntry | GapEntry): void {
    if (entry.e === 'lacking') this.#gap = entry;
    else this.records.apply(entry);
  }

  #entries(): (AttemptEntry | GapEntry)[] {
    const ofAttempts = [...this.records.entries()];
    return this.#gap === null ? ofAttempts : [this.#gap, ...ofAttempts];
  }
}

const unopenedNotice = (path: string): string =>
  `${path} cannot be opened: jobs that run here are not known after a restart of this daemon`;

function damageNotice(path: string, damagedLines: number): string | null {
  if (damagedLines === 0) return null;
  return `${path} was damaged: ${countOf(damagedLines, 'line')} could not be read, the others were (see daemon.log)`;
}
