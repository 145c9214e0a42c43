import type { Socket } from 'node:net';
import { system } from '../platform/system/this-system.ts';
import { sharedRuns } from '../util/index.ts';

/** The system's list of connections may skip an entry if it changes while it is read. */
const CHECKS_MAX = 3;

const freshList = sharedRuns(() => system.ownConnections());

const endOf = (host = '', port = 0): string => (host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`);

/** Whether a process of this account holds the other end of a connection that was accepted on localhost. */
export async function isOfOwnAccount(socket: Socket): Promise<boolean> {
  const name = `${endOf(socket.remoteAddress, socket.remotePort)}->${endOf(socket.localAddress, socket.localPort)}`;
  for (let checks = 0; checks < CHECKS_MAX; checks++) if ((await freshList()).has(name)) return true;
  return false;
}
