import type { NodeId } from '../util/index.ts';
import type { JobMessage } from '../protocol/jobs/jobs.ts';
import { StreamMux } from '../protocol/streams/stream-mux.ts';
import type { ThisNode } from '../mesh/index.ts';

/**
 * Carries a job's messages and streams to its other node: over their link or, if both are this
 * node, in memory.
 */
export interface JobLink {
  readonly mux: StreamMux;
  /** False if nothing was sent, because the link is gone or too slow. */
  send(message: JobMessage): boolean;
}

type OnMessage = (from: NodeId, message: JobMessage) => void;

const FOR_EXECUTOR: ReadonlySet<JobMessage['t']> = new Set([
  'job.reserve',
  'job.release',
  'job.start',
  'job.cancel',
  'job.attach',
  'job.detach',
  'job.ack',
  'job.resize',
]);

/** Messages for the executor come from origins, the others are answers of executors. */
export const isForExecutor = ({ t }: JobMessage): boolean => FOR_EXECUTOR.has(t);

export class JobLinks {
  readonly #node: ThisNode;
  readonly #receive: OnMessage;
  readonly #loopback = loopbackMuxes();

  constructor(node: ThisNode, receive: OnMessage) {
    this.#node = node;
    this.#receive = receive;
  }

  readonly executor = (node: NodeId): JobLink | null => this.#linkTo(node, this.#loopback.origin);

  readonly origin = (node: NodeId): JobLink | null => this.#linkTo(node, this.#loopback.executor);

  #linkTo(node: NodeId, ownMux: StreamMux): JobLink | null {
    if (node !== this.#node.self()) return this.#node.link(node);
    return {
      mux: ownMux,
      send: (message) => {
        this.#receive(node, message);
        return true;
      },
    };
  }
}

/**
 * This node as its own executor: two muxes joined in memory, so that local jobs go the same way as
 * remote ones.
 */
export function loopbackMuxes(): { readonly origin: StreamMux; readonly executor: StreamMux } {
  // Frames are delivered asynchronously, so a stream handler is never called from inside its own
  // write.
  const muxTo = (target: () => StreamMux, side: 'first' | 'second'): StreamMux =>
    new StreamMux((header, payload) => {
      const frame = new Uint8Array(header.byteLength + (payload?.byteLength ?? 0));
      frame.set(header);
      if (payload !== null) frame.set(payload, header.byteLength);
      setImmediate(() => target().receive(frame));
    }, side);
  const origin: StreamMux = muxTo(() => executor, 'first');
  const executor: StreamMux = muxTo(() => origin, 'second');
  return { origin, executor };
}
