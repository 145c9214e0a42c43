import { randomUUID } from 'node:crypto';
import { cliCommand, messageOf, MS_PER_SECOND, type NodeId, VERSION } from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import {
  type UpgradeResult,
  type UpgradeStep,
  UPGRADE_PIECE_BYTES_MAX,
} from '../../protocol/mesh/upgrade.ts';
import { PROTOCOLS } from '../../protocol/version.ts';
import { buildHashOf, packProgram, sha256Of } from '../../client/program-folder.ts';
import type { ApiClient, NodeReport } from '../../client/types.ts';
import { RECHECK_MS } from './install-upgrade.ts';

/**
 * Longer than a node needs to stop its daemon, give up on the new one or on its proof, and restart
 * the old one.
 */
const RESULT_MS_MAX = 240_000;

type Send = (step: UpgradeStep) => Promise<UpgradeResult>;

export interface OwnPackage {
  readonly build: string;
  /** Packs it when a node first asks for it. */
  readonly pack: () => Buffer;
}

export function ownPackageOf(root: string): OwnPackage {
  let packed: Buffer | undefined;
  return { build: buildHashOf(root), pack: () => (packed ??= packProgram(root)) };
}

const unchanged = (why: string): UpgradeResult => ({
  outcome: 'failed',
  message: `was not changed: ${why}`,
});

const senderTo =
  (api: ApiClient, { id }: NodeReport): Send =>
  (step) =>
    api.call('upgrade', { node: id as NodeId, step });

/**
 * Asks whether a node would take the package, which changes nothing there.
 * @returns `pending` if it would
 */
export async function offerPackage(
  api: ApiClient,
  node: NodeReport,
  { build }: OwnPackage,
  id: string = randomUUID(),
): Promise<UpgradeResult> {
  const { name, reachable, protocol = PROTOCOLS.newest } = node;
  const bySsh = `\`${cliCommand(`add USER@${name}`)}\` updates it through ssh`;
  if (protocol < PROTOCOLS.oldest) {
    const byHand = `install meshwork ${VERSION} there, and run \`meshwork restart\``;
    const message = `is too old to take a package over its link: ${byHand}. If \`add\` has installed it, ${bySsh}`;
    return { outcome: 'refused', message };
  }
  if (!reachable) {
    const later = `Once it is back, run \`${cliCommand(`upgrade ${name}`)}\``;
    return unchanged(`it is off or not linked, and \`${cliCommand('doctor')}\` says why. ${later}`);
  }

  return senderTo(
    api,
    node,
  )({ step: 'offer', id, version: VERSION, build }).catch((error: unknown) =>
    unchanged(`${messageOf(error)}. If that stays so, ${bySsh}`),
  );
}

export async function upgradeNode(
  api: ApiClient,
  node: NodeReport,
  ownPackage: OwnPackage,
): Promise<UpgradeResult> {
  const id = randomUUID();
  const offered = await offerPackage(api, node, ownPackage, id);
  if (offered.outcome !== 'pending') return offered;

  return sendAndInstall(id, ownPackage, senderTo(api, node)).catch((error: unknown) =>
    unchanged(messageOf(error)),
  );
}

/** @throws MeshError only before any change */
async function sendAndInstall(id: string, { pack }: OwnPackage, send: Send) {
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
