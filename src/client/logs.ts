// Reads the output of any job from the daemon, piece by piece: a piece ends at a gap, at a new
// attempt, or where the connection is lost.
import { MeshError } from '../util/index.ts';
import type { ApiResults } from '../protocol/control-reports.ts';
import type { LogStream } from '../protocol/jobs/job-query.ts';
import { STREAM_WINDOW_BYTES } from '../protocol/streams/stream-mux.ts';
import { connectionLost, type DaemonLink } from './connection.ts';
import { OutputReader, type OutputHandler } from './streams.ts';

/**
 * How many gaps may follow each other without a byte between them. A log that outruns its reader
 * has a few.
 */
const EMPTY_PIECES_MAX = 64;

export interface LogsRequest {
  readonly job: string;
  readonly stream: LogStream;
  /** Offset of the first byte. stdout, stderr and the merged output each count their own bytes. */
  readonly offset: number;
  readonly follow: boolean;
}

export interface LogsIo {
  readonly onBytes: OutputHandler;
  /**
   * Called when the bytes from `from` up to `to` are not kept (see `gapText`); reading goes on at
   * `to`.
   */
  readonly onGap?: (from: number, to: number) => void;
  /** Called when the job was run again: the output of this attempt follows, from its offset 0. */
  readonly onAttempt?: (attempt: number) => void;
  /** Stops reading; the promise then resolves with what was delivered. */
  readonly signal?: AbortSignal;
}

export interface Gap {
  readonly from: number;
  readonly to: number;
}

export const gapText = (stream: LogStream, from: number, to: number): string =>
  `bytes ${from} to ${to} of ${stream === 'merged' ? 'the output' : stream} were dropped: the job wrote more than is kept (jobs.output_max_bytes), or the disk of its node was full`;

/**
 * Reads a log, and skips its gaps. With `follow`, reads on until the job ends, also over lost links
 * and reruns.
 */
export async function readLogs(
  link: DaemonLink,
  request: LogsRequest,
  io: LogsIo,
): Promise<ApiResults['logs']> {
  let { job, offset } = request;
  let attempt: number | null = null;
  let emptyPieces = 0;
  for (;;) {
    const asked: PieceRequest = { ...request, job, attempt, offset };
    const { answer, receivedUpTo } = await readPiece(link, asked, io);
    if (answer === null) {
      offset = receivedUpTo;
      await link.reconnect();
      continue;
    }

    ({ job, attempt } = answer);
    if (io.signal?.aborted === true)
      return { ...answer, from: request.offset, next_offset: receivedUpTo };
    if (answer.run_again !== null) {
      attempt = answer.run_again;
      io.onAttempt?.(attempt);
      offset = 0;
      continue;
    }

    const gaps = gapsAround(answer, offset, receivedUpTo);
    for (const { from, to } of gaps) io.onGap?.(from, to);

    const hadBytes = receivedUpTo > Math.max(answer.from, offset);
    emptyPieces = hadBytes ? 0 : emptyPieces + 1;
    offset = answer.next_offset;
    if (emptyPieces > EMPTY_PIECES_MAX) throw onlyGaps(job, offset);
    if (answer.ended || gaps.length === 0) return { ...answer, from: request.offset };
  }
}

function onlyGaps(job: string, offset: number): MeshError {
  const text = `the node that keeps the output of job ${job} tells of gaps and nothing else; reading stopped at offset ${offset}`;
  return new MeshError('io', text);
}

/** The gaps around a piece: at most one before its first byte, and one after its last. */
function gapsAround(answer: ApiResults['logs'], askedFrom: number, receivedUpTo: number): Gap[] {
  const before = { from: askedFrom, to: answer.from };
  const after = { from: receivedUpTo, to: answer.next_offset };
  return [before, after].filter(({ from, to }) => to > from);
}

type PieceRequest = LogsRequest & { readonly attempt: number | null };

interface ReadPiece {
  /** Null if the connection was lost first. */
  readonly answer: ApiResults['logs'] | null;
  /** The offset after the last byte that was delivered. */
  readonly receivedUpTo: number;
}

/** Reads up to a gap, a new attempt or the end of the log. */
async function readPiece(link: DaemonLink, request: PieceRequest, io: LogsIo): Promise<ReadPiece> {
  const connection = await link.connection();
  if (connection.closed) throw connectionLost('the connection is closed');

  const stop = (): void => reader.drop();
  const reader = new OutputReader(io.onBytes, stop);
  const streamId = reader.open(connection.mux);
  io.signal?.addEventListener('abort', stop);

  try {
    const params = { ...request, stream_id: streamId, window_bytes: STREAM_WINDOW_BYTES };
    const answer = (await connection.request('logs', params)) as ApiResults['logs'];
    const fault = io.signal?.aborted === true ? null : await reader.whenEnded();
    if (fault !== null) throw fault.error;
    return { answer, receivedUpTo: Math.max(answer.from, request.offset) + reader.receivedBytes };
  } catch (error) {
    const goesOnLater = request.follow && connection.closed && connection.canReconnect;
    if (!goesOnLater) throw error;
    return { answer: null, receivedUpTo: request.offset + reader.receivedBytes };
  } finally {
    reader.drop();
    io.signal?.removeEventListener('abort', stop);
  }
}
