import { setMaxListeners } from 'node:events';
import { MeshError } from '../../util/index.ts';

/**
 * Awaits a node's answer, but fails once all of the signals are aborted. A call of a round that
 * nobody wants any more must not hold up the project's next round, however slow the node is.
 */
export function unlessGivenUp<T>(
  answering: Promise<T>,
  signals: readonly AbortSignal[],
): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => {
      if (signals.every(({ aborted }) => aborted))
        reject(new MeshError('job_unreachable', 'it was given up'));
    };
    for (const signal of signals) {
      // Each of a round's open calls listens.
      setMaxListeners(0, signal);
      signal.addEventListener('abort', onAbort);
    }
    void answering.then(resolve, reject).finally(() => {
      for (const signal of signals) signal.removeEventListener('abort', onAbort);
    });
  });
}
