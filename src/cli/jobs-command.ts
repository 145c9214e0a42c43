import { escapeControls, MeshError } from '../util/index.ts';
import type { ApiClient } from '../client/api-client.ts';
import { nodeNamed } from '../client/nodes.ts';
import { runObjectOf } from '../jobs/rules/run-object.ts';
import type { JobRecord, JobsReport, RunObject } from '../client/types.ts';
import { addChanges, NOTHING_SEEN, printChanges } from './run/changes-view.ts';
import { shownFolder } from '../platform/current-folder.ts';
import { withApi, type CliContext } from './connect.ts';
import { exitCodeOf } from './run/exit-code.ts';
import { jobsView, stateText } from './jobs-view.ts';
import { colourWanted, JsonOutput, printError, printJson, printLine, terminalColumns, withOutput } from './output.ts';
import { tellingNews } from './reach-line.ts';
import { reportCancellation, reportEnd } from './run/run-report.ts';

const ENDED_SHOWN_MAX = 20;

interface JobsOptions {
  readonly all?: boolean;
  readonly on?: string;
}

/** `jobs`: lists the unfinished jobs of the whole mesh, and the last few ended ones or all that are stored. */
export async function jobsCommand({ connect, json }: CliContext, { all = false, on }: JobsOptions): Promise<void> {
  const report = await withApi(connect, (api) => (on === undefined ? api.call('jobs', { all }) : jobsOn(api, on, all)));
  const facts = report.jobs.map(({ job, ...rest }) => ({ job_id: job, ...rest, mesh: undefined }));
  if (json) printJson({ ...report, jobs: facts });
  else printLine(jobsView(report, Date.now(), terminalColumns(), colourWanted()));
}

/** The jobs that run or ran on a node, or wait for it. Its last ended ones may be older than those of the whole mesh. */
async function jobsOn(api: ApiClient, typed: string, all: boolean): Promise<JobsReport> {
  const { id } = nodeNamed(typed, await api.call('status', {}));
  const report = await api.call('jobs', { all: true });
  const its = report.jobs.filter((job) => job.executed_on_id === id || job.waits_at?.some((node) => node === id));
  const older = new Set(all ? [] : its.filter(({ state }) => state === 'finished').slice(ENDED_SHOWN_MAX));
  return { ...report, jobs: its.filter((job) => !older.has(job)), more: all ? report.more : older.size };
}

/** `wait`: waits until the job has ended, and exits as `run` would have. Ctrl-C leaves the job alone. */
export async function waitCommand({ connect, json }: CliContext, job: string): Promise<number> {
  return withApi(connect, async (api) => {
    const ended = api.call('wait', { job, wait_ms: null });
    const result = runObjectOf(await (json ? ended : tellingNews(api, job, ended, 'reach')));
    if (json) printJson(await withLogs(api, result));
    else {
      reportEnd(result);
      reportCancellation(result);
      printChanges(addChanges(NOTHING_SEEN, result.changes, result.executed_on), shownFolder(), null);
    }
    return exitCodeOf(result);
  });
}

async function withLogs(api: ApiClient, result: RunObject): Promise<RunObject> {
  if (result.attempts === 0) return result;
  const [stdout, stderr] = [new JsonOutput(), new JsonOutput()];
  let dropped = false;
  const onGap = (): void => void (dropped = true);
  const read = (stream: 'stdout' | 'stderr', output: JsonOutput) =>
    api.logs(
      { job: result.job_id, stream, offset: 0, follow: false },
      { onBytes: (bytes) => output.push(bytes), onGap },
    );
  try {
    await Promise.all([read('stdout', stdout), read('stderr', stderr)]);
    const whole = withOutput(result, stdout, stderr);
    return { ...whole, truncated: whole.truncated || dropped };
  } catch (error) {
    // The job's result is known even if its output can't be read.
    if (!(error instanceof MeshError)) throw error;
    const notice = `its output could not be read: ${error.message} [${error.code}]`;
    return { ...result, notices: [...result.notices, notice] };
  }
}

/** `cancel`: waits until the job's process tree is gone. @returns 0, unless the job was lost or its end is unknown */
export async function cancelCommand({ connect, json }: CliContext, job: string): Promise<number> {
  return withApi(connect, async (api) => {
    const { job: whole } = await api.call('cancel', { job });
    const record = await api.call('wait', { job: whole, wait_ms: null });
    const result = runObjectOf(record);
    if (json) printJson(result);
    else reportCancelled(record);
    return record.reason === 'unknown' || record.reason === 'lost' ? exitCodeOf(result) : 0;
  });
}

function reportCancelled(record: JobRecord): void {
  const { job, executed_on: node } = record;
  if (record.reason !== 'cancelled') {
    // It ended by itself at the same moment, or its node is gone.
    printLine(`ended (${escapeControls(stateText(record))}): ${job}`);
  } else if (node === null) printLine(`cancelled before it ran: ${job}`);
  else printLine(`cancelled on ${escapeControls(node)}: ${job}; its process tree is gone`);
  for (const notice of record.notices) printError(notice);
}
