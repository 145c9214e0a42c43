// Lists the jobs of the mesh, waits for the end of one, or ends it, from any node.
import { escapeControls, MeshError } from '../../util/index.ts';
import { requireNode } from '../../client/nodes.ts';
import { runObjectOf, shownError, shownRun } from '../../jobs/rules/run-object.ts';
import type {
  ApiClient,
  JobRecord,
  JobsReport,
  RunObject,
  ListedJob,
  StatusReport,
} from '../../client/types.ts';
import { addChanges, EMPTY_TOTALS, printChanges } from '../run/changes-view.ts';
import { shownFolder } from '../../platform/files/current-folder.ts';
import { withApi, type CliContext } from '../command-context.ts';
import { connectAloud } from '../run/daemon-away.ts';
import { exitCodeOf } from '../run/exit-code.ts';
import {
  colourWanted,
  printError,
  printJson,
  printLine,
  terminalColumns,
} from '../output/print.ts';
import { reportEnd } from '../run/run-report.ts';
import { withWaitReasons } from './wait-reasons.ts';
import { jobsView, stateText } from './jobs-view.ts';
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
  const report = await withApi(connect, (api) =>
    on === undefined ? api.call('jobs', { all }) : jobsOn(api, on, all),
  );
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
  };
}

/**
 * Lists the jobs that run, ran or wait on a node. Fetches all jobs, since the short list may lack
 * its ended ones.
 */
async function jobsOn(api: ApiClient, nodeName: string, all: boolean): Promise<JobsReport> {
  const { id } = requireNode(nodeName, await api.call('status', {}));
  const report = await api.call('jobs', { all: true });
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

/**
 * `cancel`: waits until the job has ended.
 * @returns 0, unless the job was lost or its end is unknown
 */
export async function cancelCommand({ connect, json }: CliContext, job: string): Promise<number> {
  return withApi(connect, async (api) => {
    const { job: wholeId } = await api.call('cancel', { job });
    const record = await api.call('wait', { job: wholeId, wait_ms: null });
    const result = runObjectOf(record);

    if (json) printJson(shownRun(result));
    else reportCancelled(record, await api.call('status', {}));

    const isEndUnknown = record.reason === 'unknown' || record.reason === 'lost';
    return isEndUnknown ? exitCodeOf(result) : 0;
  });
}

function reportCancelled(record: JobRecord, { nodes }: StatusReport): void {
  const { job, executed_on: node } = record;
  // Only the job's process group gets a signal there. What becomes of others is up to the cluster.
  const ofProcesses = nodes.some(({ name, is_cluster }) => name === node && is_cluster)
    ? 'a process that it has detached may still run on the cluster'
    : 'its process tree is gone';
  if (record.reason !== 'cancelled') {
    // The job ended by itself just as it was cancelled, or its node is gone.
    printLine(`ended (${escapeControls(stateText(record))}): ${job}`);
  } else if (node === null) printLine(`cancelled before it ran: ${job}`);
  else printLine(`cancelled on ${escapeControls(node)}: ${job}; ${ofProcesses}`);
  for (const notice of record.notices) printError(notice);
}
