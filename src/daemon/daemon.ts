// How is a node joined together?
//
// This file starts and ends the daemon: it takes the lock of MESHWORK_HOME, reads the settings,
// opens the logs, and waits for a signal or for `down`. `node-services.ts` builds and connects the
// services of the node: the mesh, the origin and executor of jobs, the runner and the ports.
// `local-projects.ts` does the same for project files, and `sync-worker.ts` for the thread that
// moves them. `local-node.ts` starts and stops the services, and answers the requests of clients.
// `control/` serves the socket through which the CLI, the MCP server and the page use the node.
// `doctor/` has the checks of `meshwork doctor`; most of them run in the client's process, so that
// they work without a daemon. No rule about jobs, files or trust belongs in this folder.

import { randomBytes, randomInt } from 'node:crypto';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { LocalDirectories } from '../platform/machine/directory-proofs.ts';
import type { ExecUser } from '../platform/machine/exec-user.ts';
import { captureLoginEnvironment } from '../platform/machine/login-environment.ts';
import { MachineProbe } from '../platform/machine/system-probe.ts';
import { leaveJobGroup } from '../processes/index.ts';
import { ChainedLog, isNewCopy, loadOrCreateIdentity } from '../mesh/index.ts';
import {
  type LeaseId,
  type Logger,
  base32,
  errorCodeOf,
  hasCode,
  messageOf,
  seededRandom,
  tryOrWarn,
  VERSION,
} from '../util/index.ts';
import { fileFault } from '../platform/files/file-fault.ts';
import { replaceFile } from '../platform/files/replace-file.ts';
import { dieIfBlocked } from '../platform/files/held-threads.ts';
import { connectDaemon } from '../client/api-client.ts';
import { readStartSettings } from '../client/settings/start-settings.ts';
import { HistoryStore, openLauncher } from '../jobs/index.ts';
import { type ControlServer, serveControl } from './control/server.ts';
import { type Ending, LocalNode } from './local-node.ts';
import { awaitingRestart, type ConfigFlags, nodeName } from '../settings/load-config.ts';
import { openDaemonLog } from './daemon-log.ts';
import { ensureHome, requireFreeNames } from '../settings/ensure-home.ts';
import type { Home } from '../settings/home-paths.ts';
import { givenName, ensureHostName } from '../settings/host-name.ts';
import { acquireLock } from '../platform/storage/process-lock.ts';
import type { NodeSetup } from './node-services.ts';
import type { Config } from '../settings/config-schema.ts';
import { withinWish } from './wished-network.ts';
import { ownLimits } from '../platform/system/limits.ts';
import { dropNodeVariables } from '../platform/own-node/node-variables.ts';
import { stablePath } from '../platform/service/lasting-path.ts';

interface DaemonFlags extends ConfigFlags {
  /**
   * True if `up` started the daemon in the background. `up` then reads from stderr why a start
   * failed.
   */
  readonly detached: boolean;
}

interface DaemonOptions extends Pick<
  NodeSetup,
  'home' | 'runnerPath' | 'mdnsWorkerUrl' | 'workspaceWorkerUrl'
> {
  readonly flags: DaemonFlags;
  /** `flags` as command-line arguments, for the daemon that takes over at `restart`. */
  readonly flagWords: readonly string[];
}

const EXIT_FAILED = 125;
/**
 * The process ends after this time, even if a stop is not complete. Jobs get SIGTERM and, 5 s
 * later, SIGKILL.
 */
const STOP_MS_MAX = 20_000;

/**
 * Runs the daemon until it is told to end.
 * @returns the exit code
 * @throws MeshError if a foreground start fails
 */
