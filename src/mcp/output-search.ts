// Searches a job's output for `job_output`, as far as one result can show what is found.
import { MS_PER_SECOND } from '../util/index.ts';
import {
  type FoundLine,
  LogSearch,
  prefixOf,
  type SearchTerms,
  textOfLine,
} from '../client/log-search.ts';
import type { Gap } from '../client/logs.ts';
import type { DaemonApi } from './daemon-connection.ts';
import { type Piece, type Reading, readOutput, type ReadQuery } from './output-reading.ts';
import { clip, textChars } from './shown-text.ts';

/** After this time a search returns what it has found, and where to go on. */
const SEARCH_MS_MAX = 10 * MS_PER_SECOND;
/** Of a longer line, such as minified code, only the part around the match is shown. */
const LINE_CHARS_MAX = 500;
const CHARS_BEFORE_MATCH = 100;

interface ShownLine {
  readonly offset: number;
  readonly text: string;
}

interface Searched extends Reading {
  /** Null unless all output so far was searched in vain. */
  readonly inVain: { readonly wholeLinesEnd: number; readonly outputEnd: number } | null;
}

/**
 * Searches the output. If no line matches yet, waits up to `waitMs` for one that does.
 * @throws MeshError as ApiClient.logs does, and `bad_argument` if the pattern takes too long
 */
export async function searchOutput(
  api: DaemonApi,
  query: ReadQuery,
  terms: SearchTerms,
): Promise<Reading> {
  const deadlineMs = performance.now() + query.waitMs;
  let searched = await searchOnce(api, query, terms);
  while (searched.inVain !== null && !searched.hasEnded && performance.now() < deadlineMs) {
    const { wholeLinesEnd, outputEnd } = searched.inVain;
    await readOutput(api, { ...query, offset: outputEnd, waitMs: deadlineMs - performance.now() });
    searched = await searchOnce(api, { ...query, offset: wholeLinesEnd }, terms);
  }

  const { job, hasEnded, piece } = searched;
  return { job, hasEnded, piece: (charsMax) => ({ ...piece(charsMax), offset: query.offset }) };
}

async function searchOnce(
  api: DaemonApi,
  { job, stream, offset, bytesMax, signal }: ReadQuery,
  terms: SearchTerms,
): Promise<Searched> {
  const search = new LogSearch(terms, offset);
  const lines: ShownLine[] = [];
  const gaps: Gap[] = [];
  const enough = new AbortController();
  const deadlineMs = performance.now() + SEARCH_MS_MAX;
  let foundChars = 0;

  const keep = (found: readonly FoundLine[]): void => {
    for (const line of found.map(shownLine)) {
      lines.push(line);
      foundChars += line.text.length;
    }
    if (foundChars > bytesMax || performance.now() > deadlineMs) enough.abort();
  };
  const read = await api.logs(
    { job, stream, offset, follow: false },
    {
      onBytes: (bytes) => keep(search.take(bytes)),
      onGap: (from, to) => {
        gaps.push({ from, to });
        keep(search.skipTo(to));
      },
      signal: AbortSignal.any([enough.signal, signal]),
    },
  );

  // A running job may add to its last line, so the next search begins in front of that line.
  const isThrough = !enough.signal.aborted && !signal.aborted;
  const hasEnded = isThrough && read.ended;
  const wholeLinesEnd = search.searchedUpTo;
  if (isThrough) keep(search.finish());
  const searchedUpTo = hasEnded ? search.searchedUpTo : wholeLinesEnd;

  const piece = (charsMax: number): Piece => {
    const count = countWithin(lines, Math.min(charsMax, bytesMax));
    const shown = lines.slice(0, count);
    return {
      job: read.job,
      attempt: read.attempt,
      hasEnded,
      offset,
      text: shown.map(({ text }) => text).join(''),
      nextOffset: lines[count]?.offset ?? searchedUpTo,
      isEnd: hasEnded && count === lines.length,
      isCut: !isThrough || count < lines.length,
      gaps,
      runAgain: null,
    };
  };
  const isInVain = isThrough && lines.length === 0;
  const inVain = isInVain ? { wholeLinesEnd, outputEnd: read.next_offset } : null;
  return { job: read.job, hasEnded, piece, inVain };
}

function shownLine(line: FoundLine): ShownLine {
  const whole = textOfLine(line);
  const isLong = whole.length > LINE_CHARS_MAX;
  const from = isLong ? Math.max(0, (line.matchAt ?? 0) - CHARS_BEFORE_MATCH) : 0;
  // Half of a surrogate pair is no character.
  const part = from === 0 ? whole : `…${whole.slice(from).replace(/^[\uDC00-\uDFFF]/, '')}`;
  return { offset: line.offset, text: `${prefixOf(line)}${clip(part, LINE_CHARS_MAX)}\n` };
}

/** How many of the first lines fit. One always does, so that every call makes progress. */
function countWithin(lines: readonly ShownLine[], charsMax: number): number {
  let chars = 0;
  for (const [index, { text }] of lines.entries()) {
    chars += textChars(text);
    if (chars > charsMax) return Math.max(1, index);
  }
  return lines.length;
}
