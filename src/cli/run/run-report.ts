// Prints the end of a job for the user: notices, errors, and the summary of where it ran.
import {
  countOf,
  errorCodeOf,
  escapeControls,
  formatDuration,
  formatSize,
  messageOf,
  cliCommand,
  systemCodeOf,
  groupedCountOf,
} from '../../util/index.ts';
import { adviceOf } from '../../jobs/rules/node-away-text.ts';
import { changeCounts, nullIfRefused, refusalReport } from '../../client/run-reports.ts';
import type { SplitFacts } from '../../client/split/own-run.ts';
import type { ApiClient, JobSpec, JobTrace, RunObject } from '../../client/types.ts';
import {
  addChanges,
  folderInProject,
  leftLines,
  EMPTY_TOTALS,
  printRemarks,
  printChanges,
} from './changes-view.ts';
import { EXIT_MESHWORK } from './exit-code.ts';
import { printWaitingNotices, wasShown } from './live-notices.ts';
import { outputError, printError, printJson } from '../output.ts';
import { commandText, quote } from '../argument-bytes.ts';
import type { JobOptions } from '../job-options.ts';
import { painter, textTable } from '../text-table.ts';
import { allLocks } from '../../client/job-spec.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';

/**
 * Prints a job's last notices and errors.
 * @param isOwnEnd true omits a cancellation, as when this process caused it
 */
export function reportEnd(result: RunObject, isOwnEnd: boolean): void {
  printWaitingNotices();
  const cancellation = isOwnEnd ? [] : cancellationOf(result);
  for (const line of [...otherNotices(result), ...failureOf(result), ...cancellation])
    printError(line);
}

/**
 * Prints the changes and last lines of a split run; nothing if its job has left no lines to print.
 */
export function printSplitSummary(facts: SplitFacts | null, { cwd, sync }: JobSpec): void {
  if (facts?.lastLines === undefined) return;
  if (facts.changes !== undefined)
    printChanges(addChanges(EMPTY_TOTALS, facts.changes, null), cwd, sync?.root ?? null);
  for (const line of facts.lastLines) printError(line);
}

/**
 * If contact with a job was lost, finds the notice that names a command to recover. It is appended
 * to the error.
 */
function remedyOf({ reason, notices, job_id: job }: RunObject): string | undefined {
  return reason === 'unknown' || reason === 'lost' ? adviceOf({ job, notices }) : undefined;
}

const otherNotices = (result: RunObject): string[] =>
  result.notices.filter((one) => one !== remedyOf(result) && !wasShown(one));

const isExitHidden = ({ reason, error }: RunObject): boolean =>
  reason === 'exited' && error?.code === 'incomplete';

function failureOf(result: RunObject): string[] {
  const { error, reason, executed_on: node } = result;
  const remedy = remedyOf(result)?.replace(/^./, (first) => `. ${first.toUpperCase()}`) ?? '';
  // meshwork itself exits with 125 in this case, so only this message tells the command's exit
  // code.
  const known = isExitHidden(result)
    ? `the command ended with exit ${result.return_code}, but `
    : '';
  if (error !== undefined) return [`${known}${error.message}${remedy} [${error.code}]`];
  return reason === 'timeout'
    ? [`the command reached its time limit on ${node} and was ended`]
    : [];
}

/**
 * The message for a cancelled job. It is needed because its exit code of 130 alone looks like a
 * Ctrl-C here.
 */
function cancellationOf({ error, reason, executed_on: node }: RunObject): string[] {
  if (reason !== 'cancelled' || error !== undefined) return [];
  return [`the job was cancelled${node === null ? ' before it ran' : ` on ${node}`}`];
}

interface ReportContext {
  readonly spec: JobSpec;
  readonly options: JobOptions;
  /** Whether this process has ended the job. */
  readonly isOwnEnd: boolean;
  /** This node's name, for the summary of where the command ran; null if no summary is shown. */
  readonly ownName: Promise<string | null> | null;
}

