// `meshwork stats`: shows where heavy commands ran, and what kept the others here.
import {
  CAUSES_SHOWN_MAX,
  causeText,
  NOT_COUNTED,
  remedyText,
  scopeText,
  STATS_PERIOD_MS,
  totalsText,
} from '../../jobs/rules/stats/stats-text.ts';
import { currentFolder } from '../../platform/files/current-folder.ts';
import type { StatsReport } from '../../protocol/jobs/stats-report.ts';
import { cliCommand, durationMs, escapeControls, formatDuration } from '../../util/index.ts';
import { badArgument } from '../bad-arguments.ts';
import { type CliCommand, type CliContext, withApi } from '../command-context.ts';
import { colourWanted, printJson, printLine, terminalColumns } from '../output/print.ts';
import { headerOf, type Paint, painter, textTable, wrapped } from '../output/text-table.ts';

interface StatsFlags {
  readonly since?: string;
  readonly allProjects?: true;
}

export function addStatsCommand(program: CliCommand): void {
  program
    .subcommand('stats', 'show where heavy commands ran, and what kept the others here')
    .option('--since <duration>', 'count the commands of this period, such as 8h; default: 7d')
    .option(
      '--all-projects',
      'count all projects, and not only this repository with its work trees',
    )
    .example('meshwork stats', 'meshwork stats --since 1d --all-projects')
    .runs(statsCommand);
}

async function statsCommand({ connect, json }: CliContext, flags: StatsFlags): Promise<void> {
  const asked = { period_ms: periodOf(flags), cwd: flags.allProjects ? null : currentFolder() };
  const whole = await withApi(connect, (api) => api.call('stats', asked));
  const stats = { ...whole, causes: whole.causes.slice(0, CAUSES_SHOWN_MAX) };

  if (json) printJson(stats);
  else printLine(statsView(stats, terminalColumns(), painter(colourWanted())));
}

function periodOf({ since }: StatsFlags): number {
  if (since === undefined) return STATS_PERIOD_MS;
  const ms = durationMs(since);
  if (ms !== null && ms > 0 && Number.isFinite(ms)) return ms;
  throw badArgument(`--since: "${since}" is not a period: give one such as 30m, 8h or 7d`);
}

export function statsView(stats: StatsReport, columns: number | null, paint: Paint): string {
  const line = (text: string, indent = ''): string =>
    wrapped(escapeControls(text), columns, indent);
  const ofOthers = `\`${cliCommand('stats --all-projects')}\` counts the other projects, too.`;
  const causes = stats.causes.flatMap((cause) => [
    line(`- ${causeText(cause)}`, '  '),
    `  ${wrapped(`→ ${escapeControls(remedyText(cause))}`, columns && columns - 2, '    ')}`,
  ]);

  const paragraphs = [
    [paint('bold', line(scopeText(stats)))],
    stats.commands === 0 ? [] : [nodeTable(stats, paint), '', line(totalsText(stats))],
    causes.length === 0 ? [] : ['Top reasons for local runs:', ...causes],
    stats.commands === 0 && stats.repository !== null ? [line(ofOthers)] : [],
    [paint('dim', line(NOT_COUNTED))],
  ];
  return paragraphs.flatMap((lines) => (lines.length === 0 ? [] : lines.join('\n'))).join('\n\n');
}

function nodeTable({ nodes }: StatsReport, paint: Paint): string {
  const rows = nodes.map(({ node, local, commands, ms }) => [
    { text: `${escapeControls(node)}${local ? ' (here)' : ''}` },
    { text: String(commands), right: true },
    { text: formatDuration(ms), right: true },
  ]);
  return textTable([headerOf(['NODE', 'COMMANDS', 'TIME'], ['COMMANDS', 'TIME']), ...rows], paint);
}
