// Installs a package that this node's daemon has received. The daemon starts this in a process of
// its own, which runs the old program and outlives the daemon, so going back needs neither the new
// program nor another node. The package keeps its path. So the link in the PATH, the service, shims
// and agents' settings all lead to the new one.
import { dirname, join } from 'node:path';
import { existsSync, renameSync, rmdirSync, rmSync, statSync } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { countOf, hasCode, MeshError, messageOf, VERSION } from '../../util/index.ts';
import { waitUntil, waitUpTo } from '../../platform/pause.ts';
import { type UpgradeResult, UPGRADE_MESSAGE_CHARS_MAX } from '../../protocol/mesh/upgrade.ts';
import { connectDaemon } from '../../client/api-client.ts';
import {
  lockForUpgrade,
  PREVIOUS,
  unpackProgram,
  upgradePaths,
} from '../../client/program-folder.ts';
import { withRestartLock } from '../../client/restart-lock.ts';
import { type CliContext, withApi, askDaemon } from '../command-context.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import {
  checkSettings,
  ensureDaemon,
  installedService,
  killDaemonsOf,
  type Home,
} from '../../client/daemon-control.ts';
import { handOver, type HandOver, isStartedOtherwise } from './restart-command.ts';

export const RECHECK_MS = 250;

/** Leaves time to start the old daemon again before clients and other nodes give their jobs up. */
const START_MS_MAX = 20_000;
/** A new daemon counts as started once it has stayed connected for this long. */
const PROBATION_MS = 3000;
const SOCKET_CLOSED_MS_MAX = 5000;

type Report = (result: UpgradeResult) => Promise<unknown>;

/**
 * Installs the package on stdin, and tells the daemon how that ended.
 * @param ticket `ID:ADMIN`, from the daemon
 */
export async function installUpgrade(context: CliContext, ticket: string): Promise<number> {
  const report = reportFor(context, ticket);
  try {
    const packed = await buffer(process.stdin);
    await requireRestartable(context);
    await installPackage(context, packed, report);
    return 0;
  } catch (error) {
    const outcome = hasCode(error, 'refused') ? 'refused' : 'failed';
    await report({ outcome, message: `could not install it: ${messageOf(error)}` });
    return 1;
  }
}

/** Each report connects anew, since it goes to whichever daemon runs by then. */
function reportFor({ connect }: CliContext, ticket: string): Report {
  const [id = '', by = ''] = ticket.split(':');
  return ({ outcome, message }) => {
    const params = { id, by, outcome, message: message.slice(0, UPGRADE_MESSAGE_CHARS_MAX) };
    return askDaemon(connect, 'upgrade_ended', params);
  };
}

async function installPackage(context: CliContext, packed: Buffer, report: Report): Promise<void> {
  const root = dirname(dirname(context.cliPath));
  const { folder, fresh, old } = upgradePaths(root);
  const removeLeftovers = (): void => {
    for (const path of [fresh, old]) rmSync(path, { recursive: true, force: true });
  };

  const lock = await lockForUpgrade(root);
  try {
    removeLeftovers();
    unpackWithModesOf(root, packed, fresh);
    await withRestartLock(context.home, () => switchOver(context, root, report));
  } finally {
    // If a rename failed halfway, `old` may be the only program.
    if (existsSync(root)) removeLeftovers();
    lock.release();
    ifThere(() => rmdirSync(folder), ['ENOENT', 'ENOTEMPTY']);
  }
}

/** Copies the old package's permissions, so that accounts such as `exec.user` can read the new one. */
function unpackWithModesOf(root: string, packed: Buffer, folder: string): void {
  const earlierUmask = process.umask(~statSync(root).mode & 0o777);
  unpackProgram(packed, folder);
  process.umask(earlierUmask);
}

/**
 * @throws MeshError unless this process can start the next daemon, and the old one again if need be
 */
async function requireRestartable(context: CliContext): Promise<void> {
  await checkSettings(context.home, {});

  const service = await installedService(context.home);
  const byHand = 'Install the new version there, then run `meshwork restart`';
  // A unit that was changed by hand may end this process together with the daemon.
  service?.requireOwnFile(byHand);
  service?.requireDiskSpace();

  if (!(await isStartedOtherwise(context))) return;
  const text = `its daemon runs in the foreground, so meshwork cannot start another. ${byHand}`;
  throw new MeshError('refused', text);
}

function exchange(root: string, next: string, aside: string): void {
  renameSync(root, aside);
  try {
    renameSync(next, root);
  } catch (error) {
    renameSync(aside, root);
    throw error;
  }
}

/**
 * Waits until the socket refuses connections, or a daemon answers on it.
 * The socket of a killed daemon takes connections until the last of its threads has gone, and then
 * cuts them off.
 */
async function whenSocketIsClosed(home: Home): Promise<void> {
  const isSettled = (): Promise<boolean> =>
    connectDaemon(home.controlSocket).then(
      (api) => {
        api.close();
        return true;
      },
      (error: unknown) => hasCode(error, 'daemon_not_running'),
    );
  await waitUntil(isSettled, RECHECK_MS, SOCKET_CLOSED_MS_MAX);
}

/**
 * Puts the new package in place and restarts the daemon. If the new daemon fails, rolls back to the
 * old package.
 */
async function switchOver(
  { home, cliPath, connect }: CliContext,
  root: string,
  report: Report,
): Promise<void> {
  const { fresh, old } = upgradePaths(root);
  // Swap the packages before the daemon stops, so that a daemon that `up` starts meanwhile is a new
  // one, too.
  exchange(root, fresh, old);
  const handedOver = await withApi(connect, handOver).catch((error: unknown) => {
    exchange(root, old, fresh);
    throw error;
  });

  const start = { cliPath, flags: handedOver.flags, env: handedOver.env };
  try {
    const version = await startOnProbation(home, start);
    const jobs =
      handedOver.jobs_running === 0 ? '' : `; ${countOf(handedOver.jobs_running, 'job')} ran on`;
    // The new daemon answers this only after its build has proved itself, and with an error if that
    // fails.
    await report({
      outcome: 'upgraded',
      message: `went from version ${VERSION} to ${version}${jobs}`,
    });
  } catch (error) {
    exchange(root, old, fresh);
    await replaceFailedDaemon(home, start);
    const message = `went back to version ${VERSION}, since the new daemon did not come up: ${messageOf(error)}`;
    await report({ outcome: 'went_back', message });
    return;
  }

  // Only the last earlier version is kept.
  rmSync(join(old, PREVIOUS), { recursive: true, force: true });
  renameSync(old, join(root, PREVIOUS));
}

type DaemonStart = Pick<HandOver, 'flags' | 'env'> & { readonly cliPath: string };

/**
 * @returns the version of the new daemon
 * @throws MeshError if it does not start, or ends within PROBATION_MS
 */
async function startOnProbation(home: Home, start: DaemonStart): Promise<string> {
  const { api } = await ensureDaemon(home, { ...start, waitMsMax: START_MS_MAX });
  await waitUpTo(api.whenClosed, PROBATION_MS);

  const hasEnded = api.closed;
  api.close();
  if (hasEnded) throw new MeshError('daemon_start_failed', 'it ended right after its start');
  return api.daemon.version;
}

async function replaceFailedDaemon(home: Home, start: DaemonStart): Promise<void> {
  // A daemon that hangs is killed, not asked to stop: that would end the jobs.
  await killDaemonsOf(home);
  await whenSocketIsClosed(home);

  const { api } = await ensureDaemon(home, start);
  api.close();
}
