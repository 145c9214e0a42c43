import { connect, type NetConnectOpts } from 'node:net';
import { systemCodeOf } from '../util/index.ts';
import { deadline } from './pause.ts';

/**
 * Connects and hangs up. A stall of this process does not count against the server: see `deadline`.
 * @returns null if it has accepted; else the code of the error, or ETIMEDOUT
 */
export function tryConnect(to: NetConnectOpts, msMax: number): Promise<string | null> {
  const socket = connect(to);
  return new Promise((resolve) => {
    const end = (code: string | null): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(code);
    };
    const timer = deadline(() => end('ETIMEDOUT'), msMax);
    socket.once('connect', () => end(null)).once('error', (error) => end(systemCodeOf(error)));
  });
}
