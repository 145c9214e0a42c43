// Only the process that has ended a daemon for a restart knows that daemon's flags and variables. It
// holds a lock until the next daemon runs, so that no client starts one without them. The lock of a
// process that was killed counts for nothing.
import { cliCommand, MeshError, nothingChanged, withSequel } from '../util/index.ts';
import { pollFor } from '../platform/pause.ts';
import { pidLockHolder, takePidLock } from '../platform/storage/process-lock.ts';
import { DEFAULT_TIMINGS } from '../protocol/timings.ts';
import type { Home } from '../settings/home-paths.ts';

/** A restart waits for an earlier one as long as clients do. */
const TURN_MS_MAX = DEFAULT_TIMINGS.restoreMs;
const RECHECK_MS = 50;

/**
 * Runs `restart`, which ends the daemon and starts the next one, once no other process does that.
 * @throws MeshError if it can't get the lock; `restart` has not run then
 */
export async function withRestartLock<T>(home: Home, restart: () => Promise<T>): Promise<T> {
  const take = async () => {
    const taken = await takePidLock(home.restartLock);
    return taken.ok ? taken.value : null;
  };
  const lock = await pollFor(take, RECHECK_MS, TURN_MS_MAX).catch((error: unknown) => {
    throw withSequel(error, 'The daemon was not restarted and goes on as it was');
  });
  if (lock === null)
    throw nothingChanged('refused', restartText(home), 'Try again once that process has ended');

  try {
    return await restart();
  } finally {
    lock.release();
  }
}

/**
 * Waits while another process restarts the daemon.
 * @returns the connection to the next daemon; null if nobody is about to start one
 * @throws MeshError `daemon_restarting` after `waitMsMax`
 */
export async function awaitRestart<Api>(
  home: Home,
  connect: () => Promise<Api | null>,
  waitMsMax: number,
): Promise<Api | null> {
  const look = async (): Promise<{ readonly api: Api | null } | null> => {
    const api = await connect();
    return api === null && isRestartedByOther(home) ? null : { api };
  };
  const outcome = await pollFor(look, RECHECK_MS, waitMsMax);
  if (outcome !== null) return outcome.api;

  const remedy = `If that process is stuck, \`${cliCommand('up')}\` starts the daemon`;
  throw new MeshError('daemon_restarting', `${restartText(home)}. ${remedy}`);
}

function isRestartedByOther(home: Home): boolean {
  const pid = pidLockHolder(home.restartLock);
  return pid !== null && pid !== process.pid;
}

function restartText(home: Home): string {
  const pid = pidLockHolder(home.restartLock);
  const who = pid === null ? 'another process' : `another process (pid ${pid})`;
  return `${who} is still restarting this machine's daemon`;
}
