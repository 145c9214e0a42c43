import { once } from 'node:events';
import { spawn } from 'node:child_process';
import { hash } from 'node:crypto';
import { closeSync, openSync, readFileSync, statSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import path from 'node:path';
import { BUILD, MeshError, messageOf, systemCodeOf } from '../util/index.ts';
import { deadline, pause, waitUpTo } from '../platform/pause.ts';
import { DEFAULT_TIMEOUTS, type BaseTimeouts } from '../protocol/timings.ts';
import { pidLockHolder } from '../platform/storage/process-lock.ts';
import { groupsOfProcess } from '../platform/machine/exec-user.ts';
import { acceptedFlags } from '../platform/service/accepted-flags.ts';
import { nodeForChildren } from '../platform/service/lasting-node.ts';
import { sharesControlGroup } from './control-groups.ts';
import { type ClientOptions, RunnerClient, type RunnerDifference } from './runner-client.ts';
import { watchChild, type WatchedProcess, watchPid } from './watched-process.ts';

/** Linux allows 107 bytes in `sun_path`, macOS 103. */
const SOCKET_PATH_BYTES_MAX = 103;
/** An earlier runner may first have to end its processes, which takes less than this. */
const START_DEADLINE_MS = 10_000;
/**
 * A runner silent this long is killed with its commands. `meshwork up` waits longer than this +
 * END_DEADLINE_MS.
 */
const ANSWER_DEADLINE_MS = 8000;
const CONNECT_RETRY_MS = 5;
/**
 * How long an earlier runner gets to end its processes: it sends SIGTERM, waits 5 s, then sends
 * SIGKILL.
 */
const END_DEADLINE_MS = 8000;
const LOG_BYTES_MAX = 1024 * 1024;
const HASH_CHARS = 12;
/**
 * The runner's memory is mostly short-lived. A small young generation saves 12 MB under load
 * (measured).
 */
const YOUNG_SPACE = '--max-semi-space-size=1';
/**
 * The only variables that the runner inherits: no secrets and no MESHWORK_*, since commands might
 * see them.
 */
const INHERITED_NAMES = [
  'PATH',
  'LD_LIBRARY_PATH',
  'DYLD_LIBRARY_PATH',
  'NIX_LD',
  'NIX_LD_LIBRARY_PATH',
];

export interface RunnerOptions extends ClientOptions {
  readonly runnerPath: string;
  readonly logPath: string;
  /**
   * How long a newly started runner waits for a daemon to reconnect and for commands to stop
   * (DEFAULT_TIMEOUTS).
   */
  readonly patience?: BaseTimeouts;
  /**
   * The instance of an idle runner that a new one takes over from. No attempt is lost between them,
   * so origins can still be told for certain that an attempt never began.
   */
  readonly instance?: string | undefined;
}

/**
 * Connects to the runner of this MESHWORK_HOME, which may have outlived an earlier daemon, or
 * starts one. A runner that does not answer or speaks another protocol is ended first, with its
 * attempts.
 */
export async function startRunner(options: RunnerOptions): Promise<RunnerClient> {
  const { socketPath } = options;
  if (Buffer.byteLength(socketPath) > SOCKET_PATH_BYTES_MAX) {
    const message = `${socketPath} is too long for a socket (${SOCKET_PATH_BYTES_MAX} bytes): choose a shorter MESHWORK_HOME`;
    throw new MeshError('daemon_start_failed', message);
  }

  return (await connectToEarlierRunner(options)) ?? spawnRunner(options);
}

/** Null if there is none, or if it was of no use and has been ended. */
async function connectToEarlierRunner(options: RunnerOptions): Promise<RunnerClient | null> {
  const pid = pidLockHolder(path.join(path.dirname(options.socketPath), 'runner.lock'));
  const runner = pid === null ? null : watchPid(pid);
  if (runner === null) return null;

  // A stopped runner would not answer, although it has jobs.
  runner.kill('SIGCONT');
  try {
    const client = await handshake(options, runner, ANSWER_DEADLINE_MS);
    const [build, , launchdJob, nodeJs] = keyOf(options).split(' ');
    client.difference = differenceOf(runner.pid, launchdJob);
    client.isOutdated = build !== BUILD || nodeJs !== ownNodeJs() || client.difference !== null;
    return client;
  } catch (error) {
    options.log.warn('the runner of an earlier daemon is of no use: ending it', {
      pid: runner.pid,
      error: messageOf(error),
    });
    await end(runner);
    return null;
  }
}

/**
 * Jobs inherit from the runner what it has inherited from the daemon that started it. The control
 * group decides whether they end with a login, and launchd's job whether they have the keychain.
 */
function differenceOf(pid: number, launchdJob: string | undefined): RunnerDifference | null {
  if (launchdJob !== ownLaunchdJob() || !sharesControlGroup(pid)) return 'login or service';
  // A process has no list of groups on macOS, which looks them up when they are needed.
  return groupsOfProcess(pid)?.join() === groupsOfProcess(process.pid)?.join() ? null : 'groups';
}

/** The runner's key has room only for short words. */
const shortHash = (text: string): string => hash('sha256', text, 'hex').slice(0, HASH_CHARS);

/** launchd gives a service its label in this variable. Other processes have `0`, or nothing. */
const ownLaunchdJob = (): string => shortHash(process.env['XPC_SERVICE_NAME'] ?? '0');

const ownNodeJs = (): string => shortHash(process.execPath);

async function end(runner: WatchedProcess): Promise<void> {
  runner.kill('SIGTERM');
  await waitUpTo(runner.whenExited(), END_DEADLINE_MS);
  if (runner.exitMessage() !== null) return;
  runner.kill('SIGKILL');
  await runner.whenExited();
}

async function spawnRunner(options: RunnerOptions): Promise<RunnerClient> {
  const { runnerPath, socketPath, logPath, patience = DEFAULT_TIMEOUTS, instance } = options;
  const node = nodeForChildren();
  const v8Flags = await acceptedFlags(node, [YOUNG_SPACE]);
  const logFd = openLog(logPath);
  const env = Object.fromEntries(INHERITED_NAMES.map((name) => [name, process.env[name]]));
  const args = [
    ...v8Flags,
    runnerPath,
    socketPath,
    String(patience.reconnectMs),
    String(patience.stopGraceMs),
    ...(instance === undefined ? [] : [instance]),
  ];
  const child = spawn(node, args, {
    cwd: '/',
    detached: true,
    env: { ...env, STARTED_BY: `${ownLaunchdJob()} ${ownNodeJs()}` },
    stdio: ['ignore', 'ignore', logFd],
  });
  closeSync(logFd);
  child.unref();
  try {
    return await handshake(options, watchChild(child), START_DEADLINE_MS);
  } catch (error) {
    child.kill('SIGKILL');
    const message = `the runner did not start: ${messageOf(error)}. See ${logPath}`;
    throw new MeshError('daemon_start_failed', message, error);
  }
}

function openLog(logPath: string): number {
  const size = statSync(logPath, { throwIfNoEntry: false })?.size ?? 0;
  return openSync(logPath, size > LOG_BYTES_MAX ? 'w' : 'a', 0o600);
}

const keyOf = ({ socketPath }: RunnerOptions): string =>
  readFileSync(path.join(path.dirname(socketPath), 'runner.key'), 'utf8');

/** Connects, sends the key, and waits until the runner has listed its attempts. */
async function handshake(
  options: RunnerOptions,
  runner: WatchedProcess,
  withinMs: number,
): Promise<RunnerClient> {
  const socket = await connectOnceReady(options.socketPath, runner, withinMs);
  // The runner writes the key before it opens the socket.
  const key = keyOf(options);
  return new Promise((resolve, reject) => {
    const answerTimer = deadline(
      () => client.refuse(`${withinMs / 1000} s passed without an answer`),
      withinMs,
    );
    const client = new RunnerClient(socket, runner, options, (problem) => {
      clearTimeout(answerTimer);
      if (problem === null) resolve(client);
      else reject(new Error(problem));
    });
    client.authenticate(key);
  });
}

async function connectOnceReady(
  socketPath: string,
  runner: WatchedProcess,
  withinMs: number,
): Promise<Socket> {
  // Only the pauses count towards the limit, so that a stall of this process does not use it up.
  for (let waitedMs = 0; waitedMs < withinMs; waitedMs += CONNECT_RETRY_MS) {
    const socket = connect(socketPath);
    try {
      await once(socket, 'connect');
      return socket;
    } catch (error) {
      const exit = runner.exitMessage();
      if (exit !== null) throw new Error(exit, { cause: error });
      // The socket does not exist yet, or was left by a killed runner.
      if (!['ENOENT', 'ECONNREFUSED'].includes(systemCodeOf(error))) throw error;
    }
    await pause(CONNECT_RETRY_MS);
  }
  throw new Error('it does not answer in time');
}
