// Words the figures of `stats.ts`, for the command line, `doctor` and the page.
import type { CauseTotal, StatsReport } from '../../../protocol/jobs/stats-report.ts';
import { bounded, DAY_MS, formatDuration, groupedCountOf } from '../../../util/index.ts';

export const STATS_PERIOD_MS = 7 * DAY_MS;
export const CAUSES_SHOWN_MAX = 3;
const COMMAND_CHARS_MAX = 80;
const DATE_FORMAT = { dateStyle: 'medium', timeStyle: 'short', hourCycle: 'h23' } as const;

export const NOT_COUNTED =
  'Commands that were started on another machine, or that ran without a job, are not counted.';

export function scopeText({ commands, repository, from_ms: fromMs }: StatsReport): string {
  const since = new Date(fromMs).toLocaleString('en', DATE_FORMAT);
  return `${groupedCountOf(commands, 'heavy command')} in ${repository ?? 'all projects'} since ${since}`;
}

export function totalsText(stats: StatsReport): string {
  const offloaded = `Offloaded: ${stats.offloaded}, which ran for ${formatDuration(stats.offloaded_ms)} on other nodes.`;
  if (stats.ran_twice === 0) return offloaded;
  return `${offloaded} Ran again locally: ${stats.ran_twice}, which took ${formatDuration(stats.second_tries_ms)}.`;
}

/** Such as "4 min in 3 runs, chiefly of `pnpm test` in /app: tower has no pnpm". */
export function causeText({ commands, ms, command, project, text }: CauseTotal): string {
  const time = `${formatDuration(ms)} in ${groupedCountOf(commands, 'run')}`;
  const line = bounded(command.replaceAll('\n', ' '), COMMAND_CHARS_MAX);
  return `${time}${commands === 1 ? '' : ', chiefly'} of \`${line}\` in ${project}: ${text}`;
}

export const remedyText = ({ remedy, offloaded_since: isOver }: CauseTotal): string =>
  isOver ? 'nothing needs to change now: these commands have since been offloaded' : remedy;
