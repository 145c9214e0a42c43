export interface JournalDamage {
  readonly line: number;
  readonly offset: number;
  readonly bytes: number;
  readonly what: string;
}

/** An append-only file of JSON records. Its owner watches `bytes` and decides when to rewrite it. */
export interface Journal {
  readonly bytes: number;
  readonly isRewriting: boolean;
  /**
   * The record survives a crash of this process at once, and a power cut only after `sync`.
   * @throws MeshError `io`, or `limit` if the record or the journal would be too large; nothing was appended then
   */
  append(entry: object): void;
  /** Resolves when all that was appended before is on the disk. Calls share a flush. @throws MeshError `io` */
  sync(): Promise<void>;
  /**
   * Replaces the content by `entries`, which must not change meanwhile, and what is appended meanwhile. A crash leaves
   * the old content or the new, MeshError `io` the old. Must not be called while `isRewriting`.
   */
  rewrite(entries: readonly object[]): Promise<void>;
  /** Finishes what is under way and closes the file. Nothing may be called afterwards. */
  close(): Promise<void>;
}

export interface OpenedJournal {
  /** Parsed JSON in the order in which it was appended. Its shape is not checked. */
  readonly entries: readonly unknown[];
  readonly damage: readonly JournalDamage[];
  readonly journal: Journal;
}
