/** The position of a line in the audit log. A segment is one of the log's files. */
export interface LinePosition {
  readonly segment: string;
  readonly line: number;
  /** Counts the lines of all segments, from 0. */
  readonly index: number;
}

/** A line whose `prev` is not the hash of the line that stands before it. */
export interface ChainBreak {
  readonly at: LinePosition;
  /** Hash of the line that was written before it. */
  readonly prev: string;
  /** Whether the previous line has a valid `sum`, which proves that it was not changed. */
  readonly isBeforeSound: boolean;
}

export interface Fault {
  readonly at: LinePosition;
  readonly kind: 'changed' | 'missing' | 'inserted' | 'moved';
  /** What is wrong, as a phrase to follow the line's position: "audit.log, line 7 …". */
  readonly what: string;
}

/**
 * Distinguishes missing lines from inserted or moved ones, which break the chain twice but are
 * reported once.
 */
export function explainBreaks(
  breaks: readonly ChainBreak[],
  lines: readonly { at: LinePosition; hash: string }[],
): Fault[] {
  const indexByHash = new Map(lines.map(({ at, hash }) => [hash, at.index]));
  const faults: Fault[] = [];
  /**
   * Indexes of lines that a fault names, and of their neighbours. A break at one of them needs no
   * fault of its own.
   */
  const accountedFor = new Set<number>();
  /** For each line at a break, the index of the line that was written before it, if that exists. */
  const predecessorOf = new Map(breaks.map(({ at, prev }) => [at.index, indexByHash.get(prev)]));

  for (const { at, isBeforeSound } of breaks) {
    const { index } = at;
    const predecessor = predecessorOf.get(index);
    if (accountedFor.has(index) || (predecessor !== undefined && accountedFor.has(predecessor)))
      continue;

    if (predecessorOf.get(index + 1) === index - 1) {
      // The next line continues the one before this one, so this one does not belong here.
      accountedFor.add(index).add(index + 1);
      faults.push(misplacedLine(at, predecessor === undefined ? 'inserted' : 'moved'));
    } else if (predecessor === undefined) {
      const what = isBeforeSound
        ? 'does not follow the line before it: lines between them are missing'
        : 'does not follow the line before it: that one was changed, or lines between them are missing';
      faults.push({ at, kind: 'missing', what });
    } else if (predecessor > index) {
      accountedFor.add(predecessor);
      faults.push(misplacedLine(at, 'moved'));
    } else if (!accountedFor.has(index - 1)) {
      // This line was written right after its predecessor, so whatever stands between them was
      // inserted.
      faults.push(misplacedLine(lines[predecessor + 1]?.at ?? at, 'inserted'));
    }
  }
  return faults;
}

const misplacedLine = (at: LinePosition, kind: 'moved' | 'inserted'): Fault =>
  kind === 'moved'
    ? { at, kind: 'moved', what: 'was written at another place: lines were put into another order' }
    : { at, kind: 'inserted', what: 'was not written there: it was inserted' };