export async function runDaemon(options: DaemonOptions): Promise<number> {
  const { home, flags } = options;
  let isHomeUsable = false;
  try {
    ensureHome(home);
    isHomeUsable = true;
    const lock = await acquireLock(home.lock, { holderAnswers: () => isAnotherAnswering(home) });
    try {
      // Remove the report of an earlier start. A detached daemon must keep the file, which is its
      // own stderr.
      if (!flags.detached) rmSync(home.startReport, { force: true });
      return await runInLockedHome(options);
    } finally {
      lock.release();
      // Deferred, so that the reason of a failed start is reported first.
      setImmediate(dieIfBlocked);
    }
  } catch (thrown) {
    const error = fileFault(thrown, home.path) ?? thrown;
    const code = errorCodeOf(error);
    const report = `${JSON.stringify({ code, message: messageOf(error) })}\n`;
    if (flags.detached) {
      process.stderr.write(report);
      return EXIT_FAILED;
    }
    if (isHomeUsable && code !== 'already_running') leaveReport(home, report);
    throw error;
  }
}

/**
 * Writes why the start failed to a file for `up`, which can't read stderr if a service manager ran
 * the daemon.
 */
function leaveReport(home: Home, report: string): void {
  try {
    replaceFile(home.startReport, report);
  } catch (error) {
    process.stderr.write(`${home.startReport} could not be written: ${messageOf(error)}\n`);
  }
}

/**
 * Tries to connect to a daemon in this home. Returns false only if the error proves that no daemon
 * runs.
 */
async function isAnotherAnswering(home: Home): Promise<boolean> {
  try {
    (await connectDaemon(home.controlSocket)).close();
    return true;
  } catch (error) {
    return !hasCode(error, 'daemon_not_running');
  }
}

async function runInLockedHome(options: DaemonOptions): Promise<number> {
  const { home, flags } = options;
  // A daemon in the foreground has the variables of its shell, which its own processes must not get.
  dropNodeVariables(process.env);
  const { config, warnings, classLists, user } = await readStartSettings(home, process.env, flags);

  // The folder may be one of the user's, named by mistake. So no log is opened in it until its
  // names have proved free and its key has loaded.
  requireFreeNames(home);
  const identity = await loadOrCreateIdentity(home.identity, Date.now());

  const logging = { path: home.daemonLog, level: config.log.level, bytesMax: config.log.bytes_max };
  const { log, close: closeLog } = openDaemonLog({ ...logging, alsoStderr: !flags.detached });
  if (flags.detached) leaveJobGroup(log);
  for (const folder of [home.jobs, home.workspaces])
    mkdirSync(folder, { recursive: true, mode: 0o700 });
  const { bytes_max: bytesMax, segments: segmentsMax } = config.audit;
  const audit = new ChainedLog(home.auditLog, { bytesMax, segmentsMax }, log);
  for (const warning of warnings) log.warn(warning);
  noteOwnNode(home.nodeJs, log);
  // A bug ends this daemon. Jobs belong to the runner, so they go on.
  process.on('uncaughtExceptionMonitor', (error) =>
    log.error('crashed', { error: messageOf(error), stack: error.stack }),
  );

  // On a Mac, reading the resource limits waits for all threads. So they are cached before any
  // starts.
  ownLimits();
  const { login, probe: machineProbe } = await examineAccount(user, config, home, log);

  const history = new HistoryStore(home.history, identity.identity.nodeId, log);
  const hostName = ensureHostName(home);
  const otherAccount = user.own ? null : { uid: user.uid, gid: user.gid };
  const restrictedConfig = await withinWish(config, home, log);
  const { launcher, probe } = openLauncher(config.exec, machineProbe, { home, login, log });
  const node = new LocalNode({
    ...options,
    config: restrictedConfig,
    machineLists: classLists,
    log,
    audit,
    login,
    user: otherAccount && { ...otherAccount, groups: user.groups },
    launcher,
    probe,
    directories: new LocalDirectories({ home: login.home, env: login.env, user: otherAccount }),
    identity,
    isNewCopy: isNewCopy(home),
    name: chooseName(config, home, hostName),
    random: seededRandom(randomInt(2 ** 32)),
    history,
    newLeaseId: () => base32(randomBytes(16)) as LeaseId,
    startedWith: { flags: options.flagWords, detached: flags.detached },
    awaitingRestart: () => awaitingRestart(home.config, config, flags),
  });

  try {
    return await serveUntilStopped(node, options, log);
  } finally {
    await history.close();
    audit.close();
    closeLog();
  }
}

