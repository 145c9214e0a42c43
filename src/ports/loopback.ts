import { once } from 'node:events';
import {
  connect,
  createServer,
  isIP,
  type LookupFunction,
  type Server,
  type Socket,
} from 'node:net';
import { type Logger, messageOf, sharedRuns, systemCodeOf } from '../util/index.ts';
import { system } from '../platform/system/this-system.ts';

export type LoopbackHost = '127.0.0.1' | '::1';
export const LOCALHOST: readonly LoopbackHost[] = ['127.0.0.1', '::1'];

/** From here on, systems choose the port for a program that asks for any. */
export const EPHEMERAL_PORT_MIN = 32_768;

/**
 * Connect timeout for each address. It is long, so that a busy server is not skipped in favour of
 * the next address.
 */
const ADDRESS_MS_MAX = 10_000;
/** These error codes mean that the port is in use, or that only root may open it. */
const NOT_FREE = ['EADDRINUSE', 'EACCES'];
const NO_SUCH_ADDRESS = ['EADDRNOTAVAIL', 'EAFNOSUPPORT'];

export function dialLoopback(hosts: readonly LoopbackHost[], port: number): Socket {
  const addresses = hosts.map((address) => ({ address, family: isIP(address) }));
  const lookup: LookupFunction = (_name, _options, answer) =>
    process.nextTick(answer, null, addresses);
  const inTurn = { autoSelectFamily: true, autoSelectFamilyAttemptTimeout: ADDRESS_MS_MAX };
  return connect({ host: 'localhost', port, allowHalfOpen: true, lookup, ...inTurn });
}

/**
 * Listens on a port of localhost, with IPv4 and, where the machine has it, IPv6. Ask
 * `system.listeningPorts` first: on macOS this call can take a port from a server that listens on
 * all addresses.
 * @returns a function that closes the port and leaves its connections open; null if the port can't
 *   be opened
 */
export async function listenOnLoopback(
  port: number,
  onSocket: (socket: Socket) => void,
  log: Logger,
): Promise<(() => void) | null> {
  const servers: Server[] = [];
  const close = (): void => servers.forEach((server) => server.close());
  for (const host of LOCALHOST) {
    const server = createServer({ allowHalfOpen: true, pauseOnConnect: true }, onSocket).unref();
    try {
      await once(server.listen({ host, port }), 'listening');
      server.on('error', (error) =>
        log.warn('a port of a job took no connection', { port, error: messageOf(error) }),
      );
      servers.push(server);
    } catch (error) {
      const code = systemCodeOf(error);
      if (host === '::1' && NO_SUCH_ADDRESS.includes(code)) continue;
      if (!NOT_FREE.includes(code))
        log.warn('a port of a job cannot be opened', { port, error: messageOf(error) });
      close();
      return null;
    }
  }
  return close;
}

/**
 * How often to read the system's list of connections, which may skip an entry if it changes while
 * it is read.
 */
const CHECKS_MAX = 3;

const readOwnConnections = sharedRuns(() => system.ownConnections());

const addressText = (host = '', port = 0): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;

/**
 * Whether a process of this account holds the other end of a connection that was accepted on
 * localhost.
 */
export async function isOfOwnAccount(socket: Socket): Promise<boolean> {
  const theirEnd = addressText(socket.remoteAddress, socket.remotePort);
  const ourEnd = addressText(socket.localAddress, socket.localPort);
  for (let checks = 0; checks < CHECKS_MAX; checks++)
    if ((await readOwnConnections()).has(`${theirEnd}->${ourEnd}`)) return true;
  return false;
}
