// `doctor`'s advice on the commands that cost this machine most time: they stay, or run here again.
import type { ApiClient } from '../../client/api-client.ts';
import { environmentOf, jobTemplateOf } from '../../client/job-spec.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { defaultClassLists } from '../../commands/rules/classes/class-lists.ts';
import { classifyInvocation } from '../../commands/rules/classes/invocation-class.ts';
import { tasksOf } from '../../commands/rules/classes/tasks.ts';
import { LONG_WORK_S } from '../../protocol/limits.ts';
import { walkCommand } from '../../commands/rules/shell/command-walk.ts';
import { sentenceOf } from '../../jobs/rules/scheduling/route-text.ts';
import type { ExplainReport } from '../../protocol/control-reports.ts';
import type { ConfirmingTries } from '../../protocol/doctor.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { JobSpec } from '../../protocol/jobs/job-spec.ts';
import { operandsOf } from '../../commands/rules/operands.ts';
import { bounded, cliCommand, countOf, formatDuration, MS_PER_SECOND } from '../../util/index.ts';
import { advice, type Finding, pass } from './check.ts';

const NAME = 'time here';
const NAMED_MAX = 3;
/** Each one costs a scan of its project. */
const EXAMINED_MAX = 8;
const CONFIRMING_TRIES_MIN = 10;
const COMMAND_CHARS_MAX = 80;
/** A word that a pattern of `[classes]` can hold as it is. */
const PLAIN_WORD = /^[\w./:@+-]+$/;

interface Cost {
  readonly line: string;
  readonly cwd: string;
  readonly runs: number;
  readonly totalMs: number;
}

/** By the newest records of jobs. Why a command stays is asked anew, since that may have changed. */
export async function costlyFindings(
  api: ApiClient,
  self: string,
  configFile: string,
): Promise<Finding[]> {
  const { records } = await api.call('watch', { node: self, since_ms: 0 });

  const findings: Finding[] = [];
  for (const cost of costsOf(records, self).slice(0, EXAMINED_MAX)) {
    // The folder of a command may be gone by now.
    const finding = await findingOf(api, cost, self, configFile).catch(nullIfRefused);
    if (finding !== null) findings.push(finding);
    if (findings.length === NAMED_MAX) break;
  }
  return findings;
}

function costsOf(records: readonly JobRecord[], self: string): Cost[] {
  const costs = new Map<string, Cost>();
  for (const { command: line, again, duration_ms: ms, ...job } of records) {
    const hasStayed = job.auto_routed && job.origin_id === self && job.executed_on_id === self;
    if (!hasStayed || again === undefined || ms < LONG_WORK_S * MS_PER_SECOND) continue;

    const key = `${again.cwd}\0${line}`;
    const { runs = 0, totalMs = 0 } = costs.get(key) ?? {};
    costs.set(key, { line, cwd: again.cwd, runs: runs + 1, totalMs: totalMs + ms });
  }
  return [...costs.values()].toSorted((one, other) => other.totalMs - one.totalMs);
}

/** Null if the command may leave by now, or if it is light or a server. */
async function findingOf(
  api: ApiClient,
  cost: Cost,
  self: string,
  configFile: string,
): Promise<Finding | null> {
  const { line, cwd, runs, totalMs } = cost;
  const asked = { cwd, submitter: 'doctor', requires: {}, sync: {} };
  const template = jobTemplateOf({ ...asked, ...environmentOf([], process.env, '') });
  const explain = (target: JobSpec['target']) =>
    api.call('explain', { spec: { ...template, command: { kind: 'line', line }, target } });
  const mayLeave = ({ candidates }: ExplainReport): boolean =>
    candidates.some(({ id }) => id !== self);

  const automatic = await explain({ kind: 'bash' });
  const isWork = automatic.class !== 'light' && automatic.slotless !== true;
  if (!isWork || automatic.rejected.length === 0 || automatic.error || mayLeave(automatic))
    return null;

  const time = `${formatDuration(totalMs)} in ${countOf(runs, 'run')}`;
  const found = `\`${bounded(line, COMMAND_CHARS_MAX)}\` in ${cwd} took ${time}: ${sentenceOf(automatic.route)}`;

  // Under the target `any`, a command is placed as if `[classes]` had it as heavy.
  const ifListed = await explain({ kind: 'any' });
  const steps = mayLeave(ifListed) ? [] : (ifListed.steps ?? []);
  if (!mayLeave(ifListed) && steps.length === 0) return pass(NAME, found);

  const isListed = automatic.class === 'heavy' && automatic.kept_here_by === ifListed.kept_here_by;
  const ofClass = isListed ? [] : stepOfClass(line, configFile);
  if (ofClass === null || ofClass.length + steps.length === 0) return pass(NAME, found);
  return advice(NAME, found, [...steps, ...ofClass].join('; and '));
}

/** The step that has a line count as heavy; null if no pattern could tell it from other commands. */
function stepOfClass(line: string, configFile: string): string[] | null {
  const { invocations } = walkCommand({ kind: 'line', line }, { scripts: () => null });
  const calls = invocations
    .filter((call) => (classifyInvocation(call, defaultClassLists)?.class ?? 'light') !== 'light')
    .flatMap((call) => {
      const { name, args } = call;
      // Each task of `make a b` needs a pattern of its own.
      const tasks = tasksOf(call) ?? [];
      if (tasks.length > 1) return tasks.map((task) => [name, task]);
      return [[name, ...operandsOf(name, args).operands.slice(0, 2)]];
    });
  if (calls.length === 0 || !calls.flat().every((word) => PLAIN_WORD.test(word))) return null;

  const patterns = calls.map((words) => `"${words.join(' ')}"`).join(', ');
  return [
    `if it does not act on this machine, add ${patterns} to [classes] heavy in ${configFile}, and run \`${cliCommand('restart')}\``,
  ];
}

export function secondTriesFinding(tries: ConfirmingTries | undefined): Finding | null {
  if (tries === undefined || tries.count < CONFIRMING_TRIES_MIN) return null;
  return advice(
    'second tries',
    `the last ${tries.count} have only confirmed a failure, and took ${formatDuration(tries.total_ms)} here. A check's failure on another node can count at once, but then a library or browser that is missing there can look like a red test`,
    cliCommand('config set jobs.second_try if_lacking'),
  );
}
