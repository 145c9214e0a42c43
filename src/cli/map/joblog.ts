import { closeSync, fstatSync, ftruncateSync, openSync, readFileSync, writeSync } from 'node:fs';
import { constants } from 'node:os';
import {
  formatSize,
  MeshError,
  messageOf,
  MIB,
  MS_PER_SECOND,
  nothingRun,
  withoutBom,
} from '../../util/index.ts';
import type { RunReport } from '../../client/run-reports.ts';
import { exitCodeOf } from '../run/exit-code.ts';
import { writeWhole } from '../../platform/files/descriptors.ts';

/**
 * The header of GNU parallel's `--joblog`. `map` writes the same format, so that the same tools can
 * read it.
 */
const HEADER = 'Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand';
const COLUMNS = HEADER.split('\t');
/** Stands for the host of a job that did not run. */
const NO_HOST = ':';
/** The host of an item of unknown outcome is `NODE:JOB`, and in a group `NODE:JOB:INDEX`. */
const HOST_WITH_JOB = /:(?<job>[0-9A-Z]{26})(?::(?<index>\d+))?$/;
const RUNTIME_WIDTH = 10;
/** 100,000 jobs with commands of 1,000 characters are 105 MB. */
const JOBLOG_BYTES_MAX = 256 * MIB;

export interface JoblogEntry {
  /** From 1, in the order of the arguments. */
  readonly seq: number;
  readonly command: string;
  /** Wall clock, milliseconds since 1970. */
  readonly startMs: number;
  readonly runtimeMs: number;
  readonly run: RunReport;
}

export interface UnknownItem {
  readonly job: string;
  /** Its place in that job, if that is a group. */
  readonly index: number | null;
}

export interface JoblogOutcome {
  readonly succeeded: boolean;
  readonly command: string;
  readonly unknown?: UnknownItem;
}

/**
 * Formats one line, without its newline. Newlines in the command become NUL bytes, as in GNU
 * parallel.
 */
export function joblogLine({ seq, command, startMs, runtimeMs, run }: JoblogEntry): string {
  const start = (startMs / MS_PER_SECOND).toFixed(3);
  const runtime = (runtimeMs / MS_PER_SECOND).toFixed(3).padStart(RUNTIME_WIDTH);
  const { exitCode, signal } = joblogEnd(run);
  const sentBytes = 0;
  const oneLineCommand = command.replaceAll('\n', '\0');
  return [
    seq,
    hostOf(run),
    start,
    runtime,
    sentBytes,
    run.stdout_bytes,
    exitCode,
    signal,
    oneLineCommand,
  ].join('\t');
}

function hostOf({ executed_on: node, reason, job_id: job, group_index: index }: RunReport): string {
  const host = node ?? NO_HOST;
  if (reason !== 'unknown' || job === null) return host;
  return index === undefined ? `${host}:${job}` : `${host}:${job}:${index}`;
}

/**
 * The columns Exitval and Signal. After a signal, Exitval is 0. A cancelled job counts as ended by
 * SIGTERM.
 */
export function joblogEnd(result: RunReport): {
  readonly exitCode: number;
  readonly signal: number;
} {
  if (result.reason === 'cancelled') return { exitCode: 0, signal: constants.signals.SIGTERM };

  const signalNumbers: Readonly<Record<string, number>> = constants.signals;
  const signal =
    result.reason === 'signaled' && result.signal !== null
      ? (signalNumbers[result.signal] ?? 0)
      : 0;
  return signal > 0 ? { exitCode: 0, signal } : { exitCode: exitCodeOf(result), signal: 0 };
}

interface ParsedJoblog {
  jobs: Map<number, JoblogOutcome>;
  /** The last line if it was cut off, and else ''. */
  incompleteLine: string;
}

