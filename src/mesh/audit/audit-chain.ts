import { hash as digest } from 'node:crypto';
import { fstatSync } from 'node:fs';
import {
  closeSegments,
  LINE_BYTES_MAX,
  linesOf,
  openSegments,
  type Segment,
} from './audit-segments.ts';
import { type ChainBreak, explainBreaks, type Fault, type LinePosition } from './audit-breaks.ts';

/** The value of `prev` in the first line of the log. */
export const NO_HASH = '0'.repeat(64);
const SUM_CHARS = 16;
/** How a line ends. Lines of the first release have no `sum`. */
const LINE_END = new RegExp(`("sum":"([0-9a-f]{${SUM_CHARS}})",)?"prev":"([0-9a-f]{64})"}\n?$`);
const LINE_END_BYTES = 128;
const PREV = /"prev":"[0-9a-f]{64}"/;
const GAP = /^\{"at":"([^"]+)","event":"gap","entries":([0-9]+),"since":"([^"]+)"/;
const LISTED_MAX = 20;
const CHANGED = { kind: 'changed', what: 'was changed after it was written' } as const;
const START_MISSING = 'is the first one here, but others were written before it: they are missing';
const END_MISSING =
  'is the last one here, but the running daemon wrote others after it: they are missing';

export const hashOf = (line: string | Uint8Array): string => digest('sha256', line, 'hex');

const sumOf = (line: string | Uint8Array): string => hashOf(line).slice(0, SUM_CHARS);

/**
 * Makes a line of the log. `prev`, the hash of the line before, reveals lines that are later
 * changed, removed, inserted or moved. No line follows the last one, so each line also has `sum`, a
 * hash of the rest of that line.
 */
export function chainedLine(body: { readonly at: string }, prev: string): Buffer {
  const start = `${JSON.stringify(body).slice(0, -1)},`;
  const end = `"prev":"${prev}"}\n`;
  return Buffer.from(`${start}"sum":"${sumOf(start + end)}",${end}`, 'utf8');
}

/**
 * Entries that could not be written, for example because the disk was full. Nobody removed them.
 */
export interface Gap {
  readonly entries: number;
  /** When the first of them should have been written. */
  readonly since: string;
}

/**
 * The entry that reports a gap. Its keys must stay in this order, because the pattern GAP matches
 * them.
 */
export const gapEntry = (at: string, { entries, since }: Gap) => ({
  at,
  event: 'gap',
  entries,
  since,
});

interface AuditFault {
  readonly segment: string;
  readonly line: number;
  readonly kind: Fault['kind'];
  readonly found: string;
}

interface AuditGap extends Gap {
  readonly segment: string;
  /** The number of the line that reports the gap. The missing entries would stand before it. */
  readonly line: number;
  readonly until: string;
}

export interface AuditCheck {
  readonly segments: number;
  readonly lines: number;
  readonly faults: readonly AuditFault[];
  /** Lines that a crash or a full disk cut off, as `audit.log, line 7`. Nobody changed them. */
  readonly cut: readonly string[];
  readonly gaps: readonly AuditGap[];
  /** How many entries each list lacks, since it has at most LISTED_MAX. */
  readonly more: { readonly faults: number; readonly cut: number; readonly gaps: number };
  /** The last line is cut off, or the daemon is writing it right now. */
  readonly endsCut: boolean;
  /** Hash of the last line, or NO_HASH. */
  readonly last: string;
}

interface CheckOptions {
  readonly newestOnly?: boolean;
  /**
   * Hash of the line that the running daemon wrote last. If no line has this hash, lines are
   * missing at the end.
   */
  readonly written?: string | null;
}

/**
 * Checks that all segments' lines are one chain. A daemon may write meanwhile, and the oldest
 * segments may be gone.
 */
export function checkAudit(
  path: string,
  { newestOnly = false, written = null }: CheckOptions = {},
): AuditCheck {
  const all = openSegments(path);
  try {
    const nonEmpty = all.filter(({ fd }) => fstatSync(fd).size > 0);
    const toCheck = newestOnly ? nonEmpty.slice(-1) : nonEmpty;
    const hasFirstLine = all.length === 1;
    return { segments: all.length, ...checkChain(toCheck, hasFirstLine, written) };
  } finally {
    closeSegments(all);
  }
}

interface Line {
  readonly at: LinePosition;
  readonly hash: string;
  readonly prev: string | null;
  /** Kept only of an `unparsed` line. */
  readonly text: string;
  /**
   * `sound`: its `sum` is right. `unproven`: it has no `sum`. `unparsed`: it does not end as
   * LINE_END expects.
   */
  readonly state: 'sound' | 'unproven' | 'changed' | 'unparsed';
  readonly gap?: AuditGap | undefined;
}

function* parsedLines(segments: readonly Segment[]): Generator<Line> {
  let index = 0;
  for (const segment of segments) {
    let line = 0;
    for (const bytes of linesOf(segment))
      yield parseLine({ segment: segment.name, line: ++line, index: index++ }, bytes);
  }
}

interface Findings {
  readonly faults: readonly Fault[];
  /** `explainBreaks` has yet to make faults of these. */
  readonly breaks: readonly ChainBreak[];
  readonly cut: readonly LinePosition[];
  readonly gaps: readonly AuditGap[];
  readonly last: Line | undefined;
  readonly hasLastWritten: boolean;
}

/**
 * @param hasFirstLine no older segment was rotated away, so the first line must be the first that
 *   was ever written
 * @param lastWrittenHash `written` of `CheckOptions`
 */
function checkChain(
  segments: readonly Segment[],
  hasFirstLine: boolean,
  lastWrittenHash: string | null,
): Omit<AuditCheck, 'segments'> {
  const found = walkChain(segments, hasFirstLine, lastWrittenHash);
  const { breaks, cut, gaps, last } = found;

  // Only a damaged log is read a second time.
  const ofBreaks = breaks.length > 0 ? explainBreaks(breaks, [...parsedLines(segments)]) : [];
  const faults = [...found.faults, ...ofBreaks];
  if (last !== undefined && !found.hasLastWritten && faults.length === 0)
    faults.push({ at: last.at, kind: 'missing', what: END_MISSING });

  const listed = faults.toSorted((a, b) => a.at.index - b.at.index).slice(0, LISTED_MAX);
  const unlisted = ({ length }: readonly unknown[]): number => Math.max(0, length - LISTED_MAX);
  return {
    lines: (last?.at.index ?? -1) + 1,
    faults: listed.map(auditFaultOf),
    cut: cut.slice(0, LISTED_MAX).map(placeText),
    gaps: gaps.slice(0, LISTED_MAX),
    more: { faults: unlisted(faults), cut: unlisted(cut), gaps: unlisted(gaps) },
    endsCut: last !== undefined && isCutOff(last),
    last: last?.hash ?? NO_HASH,
  };
}

/** Goes through the lines from the oldest to the newest, and collects what does not fit. */
function walkChain(
  segments: readonly Segment[],
  hasFirstLine: boolean,
  lastWrittenHash: string | null,
): Findings {
  const faults: Fault[] = [];
  const breaks: ChainBreak[] = [];
  const cut: LinePosition[] = [];
  const gaps: AuditGap[] = [];
  let before: Line | undefined;
  let last: Line | undefined;
  let hasLastWritten = lastWrittenHash === null;

  for (const line of parsedLines(segments)) {
    before = last;
    last = line;
    hasLastWritten ||= line.hash === lastWrittenHash;
    if (line.gap !== undefined) gaps.push(line.gap);

    if (before?.state === 'unparsed') {
      // A daemon that starts after a crash continues the chain behind half a line.
      if (line.prev === before.hash) cut.push(before.at);
      else faults.push({ at: before.at, ...CHANGED });
    }
    if (line.state === 'changed') faults.push({ at: line.at, ...CHANGED });
    const mustBeginChain = before === undefined && hasFirstLine;
    if (mustBeginChain && isIntact(line) && line.prev !== NO_HASH)
      faults.push({ at: line.at, kind: 'missing', what: START_MISSING });

    const broken = before === undefined ? null : breakBetween(before, line);
    if (broken !== null) breaks.push(broken);
  }

  if (last !== undefined && isCutOff(last)) cut.push(last.at);
  else if (last !== undefined && hasLostItsEnd(last, before))
    faults.push({ at: last.at, ...CHANGED });
  return { faults, breaks, cut, gaps, last, hasLastWritten };
}

const isIntact = ({ state }: Line): boolean => state === 'sound' || state === 'unproven';

/** Null if the line follows the one before it, or if either is damaged, which says enough. */
function breakBetween(before: Line, line: Line): ChainBreak | null {
  const { at, prev } = line;
  if (!isIntact(before) || !isIntact(line) || prev === null || prev === before.hash) return null;
  return { at, prev, isBeforeSound: before.state === 'sound' };
}

/** If the line before has a `sum`, the last line was written with one, too. */
const hasLostItsEnd = (last: Line, before: Line | undefined): boolean =>
  last.state === 'unparsed' || (last.state === 'unproven' && before?.state === 'sound');

function auditFaultOf({ at, kind, what }: Fault): AuditFault {
  return { segment: at.segment, line: at.line, kind, found: `${placeText(at)} ${what}` };
}

function parseLine(at: LinePosition, bytes: Buffer): Line {
  const text = bytes.toString('latin1');
  // A line is hashed with its newline even if a crash cut that off, because the daemon's next start
  // adds it.
  const whole = text.endsWith('\n') ? bytes : Buffer.concat([bytes, Buffer.from('\n')]);
  const hash = hashOf(whole);

  const [end, sumField = '', sum, prev] = LINE_END.exec(text.slice(-LINE_END_BYTES)) ?? [];
  if (end === undefined || prev === undefined)
    return { at, hash, prev: null, text, state: 'unparsed' };
  if (sum === undefined) return { at, hash, prev, text: '', state: 'unproven' };

  const sumAt = text.length - end.length;
  const withoutSum = Buffer.concat([
    whole.subarray(0, sumAt),
    whole.subarray(sumAt + sumField.length),
  ]);
  if (sumOf(withoutSum) !== sum) return { at, hash, prev, text: '', state: 'changed' };
  return { at, hash, prev, text: '', state: 'sound', gap: gapReportedIn(text, at) };
}

function gapReportedIn(text: string, { segment, line }: LinePosition): AuditGap | undefined {
  const [, until, entries, since = ''] = GAP.exec(text) ?? [];
  if (until === undefined) return undefined;
  return { segment, line, entries: Number(entries), since, until };
}

/** Whether the line is incomplete, as a crash, a full disk or a power failure leaves it. */
function isCutOff({ state, text }: Line): boolean {
  if (state !== 'unparsed') return false;
  return text.length <= LINE_BYTES_MAX && !text.trimEnd().endsWith('}') && !PREV.test(text);
}

const placeText = ({ segment, line }: LinePosition): string => `${segment}, line ${line}`;