export async function reportToPeople(
  api: ApiClient,
  result: RunObject,
  context: ReportContext,
): Promise<void> {
  const { spec, options, isOwnEnd, ownName } = context;
  const failedOn =
    options.auto === true && !isOwnEnd ? await otherNodeThatFailed(api, result) : null;
  // The hint that the command failed on another node is printed last, and is never shortened.
  const last =
    failedOn === null ? null : failedThereText(failedOn, spec.command, await allLocks(api, spec));
  const root = spec.sync?.root ?? null;
  const seen = addChanges(EMPTY_TOTALS, result.changes, result.executed_on, result.notices);
  // A refusal is printed with all its reasons, since there is no output of the command that they
  // could displace.
  if (isTerse(options) && result.reason !== 'refused') {
    const cancellation = isOwnEnd ? [] : cancellationOf(result);
    const left = leftLines(seen, folderInProject(spec.cwd, root));
    const mishaps = [...failureOf(result), ...cancellation];
    const end = endLine(result, [...mishaps, ...otherNotices(result), ...left]);
    // The words on a failure name the node themselves.
    const place = last === null && mishaps.length === 0 ? await ranThereText(api, result) : null;
    const line = [place, end, last].filter((part) => part !== null).join('; ');
    if (line !== '') printError(line);
    return;
  }
  reportEnd(result, isOwnEnd);
  const summary = ownName === null ? null : summaryOf(result, await ownName);
  if (summary !== null) printRemarks([summary]);
  printChanges(seen, spec.cwd, root);
  if (last !== null) printError(last);
  if (options.trace === true) await printTrace(api, result);
}

/**
 * Reports why nothing was run. With `--json` that is a run object, too, so that scripts read a
 * single shape.
 */
export function reportRefusal(error: unknown, json: boolean, cwd: string): number {
  if (json) printJson(refusalReport(error, cwd));
  return reportFailure(error, false);
}

/**
 * Every failure of meshwork itself ends here: its message on stderr (and JSON on stdout with
 * `--json`), exit 125.
 */
export function reportFailure(error: unknown, json: boolean): number {
  const code = errorCodeOf(error);
  const message = messageOf(error);
  if (json) printJson({ error: { code, message } });
  printError(`${message} [${code}]`);
  if (code === 'internal' && error instanceof Error && process.env['MESHWORK_DEBUG'] === '1')
    printError(error.stack ?? '');
  return EXIT_MESHWORK;
}

/**
 * Reports output that could not be written here.
 * @returns the exit code; null if all was written
 */
export function reportOutputError(): number | null {
  const fault = outputError();
  if (fault === null) return null;
  printError(`part of the output could not be written here: ${fault} [io]`);
  return EXIT_MESHWORK;
}

const SAVED_MS_MIN = 1000;
const SAVED_SHARE_MIN = 0.1;
const WAIT_MS_MIN = 1000;

/**
 * The name of this node; null if the daemon does not answer. The job's own error then reports that
 * problem.
 */
export const ownNameOf = (api: ApiClient): Promise<string | null> =>
  api.call('settings', {}).then(({ name }) => name, nullIfRefused);

/**
 * Says where a command ran that nobody asked to send away; null if it ran here. Without this, what
 * it did to that machine would be looked for on this one.
 */
async function ranThereText(api: ApiClient, result: RunObject): Promise<string | null> {
  const { executed_on: node } = result;
  if (node === null || node === (await ownNameOf(api))) return null;
  return `ran on ${escapeControls(node)}`;
}

/**
 * The other node on which the command itself failed; null if it did not fail, ran on this node or
 * got Ctrl-C.
 */
async function otherNodeThatFailed(api: ApiClient, result: RunObject): Promise<string | null> {
  const { reason, return_code: code, executed_on: node } = result;
  if (
    (reason !== 'exited' && reason !== 'signaled') ||
    code === 0 ||
    code === signalExitCode('SIGINT')
  )
    return null;
  return node === (await ownNameOf(api)) ? null : node;
}

/**
 * One line on where a command ran, how long, and what that saved against earlier runs here; null if
 * not known.
 */