/** src/platform/own-node/start.sh starts clients on this Node.js. Without the note it searches. */
function noteOwnNode(file: string, log: Logger): void {
  try {
    replaceFile(file, `${stablePath(process.execPath)}\n`);
  } catch (error) {
    log.warn('the path of Node.js was not noted', { error: messageOf(error) });
  }
}

/** The setting comes first, then the `--name` of an earlier start, and last the host's name. */
function chooseName(config: Config, home: Home, hostName: string): string {
  if (config.name !== '') return config.name;
  return givenName(home) ?? nodeName(config, hostName);
}

async function examineAccount(user: ExecUser, config: Config, home: Home, log: Logger) {
  const isForCluster = config.exec.launcher !== '';
  const captureLogin = () =>
    captureLoginEnvironment({ user, daemonEnv: process.env, isForCluster });
  const login = await captureLogin();
  if (login.warning !== null) log.warn('the login environment', { warning: login.warning });

  const probe = new MachineProbe({
    env: login.env,
    home: login.home,
    readLoginPath: async () => (await captureLogin()).env['PATH'] ?? '',
    user: user.own ? null : user,
    labels: config.labels,
    factsFile: process.env['MESHWORK_FACTS_FILE'] ?? null,
    coreSpeedFile: home.coreSpeed,
    log,
  });
  return { login, probe };
}

async function serveUntilStopped(
  node: LocalNode,
  { home, flags }: DaemonOptions,
  log: Logger,
): Promise<number> {
  try {
    const stopAsked = firstStopSignal();
    await node.start();
    if (flags.name !== undefined && flags.name !== givenName(home))
      replaceFile(home.givenName, `${flags.name}\n`);
    const control = await serveControl(home.controlSocket, VERSION, node.handlers, log);
    rmSync(home.restarting, { force: true });
    log.info('ready', { pid: process.pid, node: node.id, port: node.port });

    const { why, comesBack } = await Promise.race([stopAsked, node.whenDown]);
    log.info('going down', { why });
    await (comesBack ? handOver(node, control, why, { home, log }) : shutDown(node, control, why));
    return 0;
  } catch (error) {
    // The start has failed or, rarely, the handover or shutdown.
    setExitDeadline(EXIT_FAILED);
    // During a restart the jobs stay in the runner, for the daemon that is started in place of this
    // one.
    await (existsSync(home.restarting)
      ? node.release('restart')
      : node.stopWithJobs('could not start'));
    throw error;
  }
}

/** Leaves the jobs to the daemon that follows. */
async function handOver(
  node: LocalNode,
  control: ControlServer,
  why: string,
  { home, log }: Pick<NodeSetup, 'home' | 'log'>,
): Promise<void> {
  // This marker makes new clients wait for the next daemon.
  const mark = (): void => writeFileSync(home.restarting, '');
  tryOrWarn(log, 'commands cannot be told that another daemon follows', {}, mark);
  void control.stopListening();

  setExitDeadline(0);
  await node.release(why);
  await control.close(true);
}

async function shutDown(node: LocalNode, control: ControlServer, why: string): Promise<void> {
  setExitDeadline(0);
  await node.stopWithJobs(why);
  await control.close(false);
}

function setExitDeadline(code: number): void {
  process.once('exit', dieIfBlocked);
  setTimeout(() => process.exit(code), STOP_MS_MAX).unref();
}

function firstStopSignal(): Promise<Ending> {
  return new Promise((resolve) => {
    for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) {
      process.on(signal, () => resolve({ why: signal, comesBack: false }));
    }
  });
}
