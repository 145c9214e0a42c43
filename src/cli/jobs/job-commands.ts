import { MeshError } from '../../util/index.ts';
import { allJobs } from '../../client/all-jobs.ts';
import { requireNode } from '../../client/nodes.ts';
import { runObjectOf, shownError, shownRun } from '../../jobs/rules/run-object.ts';
import type { ApiClient, JobsReport, RunObject, ListedJob } from '../../client/types.ts';
import { addChanges, EMPTY_TOTALS, printChanges } from '../run/changes-view.ts';
import { shownFolder } from '../../platform/files/current-folder.ts';
import { withApi, type CliContext } from '../command-context.ts';
import { connectAloud } from '../run/daemon-away.ts';
import { exitCodeOf } from '../run/exit-code.ts';
import { colourWanted, printJson, printLine, terminalColumns } from '../output/print.ts';
import { reportEnd } from '../run/run-report.ts';
import { withWaitReasons } from './wait-reasons.ts';
import { jobsView } from './jobs-view.ts';
import { JsonOutput, withOutput } from '../output/json-output.ts';

const ENDED_SHOWN_MAX = 20;

interface JobsOptions {
  readonly all?: boolean;
  readonly on?: string;
}

/**
 * `jobs`: lists the unfinished jobs of the whole mesh, and the last few ended ones or all that are
 * stored.
 */
export async function jobsCommand(
  { connect, json }: CliContext,
  { all = false, on }: JobsOptions,
): Promise<void> {
  const report = await withApi(connect, (api) => {
    if (on !== undefined) return jobsOn(api, on, all);
    return all ? allJobs(api) : api.call('jobs', { all });
  });
  if (json) printJson({ ...report, jobs: report.jobs.map(jobAsJson) });
  else printLine(jobsView(report, Date.now(), terminalColumns(), colourWanted()));
}

/** Leaves out the fields that serve only meshwork itself. */
function jobAsJson({ job, ...fields }: ListedJob): object {
  const error = fields.error && shownError(fields.error);
  return {
    job_id: job,
    ...fields,
    error,
    mesh: undefined,
    port_notice: undefined,
    notice_facts: undefined,
    all_applied: undefined,
    revised_ms: undefined,
  };
}

/**
 * Lists the jobs that run, ran or wait on a node. Fetches all jobs, since the short list may lack
 * its ended ones.
 */
async function jobsOn(api: ApiClient, nodeName: string, all: boolean): Promise<JobsReport> {
  const { id } = requireNode(nodeName, await api.call('status', {}));
  const report = await (all ? allJobs(api) : api.call('jobs', { all: true }));
  const jobs = report.jobs.filter(
    (job) => job.executed_on_id === id || job.waits_at?.some((node) => node === id),
  );
  if (all) return { ...report, jobs };

  const ended = jobs.filter(({ state }) => state === 'finished');
  const older = new Set(ended.slice(ENDED_SHOWN_MAX));
  return { ...report, jobs: jobs.filter((job) => !older.has(job)), more: older.size };
}

/**
 * `wait`: waits until the job has ended, and exits as `run` would have. Ctrl-C leaves the job
 * alone.
 */
export async function waitCommand({ connect, json }: CliContext, job: string): Promise<number> {
  return withApi(connectAloud({ connect, json }), async (api) => {
    const ended = api.call('wait', { job, wait_ms: null });
    const record = await (json ? ended : withWaitReasons(api, job, ended));
    const result = runObjectOf(record);

    if (json) printJson(shownRun(await withLogs(api, result)));
    else reportWaitedJob(result);
    return exitCodeOf(result);
  });
}

function reportWaitedJob(result: RunObject): void {
  const wasEndedHere = false;
  reportEnd(result, wasEndedHere);
  const totals = addChanges(EMPTY_TOTALS, result.changes, result.executed_on);
  printChanges(totals, shownFolder(), null);
}

async function withLogs(api: ApiClient, result: RunObject): Promise<RunObject> {
  const hasNeverStarted = result.attempts === 0;
  if (hasNeverStarted) return result;

  const stdout = new JsonOutput();
  const stderr = new JsonOutput();
  let hasGap = false;
  const onGap = (): void => void (hasGap = true);
  const read = (stream: 'stdout' | 'stderr', output: JsonOutput) =>
    api.logs(
      { job: result.job_id, stream, offset: 0, follow: false },
      { onBytes: (bytes) => output.push(bytes), onGap },
    );

  try {
    await Promise.all([read('stdout', stdout), read('stderr', stderr)]);
    const whole = withOutput(result, stdout, stderr);
    return { ...whole, truncated: whole.truncated || hasGap };
  } catch (error) {
    // The job's result is known even if its output can't be read.
    if (!(error instanceof MeshError)) throw error;
    const notice = `its output could not be read: ${error.message} [${error.code}]`;
    return { ...result, notices: [...result.notices, notice] };
  }
}
