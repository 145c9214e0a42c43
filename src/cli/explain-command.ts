import { escapeControls, formatDuration, formatSize, MS_PER_SECOND } from '../util/index.ts';
import { sentenceOf, staysBecause } from '../jobs/rules/scheduling/route-text.ts';
import type { ExplainReport } from '../client/types.ts';
import { EXIT_MESHWORK } from './run/exit-code.ts';
import type { JobOptions } from './job-options.ts';
import { getsTerminal, terminalSize } from './run/terminal.ts';
import { type CliContext, askDaemon } from './command-context.ts';
import { printReport } from './output/print.ts';
import { checkRunsHere, referencedFds, openFilesText } from './run/open-files.ts';
import { jobSpecOf } from './job-spec.ts';

/** A node's score is a sum of estimated times. Parts below this many seconds are not shown. */
const SCORE_PART_S_MIN = 0.05;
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
    ...jobSpecOf(words, options, false),
    terminal: getsTerminal(options, json) ? terminalSize() : null,
  };
  const open = referencedFds(words);
  if (open.length > 0) await checkRunsHere(open, options, connect);
  const isHere = open.length > 0;
  const answer = await askDaemon(connect, 'explain', {
    spec: isHere ? { ...spec, target: { kind: 'local' } } : spec,
  });
  const report: ExplainReport = isHere
    ? { ...answer, route: `here: ${openFilesText(open)}`, slotless: true }
    : answer;
  printReport({ json }, report, explainView);
  return report.error === undefined ? 0 : EXIT_MESHWORK;
}

/** One sentence: where the command would run, and why. */
function placementLineOf({ error, route, would_run_on: node }: ExplainReport): string {
  // Keep only an error's first line, since its reasons are listed below. From a route, drop the
  // leading place name.
  const [why = ''] = error?.message.split(/, so nothing ran:\n|\n/) ?? [sentenceOf(route)];
  return `This command runs on ${error === undefined ? node : 'no node'}: ${why.replace(/\.$/, '')}.`;
}

function filesToSendText(bytes: number | null): string {
  if (bytes === null) return '';
  return bytes === 0 ? '  (has the files)' : `  (${formatSize(bytes)} of files to send)`;
}

export function explainView(report: ExplainReport): string {
  const lines = [
    escapeControls(placementLineOf(report)),
    '',
    `class     ${report.class} (${escapeControls(report.class_reason)})`,
    `tools     ${report.tools.length === 0 ? 'none of its own' : report.tools.map((tool) => escapeControls(tool)).join(', ')}`,
  ];
  if (report.slotless)
    lines.push('slot      none: it runs beside the slots, unless that node is of an older release');
  if (report.expected !== null) {
    const source =
      report.expected.source === 'history'
        ? 'from earlier runs'
        : 'a guess, since no earlier run is known';
    lines.push(
      `takes     about ${formatDuration(report.expected.seconds_here * MS_PER_SECOND)} here when idle (${source})`,
    );
    const { memory_peak_bytes: peakBytes } = report.expected;
    if (peakBytes !== undefined)
      lines.push(`needs     about ${formatSize(peakBytes)} of memory (from earlier runs)`);
  }
  if (report.candidates.length > 0) lines.push('', 'candidates, best score first:');
  for (const candidate of report.candidates) {
    const terms = Object.entries(candidate.terms)
      .filter(([, seconds]) => seconds >= SCORE_PART_S_MIN)
      .map(
        ([name, seconds]) =>
          `${formatDuration(seconds * MS_PER_SECOND)} ${TERM_TEXTS[name] ?? name}`,
      );
    const sum = terms.length > 1 ? `: ${terms.join(', ')}` : '';
    const mark = candidate.chosen ? '>' : ' ';
    const slow =
      candidate.slowness_source === 'history' && round(candidate.slowness) !== '1'
        ? `  (takes ${round(candidate.slowness)} × as long as here)`
        : '';
    // `memory_room_bytes` is present only if the command would have to wait for memory on that
    // node.
    const { sync_bytes: bytes, memory_room_bytes: usableBytes } = candidate;
    const memory =
      usableBytes === undefined ? '' : `  (waits for memory: ${formatSize(usableBytes)} are free)`;
    const files = filesToSendText(bytes);
    lines.push(
      `  ${mark} ${escapeControls(candidate.name)}  done in about ${formatDuration(candidate.score_s * MS_PER_SECOND)}${sum}${slow}${files}${linkText(candidate)}${memory}`,
    );
  }
  if (report.rejected.length > 0) lines.push('', 'not considered:');
  for (const node of report.rejected) {
    // A reason that the first line names already is not repeated for every node.
    const texts = node.reasons.map(({ text }) =>
      staysBecause(report.route, { text }) ? 'see above' : escapeControls(text),
    );
    lines.push(`    ${escapeControls(node.name)}  ${texts.join('; ')}`);
  }
  for (const notice of report.notices) lines.push(`! ${escapeControls(notice)}`);
  return lines.join('\n');
}

/** The speed of a node's link, if that adds noticeably to its score. */
function linkText({
  terms,
  rtt_ms: rttMs = 0,
  link_bytes_per_s: rate,
  sync_bytes: bytes,
}: ExplainCandidate): string {
  const parts = [
    ...((terms['rtt'] ?? 0) < SCORE_PART_S_MIN ? [] : [`${Math.round(rttMs)} ms there and back`]),
    ...(rate === undefined || (bytes ?? 0) / rate < SCORE_PART_S_MIN
      ? []
      : [`${formatSize(rate)}/s`]),
  ];
  return parts.length === 0 ? '' : `  (link: ${parts.join(', ')})`;
}

const round = (value: number): string => String(Math.round(value * 10) / 10);
