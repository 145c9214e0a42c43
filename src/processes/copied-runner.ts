import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { systemCodeOf } from '../util/index.ts';

/** The lock names a runner, and the folder names the attempts whose processes the next one ends. */
const RECORDS_OF_PROCESSES = ['runner.lock', 'runner-jobs'];
const NOBODY_LISTENS = ['ENOENT', 'ECONNREFUSED', 'ENOTSOCK'];

/**
 * Call this at the first start in a copy of a MESHWORK_HOME. The processes that its records name
 * belong to the original, which may run on this machine, and must not be ended.
 */
export async function forgetCopiedRunner(socketPath: string): Promise<void> {
  // Some file systems number their folders anew, so that a home only looks like a copy.
  if (await mayListen(socketPath)) return;

  for (const name of RECORDS_OF_PROCESSES)
    rmSync(path.join(path.dirname(socketPath), name), { recursive: true, force: true });
}

async function mayListen(socketPath: string): Promise<boolean> {
  const socket = connect(socketPath);
  try {
    await once(socket, 'connect');
    return true;
  } catch (error) {
    return !NOBODY_LISTENS.includes(systemCodeOf(error));
  } finally {
    socket.destroy();
  }
}
