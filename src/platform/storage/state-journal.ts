import type { z } from 'zod';
import { DAY_MS, type Logger, MeshError, messageOf } from '../../util/index.ts';
import { type Journal, type OpenedJournal, openJournal } from './journal.ts';

const REWRITE_GROWTH = 2;
const DAMAGE_LOGGED_MAX = 20;
/**
 * How often the owners of journals rewrite them, so that expired entries are removed from the disk.
 */
export const COMPACTION_MS = DAY_MS;

/**
 * Opens a journal, or returns the error message. Without its journal, a node still runs foreground
 * jobs.
 */
export function tryOpenJournal(path: string): OpenedJournal | string {
  try {
    return openJournal(path);
  } catch (error) {
    return messageOf(error);
  }
}

interface StateJournalOptions<E> {
  /** What the journal is about, for messages: `jobs`. */
  readonly of: string;
  readonly log: Logger;
  readonly schema: z.ZodType<E>;
  readonly apply: (entry: E) => void;
  /**
   * Returns entries that together make up the present state; rewriting replaces the journal by
   * them.
   */
  readonly entries: () => readonly E[];
  readonly rewriteBytesMin: number;
}

/**
 * Keeps a state that lives in memory on the disk as well. The owner applies each entry to the state
 * and appends it here. If an append fails, the whole state is written again once a later append
 * succeeds.
 */
export class StateJournal<E extends object> {
  /** How many damaged lines and unrecognised entries were skipped when the journal was opened. */
  readonly skippedCount: number;
  /**
   * True if an entry was lost that had taken effect. A torn last line never took effect, so it does
   * not count.
   */
  readonly hasLostEntries: boolean;
  readonly #options: StateJournalOptions<E>;
  #journal: Journal | null;
  /** The error that kept entries out of the journal; null if the journal is complete. */
  #writeError: string | null;
  /** How many appends have failed so far. A rewrite compares the number before and after. */
  #failedWrites = 0;
  #rewriteAtBytes: number;
  /** True if, during a rewrite, the state changed in a way that no entry records. */
  #rewriteAgain = false;

  constructor(opened: OpenedJournal | string, options: StateJournalOptions<E>) {
    this.#options = options;
    this.#journal = typeof opened === 'string' ? null : opened.journal;
    this.#writeError = typeof opened === 'string' ? opened : null;
    if (typeof opened === 'string')
      options.log.error(`the journal of ${options.of} cannot be opened`, { error: opened });

    const losses = typeof opened === 'string' ? NO_LOSSES : replay(opened, options);
    this.skippedCount = losses.skippedCount;
    this.hasLostEntries = losses.hasLostEntries;

    const bytes = this.#journal?.bytes ?? 0;
    this.#rewriteAtBytes = Math.max(options.rewriteBytesMin, bytes * REWRITE_GROWTH);
  }

  get writeError(): string | null {
    return this.#writeError;
  }

  /**
   * @returns false if the entry could not be written. It is then only in memory until a rewrite
   *   succeeds
   */
  append(entry: E): boolean {
    const journal = this.#journal;
    if (journal === null) return false;
    try {
      journal.append(entry);
    } catch (error) {
      const { log, of } = this.#options;
      if (this.#writeError === null)
        log.warn(`the journal of ${of} cannot be written`, { error: messageOf(error) });
      this.#writeError = messageOf(error);
      this.#failedWrites += 1;
      return false;
    }
    const isDue = this.#writeError !== null || journal.bytes > this.#rewriteAtBytes;
    if (isDue && !journal.isRewriting) this.rewrite();
    return true;
  }

  sync(): Promise<void> {
    if (this.#writeError === null && this.#journal !== null) return this.#journal.sync();
    return Promise.reject(
      new MeshError('io', this.#writeError ?? `the journal of ${this.#options.of} is closed`),
    );
  }

  /**
   * Begins to replace the journal by the present state. That drops damaged lines, so they are
   * reported only once.
   */
  rewrite(): void {
    const journal = this.#journal;
    if (journal?.isRewriting === true) this.#rewriteAgain = true;
    else if (journal !== null) void this.#rewrite(journal);
  }

  async close(): Promise<void> {
    const journal = this.#journal;
    this.#journal = null;
    await journal?.close();
  }

  async #rewrite(journal: Journal): Promise<void> {
    const { of, log, entries, rewriteBytesMin } = this.#options;
    const failedBefore = this.#failedWrites;
    try {
      await journal.rewrite(entries());
      this.#rewriteAtBytes = Math.max(rewriteBytesMin, journal.bytes * REWRITE_GROWTH);
      // The rewritten journal is complete, unless another append failed meanwhile.
      if (this.#failedWrites === failedBefore) this.#writeError = null;
    } catch (error) {
      this.#rewriteAtBytes = journal.bytes + rewriteBytesMin;
      log.warn(`the journal of ${of} cannot be rewritten`, { error: messageOf(error) });
    }
    if (this.#rewriteAgain) {
      this.#rewriteAgain = false;
      this.rewrite();
    }
  }
}

const NO_LOSSES = { skippedCount: 0, hasLostEntries: false };

/** Applies the entries of a journal to its owner's state, and logs what has to be skipped. */
function replay<E>(
  { journal, entries, damage }: OpenedJournal,
  { of, log, schema, apply }: StateJournalOptions<E>,
): typeof NO_LOSSES {
  let unknownCount = 0;
  for (const raw of entries) {
    const entry = schema.safeParse(raw);
    if (entry.success) apply(entry.data);
    else unknownCount += 1;
  }

  for (const { line, offset, bytes, what } of damage.slice(0, DAMAGE_LOGGED_MAX))
    log.error(`the journal of ${of} is damaged`, { line, offset, bytes, what });
  if (unknownCount > 0)
    log.error(`entries of the journal of ${of} are not understood`, { entries: unknownCount });

  // A torn last line has been cut off, so it began where the journal ends now.
  const hasDamageWithin = damage.some(({ offset }) => offset !== journal.bytes);
  return {
    skippedCount: damage.length + unknownCount,
    hasLostEntries: unknownCount > 0 || hasDamageWithin,
  };
}
