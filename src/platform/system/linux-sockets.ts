import { readlinkSync } from 'node:fs';
import { ifThere, namesIn, NO_ACCESS } from '../files/if-there.ts';
import { readProcAsync } from './proc-files.ts';
import type { Listener } from './system-interface.ts';

/** TCP_LISTEN in /proc/net/tcp: see proc(5) and the kernel's tcp_states.h. */
const LISTENS = '0A';
/**
 * Localhost and the wildcard address, as /proc/net/tcp has them on x64 and arm64. Java maps IPv4
 * addresses to IPv6.
 */
const LOCAL_ADDRESSES: ReadonlyMap<string, Listener['on']> = new Map([
  ['00000000', 'ipv4'],
  ['0100007F', 'ipv4'],
  ['0000000000000000FFFF000000000000', 'ipv4'],
  ['0000000000000000FFFF00000100007F', 'ipv4'],
  ['00000000000000000000000001000000', 'ipv6'],
  ['00000000000000000000000000000000', 'both'],
]);

interface SocketEnd {
  /** In the hexadecimal form of the kernel's tables. */
  readonly address: string;
  readonly port: number;
}

/** The kernel's tables of IPv4 and IPv6 as one text. */
export const readTcpTables = async (): Promise<string> =>
  `${await readProcAsync('/proc/net/tcp')}\n${await readProcAsync('/proc/net/tcp6')}`;

export function listeningRows(tables: string): (SocketEnd & { readonly inode: string })[] {
  const listening = tcpRows(tables).filter(({ state }) => state === LISTENS);
  return listening.map(({ local, inode }) => ({ ...local, inode }));
}

/** The sockets on which these processes listen for connections from localhost. */
export async function findListeners(pids: readonly number[]): Promise<Listener[]> {
  const owners = new Map<string, number>();
  for (const pid of pids) for (const inode of socketsOf(pid)) owners.set(inode, pid);
  if (owners.size === 0) return [];

  return listeningRows(await readTcpTables()).flatMap(({ address, port, inode }) => {
    const pid = owners.get(inode);
    const on = LOCAL_ADDRESSES.get(address);
    return pid === undefined || on === undefined ? [] : [{ pid, port, on }];
  });
}

export async function findOwnConnections(): Promise<ReadonlySet<string>> {
  const rows = tcpRows(await readTcpTables());
  // A socket that no process holds any more has the inode 0, and may seem to be root's.
  const own = rows.filter(({ uid, inode }) => uid === process.getuid?.() && inode !== '0');
  return new Set(
    own.map(({ local, remote }) => `${formatSocketEnd(local)}->${formatSocketEnd(remote)}`),
  );
}

export function socketsOf(pid: number): string[] {
  const fds = namesIn(`/proc/${pid}/fd`, NO_ACCESS);
  return fds.flatMap((fd) => {
    const target = ifThere(() => readlinkSync(`/proc/${pid}/fd/${fd}`), NO_ACCESS) ?? '';
    return /^socket:\[(\d+)/.exec(target)?.[1] ?? [];
  });
}

const tcpRows = (tables: string) =>
  tables.split('\n').map((line) => {
    const columns = line.trim().split(/\s+/);
    return {
      local: parseSocketEnd(columns[1]),
      remote: parseSocketEnd(columns[2]),
      state: columns[3],
      uid: Number(columns[7]),
      inode: columns[9] ?? '',
    };
  });

function parseSocketEnd(text = ''): SocketEnd {
  const [address = '', port = ''] = text.split(':');
  return { address, port: Number.parseInt(port, 16) };
}

function formatSocketEnd({ address, port }: SocketEnd): string {
  const on = LOCAL_ADDRESSES.get(address);
  if (on === 'ipv4') return `127.0.0.1:${port}`;
  if (on === 'ipv6') return `[::1]:${port}`;
  return `${address}:${port}`;
}
