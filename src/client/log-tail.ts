import { hasCode, KIB, NEWLINE, PastEndError } from '../util/index.ts';
import type { ApiClient } from './api-client.ts';
import type { LogsRequest } from './logs.ts';

type Logs = Pick<ApiClient, 'logs'>;
type Log = Pick<LogsRequest, 'job' | 'stream'>;

/**
 * The piece at the end of a log that is read first. Each piece before it is twice as long as the
 * one after.
 */
const FIRST_PIECE_BYTES = 64 * KIB;

/**
 * Finds the offset of the last `lines` lines of a log. It reads backwards from the end, only as far
 * as needed.
 * @param bytesMax if the lines are longer than this, fewer are taken, or the end of the last one. It
 * is asked again after each piece
 */
export async function offsetOfTail(
  api: Logs,
  log: Log,
  lines: number,
  bytesMax: () => number = () => Infinity,
): Promise<number> {
  const size = await sizeOf(api, log);
  if (lines === 0) return size;

  let lowestOffset = Math.max(0, size - bytesMax());
  let firstLineStart: number | undefined;
  let linesWanted = lines;
  // A newline that is the last byte begins no further line.
  let to = size - 1;
  for (let pieceBytes = FIRST_PIECE_BYTES; to > lowestOffset; pieceBytes *= 2) {
    const from = Math.max(lowestOffset, to - pieceBytes);
    const starts = await lineStarts(api, log, from, to, linesWanted);
    const start = starts.at(-linesWanted);
    if (start !== undefined) return start;

    firstLineStart = starts[0] ?? firstLineStart;
    linesWanted -= starts.length;
    to = from;
    lowestOffset = Math.max(0, size - bytesMax());
  }

  // There are fewer lines than were asked for, or they are longer than `bytesMax`.
  return lowestOffset === 0 ? 0 : (firstLineStart ?? lowestOffset);
}

/**
 * Gets a log's size from the error for a read past its end, since the record of a running job lacks
 * the size.
 */
async function sizeOf(api: Logs, log: Log): Promise<number> {
  try {
    const request = { ...log, offset: Number.MAX_SAFE_INTEGER, follow: false };
    return (await api.logs(request, { onBytes: () => undefined })).next_offset;
  } catch (error) {
    if (error instanceof PastEndError) return error.logBytes;
    // The job is unknown, has not begun, or has not written yet. The caller's read from offset 0
    // will tell which.
    if (hasCode(error, 'job_unknown', 'offset_out_of_range')) return 0;
    throw error;
  }
}

/**
 * The offsets at which lines begin within a byte range, in order: all of them, or at least the last
 * `wanted`.
 */
async function lineStarts(
  api: Logs,
  log: Log,
  from: number,
  to: number,
  wanted: number,
): Promise<number[]> {
  const enough = new AbortController();
  let starts: number[] = [];
  let offset = from;

  const onBytes = (bytes: Uint8Array): void => {
    let newlineAt = bytes.indexOf(NEWLINE);
    while (newlineAt >= 0 && offset + newlineAt < to) {
      starts.push(offset + newlineAt + 1);
      newlineAt = bytes.indexOf(NEWLINE, newlineAt + 1);
    }
    if (starts.length > 2 * wanted) starts = starts.slice(-wanted);

    offset += bytes.byteLength;
    if (offset > to) enough.abort();
  };
  const onGap = (_from: number, gapEnd: number): void => {
    offset = gapEnd;
  };

  await api.logs(
    { ...log, offset: from, follow: false },
    { onBytes, onGap, signal: enough.signal },
  );
  return starts;
}
