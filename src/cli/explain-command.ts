import { escapeControls, formatDuration, formatSize, MS_PER_SECOND } from '../util/index.ts';
import { NAMED, NO_NODE, sentenceOf } from '../jobs/rules/scheduling/route-text.ts';
import type { ExplainReport, JobSpec } from '../client/types.ts';
import { EXIT_MESHWORK } from './run/exit-code.ts';
import type { JobOptions } from './job-options.ts';
import { getsTerminal, terminalSize } from './run/terminal.ts';
import { type CliContext, askDaemon, type Connect } from './command-context.ts';
import { printJson, printLine } from './output/print.ts';
import { checkRunsHere, referencedFds, openFilesText } from './run/open-files.ts';
import { jobSpecOf } from './job-spec.ts';

/** A node's score is a sum of estimated times. Terms below this many seconds are not shown. */
const SHOWN_TERM_S_MIN = 0.05;

type ExplainCandidate = ExplainReport['candidates'][number];

const TERM_TEXTS: Readonly<Record<string, string>> = {
  queue_wait: 'waiting',
  run: 'running',
  sync: 'sending files',
  rtt: 'on the network',
};

export async function explainCommand(
  { connect, json, words }: CliContext,
  options: JobOptions,
): Promise<number> {
  const spec = {
    ...jobSpecOf(words, options),
    terminal: getsTerminal(options, json) ? terminalSize() : null,
  };

  const openFds = referencedFds(words);
  if (openFds.length > 0) await checkRunsHere(openFds, options, connect);
  const report =
    openFds.length > 0
      ? await explainWithOpenFiles(connect, spec, openFds)
      : await askDaemon(connect, 'explain', { spec });

  if (json)
    printJson({
      ...report,
      kept_here_by: undefined,
      steps: undefined,
      installs: undefined,
      programs_to_exclude: undefined,
    });
  else printLine(explainView(report));
  return report.error === undefined ? 0 : EXIT_MESHWORK;
}

/** A command that names open files of its caller, such as those of `<(…)`, can run only here. */
async function explainWithOpenFiles(
  connect: Connect,
  spec: JobSpec,
  openFds: readonly number[],
): Promise<ExplainReport> {
  const localSpec: JobSpec = { ...spec, target: { kind: 'local' } };
  const report = await askDaemon(connect, 'explain', { spec: localSpec });
  return { ...report, route: `Runs locally: ${openFilesText(openFds)}`, slotless: true };
}

export function explainView(report: ExplainReport): string {
  const lines = [
    `${escapeControls(headOf(report)).replace(/\.$/, '')}.`,
    '',
    ...commandFacts(report),
  ];

  if (report.candidates.length > 0)
    lines.push('', 'candidates, best score first:', ...report.candidates.map(candidateLine));
  if (report.rejected.length > 0) lines.push('', 'not considered:', ...rejectedLines(report));
  for (const notice of report.notices) lines.push(`! ${escapeControls(notice)}`);

  return lines.join('\n');
}

function headOf({ error, route, rejected, would_run_on: node }: ExplainReport): string {
  if (error === undefined) return sentenceOf(route) === NAMED ? `Runs on ${node}` : route;

  // The error would list the reasons against each node, which follow below.
  const [firstLine = ''] = error.message.split('\n');
  return `Can't run: ${rejected.length > 0 ? NO_NODE : firstLine}`;
}

function commandFacts(report: ExplainReport): string[] {
  const tools = report.tools.length === 0 ? 'none of its own' : report.tools.join(', ');
  const lines = [
    `class     ${report.class} (${escapeControls(report.class_reason)})`,
    `tools     ${escapeControls(tools)}`,
  ];
  if (report.slotless) lines.push('slot      none: it runs beside the slots');

  return report.expected === null ? lines : [...lines, ...expectedLines(report.expected)];
}

