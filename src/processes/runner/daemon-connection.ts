import { rmSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { messageOf, unreachable } from '../../util/index.ts';
import type { ControlGroup } from '../control-group.ts';
import { FrameSocket } from '../frame-socket.ts';
import type { RunnerRefused, ToRunner, ToRunnerOf } from '../../protocol/runner.ts';
import { PROTOCOL_VERSION } from '../../protocol/version.ts';
import { Attempts, type AttemptsOptions } from './attempts.ts';
import { parseOrder } from './orders.ts';
import { deadline } from '../../platform/pause.ts';

/** A runner ends if no daemon connects within this time after its start. */
const CONNECT_DEADLINE_MS = 10_000;
const KEY_DEADLINE_MS = 5000;
const UNVERIFIED_MAX = 8;
const FLUSH_DEADLINE_MS = 2000;

export interface ConnectionOptions extends Omit<AttemptsOptions, 'tell' | 'onIdle'> {
  readonly socketPath: string;
  /** The content of `runner.key`, which a daemon must show. */
  readonly key: string;
  /** Tells this runner process from earlier and later ones. */
  readonly instance: string;
  /** After this time without a daemon, foreground attempts are ended, and an idle runner ends. */
  readonly daemonGraceMs: number;
}

/**
 * The runner's side of the connection to a daemon; it also decides how long the runner lives. It
 * does not listen while a daemon is connected, so no command finds the socket then. Losing the
 * connection ends no attempt by itself.
 */
export class DaemonConnection {
  readonly #options: ConnectionOptions;
  readonly #attempts: Attempts;
  #server: Server | null = null;
  #daemon: FrameSocket | null = null;
  /**
   * Connections that have not yet authenticated with the content of `runner.key`, each with its
   * deadline.
   */
  readonly #unverified = new Map<FrameSocket, NodeJS.Timeout>();
  #noDaemonTimer: NodeJS.Timeout | undefined;
  #isStopping = false;
  #finish: () => void = () => undefined;
  #fail: (error: Error) => void = () => undefined;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.#attempts = new Attempts({
      ...options,
      tell: (message) => this.#daemon?.sendControl(message),
      onIdle: () => this.#endIfIdle(),
    });
  }

  /**
   * Resolves when the runner has stopped, see `stop`.
   * @param leftoverGroups the control groups that earlier runners left
   */
  run(leftoverGroups: ReadonlyMap<string, ControlGroup>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#finish = resolve;
      this.#fail = reject;
      this.#attempts.restore(leftoverGroups);
      this.#listen();
      this.#limitTimeWithoutDaemon(CONNECT_DEADLINE_MS);
    });
  }

  /** Ends every process tree, tells the daemon about each, and then finishes. */
  stop(): void {
    this.#isStopping = true;
    this.#attempts.cancelAll('all');
    this.#endIfIdle();
  }

  #endIfIdle(): void {
    if (!this.#attempts.isIdle) return;
    const daemon = this.#daemon;
    if (!this.#isStopping) {
      if (daemon === null) this.#limitTimeWithoutDaemon(this.#options.daemonGraceMs);
      return;
    }
    this.#stopListening();
    if (daemon === null) return this.#finish();
    // The last messages must be sent before this process ends.
    daemon.end();
    setTimeout(() => daemon.close('the daemon does not close'), FLUSH_DEADLINE_MS).unref();
  }

  #listen(): void {
    const { socketPath } = this.#options;
    const server = createServer((socket) => this.#onConnection(socket));
    this.#server = server;
    server.on('error', (error) => this.#fail(error));
    rmSync(socketPath, { force: true });
    // Only this account may use the socket, from its first moment on.
    const umaskBefore = process.umask(0o177);
    server.listen(socketPath);
    process.umask(umaskBefore);
  }

  #stopListening(): void {
    this.#server?.close();
    this.#server = null;
    for (const stranger of this.#unverified.keys()) stranger.close('another is served');
  }

  #onConnection(socket: Socket): void {
    if (this.#unverified.size >= UNVERIFIED_MAX) return void socket.destroy();
    const frames = new FrameSocket(socket, 'second', {
      onControl: (json) => this.#onControl(frames, json),
      onClose: (reason) => this.#onClose(frames, reason),
    });
    const keyTimer = deadline(() => frames.close('it did not show the key'), KEY_DEADLINE_MS);
    this.#unverified.set(frames, keyTimer);
  }

  #removeUnverified(connection: FrameSocket): void {
    clearTimeout(this.#unverified.get(connection));
    this.#unverified.delete(connection);
  }

  /**
   * Handles a request. The first one must carry the key.
   * @returns null, or why the connection must be closed
   */
  #onControl(from: FrameSocket, json: string): string | null {
    const order = parseOrder(json);
    if (typeof order === 'string') return order;
    return from === this.#daemon ? this.#onOrder(order, from) : this.#onFirstOrder(order, from);
  }

  #onFirstOrder(order: ToRunner | RunnerRefused, from: FrameSocket): string | null {
    const hasKey = order.t === 'runner.connect' && order.key === this.#options.key;
    if (!hasKey || this.#daemon !== null || this.#isStopping) return 'it is not the daemon';
    this.#serve(from);
    return null;
  }

  #onOrder(order: ToRunner | RunnerRefused, from: FrameSocket): string | null {
    if (order.t === 'runner.connect') return 'it showed the key twice';
    if (order.t === 'runner.run') return this.#attempts.run(order, from.mux);
    // This is no request, but the answer that `parseOrder` has made for one that it does not
    // understand.
    if (order.t === 'runner.refused') {
      this.#options.log.warn('an order is not understood', {
        order: order.order,
      });
      from.sendControl(order);
      return null;
    }
    if ('stream_id' in order && !from.mux.canOpen([order.stream_id]))
      return 'it named a stream that cannot be opened';
    this.#dispatch(order, from);
    return null;
  }

  #serve(daemon: FrameSocket): void {
    this.#removeUnverified(daemon);
    this.#daemon = daemon;
    this.#stopListening();
    clearTimeout(this.#noDaemonTimer);
    const { instance } = this.#options;
    daemon.sendControl({
      t: 'runner.hello',
      protocol: PROTOCOL_VERSION,
      instance,
      pid: process.pid,
    });
    for (const kept of this.#attempts.kept()) daemon.sendControl(kept);
    daemon.sendControl({ t: 'runner.ready' });
  }

  #dispatch(
    order: Exclude<ToRunner, { t: 'runner.connect' | 'runner.run' }>,
    daemon: FrameSocket,
  ): void {
    const attempt = 'job' in order ? this.#attempts.running(order) : undefined;
    switch (order.t) {
      case 'runner.cancel':
        return attempt?.cancel(order.signal);
      case 'runner.read':
        return this.#attempts.read(order, daemon.mux);
      case 'runner.park':
        return attempt?.park();
      case 'runner.detach':
        return attempt?.output.detach();
      case 'runner.resume_stdin': {
        const bytes = attempt?.resumeStdin(daemon.mux, order.stream_id) ?? null;
        return void daemon.sendControl({ t: 'runner.stdin_at', stream_id: order.stream_id, bytes });
      }
      case 'runner.resize':
        return attempt?.resize(order.size);
      case 'runner.steer':
        return void this.#steer(order, daemon);
      case 'runner.acknowledge':
        return this.#attempts.acknowledge(order);
      case 'runner.drop':
        return this.#attempts.drop(order);
      case 'runner.stop':
        return this.stop();
      default:
        return unreachable(order);
    }
  }

  async #steer(order: ToRunnerOf<'runner.steer'>, daemon: FrameSocket): Promise<void> {
    const steered = (await this.#attempts.running(order)?.steer(order.steering)) ?? null;
    if (daemon === this.#daemon) daemon.sendControl({ t: 'runner.steered', id: order.id, steered });
  }

  #onClose(from: FrameSocket, reason: string | null): void {
    this.#removeUnverified(from);
    if (reason !== null) this.#options.log.warn('a connection was lost', { reason });
    if (from !== this.#daemon) return;
    this.#daemon = null;
    if (this.#isStopping) return this.#endIfIdle();
    try {
      this.#listen();
    } catch (error) {
      // MESHWORK_HOME is gone, so no daemon can come back to this runner.
      this.#options.log.error('cannot listen again', { error: messageOf(error) });
      return this.stop();
    }
    this.#limitTimeWithoutDaemon(this.#options.daemonGraceMs);
  }

  #limitTimeWithoutDaemon(forMs: number): void {
    clearTimeout(this.#noDaemonTimer);
    this.#noDaemonTimer = deadline(() => {
      if (this.#attempts.isIdle) this.stop();
      else this.#attempts.cancelAll('foreground');
    }, forMs);
  }
}
