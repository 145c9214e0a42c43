import { utimesSync } from 'node:fs';
import {
  MeshError,
  cliCommand,
  countOf,
  MS_PER_SECOND,
  nothingChanged,
  withSequel,
} from '../../util/index.ts';
import {
  checkSettings,
  daemonPidsOf,
  ensureDaemon,
  installedService,
  START_TIMEOUT_MS,
  StartTimeoutError,
  waitForExit,
} from '../../client/daemon-control.ts';
import { type CliContext, nullIfDown, withApi } from '../command-context.ts';
import { marked, printAnswer, printError } from '../output/print.ts';
import {
  changesFlags,
  checkUpFlags,
  daemonFlagsOf,
  flagWords,
  requireGivenPeers,
  type UpOptions,
  withFlags,
} from './up-flags.ts';
import { keepName } from '../../client/kept-name.ts';
import { noteWishOfRestart } from '../../client/network-wish.ts';
import { withRestartLock } from '../../client/restart-lock.ts';
import type { SystemService } from '../../client/system-service.ts';
import type { ApiClient, ApiResults } from '../../client/types.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { commandText } from '../argument-bytes.ts';
import { pollFor } from '../../platform/pause.ts';
import { holderOf } from '../../platform/storage/process-lock.ts';
import { PROTOCOL } from '../../protocol/version.ts';
import { warnOfForegroundJobs } from './foreground-jobs.ts';

const START_TIMEOUT_S = START_TIMEOUT_MS / MS_PER_SECOND;
const RECHECK_MS = 100;

/**
 * `restart`: a new daemon takes over, with the earlier flags and those given. Jobs run on in the
 * runner meanwhile.
 */
export async function restartCommand(context: CliContext, options: UpOptions): Promise<void> {
  const closeNetworkAgain = await noteWishOfRestart(context.home, flagWords(options));
  const restart = async () => {
    checkUpFlags(options);
    const losses = await withApi(context.connect, (api) => warnOfLosses(api, context.json));
    return { losses, ...(await restartDaemon(context, options, closeNetworkAgain)) };
  };
  const { api, jobs, losses } = await restart().catch((error: unknown) => {
    closeNetworkAgain();
    throw error;
  });
  const { daemon } = api;
  const notices = await runnerNotices(api).finally(() => api.close());
  for (const notice of await keepName(context.home, options.name)) printError(notice);

  const ran = jobs === 0 ? 'no job was running' : `${countOf(jobs, 'job')} ran on or stayed queued`;
  printAnswer(
    context,
    {
      restarted: true,
      daemon_pid: daemon.pid,
      version: daemon.version,
      jobs_running: jobs,
      notices: [...losses, ...notices],
    },
    [`restarted: pid ${daemon.pid}, version ${daemon.version}; ${ran}`, ...marked(notices)],
  );
}

async function warnOfLosses(api: ApiClient, json: boolean): Promise<string[]> {
  if (api.daemon.protocol === PROTOCOL) return [];
  return warnOfForegroundJobs(api, [(await api.call('status', {})).local_node], json);
}

/** Says so if jobs don't get the login, service or groups of the new daemon yet. */
export async function runnerNotices(api: ApiClient): Promise<string[]> {
  const { earlier_runner: notice } = await api.call('doctor', {});
  return notice === null ? [] : [notice];
}

/**
 * What a daemon reports when it exits for a restart: how it was started, and how many of its jobs
 * keep running.
 */
export type HandOver = ApiResults['restart'];

/** Ends the daemon so that another one can take over. Its jobs run on. */
export async function handOver(api: ApiClient): Promise<HandOver> {
  const handedOver = await api.call('restart', {});
  await api.whenClosed;
  await waitForExit(api.daemon.pid);
  return handedOver;
}

/**
 * @param beforeFallback runs before a daemon is started with the earlier flags after all
 * @returns a connection to the new daemon, which the caller closes, and how many jobs ran on
 */
export async function restartDaemon(
  context: CliContext,
  options: UpOptions,
  beforeFallback?: () => void,
) {
  checkUpFlags(options);
  return withRestartLock(context.home, () => replaceDaemon(context, options, beforeFallback));
}

