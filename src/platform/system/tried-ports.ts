// Finds servers on localhost by connecting to them, where the system's lists tell nothing. To listen
// on a port would be no test: macOS allows that beside a server that listens on all addresses.
import { PORT_MAX } from '../../util/index.ts';
import { tryConnect } from '../try-connect.ts';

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

async function mayHaveServer(host: string, port: number): Promise<boolean> {
  return !NO_SERVER.includes((await tryConnect({ host, port }, ANSWER_MS_MAX)) ?? '');
}
