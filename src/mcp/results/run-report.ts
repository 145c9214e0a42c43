import { countOf, formatSize, sumOf } from '../../util/index.ts';
import { NO_CHANGES } from '../../protocol/sync/changes.ts';
import { shownRun } from '../../jobs/rules/run-object.ts';
import type { RunReport } from '../../client/run-reports.ts';
import type { LeftThere } from '../../client/types.ts';
import { KEPT_BYTES_MAX, type OutputCapture } from '../output/output-capture.ts';
import { redrawsNotice } from '../output/output-filter.ts';
import {
  fitText,
  withToolArgs,
  jsonChars,
  escaped,
  escapeDeep,
  type JsonDocument,
} from './shown-text.ts';
import {
  awayNotices,
  brief,
  briefChanges,
  briefError,
  briefNotices,
  briefPath,
  ERROR_CHARS_MAX,
} from './brief-fields.ts';
import { squeezed } from './short-errors.ts';

const LINE_CHARS_MAX = 2000;
const PATH_CHARS_MAX = 5000;
const TOOLS_MAX = 32;
/** An error leaves this much for each output that needs it, with the notice on its rest. */
const OUTPUT_CHARS_IN_ERROR = 2500;
const FITTING_TRIES_MAX = 4;
/**
 * Safety margin for the next try: an escape sequence is never split, so a cut may be off by this
 * many characters.
 */
const CUT_MARGIN_CHARS = 32;
const CUT_MARKER = '\n[... cut here, see notices ...]\n';

const STREAMS = ['stdout', 'stderr'] as const;

export interface JobOutcome {
  /** Its `stdout` and `stderr` are empty: the captures hold the output. */
  readonly run: RunReport;
  readonly stdout: OutputCapture;
  readonly stderr: OutputCapture;
}

export interface ResultTerms {
  /** The size of the whole result, as JSON. */
  readonly charsMax: number;
  /** The `wait_s` to suggest for following unfinished jobs. */
  readonly waitS: number;
  /** Makes the form in which the client gets a run object, so that only what it gets is counted. */
  readonly shorten?: ((run: JsonDocument) => JsonDocument) | undefined;
}

export interface BatchEntry {
  readonly index: number;
  readonly command: string;
  readonly outcome: JobOutcome;
}

/**
 * Whether meshwork refused, lost or cancelled the job, or had an error. A command's own failure or
 * timeout is none.
 */
export function meshworkFailed({ error, reason }: RunReport): boolean {
  return error !== undefined || ['refused', 'lost', 'unknown', 'cancelled'].includes(reason ?? '');
}

/**
 * Shortens and escapes a run object that has no outputs yet. Adds a notice on products that did not
 * come back.
 */
export function boundedRun(run: RunReport): RunReport {
  const { error } = run;
  return {
    // The lists of changes may have megabytes, so they are cut before they are escaped.
    ...escapeDeep({ ...shownRun(run), changes: NO_CHANGES }),
    notices: briefNotices([...run.notices, ...leftThereNotices(run)]),
    cwd: run.cwd === null ? null : brief(run.cwd, PATH_CHARS_MAX),
    tools: escapeDeep(Object.fromEntries(Object.entries(run.tools).slice(0, TOOLS_MAX))),
    route: brief(withToolArgs(run.route), LINE_CHARS_MAX),
    ...(run.detail !== undefined && { detail: brief(run.detail, LINE_CHARS_MAX) }),
    changes: briefChanges(run.changes),
    ...briefError(error && { ...error, message: withToolArgs(error.message) }, ERROR_CHARS_MAX),
  };
}

export const lacksRedraws = (outcome: JobOutcome): boolean =>
  STREAMS.some((stream) => outcome[stream].hasLeftOutRedraws());

/**
 * The result of one command: the run object with as much output as fits, and how to read the rest.
 */
export function runDocument(outcome: JobOutcome, terms: ResultTerms): JsonDocument {
  const { charsMax, waitS, shorten = (document) => document } = terms;
  const { away, notices, job_id: job } = outcome.run;
  const ofRedraws = job !== null && lacksRedraws(outcome) ? [redrawsNotice(job)] : [];
  const run = boundedRun({
    ...outcome.run,
    notices: [...awayNotices(away), ...notices, ...ofRedraws],
  });
  const next = nextStep(outcome.run, waitS);
  const whole = { ...run, ...(next !== null && { next }) };
  const forOutputs = sumOf(STREAMS, (stream) =>
    Math.min(outcome[stream].escapedChars(), OUTPUT_CHARS_IN_ERROR),
  );
  const bare = meshworkFailed(run) ? squeezed(whole, charsMax - forOutputs, shorten) : whole;

  let charsLeft = charsMax - jsonChars(shorten(bare));
  for (let tries = 1; ; tries++) {
    const document = withOutputs(bare, outcome, charsLeft);
    const excess = jsonChars(shorten(document)) - charsMax;
    if (excess <= 0 || tries > FITTING_TRIES_MAX) return document;

    // Notices about cut output need space as well, so less is left for the output. The last try
    // shows no output.
    charsLeft = tries < FITTING_TRIES_MAX ? charsLeft - excess - CUT_MARGIN_CHARS : 0;
  }
}

