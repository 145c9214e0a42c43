import { cliCommand, MeshError, nullOn } from '../../util/index.ts';
import type { ApiClient, JobRecord, Steered } from '../../client/types.ts';
import { SHELL_COMMAND } from '../../jobs/rules/run-object.ts';
import { type CliCommand, type CliContext, withApi } from '../command-context.ts';
import { waitCommand } from '../jobs/job-commands.ts';
import { printError } from '../output/print.ts';
import { reportDetached } from '../run/run-report.ts';
import { outputExitCode } from '../run/own-failures.ts';
import { stateText } from '../../jobs/rules/state-text.ts';
import { notYetText } from '../jobs/jobs-view.ts';
import { LEAVE_KEYS } from './leave-keys.ts';
import { followJob } from './follow-job.ts';

const RECHECK_MS = 200;

export function addAttachCommand(program: CliCommand): void {
  program
    .subcommand(
      'attach',
      `join a running job from any node: its output, and its terminal if it has one; ${LEAVE_KEYS} leaves`,
    )
    .argument(
      '[job]',
      'its id, or the beginning of it; default: the shell that you left, else your last job that runs',
    )
    .option('--from-start', 'show its output from the beginning, not from now on')
    .example(
      'meshwork run --background --tty -- python3 && meshwork attach',
      'meshwork attach --from-start 01JD8Z3K',
    )
    .runs(attachCommand);
}

/**
 * `attach`: follows a job until it ends or the user leaves.
 * @returns the exit code of `wait`, or 0 after leaving
 */
async function attachCommand(
  context: CliContext,
  typedId: string | undefined,
  { fromStart = false }: { readonly fromStart?: boolean },
): Promise<number> {
  if (context.json)
    throw new MeshError(
      'bad_argument',
      `attach has no --json: \`${cliCommand('logs -f --json JOB')}\` has`,
    );
  if (typedId === '')
    throw new MeshError(
      'bad_argument',
      'the id of the job is empty; without one, attach takes the last',
    );

  return withApi(context.connect, async (api) => {
    const found =
      typedId === undefined ? await lastJob(api) : await api.call('job', { job: typedId });
    const { job } = found;
    if (found.state === 'finished' && !fromStart) {
      const text =
        found.reason === 'unknown'
          ? `job ${job} has an unknown outcome. If ${found.executed_on} is away, it may still run there: try again once that node is back`
          : `job ${job} has ended (${stateText(found)}): \`${cliCommand(`logs ${job}`)}\` shows its output`;
      throw new MeshError('job_finished', text);
    }

    const record = await waitForStart(api, found);
    const commandState = await inspectJob(api, job);
    // A user who has waited for the job to start wants all of its output.
    const showsAll = fromStart || found.state !== 'running';
    const offset = showsAll ? 0 : (commandState?.offset ?? null);

    try {
      const hasLeft = offset !== null && (await followJob(api, record, commandState, offset));
      if (hasLeft) return reportDetached(job);
    } catch (error) {
      return outputExitCode(error);
    }
    return waitCommand(context, job);
  });
}

/**
 * Picks the newest detached shell, else the newest unfinished job. This node's jobs come first,
 * queued ones last.
 */
async function lastJob(api: ApiClient): Promise<JobRecord> {
  const [{ jobs, notices }, { local_node: self }] = await Promise.all([
    api.call('jobs', { all: false }),
    api.call('status', {}),
  ]);

  const unfinished = jobs
    .filter(({ state }) => state !== 'finished')
    .toSorted((a, b) => b.submitted_ms - a.submitted_ms);
  const own = unfinished.filter(({ origin_id: origin }) => origin === self);
  const candidates = own.length > 0 ? own : unfinished;

  // A shell submitted on another node counts even if a terminal is still attached there, as on a
  // sleeping laptop.
  const isLeftShell = (one: JobRecord): boolean =>
    one.command === SHELL_COMMAND && (one.background || own.length === 0);
  // A job whose files are still being sent counts as running, since the user has probably just
  // submitted it.
  const isOutOfQueue = (one: JobRecord): boolean => one.queue_position === null;
  const last = candidates.find(isLeftShell) ?? candidates.find(isOutOfQueue) ?? candidates[0];
  if (last !== undefined) return last;

  const remedy = `\`${cliCommand('jobs')}\` lists those that have ended`;
  throw new MeshError(
    'job_unknown',
    ['no job runs, so there is none to attach to', remedy, ...notices].join('; '),
  );
}

async function waitForStart(api: ApiClient, found: JobRecord): Promise<JobRecord> {
  const waits = ({ state }: JobRecord): boolean => state !== 'running' && state !== 'finished';
  if (waits(found))
    printError(
      `job ${found.job} does not run yet: ${notYetText(found)}; waiting for it, Ctrl-C leaves`,
    );

  let record = found;
  while (waits(record)) record = await api.call('wait', { job: record.job, wait_ms: RECHECK_MS });
  return record;
}

/** Asks the job's node how the command stands; null if it has ended. */
function inspectJob(api: ApiClient, job: string): Promise<Steered | null> {
  return api.call('steer', { job, steering: { act: 'look' } }).catch(nullOn('job_finished'));
}
