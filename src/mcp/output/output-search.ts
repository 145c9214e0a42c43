import { firstThatFit, MS_PER_SECOND } from '../../util/index.ts';
import {
  type FoundLine,
  LogSearch,
  prefixOf,
  type SearchTerms,
  textOfLine,
} from '../../client/log-search.ts';
import type { Gap } from '../../client/logs.ts';
import type { DaemonApi } from '../daemon-connection.ts';
import { type Piece, type Reading, readOutput, type ReadQuery } from './output-reading.ts';
import { clip, textChars } from '../results/shown-text.ts';

/** After this time a search returns what it has found, and where to go on. */
const SEARCH_MS_MAX = 10 * MS_PER_SECOND;
/** Of a longer line, such as minified code, only the part around the match is shown. */
const LINE_CHARS_MAX = 500;
const CHARS_BEFORE_MATCH = 100;
/** The second half of a surrogate pair, which a cut has parted from the first. */
const HALF_CHARACTER_AT_START = /^[\uDC00-\uDFFF]/;

interface ShownLine {
  readonly offset: number;
  readonly text: string;
}

interface Searched extends Pick<Piece, 'job' | 'attempt' | 'hasEnded' | 'gaps'> {
  readonly lines: readonly ShownLine[];
  /** Whether all output so far was searched. */
  readonly isThrough: boolean;
  /** Where the next search begins: before an unfinished last line, to which the job may yet add. */
  readonly searchedUpTo: number;
  readonly readUpTo: number;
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
  let firstOffset = query.offset;
  let searched = await searchOnce(api, query, terms);
  while (mayMatchLater(searched) && performance.now() < deadlineMs) {
    // This read only waits for more output.
    const waitMs = deadlineMs - performance.now();
    const { runAgain } = await readOutput(api, { ...query, offset: searched.readUpTo, waitMs });

    // The output of a new attempt begins at 0.
    if (runAgain !== null) firstOffset = 0;
    const offset = runAgain === null ? searched.searchedUpTo : 0;
    searched = await searchOnce(api, { ...query, offset }, terms);
  }

  const { job, hasEnded } = searched;
  const piece = (charsMax: number): Piece =>
    pieceOf(searched, firstOffset, Math.min(charsMax, query.bytesMax));
  return { job, hasEnded, piece };
}

const mayMatchLater = ({ isThrough, lines, hasEnded }: Searched): boolean =>
  isThrough && lines.length === 0 && !hasEnded;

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

  const isThrough = !enough.signal.aborted && !signal.aborted;
  const hasEnded = isThrough && read.ended;
  const wholeLinesEnd = search.searchedUpTo;
  if (isThrough) keep(search.finish());

  return {
    job: read.job,
    attempt: read.attempt,
    hasEnded,
    gaps,
    lines,
    isThrough,
    searchedUpTo: hasEnded ? search.searchedUpTo : wholeLinesEnd,
    readUpTo: read.next_offset,
  };
}

/** The first lines that were found, as many as fit. */
function pieceOf(searched: Searched, offset: number, charsMax: number): Piece {
  const { job, attempt, hasEnded, gaps, lines } = searched;
  const fitting = firstThatFit(lines, charsMax, ({ text }) => textChars(text));
  // One line is always shown, so that every call makes progress.
  const shown = lines.slice(0, Math.max(1, fitting.length));
  const firstLeftOut = lines[shown.length];

  return {
    job,
    attempt,
    hasEnded,
    offset,
    text: shown.map(({ text }) => text).join(''),
    nextOffset: firstLeftOut?.offset ?? searched.searchedUpTo,
    isEnd: hasEnded && firstLeftOut === undefined,
    isCut: !searched.isThrough || firstLeftOut !== undefined,
    gaps,
    hasLeftOutRedraws: false,
    runAgain: null,
  };
}

function shownLine(line: FoundLine): ShownLine {
  const whole = textOfLine(line);
  const isLong = whole.length > LINE_CHARS_MAX;
  const from = isLong ? Math.max(0, (line.matchAt ?? 0) - CHARS_BEFORE_MATCH) : 0;
  const shown = from === 0 ? whole : `…${whole.slice(from).replace(HALF_CHARACTER_AT_START, '')}`;
  return { offset: line.offset, text: `${prefixOf(line)}${clip(shown, LINE_CHARS_MAX)}\n` };
}
