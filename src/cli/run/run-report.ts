import { escapeControls, formatDuration, cliCommand } from '../../util/index.ts';
import { lastRemedyOf } from '../../jobs/rules/node-away-text.ts';
import { firstSentenceOf } from '../../jobs/rules/scheduling/route-text.ts';
import { countedFailureTexts, repeatRunsHereText } from '../../jobs/rules/tries/try-texts.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import type { SplitFacts } from '../../split/split-facts.ts';
import type { ApiClient, JobSpec, RunObject } from '../../client/types.ts';
import {
  addChanges,
  folderInProject,
  leftAgainLines,
  leftLines,
  EMPTY_TOTALS,
  printRemarks,
  printChanges,
} from './changes-view.ts';
import { printWaitingNotices, wasShown } from './live-notices.ts';
import { printError } from '../output/print.ts';
import type { JobOptions } from '../job-options.ts';
import { allLocks } from '../../client/job-spec.ts';
import { signalExitCode } from '../../platform/shared-signals.ts';
import { endLine, failedThereText, isTerse } from './one-line.ts';
import { printTrace } from './trace-view.ts';

/** @param wasEndedHere true omits a cancellation, which this process has caused itself */
export function reportEnd(result: RunObject, wasEndedHere: boolean): void {
  printWaitingNotices();
  for (const line of [...otherNotices(result), ...mishapsOf(result, wasEndedHere)])
    printError(line);
}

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
function remedyOf(result: RunObject): string | undefined {
  const isOutOfContact = result.reason === 'unknown' || result.reason === 'lost';
  return isOutOfContact ? lastRemedyOf(result) : undefined;
}

const otherNotices = (result: RunObject): string[] =>
  result.notices.filter(
    (one) => ![remedyOf(result), result.error?.message].includes(one) && !wasShown(one),
  );

/** Whether meshwork exits with 125 although the command has ended with a code of its own. */
const isExitHidden = ({ reason, error }: RunObject): boolean =>
  reason === 'exited' && error?.code === 'incomplete';

/** What has happened to the job, other than that its command has ended by itself. */
function mishapsOf(result: RunObject, wasEndedHere: boolean): string[] {
  return [...failureOf(result), ...(wasEndedHere ? [] : cancellationOf(result))];
}

function failureOf(result: RunObject): string[] {
  const { error, reason, executed_on: node, return_code: code } = result;
  if (error === undefined) {
    const timeoutText = `the command reached its time limit on ${node} and was ended`;
    return reason === 'timeout' ? [timeoutText] : [];
  }

  const hiddenExit = isExitHidden(result) ? `the command ended with exit ${code}, but ` : '';
  const remedySentence =
    remedyOf(result)?.replace(/^./, (first) => `. ${first.toUpperCase()}`) ?? '';
  return [`${hiddenExit}${error.message}${remedySentence} [${error.code}]`];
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
  readonly wasEndedHere: boolean;
  /** This node's name, for the summary of where the command ran; null if no summary is shown. */
  readonly ownName: Promise<string | null> | null;
}

export async function reportToPeople(
  api: ApiClient,
  run: RunObject,
  context: ReportContext,
): Promise<void> {
  // This hint is printed last, and is never shortened.
  const hint = await hintToRunHere(api, run, context);
  // The hint says what the notice on a failed first try says, with the words that suit a shim.
  const saidByHint = hint === null ? [] : countedFailureTexts(run.executed_on ?? '');
  const result = { ...run, notices: run.notices.filter((notice) => !saidByHint.includes(notice)) };

  // A refusal is printed with all its reasons, since there is no output of the command that they
  // could displace.
  if (isTerse(context.options) && result.reason !== 'refused')
    await reportInOneLine(api, result, hint, context);
  else await reportInFull(api, result, hint, context);
}

async function reportInFull(
  api: ApiClient,
  result: RunObject,
  hint: string | null,
  { spec, options, wasEndedHere, ownName }: ReportContext,
): Promise<void> {
  reportEnd(result, wasEndedHere);

  const summary = ownName === null ? null : summaryOf(result, await ownName);
  if (summary !== null) printRemarks([summary]);
  printChanges(totalsOf(result), spec.cwd, spec.sync?.root ?? null);
  printRemarks(leftAgainLines(result));

  if (hint !== null) printError(hint);
  if (options.trace === true) await printTrace(api, result);
}

async function reportInOneLine(
  api: ApiClient,
  result: RunObject,
  hint: string | null,
  { spec, wasEndedHere }: ReportContext,
): Promise<void> {
  const mishaps = mishapsOf(result, wasEndedHere);
  const folder = folderInProject(spec.cwd, spec.sync?.root ?? null);
  const leftThere = [...leftLines(totalsOf(result), folder), ...leftAgainLines(result)];
  const remarks = endLine(result, [...mishaps, ...otherNotices(result), ...leftThere]);

  // The hint and the text of a mishap name the node themselves.
  const isNodeNamed = hint !== null || mishaps.length > 0;
  const place = isNodeNamed ? null : await ranThereText(api, result);

  const line = [place, remarks, hint].filter((clause) => clause !== null).join('; ');
  if (line !== '') printError(line);
}