export function summaryOf(result: RunObject, ownName: string | null): string | null {
  const { executed_on: node, duration_ms: tookMs, queue_ms: queuedMs } = result;
  if (node === null || result.state !== 'finished' || result.reason === 'refused') return null;
  // These results get no summary, so that the error stays the last line.
  if (result.reason === 'unknown' || result.reason === 'lost' || isExitHidden(result)) return null;
  const where = node === ownName ? 'here' : `on ${escapeControls(node)}`;
  const ran = `${endOf(result)}${where} ${result.reason === 'exited' ? 'in' : 'after'} ${formatDuration(tookMs)}`;
  const before = [
    ...(queuedMs >= WAIT_MS_MIN ? [`${formatDuration(queuedMs)} in the queue`] : []),
    ...(result.sync_ms >= WAIT_MS_MIN ? [`${formatDuration(result.sync_ms)} for its files`] : []),
  ];
  const waited = before.length === 0 ? '' : `, after ${before.join(' and ')}`;
  const wholeMs = tookMs + queuedMs + result.dispatch_ms + result.sync_ms;
  const hereMs = result.here_ms ?? null;
  const savedMs = hereMs === null ? 0 : hereMs - wholeMs;
  const worth = hereMs !== null && savedMs >= SAVED_MS_MIN && savedMs >= SAVED_SHARE_MIN * hereMs;
  const again = result.attempts > 1 ? `, at the ${ordinal(result.attempts)} attempt` : '';
  return `${ran}${waited}${again}${worth ? `; here it takes about ${formatDuration(hereMs)}: saved ${formatDuration(savedMs)}` : ''}`;
}

/** How a command ended, as the summary begins, such as `ran `, `exit 1 ` or `timed out `. */
function endOf({ reason, return_code: code, signal }: RunObject): string {
  if (reason === 'exited') return code === 0 ? 'ran ' : `exit ${code} `;
  if (reason === 'signaled') return `${signal} `;
  return reason === 'timeout' ? 'timed out ' : `${reason} `;
}

const ordinal = (count: number): string => ['', 'first', 'second', 'third'][count] ?? `${count}th`;

/**
 * Tells the user who has detached from a job how to attach again.
 * @returns the exit code
 */
export function reportDetached(job: string): number {
  printError(`job ${job} goes on; \`${cliCommand(`attach ${job}`)}\` comes back to it`);
  return 0;
}

const LINE_CHARS_MAX = 150;
const COMMAND_CHARS_MAX = 200;

/**
 * Whether meshwork may print at most one line. `run --auto` stands in for a command such as
 * `make 2>&1 | tail -5`, where each line of meshwork would displace one of the command's. The limit
 * does not apply at a terminal.
 */
export const isTerse = (options: JobOptions): boolean =>
  options.auto === true && options.trace !== true && !process.stderr.isTTY;

/**
 * Joins remarks to a short line. If they don't fit, it ends with `whereAll`, which says where to
 * read them.
 */
export function inOneLine(
  remarks: readonly string[],
  whereAll: string,
  charsMax = LINE_CHARS_MAX,
): string {
  const chars = Array.from(escapeControls(remarks.join('; ').replaceAll(/\s+/g, ' ')));
  if (chars.length <= charsMax) return chars.join('');
  return `${wholeClauses(chars.join(''), chars.slice(0, charsMax - whereAll.length - 2).join('').length)}… ${whereAll}`;
}

/** Clauses that fill less of a line, such as "ran here", only lead up to what the reader needs. */
const CLAUSES_SHARE_MIN = 0.2;

/**
 * The text up to the last end of a clause that fits, or else of a word. A command in backquotes is
 * never cut.
 */
function wholeClauses(text: string, lengthMax: number): string {
  const masked = text
    .replaceAll(/`[^`]*`/g, (command) => '`'.repeat(command.length))
    .slice(0, lengthMax + 1);
  const [clauses = ''] = /^.+(?=[,;:.] )/.exec(masked) ?? [];
  if (clauses.length >= lengthMax * CLAUSES_SHARE_MIN) return text.slice(0, clauses.length);
  const [words] = /^.+(?= )/.exec(masked) ?? [];
  return text.slice(0, words?.length ?? lengthMax);
}

/**
 * Says that a command failed on a node that the user did not choose, and how to run it here: the
 * node may be why.
 */
export function failedThereText(
  node: string,
  command: JobSpec['command'],
  locks?: readonly string[],
): string {
  const line = command.kind === 'line' ? command.line : commandText(command.argv);
  const fits =
    line.length <= COMMAND_CHARS_MAX && escapeControls(line) === line && !line.includes('`');
  // MESHWORK=off would bypass locks, so for a command with locks the advice is
  // `run --local --lock …`.
  const named = locks?.map((name) => `--lock ${quote(name)}`).join(' ');
  const start =
    named === undefined ? 'MESHWORK=off' : cliCommand(`run --local ${named} -- `).trimEnd();
  const words = named !== undefined && command.kind === 'line' ? quote(line) : line;
  const remedy = fits ? `\`${start} ${words}\`` : `\`${start}\` before the command`;
  return `this failed on ${escapeControls(node)}, not on this machine; ${remedy} runs it here`;
}

