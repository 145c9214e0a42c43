// `upgrade`: sends the package that runs here to other nodes, one after the other, and reports what
// became of each.
import { randomUUID } from 'node:crypto';
import { dirname, join } from 'node:path';
import { Option } from 'commander';
import { existsSync, renameSync, rmdirSync, rmSync, statSync } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import {
  countOf,
  earlierRelease,
  hasCode,
  INSTALL_LINE,
  MeshError,
  messageOf,
  type NodeId,
  cliCommand,
  VERSION,
} from '../../util/index.ts';
import { pause, pollFor, waitUpTo } from '../../platform/pause.ts';
import type { NodeReport } from '../../protocol/control-socket.ts';
import {
  type UpgradeResult,
  type UpgradeStep,
  UPGRADE_MESSAGE_CHARS_MAX,
  UPGRADE_PART_BYTES_MAX,
} from '../../protocol/upgrade.ts';
import { connectDaemon } from '../../client/api-client.ts';
import { requireNode } from '../../client/nodes.ts';
import {
  buildHashOf,
  lockForUpgrade,
  packProgram,
  PREVIOUS,
  sha256Of,
  unpackProgram,
  upgradePaths,
} from '../../client/program-folder.ts';
import { type CliCommand, type CliContext, withApi } from '../command-context.ts';
import { printAnswer } from '../output.ts';
import { ifThere } from '../../platform/if-there.ts';
import {
  checkSettings,
  daemonsOf,
  ensureDaemon,
  installedService,
  waitForExit,
} from '../../client/daemon-control.ts';
import { handOver } from './mesh-commands.ts';

/**
 * Longer than a node needs to stop its daemon, give up on the new one or on its proof, and restart
 * the old one.
 */
const RESULT_MS_MAX = 240_000;
const RECHECK_MS = 250;
const GOOD: readonly string[] = ['upgraded', 'same', 'newer'] satisfies UpgradeResult['outcome'][];

type Send = (step: UpgradeStep) => Promise<UpgradeResult>;

interface InternalOptions {
  readonly install?: string;
  readonly prove?: boolean;
}

export function addUpgradeCommand(program: CliCommand): void {
  program
    .subcommand(
      'upgrade',
      'bring the program that runs here to other nodes, and restart them; their jobs run on',
    )
    .argument('[node...]', 'names, or starts of ids; default: all other nodes')
    .addOption(
      new Option(
        '--install <ticket>',
        'internal: started by the daemon that got a package',
      ).hideHelp(),
    )
    .addOption(new Option('--prove', 'internal: started by the daemon of a new build').hideHelp())
    .example('meshwork upgrade tower laptop')
    .runs(async (context, nodes: string[], { install, prove }: InternalOptions) => {
      if (prove === true) return (await import('./build-proof.ts')).proveBuild(context.cliPath);
      return install === undefined
        ? upgradeCommand(context, nodes)
        : installUpgrade(context, install);
    });
}

/**
 * Upgrades the nodes that the user named in `typed`, or all others.
 * @returns 1 if a node still has an older program
 */
function upgradeCommand(context: CliContext, typed: readonly string[]): Promise<number> {
  return withApi(context.connect, async (api) => {
    const status = await api.call('status', {});
    const named = typed.map((name) => {
      const node = requireNode(name, status);
      if (node.id !== status.local_node) return node;
      const text = `${name} is this node; nothing was changed. \`${cliCommand('restart')}\` gives its daemon this program`;
      throw new MeshError('bad_argument', text);
    });
    const others = status.nodes.filter(
      ({ id, state }) => id !== status.local_node && state !== 'left',
    );
    const isAdmin = status.nodes.some(
      ({ id, roles }) => id === status.local_node && roles.includes('admin'),
    );
    const root = dirname(dirname(context.cliPath));
    let packed: Buffer | undefined;
    const program = { build: buildHashOf(root), pack: () => (packed ??= packProgram(root)) };
    const nodes = [];
    for (const node of new Set(typed.length === 0 ? others : named)) {
      const send: Send = (step) => api.call('upgrade', { node: node.id as NodeId, step });
      const result = await upgradeNode(node, program, send).catch(
        (error: unknown): UpgradeResult => {
          // A node that is no admin still sends the request, so that the other node's audit log
          // records the attempt.
          if (hasCode(error, 'not_permitted') && !isAdmin) throw error;
          return { outcome: 'failed', message: `was not changed: ${messageOf(error)}` };
        },
      );
      nodes.push({ node: node.id, name: node.name, ok: GOOD.includes(result.outcome), ...result });
      if (!context.json) printAnswer(context, result, [`${node.name} ${result.message}`]);
    }
    printAnswer(
      context,
      { version: VERSION, nodes },
      nodes.length === 0 ? ['this mesh has no other node'] : [],
    );
    return nodes.every(({ ok }) => ok) ? 0 : 1;
  });
}

/**
 * Offers, sends and installs the package while the node answers `pending`.
 * @throws MeshError only before any change
 */
