import { sameNameNotices } from '../../mesh/same-names.ts';
import type { Check, DoctorReport, PeerFindings } from '../../protocol/doctor.ts';
import type { LinkCause } from '../../protocol/mesh/link-causes.ts';
import { cliCommand, ID_CHARS_SHOWN } from '../../util/index.ts';
import { commandIn, fault, type Finding } from './check.ts';

/** The causes of a missing link that leave open whether the member still exists. */
const MAY_BE_GONE: readonly LinkCause['kind'][] = ['down', 'silent', 'not found', 'no address'];

/** Brings the checks of each node together. Only those of namesakes keep their `node_id`. */
export function groupedByNode(checks: readonly Check[]): Check[] {
  const hasNamesake = (node: string, id: string | undefined): boolean =>
    id !== undefined && checks.some((one) => one.node === node && (one.node_id ?? id) !== id);
  const shown = checks.map((check): Check => {
    const { node_id: id, ...withoutId } = check;
    return hasNamesake(check.node, id) ? check : withoutId;
  });

  const placeOf = ({ node, node_id: id }: Check): number =>
    shown.findIndex((one) => one.node === node && one.node_id === id);
  return shown.toSorted((one, other) => placeOf(one) - placeOf(other));
}

/** Reports nodes that share a name, since the user can't choose between them by name. */
export function nameFindings(report: DoctorReport): Finding[] {
  const peers = report.peers.filter(({ state }) => state !== 'left');
  const nodes = [{ id: report.id, name: report.name }, ...peers];
  return [...new Set(nodes.map(({ name }) => name))].flatMap((name) => {
    const former = peers.find((peer) => peer.name === name && mayBeReinstalled(peer, report));
    return sameNameNotices(nodes.filter((node) => node.name === name)).map((text) =>
      fault('names', text, former === undefined ? commandIn(text) : revokeAdvice(former)),
    );
  });
}

/** The usual remedy of a missing link stays in the text, since two machines may share a name. */
export function withReinstallAdvice(
  link: Finding,
  peer: PeerFindings,
  report: DoctorReport,
): Finding {
  if (!mayBeReinstalled(peer, report)) return link;
  const found = `${link.found}. The other ${peer.name} is alive, and may be the same machine, reinstalled`;
  const otherwise = link.remedy === null ? '' : `. If it is not, the remedy is \`${link.remedy}\``;
  return { ...link, found: found + otherwise, remedy: revokeAdvice(peer) };
}

/** Whether nothing shows that the peer is alive, while a node of its name is. */
function mayBeReinstalled(peer: PeerFindings, { name, peers }: DoctorReport): boolean {
  const { cause, refused } = peer;
  if (refused !== null || cause === null || !MAY_BE_GONE.includes(cause.kind)) return false;
  return peer.name === name || peers.some((one) => one.name === peer.name && one.reachable);
}

/** It begins with its condition, so that nobody revokes a machine that is only switched off. */
function revokeAdvice({ id, name }: PeerFindings): string {
  const revoke = cliCommand(`revoke ${id.slice(0, ID_CHARS_SHOWN)}`);
  return `if ${name} was reinstalled: ${revoke}`;
}
