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
  MS_PER_SECOND,
} from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import type { NodeReport, StatusReport } from '../../protocol/control-reports.ts';
import {
  type UpgradeResult,
  type UpgradeStep,
  UPGRADE_PIECE_BYTES_MAX,
} from '../../protocol/mesh/upgrade.ts';
import { requireNode, isAdminHere } from '../../client/nodes.ts';
import { buildHashOf, packProgram, sha256Of } from '../../client/program-folder.ts';
import { type CliCommand, type CliContext, withApi } from '../command-context.ts';
import { printAnswer, printError } from '../output/print.ts';
import { renewLauncher } from '../add/launcher.ts';
import { RECHECK_MS, installUpgrade } from './install-upgrade.ts';

/**
 * Longer than a node needs to stop its daemon, give up on the new one or on its proof, and restart
 * the old one.
 */
const RESULT_MS_MAX = 240_000;
const UP_TO_DATE: readonly string[] = [
  'upgraded',
  'same',
  'newer',
] satisfies UpgradeResult['outcome'][];

type Send = (step: UpgradeStep) => Promise<UpgradeResult>;

/** The package that runs here. */
interface OwnPackage {
  readonly build: string;
  /** Packs it when a node first asks for it. */
  readonly pack: () => Buffer;
}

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
      if (prove === true) return finishAsNewBuild(context);
      return install === undefined
        ? upgradeCommand(context, nodes)
        : installUpgrade(context, install);
    });
}

/** The installer is of the earlier build, so this is the only step that the new one takes. */
async function finishAsNewBuild({ cliPath }: CliContext): Promise<void> {
  await (await import('./build-proof.ts')).proveBuild(cliPath);
  try {
    renewLauncher();
  } catch (error) {
    printError(`the launcher stays as it was: ${messageOf(error)}`);
  }
}

/**
 * Upgrades the nodes that the user has named, or all others.
 * @returns 1 if a node still has an older program
 */
function upgradeCommand(context: CliContext, names: readonly string[]): Promise<number> {
  return withApi(context.connect, async (api) => {
    const status = await api.call('status', {});
    const targets = nodesToUpgrade(names, status);
    const ownPackage = ownPackageOf(context.cliPath);

    const results = [];
    for (const node of targets) {
      const send: Send = (step) => api.call('upgrade', { node: node.id as NodeId, step });
      const result = await upgradeNode(node, ownPackage, send).catch((error: unknown) =>
        unchangedBy(error, status),
      );
      const ok = UP_TO_DATE.includes(result.outcome);
      results.push({ node: node.id, name: node.name, ok, ...result });
      if (!context.json) printAnswer(context, result, [`${node.name} ${result.message}`]);
    }

    const lines = results.length === 0 ? ['this mesh has no other node'] : [];
    printAnswer(context, { version: VERSION, nodes: results }, lines);
    return results.every(({ ok }) => ok) ? 0 : 1;
  });
}

function nodesToUpgrade(names: readonly string[], status: StatusReport): NodeReport[] {
  if (names.length === 0)
    return status.nodes.filter(({ id, state }) => id !== status.local_node && state !== 'left');

  const named = names.map((name) => {
    const node = requireNode(name, status);
    if (node.id !== status.local_node) return node;
    const text = `${name} is this node; nothing was changed. \`${cliCommand('restart')}\` gives its daemon this program`;
    throw new MeshError('bad_argument', text);
  });
  return [...new Set(named)];
}

function ownPackageOf(cliPath: string): OwnPackage {
  const root = dirname(dirname(cliPath));
  let packed: Buffer | undefined;
  return { build: buildHashOf(root), pack: () => (packed ??= packProgram(root)) };
}

/** The result for a node whose upgrade has thrown. Throws again if all nodes would refuse alike. */
function unchangedBy(error: unknown, status: StatusReport): UpgradeResult {
  // This is not checked before the first request, so that the other node's audit log records the
  // attempt.
  const isRefusedAsNoAdmin = hasCode(error, 'not_permitted') && !isAdminHere(status);
  if (isRefusedAsNoAdmin) throw error;
  return { outcome: 'failed', message: `was not changed: ${messageOf(error)}` };
}

/**
 * Offers, sends and installs the package while the node answers `pending`.
 * @throws MeshError only before any change
 */
async function upgradeNode(
  { name, reachable, protocol }: NodeReport,
  { build, pack }: OwnPackage,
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
  const offered = await send({ step: 'offer', id, version: VERSION, build });
  if (offered.outcome !== 'pending') return offered;

  const packed = pack();
  for (let at = 0; at < packed.length; at += UPGRADE_PIECE_BYTES_MAX) {
    const bytes = packed.toString('base64', at, at + UPGRADE_PIECE_BYTES_MAX);
    const answer = await send({ step: 'part', id, bytes });
    if (answer.outcome !== 'pending') return answer;
  }

  return installAndWait(id, sha256Of(packed), send);
}

/** The node restarts meanwhile, so a failed request counts as pending, and the result is polled for. */
async function installAndWait(id: string, sha256: string, send: Send): Promise<UpgradeResult> {
  const asPending = (error: unknown): UpgradeResult => ({
    outcome: 'pending',
    message: messageOf(error),
  });
  let result = await send({ step: 'install', id, sha256 }).catch(asPending);

  const endMs = performance.now() + RESULT_MS_MAX;
  while (result.outcome === 'pending' && performance.now() < endMs) {
    await pause(RECHECK_MS);
    result = await send({ step: 'result', id }).catch(asPending);
  }
  if (result.outcome !== 'pending') return result;

  const message = `got the package, but did not say within ${RESULT_MS_MAX / MS_PER_SECOND} s what became of it (${result.message || 'it is still at work'}): run \`meshwork doctor\` there`;
  return { outcome: 'failed', message };
}
