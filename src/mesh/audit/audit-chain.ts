// The hash chain of the audit log: writes chained lines, and verifies a whole log.
import { createHash } from 'node:crypto';
import { fstatSync } from 'node:fs';
import { closeSegments, LINE_BYTES_MAX, linesOf, openSegments, type Segment } from './audit-segments.ts';
import { type Break, explainBreaks, type Fault, type Place, type Places } from './audit-breaks.ts';
import { type Gap, gapIn, type GapEntry } from './audit-gap.ts';

/** The value of `prev` in the first line of the log. */
export const NO_HASH = '0'.repeat(64);
const SUM_CHARS = 16;
/** How a line ends. Lines of the first release have no `sum`. */
const LINE_END = new RegExp(`("sum":"([0-9a-f]{${SUM_CHARS}})",)?"prev":"([0-9a-f]{64})"}\n?$`);
const LINE_END_BYTES = 128;
const PREV = /"prev":"[0-9a-f]{64}"/;
const NAMED_MAX = 20;
const CHANGED = { kind: 'changed', what: 'was changed after it was written' } as const;
const BEGINS_LATE = 'is the first one here, but others were written before it: they are missing';
const ENDS_EARLY = 'is the last one here, but the running daemon wrote others after it: they are missing';

export const hashOf = (line: string | Uint8Array): string => createHash('sha256').update(line).digest('hex');

const sumOf = (line: string | Uint8Array): string => hashOf(line).slice(0, SUM_CHARS);

/**
 * Makes a line of the log. `prev`, the hash of the line before, shows lines that are changed, removed, inserted or moved
 * later. No line follows the last one, so each line also has `sum`, a hash of the rest of that line.
 */
export function chainedLine(body: { readonly at: string }, prev: string): Buffer {
  const start = `${JSON.stringify(body).slice(0, -1)},`;
  const end = `"prev":"${prev}"}\n`;
  return Buffer.from(`${start}"sum":"${sumOf(start + end)}",${end}`, 'utf8');
}

export interface AuditFault {
  readonly segment: string;
  readonly line: number;
  readonly kind: Fault['kind'];
  readonly found: string;
}

/** Entries that were never written, because the log could not be written then. Nobody removed them. */
export interface AuditGap extends Gap {
  readonly segment: string;
  /** The number of the line that reports the gap. The missing entries would stand before it. */
  readonly line: number;
  readonly until: string;
}

/** Each list has the first NAMED_MAX of its kind. */
export interface AuditCheck {
  readonly segments: number;
  readonly lines: number;
  readonly faults: readonly AuditFault[];
  /** Lines that a crash or a full disk cut off, as `audit.log, line 7`. Nobody changed them. */
  readonly cut: readonly string[];
  readonly gaps: readonly AuditGap[];
  readonly more: { readonly faults: number; readonly cut: number; readonly gaps: number };
  /** The last line is cut off, or the daemon is writing it right now. */
  readonly endsCut: boolean;
  /** Hash of the last line, or NO_HASH. */
  readonly last: string;
}

export interface CheckOptions {
  readonly newestOnly?: boolean;
  /** Hash of the line that the running daemon wrote last. If no line has this hash, lines are missing at the end. */
  readonly written?: string | null;
}

/** Checks that all segments' lines are one chain. A daemon may write meanwhile, and the oldest segments may be gone. */
export function checkAudit(path: string, { newestOnly = false, written = null }: CheckOptions = {}): AuditCheck {
  const all = openSegments(path);
  try {
    const filled = all.filter(({ fd }) => fstatSync(fd).size > 0);
    const read = newestOnly ? filled.slice(-1) : filled;
    const walk = new ChainWalk(all.length === 1, written);
    for (const segment of read) walk.read(segment);
    return { segments: all.length, ...walk.finish(read) };
  } finally {
    closeSegments(all);
  }
}

interface Line {
  readonly at: Place;
  readonly hash: string;
  readonly prev: string | null;
  readonly text: string;
  /** `unproven`: without a `sum`. `unread`: without an end. */
  readonly state: 'sound' | 'unproven' | 'changed' | 'unread';
  readonly gap: GapEntry | null;
}

/** Goes through the lines from the oldest to the newest, and collects what does not fit. */
class ChainWalk {
  readonly #beginsHere: boolean;
  readonly #written: string | null;
  readonly #faults: Fault[] = [];
  readonly #breaks: Break[] = [];
  readonly #cut: string[] = [];
  readonly #gaps: AuditGap[] = [];
  #last: Line | null = null;
  #stateBefore: Line['state'] | null = null;
  #hasWritten = false;

  /** @param beginsHere no segment has fallen away, so the first line must be the first ever */
  constructor(beginsHere: boolean, written: string | null) {
    this.#beginsHere = beginsHere;
    this.#written = written;
  }

