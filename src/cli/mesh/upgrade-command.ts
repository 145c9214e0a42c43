// `upgrade`: sends the package that runs here to other nodes, one after the other, and reports what became of each.
import { randomUUID } from 'node:crypto';
import { dirname } from 'node:path';
import { Option } from 'commander';
import {
  hasCode,
  MeshError,
  messageOf,
  type NodeId,
  ownCommand,
  VERSION,
  earlierRelease,
  INSTALL_LINE,
} from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import type { NodeReport } from '../../protocol/control-socket.ts';
import { UPGRADE_PART_BYTES_MAX, type UpgradeResult, type UpgradeStep } from '../../protocol/upgrade.ts';
import { nodeNamed } from '../../client/nodes.ts';
import { buildHashOf, packProgram, sha256Of } from '../../client/program-folder.ts';
import { type CliContext, withApi } from '../connect.ts';
import type { CliCommand } from '../command-context.ts';
import { printAnswer } from '../output.ts';
import { installUpgrade } from './upgrade-install.ts';

/** Longer than a node takes to end its daemon, wait in vain for the new one, and start the old one. */
const RESULT_MS_MAX = 180_000;
const RECHECK_MS = 250;
const GOOD: readonly string[] = ['upgraded', 'same', 'newer'] satisfies UpgradeResult['outcome'][];

type Send = (step: UpgradeStep) => Promise<UpgradeResult>;

export function addUpgradeCommand(program: CliCommand): void {
  program
    .subcommand('upgrade', 'bring the program that runs here to other nodes, and restart them; their jobs run on')
    .argument('[node...]', 'names, or starts of ids; default: all other nodes')
    .addOption(new Option('--install <ticket>', 'internal: started by the daemon that got a package').hideHelp())
    .example('meshwork upgrade tower laptop')
    .runs((context, nodes: string[], { install }: { readonly install?: string }) =>
      install === undefined ? upgradeCommand(context, nodes) : installUpgrade(context, install),
    );
}

/** @param typed the nodes as the user names them; none: all others @returns 1 if a node still has an older program */
function upgradeCommand(context: CliContext, typed: readonly string[]): Promise<number> {
  return withApi(context.connect, async (api) => {
    const status = await api.call('status', {});
    const named = typed.map((name) => {
      const node = nodeNamed(name, status);
      if (node.id !== status.local_node) return node;
      const text = `${name} is this node; nothing was changed. \`${ownCommand('restart')}\` gives its daemon this program`;
      throw new MeshError('bad_argument', text);
    });
    const others = status.nodes.filter(({ id, state }) => id !== status.local_node && state !== 'left');
    const isAdmin = status.nodes.some(({ id, roles }) => id === status.local_node && roles.includes('admin'));
    const root = dirname(dirname(context.cliPath));
    let packed: Buffer | undefined;
    const program = { build: buildHashOf(root), pack: () => (packed ??= packProgram(root)) };
    const nodes = [];
    for (const node of new Set(typed.length === 0 ? others : named)) {
      const send: Send = (step) => api.call('upgrade', { node: node.id as NodeId, step });
      const result = await upgradeNode(node, program, send).catch((error: unknown): UpgradeResult => {
        // The other node is asked even so, because its audit log records the attempt.
        if (hasCode(error, 'not_permitted') && !isAdmin) throw error;
        return { outcome: 'failed', message: `was not changed: ${messageOf(error)}` };
      });
      nodes.push({ node: node.id, name: node.name, ok: GOOD.includes(result.outcome), ...result });
      if (!context.json) printAnswer(context, result, [`${node.name} ${result.message}`]);
    }
    printAnswer(context, { version: VERSION, nodes }, nodes.length === 0 ? ['this mesh has no other node'] : []);
    return nodes.every(({ ok }) => ok) ? 0 : 1;
  });
}

/** @throws MeshError only while nothing was changed there */
async function upgradeNode(
  { name, reachable, protocol }: NodeReport,
  { build, pack }: { readonly build: string; readonly pack: () => Buffer },
  send: Send,
): Promise<UpgradeResult> {
  if (!reachable) throw new MeshError('node_unreachable', `it is not linked, and \`${ownCommand('doctor')}\` says why`);
  const release = earlierRelease(protocol);
  if (release !== null) {
    const ifAdded = `If \`add\` installed it, run \`${ownCommand(`add ${name}`)}\` here instead`;
    const message = `runs ${release}, which takes no upgrades. Copy the package there and run \`${INSTALL_LINE}\`. ${ifAdded}`;
    return { outcome: 'refused', message };
  }
  const id = randomUUID();
  let result = await send({ step: 'offer', id, version: VERSION, build });
  if (result.outcome !== 'pending') return result;
  const packed = pack();
  for (let at = 0; result.outcome === 'pending' && at < packed.length; at += UPGRADE_PART_BYTES_MAX)
    result = await send({ step: 'part', id, bytes: packed.toString('base64', at, at + UPGRADE_PART_BYTES_MAX) });
  if (result.outcome !== 'pending') return result;
  // From here on the node restarts, so an answer that is missing is asked for again.
  const orPending = (error: unknown): UpgradeResult => ({ outcome: 'pending', message: messageOf(error) });
  result = await send({ step: 'install', id, sha256: sha256Of(packed) }).catch(orPending);
  for (const endMs = performance.now() + RESULT_MS_MAX; result.outcome === 'pending' && performance.now() < endMs;) {
    await pause(RECHECK_MS);
    result = await send({ step: 'result', id }).catch(orPending);
  }
  if (result.outcome !== 'pending') return result;
  const message = `got the package, but did not say within ${RESULT_MS_MAX / 1000} s what became of it (${result.message || 'it is still at work'}): run \`meshwork doctor\` there`;
  return { outcome: 'failed', message };
}