/** Reads the results in a joblog of meshwork or GNU parallel, by job number. */
export function parseJoblog(text: string, path: string): ParsedJoblog {
  const [header = '', ...lines] = withoutBom(text).split('\n');
  const endsWithCrLf = header === `${HEADER}\r`;
  if (text !== '' && header !== HEADER && !endsWithCrLf) {
    const remedy =
      'nothing was run and the file is as it was: give another file, or remove this one';
    throw new MeshError('bad_argument', `--joblog ${path} exists and is no joblog; ${remedy}`);
  }

  const last = lines.at(-1) ?? '';
  const incompleteLine = last.split('\t').length < COLUMNS.length ? last : '';
  if (incompleteLine !== '') lines.pop();

  const jobs = new Map<number, JoblogOutcome>();
  for (const [index, stored] of lines.entries()) {
    const line = endsWithCrLf ? stored.replace(/\r$/, '') : stored;
    if (line === '') continue;
    // The header is line 1.
    const lineNumber = index + 2;
    const { seq, ...outcome } = parseLine(line, `--joblog ${path}, line ${lineNumber}`);
    jobs.set(seq, outcome);
  }
  return { jobs, incompleteLine };
}

/** @param place how an error names the line */
function parseLine(line: string, place: string): JoblogOutcome & { readonly seq: number } {
  const fields = line.split('\t');
  const numberIn = (column: string): number => Number(fields[COLUMNS.indexOf(column)]);

  const seq = numberIn('Seq');
  if (!Number.isInteger(seq) || seq < 1 || fields.length < COLUMNS.length) {
    const remedy = 'nothing was run: correct or remove that line';
    throw new MeshError('bad_argument', `${place}: not the line of a joblog; ${remedy}`);
  }

  // The command is the last column, and may have tabs of its own.
  const command = fields.slice(COLUMNS.indexOf('Command')).join('\t').replaceAll('\0', '\n');
  const succeeded = numberIn('Exitval') === 0 && numberIn('Signal') === 0;
  const { job, index } = HOST_WITH_JOB.exec(fields[COLUMNS.indexOf('Host')] ?? '')?.groups ?? {};
  if (succeeded || job === undefined) return { seq, succeeded, command };

  const unknown = { job, index: index === undefined ? null : Number(index) };
  return { seq, succeeded, command, unknown };
}

/**
 * The file of `map --joblog`: one line for each ended job, from which `--resume-failed` learns what
 * to run again.
 */
export class Joblog {
  /** How jobs ended in earlier runs, if this run resumes them; else empty. */
  readonly earlier: ReadonlyMap<number, JoblogOutcome>;
  readonly #path: string;
  readonly #fd: number;

  /**
   * Opens the log, and empties it unless `resume` is set, as GNU parallel does. Any other kind of
   * file is refused.
   */
  constructor(path: string, resume: boolean) {
    this.#path = path;
    let fd: number | null = null;
    try {
      fd = openSync(path, 'a+', 0o666);
      const text = readJoblog(fd, path);
      const { jobs, incompleteLine } = parseJoblog(text, path);

      // A killed writer may have left an incomplete last line. It is removed, since the next line
      // would be joined to it.
      const kept = resume ? text.slice(0, text.length - incompleteLine.length) : '';
      if (kept !== text) ftruncateSync(fd, Buffer.byteLength(kept));
      if (kept === '') writeSync(fd, `${HEADER}\n`);
      else if (!kept.endsWith('\n')) writeSync(fd, '\n');

      this.#fd = fd;
      this.earlier = resume ? jobs : new Map();
    } catch (error) {
      if (fd !== null) closeSync(fd);
      if (error instanceof MeshError) throw error;
      throw nothingRun('io', `--joblog ${path}: ${messageOf(error)}`, error);
    }
  }

  /**
   * Appends a job's line. If writing fails, as on a full disk, the partial line is removed again.
   */
  append(entry: JoblogEntry): void {
    const stat = fstatSync(this.#fd);
    const line = Buffer.from(`${joblogLine(entry)}\n`);
    try {
      writeWhole(this.#fd, line);
    } catch (error) {
      if (stat.isFile()) ftruncateSync(this.#fd, stat.size);
      throw new MeshError('io', `--joblog ${this.#path}: ${messageOf(error)}`, error);
    }
  }

  close(): void {
    closeSync(this.#fd);
  }
}

/** A device or a pipe has the size 0, and is not read. */
function readJoblog(fd: number, path: string): string {
  const { size } = fstatSync(fd);
  if (size > JOBLOG_BYTES_MAX) {
    const text = `--joblog ${path} is larger than ${formatSize(JOBLOG_BYTES_MAX)}; nothing was run: give another file`;
    throw new MeshError('limit', text);
  }
  return size === 0 ? '' : readFileSync(path, 'utf8');
}
