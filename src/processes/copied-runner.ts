import { rmSync } from 'node:fs';
import path from 'node:path';
import { namesIn } from '../platform/files/if-there.ts';
import { tryConnect } from '../platform/try-connect.ts';
import { type Logger, tryOrWarn } from '../util/index.ts';
import { parseResult } from './runner/orders.ts';
import { OutputLog } from './runner/output-log.ts';

const ANSWER_MS_MAX = 10_000;
const NOBODY_LISTENS = ['ENOENT', 'ECONNREFUSED', 'ENOTSOCK'];

/**
 * Call this at the first start in a copy of a MESHWORK_HOME. The processes that its records name
 * belong to the original, which may run on this machine, and must not be ended.
 */
export async function forgetCopiedRunner(socketPath: string, log: Logger): Promise<void> {
  // Some file systems number their folders anew, so that a home only looks like a copy.
  const fault = await tryConnect({ path: socketPath }, ANSWER_MS_MAX);
  if (!NOBODY_LISTENS.includes(fault ?? '')) return;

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