const totalsOf = ({ changes, executed_on: node, notice_facts: facts }: RunObject) =>
  addChanges(EMPTY_TOTALS, changes, node, facts?.explained_paths);

/** Says how to run a command here that has failed on a node which meshwork chose; else null. */
async function hintToRunHere(
  api: ApiClient,
  result: RunObject,
  { spec, options, wasEndedHere }: ReportContext,
): Promise<string | null> {
  // Only the daemon knows of a check that has failed behind a pipe.
  const onRepeat = repeatRunsHereText(result.executed_on ?? '');
  if (result.notices.includes(onRepeat)) return onRepeat;
  if (options.auto !== true || wasEndedHere) return null;

  const node = await otherNodeThatFailed(api, result);
  return node === null ? null : failedThereText(node, spec.command, await allLocks(api, spec));
}

/**
 * The name of this node; null if the daemon does not answer. The job's own error then reports that
 * problem.
 */
export const ownNameOf = (api: ApiClient): Promise<string | null> =>
  api.call('settings', {}).then(({ name }) => name, nullIfRefused);

/**
 * Says on which node a command ran that was offloaded automatically; null if it ran here. Otherwise
 * the user would look for its effects on the wrong machine.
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
  const hasEndedByItself = reason === 'exited' || reason === 'signaled';
  if (!hasEndedByItself || code === 0 || code === signalExitCode('SIGINT')) return null;

  return node === (await ownNameOf(api)) ? null : node;
}

/**
 * One line on where a command ran, how long, and what that saved against earlier runs here; null if
 * not known.
 */
export function summaryOf(result: RunObject, ownName: string | null): string | null {
  const { executed_on: node, state, reason, attempts } = result;
  if (node === null || state !== 'finished' || reason === 'refused') return null;
  // These results get no summary, so that the error stays the last line.
  if (reason === 'unknown' || reason === 'lost' || isExitHidden(result)) return null;

  const where = node === ownName ? 'here' : `on ${escapeControls(node)}`;
  const when = `${reason === 'exited' ? 'in' : 'after'} ${formatDuration(result.duration_ms)}`;
  const attempt = attempts > 1 ? `, at the ${ordinal(attempts)} attempt` : '';
  return `${endOf(result)} ${where} ${when}${waitsOf(result)}${attempt}${savingOf(result)}${causeOf(result)}`;
}

/** These causes need no explanation: the user expects them, or a notice has told of both tries. */
const EXPECTED_CAUSES: ReadonlySet<string> = new Set([
  'asked',
  'bound',
  'light',
  'short',
  'not_overloaded',
  'no_other_node',
  'second_try',
]);
/** A shorter run gets no explanation of why it was not offloaded, since nobody would ask. */
const EXPLAINED_MS_MIN = 1000;

/** Why a command was not offloaded, such as `: tower has no pnpm`, or ''. */
function causeOf({ local_cause: cause, duration_ms: ms }: RunObject): string {
  if (cause === undefined || EXPECTED_CAUSES.has(cause.code) || ms < EXPLAINED_MS_MIN) return '';
  return `: ${escapeControls(firstSentenceOf(cause.text))}`;
}

/** How a command ended, as the summary begins, such as `ran`, `exit 1` or `timed out`. */
function endOf({ reason, return_code: code, signal }: RunObject): string {
  if (reason === 'exited') return code === 0 ? 'ran' : `exit ${code}`;
  if (reason === 'signaled') return `${signal}`;
  return reason === 'timeout' ? 'timed out' : `${reason}`;
}

/** A shorter wait is not worth a mention. */
const WAIT_MS_MIN = 1000;

/** Such as `, after 3 s in the queue and 2 s for its files`, or ''. */
function waitsOf({ queue_ms: queueMs, sync_ms: syncMs }: RunObject): string {
  const waits: string[] = [];
  if (queueMs >= WAIT_MS_MIN) waits.push(`${formatDuration(queueMs)} in the queue`);
  if (syncMs >= WAIT_MS_MIN) waits.push(`${formatDuration(syncMs)} for its files`);
  return waits.length === 0 ? '' : `, after ${waits.join(' and ')}`;
}

/** A saving is mentioned only if it is this long, and this share of the time that it takes here. */
const SAVED_MS_MIN = 1000;
const SAVED_SHARE_MIN = 0.1;

/** Such as `; here it takes about 20 s: saved 12 s`, or ''. */
function savingOf(result: RunObject): string {
  const hereMs = result.here_ms ?? null;
  if (hereMs === null) return '';

  const wholeMs = result.duration_ms + result.queue_ms + result.dispatch_ms + result.sync_ms;
  const savedMs = hereMs - wholeMs;
  if (savedMs < SAVED_MS_MIN || savedMs < SAVED_SHARE_MIN * hereMs) return '';
  return `; here it takes about ${formatDuration(hereMs)}: saved ${formatDuration(savedMs)}`;
}

const ordinal = (count: number): string => ['', 'first', 'second', 'third'][count] ?? `${count}th`;

/** @returns the exit code */
export function reportDetached(job: string): number {
  printError(`job ${job} goes on; \`${cliCommand(`attach ${job}`)}\` comes back to it`);
  return 0;
}