function expectedLines(expected: NonNullable<ExplainReport['expected']>): string[] {
  const source =
    expected.source === 'history' ? 'from earlier runs' : 'a guess, since no earlier run is known';
  const takes = `takes     about ${secondsText(expected.seconds_here)} here when idle (${source})`;

  const peakBytes = expected.memory_peak_bytes;
  if (peakBytes === undefined) return [takes];
  return [takes, `needs     about ${formatSize(peakBytes)} of memory (from earlier runs)`];
}

function candidateLine(candidate: ExplainCandidate): string {
  const pointer = candidate.chosen ? '>' : ' ';
  const remarks = [
    slownessRemark(candidate),
    filesRemark(candidate),
    linkRemark(candidate),
    memoryRemark(candidate) ?? candidate.handicap ?? null,
  ];
  const inBrackets = remarks.filter((remark) => remark !== null).map((remark) => `  (${remark})`);
  return `  ${pointer} ${escapeControls(candidate.name)}  ${scoreText(candidate)}${inBrackets.join('')}`;
}

/** The estimated time, with the terms that it is the sum of if several of them matter. */
function scoreText({ score_s: score, terms }: ExplainCandidate): string {
  const total = `done in about ${secondsText(score)}`;
  const shownTerms = Object.entries(terms)
    .filter(([, seconds]) => seconds >= SHOWN_TERM_S_MIN)
    .map(([name, seconds]) => `${secondsText(seconds)} ${TERM_TEXTS[name] ?? name}`);
  return shownTerms.length > 1 ? `${total}: ${shownTerms.join(', ')}` : total;
}

function slownessRemark({ slowness, slowness_source: source }: ExplainCandidate): string | null {
  const factor = Math.round(slowness * 10) / 10;
  if (factor === 1) return null;
  return `takes ${factor} × as long as here${source === 'history' ? '' : ', by its cores'}`;
}

const bytesOverLink = (candidate: ExplainCandidate): number =>
  (candidate.sync_bytes ?? 0) - (candidate.sibling_bytes ?? 0);

function filesRemark(candidate: ExplainCandidate): string | null {
  const { sync_bytes: lacked, sibling_bytes: copied } = candidate;
  if (lacked === null) return null;
  if (lacked === 0) return 'has the files';

  const toSend = `${formatSize(bytesOverLink(candidate))} of files to send`;
  if (copied === undefined) return toSend;
  return `${toSend}, ${formatSize(copied)} of dependencies to copy from another work tree there`;
}

/** The speed of a node's link, if that adds noticeably to its score. */
function linkRemark(candidate: ExplainCandidate): string | null {
  const { terms, rtt_ms: rttMs = 0, link_bytes_per_s: rate } = candidate;
  const isLatencySlight = (terms['rtt'] ?? 0) < SHOWN_TERM_S_MIN;
  const isTransferSlight = rate === undefined || bytesOverLink(candidate) / rate < SHOWN_TERM_S_MIN;

  const facts: string[] = [];
  if (!isLatencySlight) facts.push(`${Math.round(rttMs)} ms there and back`);
  if (!isTransferSlight) facts.push(`${formatSize(rate)}/s`);
  return facts.length === 0 ? null : `link: ${facts.join(', ')}`;
}

/** `memory_room_bytes` is present only if the command would have to wait for memory on that node. */
function memoryRemark({ memory_room_bytes: freeBytes }: ExplainCandidate): string | null {
  return freeBytes === undefined ? null : `waits for memory: ${formatSize(freeBytes)} are free`;
}

function rejectedLines({ rejected, kept_here_by: keptHereBy }: ExplainReport): string[] {
  // A reason that the first line names already is not repeated for every node.
  const shown = ({ text }: { readonly text: string }): string =>
    text === keptHereBy ? 'see above' : escapeControls(text);
  return rejected.map(
    ({ name, reasons }) => `    ${escapeControls(name)}  ${reasons.map(shown).join('; ')}`,
  );
}

const secondsText = (seconds: number): string => formatDuration(seconds * MS_PER_SECOND);
