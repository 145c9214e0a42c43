// Manifests and packs of protocols 1 and 2 go through Node.js's decoder for Brotli, in which their
// sender can run code as the daemon (CVE-2026-111497). Each place that takes them asks here first,
// whatever protocol the sender has announced.
import type { ThisNode } from '../mesh/index.ts';
import type { NodeId } from '../util/index.ts';

/** The first mended version of each line of Node.js, in order. All later lines are mended, too. */
const MENDED: readonly string[] = ['22.23.4', '24.22.1', '26.12.1'];

const compare = (a: string, b: string): number => a.localeCompare(b, 'en', { numeric: true });

function isMended(version: string): boolean {
  const ofLine = MENDED.find((first) => Number.parseInt(first) === Number.parseInt(version));
  return compare(version, ofLine ?? MENDED.at(-1) ?? '') >= 0;
}

/**
 * Why this node takes no manifest or pack of that peer; null if it does.
 * @param hasShell the peer may run any command here. Without `exec.user`, the flaw gives it no more.
 */
export function decoderRefusal(
  { name, user, nameIfKnown }: Pick<ThisNode, 'name' | 'user' | 'nameIfKnown'>,
  peer: NodeId,
  hasShell: boolean,
  version = process.versions.node,
): string | null {
  if (isMended(version) || (hasShell && user === null)) return null;
  const other = nameIfKnown(peer) || 'the other node';
  const cause = `${name} restricts what ${other} may run, and Node.js ${version} can't safely unpack the files of so early a release (CVE-2026-111497)`;
  return `${cause}. Upgrade Node.js on ${name} (mended in ${MENDED.join(', ')}), or meshwork on ${other}`;
}
