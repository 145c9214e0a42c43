import { constants, copyFileSync, existsSync } from 'node:fs';
import { hasCode, MeshError, cliCommand, withSequel } from '../../util/index.ts';
import { bringDown, installedService } from '../../client/daemon-control.ts';
import { type CliContext, withApi, withDaemon } from '../command-context.ts';
import { printAnswer } from '../output/print.ts';
import { handBackTrees, type Home, removeHome, uncheckedWork } from '../../client/home-paths.ts';
import type { ApiClient } from '../../client/types.ts';

interface LeaveOptions {
  readonly purge?: boolean;
  readonly force?: boolean;
  readonly copy?: boolean;
}

/**
 * Flags for a daemon that is started only to leave the mesh: it accepts no links and connects to
 * its peers itself.
 */
export const NO_LISTEN_FLAGS = ['--listen', '127.0.0.1:0', '--no-mdns'];

/**
 * `leave`: takes this node out of its mesh, into one of its own with a new key. `--purge` then
 * removes the node. With `--copy`, the old key stays valid for the machine that it was copied from.
 */
export async function leaveCommand(context: CliContext, options: LeaveOptions): Promise<void> {
  const { purge = false, force = false } = options;
  if (purge && !existsSync(context.home.identity)) return purgeWithoutNode(context, force);

  const report = await leaveMesh(context, options);
  const wasAlone = 'already' in report;
  const renewed = wasAlone
    ? 'it has a new key now'
    : 'this node is a mesh of one again, with a new key';
  const stateAfter = purge ? await removeNode(context) : renewed;

  const lines = [...(wasAlone ? [] : ['left the mesh']), ...report.notices, stateAfter];
  printAnswer(context, { ...report, purged: purge }, lines);
}

/** Removes what is left in a MESHWORK_HOME that has no key. */
async function purgeWithoutNode(context: CliContext, force: boolean): Promise<void> {
  if (!force) refuseUncheckedWork(context);

  const lines = [`there is no node in ${context.home.path}`];
  if (existsSync(context.home.path)) lines.push(await removeNode(context));
  printAnswer(context, { left_mesh_id: null, mesh_id: null, notices: [], purged: true }, lines);
}

async function leaveMesh(context: CliContext, options: LeaveOptions) {
  const { purge = false, force = false, copy = false } = options;
  const isTemporary = purge && !(await isDaemonRunning(context));
  // A daemon started only for this gets NO_LISTEN_FLAGS, unless a service would keep them for later
  // starts.
  const flags =
    isTemporary && (await installedService(context.home)) === null ? NO_LISTEN_FLAGS : [];

  const leave = (api: ApiClient) => api.call(copy ? 'leave_as_copy' : 'leave', { force, purge });
  return withDaemon(context, leave, { flags, isTemporary, staysUp: !isTemporary }).catch(
    (error: unknown) => leaveWithoutDaemon(context, options, error),
  );
}

function refuseUncheckedWork({ home }: CliContext): void {
  const loss = uncheckedWork(home);
  if (loss === null) return;
  const remedy = `\`${cliCommand('leave --purge --force')}\` gives them up`;
  throw new MeshError('refused', `${loss}. Nothing was changed. ${remedy}`);
}

/**
 * Lets `--purge --force` go on if the daemon can't start, such as on a full disk. Otherwise throws
 * the error.
 */
async function leaveWithoutDaemon(
  context: CliContext,
  { purge, force }: LeaveOptions,
  error: unknown,
) {
  if (purge !== true || !(error instanceof MeshError) || (await isDaemonRunning(context)))
    throw error;

  if (force === true) {
    const notices = [
      'no other node could be told: they see this one as unreachable until an admin revokes it',
    ];
    return { left_mesh_id: null, mesh_id: null, notices };
  }

  if (error.code === 'refused') {
    const stopped = `This node is stopped: \`${cliCommand('up')}\` starts it`;
    throw withSequel(error, stopped);
  }
  const remedy = `\`${cliCommand('leave --purge --force')}\` removes this node without telling the others`;
  throw withSequel(error, remedy);
}

const isDaemonRunning = (context: CliContext): Promise<boolean> =>
  withApi(context.connect, () => Promise.resolve(true)).catch(
    (error: unknown) => !hasCode(error, 'daemon_not_running'),
  );

/**
 * Ends the daemon and its service, and removes the node's files.
 * @returns what was removed, for people
 */
export async function removeNode(context: CliContext): Promise<string> {
  const { home } = context;
  if (await isDaemonRunning(context)) await bringDown(await context.connect());

  const service = await installedService(home);
  await service?.host.stop();
  const copyOfServiceFile = service?.hasForeignFile === true ? copyAside(service.file) : null;
  await service?.remove();

  const whyItStays = await removeHomeWithTrees(home);
  const removed =
    whyItStays === null
      ? `removed ${home.path}`
      : `removed all of this node in ${home.path}; the folder stays: ${whyItStays}`;
  return copyOfServiceFile === null
    ? removed
    : `${removed}. The service was changed by hand, so its text is kept in ${copyOfServiceFile}`;
}

async function removeHomeWithTrees(home: Home): Promise<string | null> {
  try {
    return removeHome(home);
  } catch (error) {
    if (!(error instanceof MeshError)) throw error;
    await handBackTrees(home);
    return removeHome(home);
  }
}

/**
 * Copies a service's file to a new name, which no service manager reads.
 * @returns that name
 */
function copyAside(file: string): string {
  const copy = `${file}.edited-${Date.now()}`;
  copyFileSync(file, copy, constants.COPYFILE_EXCL);
  return copy;
}
