import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { namesIn } from '../platform/files/if-there.ts';
import { type Logger, systemCodeOf, tryOrWarn } from '../util/index.ts';
import { parseResult } from './runner/orders.ts';
import { OutputLog } from './runner/output-log.ts';

const NOBODY_LISTENS = ['ENOENT', 'ECONNREFUSED', 'ENOTSOCK'];

/**
 * Call this at the first start in a copy of a MESHWORK_HOME. The processes that its records name
 * belong to the original, which may run on this machine, and must not be ended.
 */
export async function forgetCopiedRunner(socketPath: string, log: Logger): Promise<void> {
  // Some file systems number their folders anew, so that a home only looks like a copy.
  if (await mayListen(socketPath)) return;

  const home = path.dirname(socketPath);
  rmSync(path.join(home, 'runner.lock'), { recursive: true, force: true });

  // The next runner ends the processes of each attempt in its journal that has no result. One that
  // has a result stays, since the home may only have been moved, and nobody else could report it.
  const journal = path.join(home, 'runner-jobs');
  for (const name of namesIn(journal)) {
    if (!hasResult(path.join(home, 'jobs', name), log))
      rmSync(path.join(journal, name), { recursive: true, force: true });
  }
}

function hasResult(folder: string, log: Logger): boolean {
  const load = () => OutputLog.load(folder, Number.MAX_SAFE_INTEGER, log);
  const loaded = tryOrWarn(log, 'an output log cannot be read', { folder }, load);
  return parseResult(loaded?.result ?? '') !== null;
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
