import { spawn, type StdioOptions } from 'node:child_process';
import { closeSync, existsSync, openSync, readFileSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import {
  type ErrorCode,
  isTable,
  MeshError,
  messageOf,
  nullOn,
  cliCommand,
  parseJson,
  withoutShims,
  withSequel,
} from '../util/index.ts';
import { ifThere } from '../platform/files/if-there.ts';
import { environmentOf } from '../platform/system/linux.ts';
import { pause, waitUntil } from '../platform/pause.ts';
import { system } from '../platform/system/this-system.ts';
import { withoutNodeVariables } from '../platform/own-node/node-variables.ts';
import { PROTOCOL } from '../protocol/version.ts';
import { type ApiClient, connectDaemon } from './api-client.ts';
import type { ConfigFlags } from '../settings/load-config.ts';
import {
  daemonArguments,
  MALLOC_ARENAS,
  mergedFlags,
  settingsOfEnv,
  V8_FLAGS,
} from '../settings/daemon-flags.ts';
import type { SystemService } from './system-service.ts';
import { ensureHome } from '../settings/ensure-home.ts';
import { type Home, isDefaultHome } from '../settings/home-paths.ts';

// The CLI may not import src/settings, so it gets these from here.
export { mergedFlags, optionsIn, settingsOfEnv } from '../settings/daemon-flags.ts';
export { type Home, isDefaultHome, resolveHome } from '../settings/home-paths.ts';

/**
 * Whether a process runs. A zombie, which has ended but was not reaped by its parent, does not
 * count.
 */
export const isRunning = (pid: number): boolean => system.process(pid) !== null;

/**
 * A first start reads tool versions and the login environment, which takes seconds, and machines
 * may be slow.
 */
export const START_TIMEOUT_MS = 30_000;
const POLL_MS = 25;
const START_REPORT_BYTES_MAX = 8192;

/**
 * Makes the home and checks the settings as a start would, so that no daemon is stopped that can't be
 * replaced. A daemon of another protocol does not tell its flags, so its address is not tried.
 */
export async function checkSettings(home: Home, flags: ConfigFlags): Promise<void> {
  const { checkSuccessor, readStartSettings } = await import('./settings/start-settings.ts');
  const api = await connectDaemon(home.controlSocket).catch(nullOn('daemon_not_running'));
  try {
    ensureHome(home);
    if (api?.daemon.protocol !== PROTOCOL) await readStartSettings(home, process.env, flags);
    else await checkSuccessor(home, api, flags, daemonEnvironment);
  } catch (error) {
    if (!(error instanceof MeshError) || api === null) throw error;
    throw withSequel(error, 'The daemon was not restarted and goes on as it was');
  } finally {
    api?.close();
  }
}

/** The parser is loaded late, since short commands load this file. */
async function saveSetting(file: string, path: readonly string[], value: string): Promise<void> {
  (await import('../settings/save-settings.ts')).saveSettings(file, [{ path, value }]);
}

export const saveName = (file: string, name: string): Promise<void> =>
  saveSetting(file, ['name'], name);
export const saveAnyOs = (file: string): Promise<void> => saveSetting(file, ['route', 'os'], 'any');
export const saveIfLacking = (file: string): Promise<void> =>
  saveSetting(file, ['jobs', 'second_try'], 'if_lacking');
export const maySetSecondTry = async (file: string): Promise<boolean> =>
  (await import('../settings/load-config.ts')).maySetSecondTry(file);

/**
 * The command line of a daemon, as `up` or a service manager starts it. The capture group is its
 * home.
 */
const DAEMON_LINE = / --home (.+) up --foreground(?: |$)/;

/**
 * Finds another home in which this user's node runs, so that no second node is started by mistake;
 * else null.
 */
export function otherNodeHome(home: Home): string | null {
  if (!isDefaultHome(home) || existsSync(home.identity)) return null;
  for (const { pid, line } of system.ownCommandLines()) {
    const path = DAEMON_LINE.exec(line)?.[1];
    if (path === undefined) continue;
    const environment = environmentOf(pid);
    const isEnvironmentUnknown = environment === '';
    // In tests and containers several home directories may share one account; only a daemon with
    // the same HOME counts.
    const mayHaveSameHome = isEnvironmentUnknown || environment.includes(`\0HOME=${homedir()}\0`);
    if (mayHaveSameHome) return path;
  }
  return null;
}

/** The daemons that meshwork has started for this home, also those that lack its lock so far. */
export function daemonPidsOf(home: Home): number[] {
  return [...system.ownCommandLines()]
    .filter(({ line }) => DAEMON_LINE.exec(line)?.[1] === home.path)
    .map(({ pid }) => pid);
}

export async function killDaemonsOf(home: Home): Promise<void> {
  for (const pid of daemonPidsOf(home)) {
    ifThere(() => process.kill(pid, 'SIGKILL'), ['ESRCH']);
    await waitForExit(pid);
  }
}

interface LaunchOptions {
  readonly waitMsMax?: number;
  /** Starts a daemon even while another process restarts it. */
  readonly ignoresRestart?: boolean;
  readonly cliPath: string;
  readonly flags: readonly string[];
  /** `MESHWORK_*` variables of an earlier daemon, which replace those of this process. */
  readonly env?: Readonly<Record<string, string>>;
}

interface ReadyDaemon {
  readonly api: ApiClient;
  /** Whether this process has started it. */
  readonly started: boolean;
}

/** No daemon has answered in time, but none has reported a failure either. */
export class StartTimeoutError extends MeshError {}

/**
 * Connects to this home's daemon, or starts one. While another process restarts the daemon, it waits
 * for that.
 * @throws MeshError with the daemon's own code if it cannot start
 */
export async function ensureDaemon(home: Home, options: LaunchOptions): Promise<ReadyDaemon> {
  const connect = (): Promise<ApiClient | null> =>
    connectDaemon(home.controlSocket).catch(nullOn('daemon_not_running'));
  const running = await connect();
  if (running !== null) return { api: running, started: false };

  ensureHome(home);
  const { waitMsMax = START_TIMEOUT_MS, ignoresRestart = false } = options;
  if (!ignoresRestart) {
    // This module is imported only here, since most commands find a daemon.
    const { awaitRestart } = await import('./restart-lock.ts');
    const restarted = await awaitRestart(home, connect, waitMsMax);
    if (restarted !== null) return { api: restarted, started: false };
  }

  const starting = await start(home, options);
  const ready = await waitUntilReady(starting, connect, waitMsMax);
  if (ready !== null) return ready;

  const remedy = `\`${cliCommand('doctor')}\` says what is wrong, and ${home.daemonLog} what it did`;
  throw new StartTimeoutError(
    'daemon_start_failed',
    `the daemon did not become ready within ${waitMsMax / 1000} s: ${remedy}`,
  );
}

/**
 * @returns null if no daemon answers within `waitMsMax`
 * @throws MeshError with which the daemon has exited
 */
async function waitUntilReady(
  starting: Starting,
  connect: () => Promise<ApiClient | null>,
  waitMsMax: number,
): Promise<ReadyDaemon | null> {
  const deadlineMs = performance.now() + waitMsMax;
  while (performance.now() < deadlineMs) {
    const api = await connect();
    if (api !== null) return { api, started: starting.isOurs(api.daemon.pid) };

    const failure = starting.failure();
    if (failure !== null) {
      // Another process may have started the daemon at the same moment; then this one ended because
      // of the lock.
      const other = await connect();
      if (other !== null) return { api: other, started: false };
      if (failure.code !== 'already_running') {
        await starting.giveUp?.();
        throw failure;
      }
    }

    await pause(POLL_MS);
  }
  return null;
}

interface Starting {
  /** The error with which the daemon has exited; null while it may still become ready. */
  readonly failure: () => MeshError | null;
  readonly isOurs: (pid: number) => boolean;
  /** Keeps the service manager, if it starts the daemon, from trying again. */
  readonly giveUp?: () => Promise<void>;
}

export async function installedService(home: Home): Promise<SystemService | null> {
  if (!existsSync(home.service)) return null;
  // This module is imported only here, since most commands don't need it.
  const services = await import('./system-service.ts');
  return new services.SystemService(home);
}

/**
 * Starts the daemon through the installed service, which stores new flags, or detached if no
 * service is usable.
 */
async function start(home: Home, options: LaunchOptions): Promise<Starting> {
  const service = await installedService(home);
  if (service === null) return startDetached(home, options);

  const launch = withStoredSettings(options, service);
  const earlierLaunch = { cliPath: options.cliPath, flags: service.flags, env: service.env };
  if ((await service.host.whyUnusable()) !== null) return startDetached(home, launch);

  const hasNewFlags = options.env === undefined && options.flags.length > 0;
  if (hasNewFlags) service.requireOwnFile();
  rmSync(home.startReport, { force: true });
  await service.start(launch);

  return {
    failure: () =>
      existsSync(home.startReport) ? readFailure(home.startReport, 'its service ended') : null,
    isOurs: () => true,
    giveUp: async () => {
      await service.host.stop();
      // The next start must not use the flags that failed.
      await service.renew(earlierLaunch);
    },
  };
}

/** Adds to what the service has stored, unless the launch repeats that of an earlier daemon. */
function withStoredSettings(
  { cliPath, flags, env }: LaunchOptions,
  service: SystemService,
): LaunchOptions {
  if (env !== undefined) return { cliPath, flags, env };
  return {
    cliPath,
    flags: mergedFlags(service.flags, flags),
    env: { ...service.env, ...settingsOfEnv(process.env) },
  };
}

async function startDetached(home: Home, options: LaunchOptions): Promise<Starting> {
  // These modules are imported only here, since most commands start no daemon.
  const { acceptedFlags } = await import('../platform/service/accepted-flags.ts');
  const { nodeForChildren } = await import('../platform/service/lasting-node.ts');
  const node = nodeForChildren();
  const v8Flags = await acceptedFlags(node, V8_FLAGS);

  const reportFd = openSync(home.startReport, 'w', 0o600);
  const words = daemonArguments(options.cliPath, home, ['--detached-child', ...options.flags]);
  const stdio: StdioOptions = ['ignore', 'ignore', reportFd];
  const child = spawn(node, [...v8Flags, ...words], {
    detached: true,
    stdio,
    cwd: '/',
    env: daemonEnvironment(options.env),
  });
  closeSync(reportFd);

  let end: string | null = null;
  child.once('error', (error) => (end = messageOf(error)));
  child.once('exit', (code, signal) => (end = `exit ${code ?? signal}`));
  child.unref();

  return {
    failure: () => (end === null ? null : readFailure(home.startReport, end)),
    isOurs: (pid) => pid === child.pid,
  };
}

function daemonEnvironment(earlier: LaunchOptions['env']): NodeJS.ProcessEnv {
  const isReplaced = (name: string): boolean =>
    earlier !== undefined && name.startsWith('MESHWORK_');
  const own = Object.entries(withoutShims(process.env)).filter(([name]) => !isReplaced(name));
  const environment: NodeJS.ProcessEnv = { ...Object.fromEntries(own), ...earlier };

  // The daemon may be started from inside a job, but belongs to none.
  delete environment['MESHWORK_JOB_ID'];
  environment[MALLOC_ARENAS.name] ??= MALLOC_ARENAS.value;
  return withoutNodeVariables(environment);
}

/**
 * Reads why the daemon could not start from the last line of its report.
 * @param exit how its process ended
 */
function readFailure(reportPath: string, exit: string): MeshError {
  const text = readFileSync(reportPath, 'utf8').slice(-START_REPORT_BYTES_MAX).trim();
  const last = parseJson(text.split('\n').at(-1) ?? '');
  if (isTable(last) && 'code' in last && 'message' in last)
    return new MeshError(String(last['code']) as ErrorCode, String(last['message']));
  return new MeshError(
    'daemon_start_failed',
    `the daemon could not start (${exit}): ${text || 'it said nothing'}`,
  );
}

/** A daemon ends its jobs within 12 s, and then writes its state to a disk that may be slow. */
const DOWN_TIMEOUT_MS = 60_000;
const POLL_DOWN_MS = 20;

/**
 * Ends the daemon, with `drain` once its jobs have finished, and waits for that.
 * @returns how many jobs were ended
 */
export async function bringDown(api: ApiClient, drain = false): Promise<number> {
  try {
    const { jobs_ended: jobsEnded } = await api.call('down', { drain });
    await api.whenClosed;
    await waitForExit(api.daemon.pid);
    return jobsEnded;
  } finally {
    // If the daemon refused, an open connection would keep this process alive.
    api.close();
  }
}

/**
 * Stops the service, which would otherwise restart the daemon.
 * @returns when it next starts; null without a service
 */
export async function stopService(home: Home): Promise<'boot' | 'login' | null> {
  const service = await installedService(home);
  await service?.host.stop();
  return service?.startsAt() ?? null;
}

/**
 * Waits until the daemon's process has ended.
 * @throws MeshError `timeout`
 */
export async function waitForExit(pid: number): Promise<void> {
  if (await waitUntil(() => !isRunning(pid), POLL_DOWN_MS, DOWN_TIMEOUT_MS)) return;

  const remedy = `\`${cliCommand('doctor')}\` says what to do`;
  throw new MeshError('timeout', `the daemon (pid ${pid}) is still going down: ${remedy}`);
}
