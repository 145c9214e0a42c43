/**
 * Entry point of the runner, which owns the processes and pipes of commands and can outlive its
 * daemon.
 */
import { randomBytes } from 'node:crypto';
import { closeSync, readdirSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import path from 'node:path';
import { ControlGroups, leftoverGroups } from '../control-groups.ts';
import { type Lock, takePidLock } from '../../platform/storage/process-lock.ts';
import { setHomeOfOutput } from '../../platform/storage/room.ts';
import { PipePool } from '../pipe-pool.ts';
import { BUILD, type LogFields, type Logger, messageOf, tryOrWarn } from '../../util/index.ts';
import { system } from '../../platform/system/this-system.ts';
import { DEFAULT_TIMEOUTS } from '../../protocol/timings.ts';
import { dieIfBlocked } from '../../platform/files/held-threads.ts';
import { pause } from '../../platform/pause.ts';
import { DaemonConnection } from './daemon-connection.ts';
import { textIn } from '../../platform/files/if-there.ts';

/** An earlier runner may still be ending its process trees (SIGTERM, 5 s, SIGKILL). */
const LOCK_DEADLINE_MS = 8000;
const LOCK_RETRY_MS = 20;
const O_CLOEXEC = 0o2000000;

/**
 * How many lines one runner logs. Further ones are dropped, so that the log stays small whatever
 * happens.
 */
const LINES_MAX = 5000;
const STDERR_FD = 2;

/**
 * Logs JSON lines to stderr, which is runner.log. No library is used, to keep this process small.
 */
function stderrLogger(): Logger {
  let lines = 0;
  const writer = (level: string) => (message: string, fields?: LogFields) => {
    if (++lines > LINES_MAX) return;
    const line = JSON.stringify({ level, time: new Date().toISOString(), message, ...fields });
    try {
      writeSync(STDERR_FD, `${line}\n`);
    } catch {
      // Most likely the disk is full. There is nobody else to tell, and commands matter more than
      // the log.
      lines = LINES_MAX;
    }
  };
  return {
    debug: () => undefined,
    info: writer('info'),
    warn: writer('warn'),
    error: writer('error'),
  };
}

/**
 * Closes descriptors that the parent leaked: every command would inherit them. Those of Node.js are
 * close-on-exec.
 */
function closeInherited(log: Logger): void {
  if (!system.hasProc) return;
  for (const fd of readdirSync('/proc/self/fd').map(Number)) {
    if (fd <= STDERR_FD) continue;
    tryOrWarn(log, 'cannot look at a descriptor', { fd }, () => {
      // The descriptor that read the folder itself is closed by now.
      const info = textIn(`/proc/self/fdinfo/${fd}`) ?? '';
      const flags = /^flags:\s*([0-7]+)$/m.exec(info)?.[1];
      if (flags !== undefined && (Number.parseInt(flags, 8) & O_CLOEXEC) === 0) closeSync(fd);
    });
  }
}

/** @throws Error if another runner still holds the lock after LOCK_DEADLINE_MS */
async function waitForLock(file: string): Promise<Lock> {
  const deadlineMs = performance.now() + LOCK_DEADLINE_MS;
  for (;;) {
    const taken = await takePidLock(file);
    if (taken.ok) return taken.value;
    if (performance.now() >= deadlineMs)
      throw new Error(`the runner with pid ${taken.error?.pid ?? 'unknown'} holds ${file}`);
    await pause(LOCK_RETRY_MS);
  }
}

/**
 * The key keeps commands from using the socket by mistake. They can read it, so it is no security
 * boundary. It also names the runner's build and the launchd job and Node.js that have started it.
 */
function makeKey(file: string): string {
  const key = [BUILD, randomBytes(32).toString('hex'), process.env['STARTED_BY']].join(' ').trim();
  rmSync(file, { force: true });
  writeFileSync(file, key, { mode: 0o600, flag: 'wx' });
  return key;
}

async function main(log: Logger): Promise<void> {
  const [socketPath, reconnectMs, stopGraceMs, instance] = process.argv.slice(2);
  const usage =
    'usage: runner SOCKET (absolute) [MILLISECONDS WITHOUT A DAEMON [MILLISECONDS FROM SIGTERM TO SIGKILL [INSTANCE]]]';
  if (socketPath === undefined || !path.isAbsolute(socketPath)) throw new Error(usage);
  closeInherited(log);

  const home = path.dirname(socketPath);
  setHomeOfOutput(home);
  const lock = await waitForLock(path.join(home, 'runner.lock'));
  const keyFile = path.join(home, 'runner.key');
  const pool = new PipePool(log);
  void pool.fill();
  const groups = new ControlGroups(home, log);

  const connection = new DaemonConnection({
    socketPath,
    key: makeKey(keyFile),
    instance: instance ?? randomBytes(16).toString('hex'),
    daemonGraceMs: Number(reconnectMs ?? DEFAULT_TIMEOUTS.reconnectMs),
    pool,
    groups,
    home,
    stopGraceMs: Number(stopGraceMs ?? DEFAULT_TIMEOUTS.stopGraceMs),
    log,
  });
  process.on('SIGTERM', () => connection.stop());
  process.on('SIGINT', () => connection.stop());
  await connection.run(leftoverGroups(home, log));

  groups.close();
  rmSync(keyFile, { force: true });
  lock.release();
}

const log = stderrLogger();
// The runner must survive the terminal that the daemon was started from.
process.on('SIGHUP', () => undefined);
process.once('exit', dieIfBlocked);
main(log).then(
  () => process.exit(0),
  (error: unknown) => {
    log.error('the runner failed', { error: messageOf(error) });
    process.exit(1);
  },
);
