// Installs a package that this node's daemon has received. The daemon starts this in a process of its own, which runs
// the old program and outlives the daemon, so going back needs neither the new program nor another node.
// The package keeps its path. So the link in the PATH, the service, shims and agents' settings all lead to the new one.
import { existsSync, renameSync, rmdirSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { countOf, hasCode, MeshError, messageOf, VERSION } from '../../util/index.ts';
import { ifThere } from '../../platform/if-there.ts';
import { within } from '../../platform/pause.ts';
import { UPGRADE_MESSAGE_CHARS_MAX, type UpgradeResult } from '../../protocol/upgrade.ts';
import { checkSettings, ensureDaemon, installedService, daemonsOf } from '../../client/daemon-control.ts';
import { lockForUpgrade, PREVIOUS, unpackProgram, upgradePlaces } from '../../client/program-folder.ts';
import { type CliContext, withApi } from '../connect.ts';
import { processGone } from './daemon-end.ts';
import { release } from './restart-command.ts';

/** Leaves time to start the old daemon again before clients and other nodes give their jobs up. */
const START_MS_MAX = 20_000;
/** A new daemon has come up once it has answered for this long. */
const PROBATION_MS = 3000;

type Report = (result: UpgradeResult) => Promise<unknown>;

/** Installs the package on stdin, and tells the daemon how that ended. @param ticket `ID:ADMIN`, from the daemon */
export async function installUpgrade(context: CliContext, ticket: string): Promise<number> {
  const [id = '', by = ''] = ticket.split(':');
  const report: Report = ({ outcome, message }) =>
    withApi(context.connect, (api) =>
      api.call('upgrade_ended', { id, by, outcome, message: message.slice(0, UPGRADE_MESSAGE_CHARS_MAX) }),
    );
  const root = dirname(dirname(context.cliPath));
  const { folder, fresh, old } = upgradePlaces(root);
  const clear = (): void => [fresh, old].forEach((path) => rmSync(path, { recursive: true, force: true }));
  try {
    const packed = await buffer(process.stdin);
    await requireRestartable(context);
    const lock = await lockForUpgrade(root);
    try {
      clear();
      // Those who could read the old package, such as the account of `exec.user`, can read the new one.
      const umask = process.umask(~statSync(root).mode & 0o777);
      unpackProgram(packed, fresh);
      process.umask(umask);
      await switchOver(context, root, report);
    } finally {
      // If a rename failed halfway, `old` may be the only program.
      if (existsSync(root)) clear();
      lock.release();
      ifThere(() => rmdirSync(folder), ['ENOENT', 'ENOTEMPTY']);
    }
    return 0;
  } catch (error) {
    const outcome = hasCode(error, 'refused') ? 'refused' : 'failed';
    await report({ outcome, message: `could not install it: ${messageOf(error)}` });
    return 1;
  }
}

/** @throws MeshError unless this process can start the next daemon, and the old one again if need be */
async function requireRestartable({ home, connect }: CliContext): Promise<void> {
  await checkSettings(home, {});
  const service = await installedService(home);
  const byHand = 'Install the new version there, then run `meshwork restart`';
  // A unit that was changed by hand may end this process together with the daemon.
  service?.requireOwnFile(byHand);
  service?.requireDiskSpace();
  await withApi(connect, async (api) => {
    if ((await api.call('settings', {})).detached === true || (await service?.host.state())?.pid === api.daemon.pid)
      return;
    throw new MeshError('refused', `its daemon runs in the foreground, so meshwork cannot start another. ${byHand}`);
  });
}

/** Puts the folder `next` at `root`, and what was there at `aside`. */
function exchange(root: string, next: string, aside: string): void {
  renameSync(root, aside);
  try {
    renameSync(next, root);
  } catch (error) {
    renameSync(aside, root);
    throw error;
  }
}

/** Puts the new package in place and restarts the daemon; if that does not come up, does the same with the old one. */
async function switchOver({ home, cliPath, connect }: CliContext, root: string, report: Report): Promise<void> {
  const { fresh, old } = upgradePlaces(root);
  // This comes first, so that a daemon that a client starts in the gap is a new one, too.
  exchange(root, fresh, old);
  const released = await withApi(connect, release).catch((error: unknown) => {
    exchange(root, old, fresh);
    throw error;
  });
  const start = { cliPath, flags: released.flags, env: released.env };
  try {
    const { api } = await ensureDaemon(home, 'cli', { ...start, waitMsMax: START_MS_MAX });
    await within(api.whenClosed, PROBATION_MS);
    const hasEnded = api.closed;
    api.close();
    if (hasEnded) throw new MeshError('daemon_start_failed', 'it ended right after its start');
    const jobs = released.jobs_running === 0 ? '' : `; ${countOf(released.jobs_running, 'job')} ran on`;
    await report({ outcome: 'upgraded', message: `went from version ${VERSION} to ${api.daemon.version}${jobs}` });
  } catch (error) {
    exchange(root, old, fresh);
    // A daemon that hangs is killed, not asked to stop: that would end the jobs.
    for (const pid of daemonsOf(home)) {
      ifThere(() => process.kill(pid, 'SIGKILL'), ['ESRCH']);
      await processGone(pid);
    }
    (await ensureDaemon(home, 'cli', start)).api.close();
    const message = `went back to version ${VERSION}, since the new daemon did not come up: ${messageOf(error)}`;
    await report({ outcome: 'went_back', message });
    return;
  }
  rmSync(join(old, PREVIOUS), { recursive: true, force: true });
  renameSync(old, join(root, PREVIOUS));
}
