import { isIP, type Socket } from 'node:net';
import { formatHostPort } from '../../settings/config-schema.ts';

/**
 * `::ffff:10.0.0.1`, an IPv4 peer on a dual-stack socket (RFC 4291 §2.5.5.2), becomes `10.0.0.1`.
 */
const normaliseHost = (host: string): string =>
  host.replace(/^::ffff:(?=\d+\.\d+\.\d+\.\d+$)/i, '');

/** `10.0.0.1:47470`, `[fe80::1]:47470`. */
export const remoteAddressOf = ({
  remoteAddress = '',
  remotePort = 0,
}: Pick<Socket, 'remoteAddress' | 'remotePort'>): string =>
  formatHostPort({ host: normaliseHost(remoteAddress), port: remotePort });

export const localHostOf = ({ localAddress }: Socket): string | null =>
  localAddress === undefined ? null : normaliseHost(localAddress);

const LINK_LOCAL = /^fe[89ab]/i;
const IPV6_GROUPS = 8;
const PREFIX_GROUPS = 4;

/**
 * Limits count the /64 of an IPv6 address as one, since one machine may own it; link-local
 * addresses count singly.
 */
export function addressGroup(host: string): string {
  const normal = normaliseHost(host);
  if (isIP(normal) !== 6 || LINK_LOCAL.test(normal)) return normal;

  const [withoutZone = ''] = normal.split('%');
  const [head = '', tail = ''] = withoutZone.split('::');
  const left = head === '' ? [] : head.split(':');
  const right = tail === '' ? [] : tail.split(':');
  const zeros = Array.from(
    { length: Math.max(0, IPV6_GROUPS - left.length - right.length) },
    () => '0',
  );
  const prefix = [...left, ...zeros, ...right].slice(0, PREFIX_GROUPS);
  return `${prefix.map((group) => group.toLowerCase()).join(':')}::/64`;
}
