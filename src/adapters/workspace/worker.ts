import { parentPort, workerData } from 'node:worker_threads';
import { assert, unreachable } from '../../base/assert.ts';
import { createExecutorOperations } from './executor-operations.ts';
import { removeUnfinished } from './changes/local-files.ts';
import {
  detachable,
  failureOf,
  type FromWorkspaceThread,
  type ToWorkspaceThread,
  OperationTable,
  type ThreadSettings,
} from './thread-messages.ts';
import { createOriginOperations } from './origin-operations.ts';
import { fullDiskFault } from '../../host/file-fault.ts';
import { YoungGarbage } from '../../host/young-garbage.ts';

/** Entry point of the thread that works on projects' files: a bundle of its own, started by `workspace-thread.ts`. */

assert(parentPort !== null, 'this file runs as a thread of the daemon');
const port = parentPort;
const settings = workerData as ThreadSettings;
const table = new OperationTable(
  () => createOriginOperations(settings),
  () => createExecutorOperations(settings),
);

const garbage = new YoungGarbage();

const post = (message: FromWorkspaceThread, transfer: ArrayBuffer[] = []): void => port.postMessage(message, transfer);

async function call(message: Extract<ToWorkspaceThread, { t: 'call' }>): Promise<void> {
  const { id, op, callback } = message;
  const onProgress = (value: number): void => post({ t: 'progress', id, value });
  const args = message.args.map((arg, index) => (index === callback ? onProgress : arg));
  try {
    const transfer: ArrayBuffer[] = [];
    const value = detachable(await table.run(op, args), transfer, true);
    const bytes = [...args, ...transfer].reduce<number>((sum, one) => sum + byteLengthIfBuffer(one), 0);
    post({ t: 'done', id, value }, transfer);
    garbage.passed(bytes);
  } catch (error) {
    post({ t: 'failed', id, ...failureOf(fullDiskFault(error, settings.folder) ?? error) });
    // An unexpected error is printed with its stack: the daemon logs the thread's stderr.
    if (failureOf(error).code === 'internal') process.stderr.write(`${op}: ${describe(error)}\n`);
  }
}

const byteLengthIfBuffer = (value: unknown): number =>
  value instanceof Uint8Array || value instanceof ArrayBuffer ? value.byteLength : 0;

const describe = (error: unknown): string => (error instanceof Error ? (error.stack ?? error.message) : String(error));

port.on('message', (message: ToWorkspaceThread) => {
  switch (message.t) {
    case 'call':
      void call(message);
      return;
    case 'stop':
      // Operations stop at their last `await`, which is safe: a crash at any moment does no harm to any file.
      removeUnfinished();
      process.exit(0);
      return;
    default:
      unreachable(message);
  }
});
