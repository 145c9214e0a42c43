import { parentPort, workerData } from 'node:worker_threads';
import { assert, unreachable } from '../../base/assert.ts';
import { nameOwnHome } from '../../base/own-command.ts';
import type { Result } from '../../base/result.ts';
import { ExecutorOperations } from './executor-operations.ts';
import {
  byteLengthIfBuffer,
  detachable,
  failureOf,
  type FromWorkspaceThread,
  type ToWorkspaceThread,
  OperationTable,
  type ThreadSettings,
} from './thread-messages.ts';
import { OriginOperations } from './origin-operations.ts';
import { fullDiskFault } from '../../host/file-fault.ts';
import { YoungGarbage } from '../../host/young-garbage.ts';

/** Entry point of the thread that works on projects' files: a bundle of its own, started by `workspace-thread.ts`. */

assert(parentPort !== null, 'this file runs as a thread of the daemon');
const port = parentPort;
const settings = workerData as ThreadSettings;
nameOwnHome(settings.namedHome ?? null);
const table = new OperationTable(
  () => new OriginOperations(settings),
  () => new ExecutorOperations(settings),
);

const garbage = new YoungGarbage();

const post = (message: FromWorkspaceThread, transfer: ArrayBuffer[] = []): void => port.postMessage(message, transfer);

/** The calls of functions that the daemon gave as arguments, which wait for its answer. */
const asks = new Map<number, (answer: Result<unknown, string>) => void>();
let lastAsk = 0;

async function askDaemon(id: number, given: readonly unknown[]): Promise<unknown> {
  const ask = ++lastAsk;
  const transfer: ArrayBuffer[] = [];
  const bytes = given.reduce<number>((sum, one) => sum + byteLengthIfBuffer(one), 0);
  const args = given.map((arg) => detachable(arg, transfer));
  const answered = new Promise<Result<unknown, string>>((resolve) => asks.set(ask, resolve));
  post({ t: 'ask', id, ask, args }, transfer);
  const answer = await answered;
  asks.delete(ask);
  if (!answer.ok) throw new Error(answer.error);
  garbage.passed(bytes + byteLengthIfBuffer(answer.value));
  return answer.value;
}

async function call(message: Extract<ToWorkspaceThread, { t: 'call' }>): Promise<void> {
  const { id, op, callback } = message;
  const ask = (...given: readonly unknown[]): Promise<unknown> => askDaemon(id, given);
  const args = message.args.map((arg, index) => (index === callback ? ask : arg));
  try {
    const transfer: ArrayBuffer[] = [];
    const value = detachable(await table.run(op, args), transfer);
    const bytes = [...args, ...transfer].reduce<number>((sum, one) => sum + byteLengthIfBuffer(one), 0);
    post({ t: 'done', id, value }, transfer);
    garbage.passed(bytes);
  } catch (error) {
    post({ t: 'failed', id, ...failureOf(fullDiskFault(error, settings.folder) ?? error) });
    // An unexpected error is printed with its stack: the daemon logs the thread's stderr.
    if (failureOf(error).code === 'internal') process.stderr.write(`${op}: ${describe(error)}\n`);
  }
}

const describe = (error: unknown): string => (error instanceof Error ? (error.stack ?? error.message) : String(error));

port.on('message', (message: ToWorkspaceThread) => {
  switch (message.t) {
    case 'call':
      void call(message);
      return;
    case 'answer':
      asks.get(message.ask)?.(message.answer);
      return;
    case 'stop':
      // Operations stop at their last `await`, which is safe: a crash at any moment does no harm to any file.
      process.exit(0);
      return;
    default:
      unreachable(message);
  }
});
