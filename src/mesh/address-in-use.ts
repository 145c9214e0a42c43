import { formatHostPort, parseHostPort } from '../settings/config-schema.ts';
import { isSshUrl } from '../platform/ssh.ts';
import type { Peer } from './link-table.ts';
import type { Address } from './transport/link-interface.ts';

/**
 * The address of a peer that its link uses. A link that the peer has dialled comes from a passing
 * port, so the port is that of its record. A host that the record lacks, as behind NAT, gets none.
 * @returns null if a forwarder on this machine, such as sshd, hides the address
 */
export function addressInUse(
  { remoteAddress, isHere }: Pick<Peer, 'remoteAddress' | 'isHere'>,
  announced: readonly Address[],
): string | null {
  const remote = parseHostPort(remoteAddress);
  if (isSshUrl(remoteAddress) || !remote.ok) return remoteAddress;

  const address = announced.find(({ host }) => host === remote.value.host);
  if (address !== undefined) return formatHostPort(address);
  return isHere ? null : remote.value.host;
}
