/** Entries of the audit log that could not be written, for example because the disk was full. */
export interface Gap {
  readonly entries: number;
  /** When the first of them should have been written. */
  readonly since: string;
}

/** A line of the log that stands where entries are missing. */
export interface GapEntry extends Gap {
  readonly at: string;
  readonly event: 'gap';
}

/** With its keys in the order that `gapIn` reads. */
export const gapEntry = (at: string, { entries, since }: Gap): GapEntry => ({ at, event: 'gap', entries, since });

const GAP = /^\{"at":"([^"]+)","event":"gap","entries":([0-9]+),"since":"([^"]+)"/;

export function gapIn(line: string): GapEntry | null {
  const [, at, entries, since] = GAP.exec(line) ?? [];
  if (at === undefined || since === undefined) return null;
  return gapEntry(at, { entries: Number(entries), since });
}