/**
 * The line for the end of a job; null if there is nothing to remark. Conflicts and held changes are
 * never cut off.
 */
export function endLine(result: RunObject, remarks: readonly string[]): string | null {
  const { conflicts, heldBack } = changeCounts(result.changes);
  const whereAll = `\`meshwork wait ${result.job_id}\` says more`;
  const missing = [
    ...(conflicts > 0 ? [countOf(conflicts, 'conflict')] : []),
    ...(heldBack > 0 ? [`${countOf(heldBack, 'change')} held back`] : []),
  ];
  if (missing.length === 0) return remarks.length === 0 ? null : inOneLine(remarks, whereAll);
  const paths = [...result.changes.conflicts, ...result.changes.held_back];
  const what = `${missing.join(' and ')} (${paths.join(', ')})`;
  return `${inOneLine([what], '', LINE_CHARS_MAX - whereAll.length - 2).trimEnd()}: ${whereAll}`;
}

/** What `run --trace` prints: each step that took place, with its duration and details. */
export function traceView(
  trace: JobTrace,
  { executed_on: node, changes }: RunObject,
  wholeMs: number,
): string {
  const { sent_files: sentFiles = 0, sent_bytes: sentBytes = 0 } = trace;
  const { returned, deleted } = changeCounts(changes);
  const steps: readonly (readonly [what: string, ms: number | undefined, more?: string])[] = [
    ['reading the command and its project', trace.reading_ms],
    ['choosing a node', trace.choosing_ms, node === null ? '' : escapeControls(node)],
    ['waiting for a slot', trace.waiting_ms],
    [
      'sending files',
      trace.sending_ms,
      sentFiles === 0 ? 'none' : `${files(sentFiles)}, ${formatSize(sentBytes)}`,
    ],
    ['preparing dependencies', trace.preparing_ms],
    ['starting the command', trace.starting_ms],
    ['running it', trace.running_ms],
    [
      'bringing changes back',
      trace.returning_ms,
      returned + deleted === 0 ? 'none' : files(returned + deleted),
    ],
  ];
  const inDaemonMs = steps.reduce((sum, [, ms = 0]) => sum + ms, 0);
  const rows = [
    // The daemon's own count runs from when it receives the job until it has recorded the end.
    ['starting meshwork and asking its daemon', Math.max(0, wholeMs - inDaemonMs)] as const,
    ...steps,
    ['the whole', wholeMs] as const,
  ];
  const cells = rows.flatMap(([what, ms, more = '']) =>
    ms === undefined
      ? []
      : [[{ text: what }, { text: formatDuration(ms), right: true }, { text: more }]],
  );
  return textTable(cells, painter(false));
}

const files = (count: number): string => groupedCountOf(count, 'file');

/**
 * Fetches the field `trace` for the run object of a finished job; empty if the daemon does not have
 * it.
 */
export async function traceOf(
  api: ApiClient,
  { job_id: job }: RunObject,
): Promise<{ readonly trace?: JobTrace }> {
  const { trace } = (await api.call('job', { job }).catch(nullIfRefused)) ?? {};
  return trace === undefined ? {} : { trace };
}

async function printTrace(api: ApiClient, result: RunObject): Promise<void> {
  const wholeMs = performance.now();
  const { trace } = await traceOf(api, result);
  const unknown = `how long each step took is not known: this machine's daemon started anew meanwhile, or is older than this program (\`${cliCommand('restart')}\` mends that)`;
  printRemarks(trace === undefined ? [unknown] : traceView(trace, result, wholeMs).split('\n'));
}

/**
 * For a command that prints a job's output: the exit code if that output can't be written. Throws
 * other errors.
 */
export function outputExitCode(error: unknown): number {
  // The reader has gone, as in `logs … | head`. Other faults of stdout are reported when the
  // process ends.
  if (systemCodeOf(error) === 'EPIPE' || outputError() !== null) return signalExitCode('SIGPIPE');
  throw error;
}
