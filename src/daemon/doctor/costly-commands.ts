// `doctor`'s advice on what costs this machine most time: commands that stay, or run here again.
import type { ApiClient } from '../../client/api-client.ts';
import { isObstacle } from '../../jobs/rules/stats/remedies.ts';
import { CAUSES_SHOWN_MAX, causeText, STATS_PERIOD_MS } from '../../jobs/rules/stats/stats-text.ts';
import type { StatsReport } from '../../protocol/jobs/stats-report.ts';
import { LONG_WORK_S } from '../../protocol/limits.ts';
import type { Config } from '../../settings/config-schema.ts';
import { cliCommand, formatDuration, MS_PER_SECOND } from '../../util/index.ts';
import { advice, type Finding } from './check.ts';

const CONFIRMING_TRIES_MIN = 10;

export async function costlyFindings(
  api: Pick<ApiClient, 'call'>,
  config: Pick<Config, 'jobs'>,
): Promise<Finding[]> {
  const stats = await api.call('stats', { period_ms: STATS_PERIOD_MS, cwd: null });
  const hasDefaultRule = config.jobs.second_try === true;
  return [...timeHereFindings(stats), ...(hasDefaultRule ? secondTriesFindings(stats) : [])];
}

const seeStats = (): string => `see \`${cliCommand('stats --all-projects')}\``;

function timeHereFindings({ causes }: StatsReport): Finding[] {
  return causes
    .filter(({ code, offloaded_since: isOver }) => isObstacle(code) && !isOver)
    .filter(({ code, ms }) => code !== 'second_try' && ms >= LONG_WORK_S * MS_PER_SECOND)
    .slice(0, CAUSES_SHOWN_MAX)
    .map((cause) => advice('time here', `${causeText(cause)} (${seeStats()})`, cause.remedy));
}

function secondTriesFindings({ confirming_tries: { commands, ms } }: StatsReport): Finding[] {
  if (commands < CONFIRMING_TRIES_MIN) return [];
  const found = `the last ${commands} have only confirmed a failure, and took ${formatDuration(ms)} here (${seeStats()}). \`${cliCommand('init')}\` spares most of them, if you run it while the checks pass. A setting lets a check's failure on another node count at once, but then a library or browser that is missing there can look like a red test`;
  return [advice('second tries', found, cliCommand('config set jobs.second_try if_lacking'))];
}
