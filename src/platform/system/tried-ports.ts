// Finds servers on localhost by connecting to them, where the system's lists tell nothing. To listen
// on a port would be no test: macOS allows that beside a server that listens on all addresses.
import { connect } from 'node:net';
import { PORT_MAX, systemCodeOf } from '../../util/index.ts';

const ANSWER_MS_MAX = 1000;
/** The port refuses connections, or the machine has no such address. */
const NO_SERVER: readonly string[] = [
  'ECONNREFUSED',
  'EADDRNOTAVAIL',
  'EAFNOSUPPORT',
  'ENETUNREACH',
];

/** Those of the ports that are not known to be free. They are tried in turn, to save descriptors. */
export async function portsNotFree(ports: readonly number[]): Promise<number[]> {
  const notFree: number[] = [];
  for (const port of new Set(ports.filter((number) => number <= PORT_MAX))) {
    if ((await mayHaveServer('127.0.0.1', port)) || (await mayHaveServer('::1', port)))
      notFree.push(port);
  }
  return notFree;
}

function mayHaveServer(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: ANSWER_MS_MAX });
    socket.once('connect', () => socket.destroy()).once('timeout', () => socket.destroy());
    socket.once('error', (error) => resolve(!NO_SERVER.includes(systemCodeOf(error))));
    socket.once('close', () => resolve(true));
  });
}