/**
 * Divides the remaining characters between both outputs. If one is cut, a notice says how to read
 * the rest.
 */
function withOutputs(bare: RunReport, outcome: JobOutcome, charsLeft: number): JsonDocument {
  const shares = sharesOf(outcome, charsLeft);

  const shown = { stdout: '', stderr: '' };
  const cutNotices: string[] = [];
  for (const stream of STREAMS) {
    const { head, tail } = outcome[stream].text();
    const fit = fitText(head, tail, CUT_MARKER, shares[stream]);
    shown[stream] = fit.text;
    if (fit.cut) cutNotices.push(escaped(cutNotice(stream, outcome, fit.headChars)));
  }

  return {
    ...bare,
    notices: [...bare.notices, ...cutNotices],
    ...shown,
    truncated: bare.truncated || cutNotices.length > 0,
  };
}

/** A short output is shown whole; two long ones share the space. */
function sharesOf({ stdout, stderr }: JobOutcome, charsLeft: number) {
  const needOf = (capture: OutputCapture): number =>
    capture.text().tail === null ? capture.escapedChars() : KEPT_BYTES_MAX;
  const shareBeside = (other: OutputCapture): number =>
    Math.max(Math.floor(charsLeft / 2), charsLeft - needOf(other));
  return { stdout: shareBeside(stderr), stderr: shareBeside(stdout) };
}

/** Says how to follow a job that goes on; null if it has ended. */
function nextStep({ job_id, state, away }: RunReport, waitS: number): string | null {
  if (state === 'finished' || job_id === null) return null;
  const standing = away === undefined ? 'The command goes on' : WAITS_FOR_NODE;
  return `${standing}; do not start it again. Call job_output with job_id "${job_id}", ${askingForEnd(waitS)}.`;
}

/** Nobody knows whether a command goes on while its node is silent. */
export const WAITS_FOR_NODE = 'The job waits for its node, and job_cancel ends that wait';

/** The last lines of a failed build or suite mostly name the cause. `grep` finds it otherwise. */
export const USUAL_TAIL_LINES = 60;

/** The arguments with which one call of `job_output` gets the verdict, and what led to it. */
export const askingForEnd = (waitS: number): string =>
  `until "end", tail ${USUAL_TAIL_LINES} and wait_s ${waitS} for its exit code and the end of its output`;

function cutNotice(stream: 'stdout' | 'stderr', outcome: JobOutcome, headChars: number): string {
  const capture = outcome[stream];
  const { job_id, state } = outcome.run;
  const size = `${stream} is cut here (${capture.totalBytes} bytes in all)`;
  const howToReadOn =
    job_id === null
      ? null
      : `job_output with job_id "${job_id}", stream "${stream}" and offset ${capture.offsetAt(headChars)} reads on, and its grep searches`;
  const whereWhole = state === 'finished' ? saveWhole(capture) : null;
  return [size, howToReadOn, whereWhole].filter((clause) => clause !== null).join('; ');
}

/**
 * Keeps an output in a file.
 * @returns where that is, or why it has failed; null if this output gets no file
 */
function saveWhole(capture: OutputCapture): string | null {
  const file = capture.saveToFile();
  if (capture.fileError !== null) return `the whole could not be kept here: ${capture.fileError}`;
  if (file === null) return null;

  const what = file.truncated ? `its first ${formatSize(file.bytesMax)} are` : 'all of it is';
  return `${what} also in ${file.path} on this machine, to read or search`;
}

const LEFT_NAMED_MAX = 3;

/**
 * Names what stayed on the executor and is in no other notice: a model may try to run one of them
 * here next.
 */
function leftThereNotices({
  changes,
  notice_facts: facts,
  executed_on: node,
}: RunReport): string[] {
  const explained = facts?.explained_paths ?? [];
  const unexplained = changes.left_there.filter(({ path }) => !explained.includes(path));
  const count = unexplained.length + (changes.more?.left_there ?? 0);
  if (count === 0) return [];

  const named = unexplained.slice(0, LEFT_NAMED_MAX).map(leftThereText);
  const more = count > named.length ? ` and ${count - named.length} more` : '';
  const what = named.length === 0 ? countOf(count, 'path') : `${named.join(', ')}${more}`;
  return [
    `git-ignored files stayed on ${node ?? 'that machine'}: ${what}. To fetch them, use the argument outputs`,
  ];
}

const leftThereText = ({ path, files, bytes }: LeftThere): string =>
  `${briefPath(path)} (${countOf(files, 'file')}, ${formatSize(bytes)})`;
