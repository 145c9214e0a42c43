import type { ApiClient } from '../../client/api-client.ts';
import { environmentOf, jobTemplateOf } from '../../client/job-spec.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { isObstacle } from '../../jobs/rules/stats/remedies.ts';
import { CAUSES_SHOWN_MAX, causeText, STATS_PERIOD_MS } from '../../jobs/rules/stats/stats-text.ts';
import type { CauseTotal, StatsReport } from '../../protocol/jobs/stats-report.ts';
import { LONG_WORK_S } from '../../protocol/limits.ts';
import type { Config } from '../../settings/config-schema.ts';
import { cliCommand, formatDuration, MS_PER_SECOND } from '../../util/index.ts';
import { advice, type Finding } from './check.ts';

const CONFIRMING_TRIES_MIN = 10;
/** Each one costs a scan of its project. */
const EXAMINED_MAX = 8;

type Api = Pick<ApiClient, 'call'>;

export async function costlyFindings(
  api: Api,
  self: string,
  config: Pick<Config, 'jobs'>,
): Promise<Finding[]> {
  const stats = await api.call('stats', { period_ms: STATS_PERIOD_MS, cwd: null });
  const hasDefaultRule = config.jobs.second_try === true;
  const ofTime = await timeHereFindings(api, self, stats);
  return [...ofTime, ...(hasDefaultRule ? secondTriesFindings(stats) : [])];
}

const seeStats = (): string => `see \`${cliCommand('stats --all-projects')}\``;

async function timeHereFindings(api: Api, self: string, stats: StatsReport): Promise<Finding[]> {
  const costly = stats.causes
    .filter(({ code, offloaded_since: isOver }) => isObstacle(code) && !isOver)
    .filter(({ code, ms }) => code !== 'second_try' && ms >= LONG_WORK_S * MS_PER_SECOND)
    .slice(0, EXAMINED_MAX);

  const findings: Finding[] = [];
  for (const cause of costly) {
    if (await stillStays(api, self, cause))
      findings.push(advice('time here', `${causeText(cause)} (${seeStats()})`, cause.remedy));
    if (findings.length === CAUSES_SHOWN_MAX) break;
  }
  return findings;
}

/** The records tell of the past. By now the cause may be mended, or the folder may be gone. */
async function stillStays(api: Api, self: string, { command, cwd }: CauseTotal): Promise<boolean> {
  const asked = { cwd, submitter: 'doctor', requires: {}, sync: {} };
  const template = jobTemplateOf({ ...asked, ...environmentOf([], process.env, '') });
  const report = await api
    .call('explain', {
      spec: { ...template, command: { kind: 'line', line: command }, target: { kind: 'bash' } },
    })
    .catch(nullIfRefused);
  return report !== null && !report.error && report.candidates.every(({ id }) => id === self);
}

function secondTriesFindings({ confirming_tries: { commands, ms } }: StatsReport): Finding[] {
  if (commands < CONFIRMING_TRIES_MIN) return [];
  const found = `the last ${commands} have only confirmed a failure, and took ${formatDuration(ms)} here (${seeStats()}). \`${cliCommand('init')}\` avoids most of them, if you run it while the checks pass. A setting lets a check's failure on another node count at once, but then a library or browser that is missing there can look like a red test`;
  return [advice('second tries', found, cliCommand('config set jobs.second_try if_lacking'))];
}
