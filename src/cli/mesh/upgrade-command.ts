// `upgrade`: sends the package that runs here to other nodes, one after the other, and reports what
// became of each.
import { randomUUID } from 'node:crypto';
import { dirname } from 'node:path';
import { Option } from 'commander';
import {
  earlierRelease,
  hasCode,
  INSTALL_LINE,
  MeshError,
  messageOf,
  type NodeId,
  cliCommand,
  VERSION,
} from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import type { NodeReport } from '../../protocol/control-reports.ts';
import {
  type UpgradeResult,
  type UpgradeStep,
  UPGRADE_PART_BYTES_MAX,
} from '../../protocol/upgrade.ts';
import { requireNode } from '../../client/nodes.ts';
import { buildHashOf, packProgram, sha256Of } from '../../client/program-folder.ts';
import { type CliCommand, type CliContext, withApi } from '../command-context.ts';
import { printAnswer } from '../output/print.ts';
import { RECHECK_MS, installUpgrade } from './install-upgrade.ts';

/**
 * Longer than a node needs to stop its daemon, give up on the new one or on its proof, and restart
 * the old one.
 */
const RESULT_MS_MAX = 240_000;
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
