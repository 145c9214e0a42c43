// An executor keeps an attempt's result until the origin acknowledges it.
import {
  type AttemptKey,
  type Logger,
  messageOf,
  type NodeId,
  RecentMap,
} from '../../util/index.ts';
import type { JobLinks } from '../job-links.ts';
import type { JobStore } from './journal/job-store.ts';

/**
 * How many acknowledgements per node are kept for resending. A broken link loses fewer than this.
 */
const ACKS_MAX = 64;
const ACKED_NODES_MAX = 256;

interface AcknowledgementOptions {
  readonly store: Pick<JobStore, 'sync'>;
  readonly jobLinks: Pick<JobLinks, 'executor'>;
  readonly log: Logger;
}

export class Acknowledgements {
  readonly #options: AcknowledgementOptions;
  readonly #latestByNode = new RecentMap<NodeId, readonly AttemptKey[]>(ACKED_NODES_MAX);

  constructor(options: AcknowledgementOptions) {
    this.#options = options;
  }

  send(node: NodeId, { job, attempt }: AttemptKey): void {
    const { jobLinks, log } = this.#options;
    const earlier = this.#latestByNode.get(node) ?? [];
    this.#latestByNode.set(node, [...earlier, { job, attempt }].slice(-ACKS_MAX));

    const isSent = jobLinks.executor(node)?.send({ t: 'job.ack', job, attempt }) ?? false;
    if (!isSent) log.debug('not sent: no link', { to: node, message: 'job.ack' });
  }

  /** Sends in the next turn of the event loop, so that a waiting client gets its answer first. */
  sendSoon(node: NodeId, key: AttemptKey): void {
    setImmediate(() => this.send(node, key));
  }

  /** Sends nothing if the disk fails, so that the executor keeps the result. */
  sendOnceJournalIsOnDisk(node: NodeId, key: AttemptKey): void {
    const { store, log } = this.#options;
    store.sync().then(
      () => this.send(node, key),
      (error: unknown) =>
        log.warn('an end is not acknowledged', { job: key.job, error: messageOf(error) }),
    );
  }

  /** Repeats the latest acknowledgements, which may have been lost with the node's earlier link. */
  repeatTo(node: NodeId): void {
    const latest = this.#latestByNode.get(node) ?? [];
    this.#latestByNode.delete(node);
    for (const key of latest) this.send(node, key);
  }
}