  read(segment: Segment): void {
    let number = 0;
    for (const bytes of linesOf(segment)) {
      number += 1;
      const at = { segment: segment.name, line: number, index: (this.#last?.at.index ?? -1) + 1 };
      const line = parseLine(at, bytes);
      this.#hasWritten ||= line.hash === this.#written;
      this.#compare(this.#last, line);
      if (line.gap !== null) {
        const { entries, since, at: until } = line.gap;
        this.#gaps.push({ segment: segment.name, line: number, entries, since, until });
      }
      this.#stateBefore = this.#last?.state ?? null;
      this.#last = line;
    }
  }

  finish(segments: readonly Segment[]): Omit<AuditCheck, 'segments'> {
    const last = this.#last;
    const endsCut = last?.state === 'unread' && isCutOff(last.text);
    if (endsCut) this.#noteCut(last);
    // If the line before has a `sum`, this line was written with one, too.
    else if (last?.state === 'unread' || (last?.state === 'unproven' && this.#stateBefore === 'sound')) {
      this.#noteFault({ at: last.at, ...CHANGED });
    }
    if (this.#breaks.length > 0)
      for (const fault of explainBreaks(this.#breaks, placesIn(segments))) this.#noteFault(fault);
    if (last !== null && this.#written !== null && !this.#hasWritten && this.#faults.length === 0) {
      this.#noteFault({ at: last.at, kind: 'missing', what: ENDS_EARLY });
    }
    const faults = this.#faults.toSorted((a, b) => a.at.index - b.at.index).slice(0, NAMED_MAX);
    const beyond = ({ length }: readonly unknown[]): number => Math.max(0, length - NAMED_MAX);
    return {
      lines: last === null ? 0 : last.at.index + 1,
      faults: faults.map(({ at, kind, what }) => ({
        segment: at.segment,
        line: at.line,
        kind,
        found: `${placeText(at)} ${what}`,
      })),
      cut: this.#cut.slice(0, NAMED_MAX),
      gaps: this.#gaps.slice(0, NAMED_MAX),
      more: { faults: beyond(this.#faults), cut: beyond(this.#cut), gaps: beyond(this.#gaps) },
      endsCut,
      last: last?.hash ?? NO_HASH,
    };
  }

  #compare(before: Line | null, line: Line): void {
    if (before?.state === 'unread') {
      // A daemon that starts after a crash continues the chain behind half a line.
      if (line.prev === before.hash) this.#noteCut(before);
      else this.#noteFault({ at: before.at, ...CHANGED });
    }
    const { at, prev } = line;
    if (line.state === 'changed') return this.#noteFault({ at, ...CHANGED });
    if (prev === null) return;
    if (before === null) {
      if (this.#beginsHere && prev !== NO_HASH) this.#noteFault({ at, kind: 'missing', what: BEGINS_LATE });
      return;
    }
    const isComparable = before.state === 'sound' || before.state === 'unproven';
    if (!isComparable || prev === before.hash) return;
    this.#breaks.push({ at, prev, isBeforeSound: before.state === 'sound' });
  }

  #noteCut({ at }: Line): void {
    this.#cut.push(placeText(at));
  }

  #noteFault(fault: Fault): void {
    this.#faults.push(fault);
  }
}

function parseLine(at: Place, bytes: Buffer): Line {
  const text = bytes.toString('latin1');
  // The newline that a crash cut off comes with the next start.
  const whole = text.endsWith('\n') ? bytes : Buffer.concat([bytes, Buffer.from('\n')]);
  const hash = hashOf(whole);
  const [end, sumPart = '', sum, prev] = LINE_END.exec(text.slice(-LINE_END_BYTES)) ?? [];
  if (end === undefined || prev === undefined) return { at, hash, prev: null, text, state: 'unread', gap: null };
  if (sum === undefined) return { at, hash, prev, text: '', state: 'unproven', gap: null };
  const start = text.length - end.length;
  const rest = Buffer.concat([whole.subarray(0, start), whole.subarray(start + sumPart.length)]);
  if (sumOf(rest) !== sum) return { at, hash, prev, text: '', state: 'changed', gap: null };
  return { at, hash, prev, text: '', state: 'sound', gap: gapIn(text) };
}

/** Half a line, as a crash, a full disk or a power failure leaves it. */
const isCutOff = (text: string): boolean =>
  text.length <= LINE_BYTES_MAX && !text.trimEnd().endsWith('}') && !PREV.test(text);

const placeText = ({ segment, line }: Place): string => `${segment}, line ${line}`;

/** Finds lines by their hashes and their numbers. Reads the log once more, which only a damaged one needs. */
function placesIn(read: readonly Segment[]): Places {
  const places: Place[] = [];
  const byHash = new Map<string, Place>();
  for (const segment of read) {
    let line = 0;
    for (const bytes of linesOf(segment)) {
      line += 1;
      const place = { segment: segment.name, line, index: places.length };
      places.push(place);
      byHash.set(hashOf(bytes), place);
    }
  }
  return { withHash: (hash) => byHash.get(hash) ?? null, at: (index) => places[index] ?? null };
}
