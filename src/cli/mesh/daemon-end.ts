// Stops the daemon and its service, and waits until its process has gone.
import { MeshError, ownCommand } from '../../util/index.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { type Home, installedService, isRunning } from '../../client/daemon-control.ts';
import { pollFor } from '../../platform/pause.ts';

/** A daemon ends its jobs within 12 s, and then writes its state to a disk that may be slow. */
const DOWN_TIMEOUT_MS = 60_000;
const RECHECK_MS = 20;

/** Ends the daemon, with `drain` once its jobs have finished, and waits for that. @returns how many jobs were ended */
export async function bringDown(api: ApiClient, drain: boolean): Promise<number> {
  try {
    const { jobs_ended: jobsEnded } = await api.call('down', { drain });
    await api.whenClosed;
    await processGone(api.daemon.pid);
    return jobsEnded;
  } finally {
    // If the daemon refused, an open connection would keep this process alive.
    api.close();
  }
}

/** Stops the daemon's service, which would start it again at once. Says when it next does; null if there is none. */
export async function stopService(home: Home): Promise<'boot' | 'login' | null> {
  const service = await installedService(home);
  await service?.host.stop();
  return service?.startsAt() ?? null;
}

/** Waits until the daemon's process has ended. @throws MeshError `timeout` */
export async function processGone(pid: number): Promise<void> {
  if (await pollFor(() => !isRunning(pid) || null, RECHECK_MS, DOWN_TIMEOUT_MS)) return;
  const remedy = `\`${ownCommand('doctor')}\` says what to do`;
  throw new MeshError('timeout', `the daemon (pid ${pid}) is still going down: ${remedy}`);
}
