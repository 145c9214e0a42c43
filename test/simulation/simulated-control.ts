import type { JobId } from '../../src/util/ids.ts';
import type { Random } from '../../src/util/random.ts';
import { type ApiConnection, connectionLost } from '../../src/client/connection.ts';
import type { OriginService } from '../../src/jobs/origin/origin-service.ts';
import type { GroupEvent, JobEvent } from '../../src/protocol/control-reports.ts';
import type { ApiMethod, ApiParams } from '../../src/protocol/control-requests.ts';
import { type SendFrame, StreamMux } from '../../src/protocol/streams/stream-mux.ts';
import type { VirtualClock } from './virtual-clock.ts';

const DELAY_MS_MAX = 2;

type OnEvent = (event: JobEvent | GroupEvent) => void;

/**
 * A socket within one machine: it keeps the order, and what is under way is lost when it closes.
 */
export class LocalSocket {
  readonly first: StreamMux;
  readonly second: StreamMux;
  readonly #clock: VirtualClock;
  readonly #random: Random;
  #lastMs = 0;

  constructor(clock: VirtualClock, random: Random) {
    this.#clock = clock;
    this.#random = random;
    const to = (side: 'first' | 'second'): SendFrame =>
      framesTo((frame) => this.carry(() => this[side].receive(frame)));
    this.first = new StreamMux(to('second'), 'first');
    this.second = new StreamMux(to('first'), 'second');
  }

  carry(arrive: () => void): void {
    this.#lastMs = Math.max(this.#lastMs, this.#clock.nowMs + this.#random.next() * DELAY_MS_MAX);
    this.#clock.at(this.#lastMs, () => {
      if (!this.first.isDead) arrive();
    });
  }

  close(): void {
    this.first.close();
    this.second.close();
  }
}

export const framesTo =
  (send: (frame: Uint8Array) => void): SendFrame =>
  (header, payload) =>
    send(payload === null ? header : Buffer.concat([header, payload]));

/**
 * The control socket between a front and one life of its daemon, with the requests that a batch
 * makes.
 */
export class SimulatedControl implements Omit<ApiConnection, 'onMessage' | 'onClose'> {
  readonly daemon = { pid: 1, version: '0.0.0', protocol: 0 };
  readonly canReconnect = true;
  readonly whenClosed: Promise<string>;
  readonly #socket: LocalSocket;
  readonly #service: OriginService;
  readonly #pending = new Set<(error: unknown) => void>();
  #onClosed: (reason: string) => void = () => undefined;

  constructor(socket: LocalSocket, service: OriginService) {
    this.#socket = socket;
    this.#service = service;
    this.whenClosed = new Promise((resolve) => (this.#onClosed = resolve));
  }

  get mux(): StreamMux {
    return this.#socket.first;
  }

  get closed(): boolean {
    return this.mux.isDead;
  }

  request(method: ApiMethod, params: unknown, onEvent: OnEvent): Promise<unknown> {
    if (this.closed) return Promise.reject(connectionLost('the connection is closed'));
    const socket = this.#socket;
    return new Promise((resolve, reject) => {
      this.#pending.add(reject);
      socket.carry(
        () =>
          void this.#serve(method, params, (event) => socket.carry(() => onEvent(event))).then(
            (result) => socket.carry(() => resolve(result)),
            (error: unknown) => socket.carry(() => reject(error)),
          ),
      );
    });
  }

  close(): void {
    this.#socket.close();
    for (const reject of this.#pending) reject(connectionLost('it went down'));
    this.#onClosed('it went down');
  }

  async #serve(method: ApiMethod, params: unknown, onEvent: OnEvent): Promise<unknown> {
    if (method === 'cancel') return this.#service.cancel((params as { job: JobId }).job);
    const asked = params as ApiParams<'submit'> & ApiParams<'attach'>;
    const client = {
      ...asked.streams,
      stdin: null,
      mux: this.#socket.second,
      windowBytes: asked.window_bytes,
    };
    if (method === 'submit') return this.#service.submit(asked.spec, client, onEvent).result;
    if (method !== 'attach') throw new Error(`the simulated daemon has no method ${method}`);
    const received = { stdout: asked.stdout_offset, stderr: asked.stderr_offset };
    return this.#service.attach(asked.job, client, received, onEvent).result;
  }
}