async function upgradeNode(
  { name, reachable, protocol }: NodeReport,
  { build, pack }: { readonly build: string; readonly pack: () => Buffer },
  send: Send,
): Promise<UpgradeResult> {
  if (!reachable)
    throw new MeshError(
      'node_unreachable',
      `it is not linked, and \`${cliCommand('doctor')}\` says why`,
    );
  const earlier = earlierRelease(protocol);
  if (earlier !== null) {
    const ifAdded = `If \`add\` installed it, run \`${cliCommand(`add ${name}`)}\` here instead`;
    const message = `runs ${earlier}, which takes no upgrades. Copy the package there and run \`${INSTALL_LINE}\`. ${ifAdded}`;
    return { outcome: 'refused', message };
  }
  const id = randomUUID();
  let result = await send({ step: 'offer', id, version: VERSION, build });
  if (result.outcome !== 'pending') return result;
  const packed = pack();
  for (let at = 0; result.outcome === 'pending' && at < packed.length; at += UPGRADE_PART_BYTES_MAX)
    result = await send({
      step: 'part',
      id,
      bytes: packed.toString('base64', at, at + UPGRADE_PART_BYTES_MAX),
    });
  if (result.outcome !== 'pending') return result;
  // From here on the node restarts, so a failed request counts as pending, and the result is polled
  // for.
  const orPending = (error: unknown): UpgradeResult => ({
    outcome: 'pending',
    message: messageOf(error),
  });
  result = await send({ step: 'install', id, sha256: sha256Of(packed) }).catch(orPending);
  for (
    const endMs = performance.now() + RESULT_MS_MAX;
    result.outcome === 'pending' && performance.now() < endMs;
  ) {
    await pause(RECHECK_MS);
    result = await send({ step: 'result', id }).catch(orPending);
  }
  if (result.outcome !== 'pending') return result;
  const message = `got the package, but did not say within ${RESULT_MS_MAX / 1000} s what became of it (${result.message || 'it is still at work'}): run \`meshwork doctor\` there`;
  return { outcome: 'failed', message };
}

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
async function installUpgrade(context: CliContext, ticket: string): Promise<number> {
  const [id = '', by = ''] = ticket.split(':');
  const report: Report = ({ outcome, message }) =>
    withApi(context.connect, (api) =>
      api.call('upgrade_ended', {
        id,
        by,
        outcome,
        message: message.slice(0, UPGRADE_MESSAGE_CHARS_MAX),
      }),
    );
  const root = dirname(dirname(context.cliPath));
  const { folder, fresh, old } = upgradePaths(root);
  const clear = (): void =>
    [fresh, old].forEach((path) => rmSync(path, { recursive: true, force: true }));
  try {
    const packed = await buffer(process.stdin);
    await requireRestartable(context);
    const lock = await lockForUpgrade(root);
    try {
      clear();
      // Copy the old package's permissions, so that accounts such as `exec.user` can read the new
      // one, too.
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

/**
 * @throws MeshError unless this process can start the next daemon, and the old one again if need be
 */
async function requireRestartable({ home, connect }: CliContext): Promise<void> {
  await checkSettings(home, {});
  const service = await installedService(home);
  const byHand = 'Install the new version there, then run `meshwork restart`';
  // A unit that was changed by hand may end this process together with the daemon.
  service?.requireOwnFile(byHand);
  service?.requireDiskSpace();
  await withApi(connect, async (api) => {
    if (
      (await api.call('settings', {})).detached === true ||
      (await service?.host.state())?.pid === api.daemon.pid
    )
      return;
    throw new MeshError(
      'refused',
      `its daemon runs in the foreground, so meshwork cannot start another. ${byHand}`,
    );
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

/**
 * The socket of a killed daemon takes connections until the last of its threads has gone, and then
 * cuts them off.
 */
async function whenSocketIsClosed(home: CliContext['home']): Promise<void> {
  const isSettled = (): Promise<true | null> =>
    connectDaemon(home.controlSocket, 'cli').then(
      (api) => {
        api.close();
        return true;
      },
      (error: unknown) => hasCode(error, 'daemon_not_running') || null,
    );
  await pollFor(isSettled, RECHECK_MS, SOCKET_CLOSED_MS_MAX);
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
  // Swap the packages before the daemon stops, so that a daemon that some client starts meanwhile
  // is a new one, too.
  exchange(root, fresh, old);
  const released = await withApi(connect, handOver).catch((error: unknown) => {
    exchange(root, old, fresh);
    throw error;
  });
  const start = { cliPath, flags: released.flags, env: released.env };
  try {
    const { api } = await ensureDaemon(home, 'cli', { ...start, waitMsMax: START_MS_MAX });
    await waitUpTo(api.whenClosed, PROBATION_MS);
    const hasEnded = api.closed;
    api.close();
    if (hasEnded) throw new MeshError('daemon_start_failed', 'it ended right after its start');
    const jobs =
      released.jobs_running === 0 ? '' : `; ${countOf(released.jobs_running, 'job')} ran on`;
    // The new daemon answers this only after its build has proved itself, and with an error if that
    // fails.
    await report({
      outcome: 'upgraded',
      message: `went from version ${VERSION} to ${api.daemon.version}${jobs}`,
    });
  } catch (error) {
    exchange(root, old, fresh);
    // A daemon that hangs is killed, not asked to stop: that would end the jobs.
    for (const pid of daemonsOf(home)) {
      ifThere(() => process.kill(pid, 'SIGKILL'), ['ESRCH']);
      await waitForExit(pid);
    }
    await whenSocketIsClosed(home);
    (await ensureDaemon(home, 'cli', start)).api.close();
    const message = `went back to version ${VERSION}, since the new daemon did not come up: ${messageOf(error)}`;
    await report({ outcome: 'went_back', message });
    return;
  }
  rmSync(join(old, PREVIOUS), { recursive: true, force: true });
  renameSync(old, join(root, PREVIOUS));
}