async function replaceDaemon(context: CliContext, options: UpOptions, beforeFallback?: () => void) {
  const service = await installedService(context.home);

  const { handedOver, isSupervised } = await withApi(context.connect, async (oldApi) => {
    await checkSettings(context.home, daemonFlagsOf(options));
    if (options.noPeer !== undefined)
      requireGivenPeers(options.noPeer, await oldApi.call('settings', {}));
    const isOfService = await isDaemonOf(service, oldApi);
    const hasNewFlags = changesFlags(options);
    if (service !== null && isOfService) {
      if (hasNewFlags) service.requireOwnFile();
      service.requireDiskSpace();
    } else if (hasNewFlags) await refuseIfInForeground(oldApi);

    const answer = await handOver(oldApi);
    // A daemon that neither `up` nor our service has started is restarted by whatever started it.
    return { handedOver: answer, isSupervised: !answer.detached && !isOfService };
  });

  const api = isSupervised
    ? await waitForSupervisor(context)
    : await startAgain(context, handedOver, options, beforeFallback);
  return { api, jobs: handedOver.jobs_running };
}

/** Whether neither `up` nor our service has started the daemon, so that we can't start the next one. */
export async function isStartedOtherwise(context: CliContext): Promise<boolean> {
  const service = await installedService(context.home);
  return withApi(
    context.connect,
    async (api) => (await isInForeground(api)) && !(await isDaemonOf(service, api)),
  );
}

async function isDaemonOf(service: SystemService | null, api: ApiClient): Promise<boolean> {
  return service !== null && (await service.host.state()).pid === api.daemon.pid;
}

async function isInForeground(api: ApiClient): Promise<boolean> {
  return !(await api.call('settings', {})).detached;
}

async function refuseIfInForeground(api: ApiClient): Promise<void> {
  if (!(await isInForeground(api))) return;
  const text =
    'the daemon runs in the foreground, so only the command that starts it can set its flags';
  throw nothingChanged('refused', text);
}

/** If the daemon does not start with the new flags, starts it with the earlier ones and throws. */
async function startAgain(
  context: CliContext,
  { flags: earlierFlags, env }: HandOver,
  options: UpOptions,
  beforeFallback?: () => void,
): Promise<ApiClient> {
  const start = async (words: readonly string[]): Promise<ApiClient> =>
    (await ensureDaemon(context.home, { cliPath: context.cliPath, flags: words, env })).api;
  const giveUp = async (error: unknown): Promise<never> => {
    if (error instanceof StartTimeoutError) throwIfStillStarting(context);
    // A service has stored the flags.
    const flags = (await installedService(context.home)) === null ? earlierFlags : [];
    throw leftDown(context, error, `run \`${cliCommand(commandText(['up', ...flags]))}\``);
  };

  try {
    return await start(withFlags(earlierFlags, options));
  } catch (error) {
    if (!(error instanceof MeshError) || !changesFlags(options)) return giveUp(error);
    // A daemon with the earlier flags could not start beside the slow one.
    if (error instanceof StartTimeoutError) throwIfStillStarting(context);
    beforeFallback?.();
    (await start(earlierFlags).catch(giveUp)).close();
    throw withSequel(error, 'The daemon runs again with the flags it had');
  }
}

/** The old daemon has ended by now, so any daemon of this home is the new one. */
function throwIfStillStarting({ home }: CliContext): void {
  // A supervisor's daemon has another command line, and is known only by its lock.
  const pid = daemonPidsOf(home)[0] ?? holderOf(home.lock);
  if (pid === null) return;

  const text = `the new daemon (pid ${pid}) is still starting after ${START_TIMEOUT_S} s`;
  const remedy = `\`${cliCommand('status')}\` answers once it is ready, and ${home.daemonLog} shows how far it is`;
  throw new MeshError('daemon_start_failed', `${text}: ${remedy}`);
}

/** Keeps commands from waiting for the next daemon, and adds to the error that none has come. */
function leftDown({ home }: CliContext, error: unknown, howToStart: string): MeshError {
  // The marker stays, since a start that fails without it ends the jobs.
  ifThere(() => utimesSync(home.restarting, 0, 0));
  const remedy = `Its settings are in ${home.config}. Fix the cause, and ${howToStart}`;
  return withSequel(
    error,
    `This node is down now, and its jobs run on only for a while. ${remedy}`,
  );
}

/**
 * Waits until a supervisor, such as systemd, has started the daemon.
 * @throws MeshError after START_TIMEOUT_MS
 */
async function waitForSupervisor(context: CliContext): Promise<ApiClient> {
  const api = await pollFor(
    () => context.connect().catch(nullIfDown),
    RECHECK_MS,
    START_TIMEOUT_MS,
  );
  if (api !== null) return api;

  throwIfStillStarting(context);
  const text = `the daemon ran in the foreground and has ended, and nobody started it again within ${START_TIMEOUT_S} s`;
  const howToStart = `start it as before, or run \`${cliCommand('up')}\``;
  throw leftDown(context, new MeshError('daemon_not_running', text), howToStart);
}
