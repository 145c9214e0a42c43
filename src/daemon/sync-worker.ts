// Entry point of the worker thread that reads and writes projects' files. It is built as a bundle
// of its own.
import { dirname } from 'node:path';
import { inspect } from 'node:util';
import { parentPort, workerData } from 'node:worker_threads';
import { assert, isTable, setCommandHome } from '../util/index.ts';
import { fullDiskFault } from '../platform/files/file-fault.ts';
import { setHomeOfOutput } from '../platform/storage/room.ts';
import { syncThreadPosition } from '../platform/thread-position.ts';
import { threadRest } from '../sync/files/thread-rest.ts';
import { ExecutorOperations } from '../sync/thread/executor-operations.ts';
import { OriginOperations } from '../sync/thread/origin-operations.ts';
import { setLeftoversFolder, removeLeftovers } from '../sync/repository/leftovers.ts';
import { unloadUnused } from '../sync/thread/projects-in-use.ts';
import {
  codeOf,
  ThreadCalls,
  type ThreadMessage,
  type ThreadSettings,
} from '../sync/thread/thread-messages.ts';

assert(parentPort !== null, 'this file runs as a thread of the daemon');
const port = parentPort;
const settings = workerData as ThreadSettings;
setCommandHome(settings.namedHome ?? null);
syncThreadPosition.renew(settings.trail);
setHomeOfOutput(dirname(settings.folder));
setLeftoversFolder(settings.folder);
removeLeftovers();
process.on('exit', removeLeftovers);
const origin = new OriginOperations(settings);
let executor: ExecutorOperations | undefined;

/** What `SyncThread` asks of the thread itself. */
const housekeeping = {
  started: () => null,
  unloadUnused: () =>
    unloadUnused([...origin.loaded(), ...(executor?.loaded() ?? [])], performance.now()),
};

async function run(op: string, args: readonly unknown[]): Promise<unknown> {
  try {
    const target =
      [origin, housekeeping].find((one) => op in one) ??
      (executor ??= new ExecutorOperations(settings));
    const operation: unknown = Reflect.get(target, op);
    assert(typeof operation === 'function', `the workspace thread has an operation "${op}"`);

    const [request] = args;
    const isAhead = isTable(request) && request['isAhead'] === true;
    return await threadRest.during(isAhead, () => Reflect.apply(operation, target, args));
  } catch (error) {
    // An unexpected error is printed with its stack: the daemon logs the thread's stderr.
    if (codeOf(error) === 'internal') process.stderr.write(`${op}: ${inspect(error)}\n`);
    throw fullDiskFault(error, settings.folder) ?? error;
  }
}

const calls = new ThreadCalls((message, transfer) => port.postMessage(message, transfer), run);
threadRest.isWanted = async () => (await calls.call('wantsRest', [])) === true;

// Operations stop at their last `await`, which is safe: a crash at any moment does no harm to any
// file.
port.on('message', (message: ThreadMessage | { t: 'stop' }) =>
  message.t === 'stop' ? process.exit(0) : calls.receive(message),
);
