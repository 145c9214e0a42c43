import { Worker } from 'node:worker_threads';
import { assert, type Logger, messageOf, MS_PER_SECOND } from '../../util/index.ts';
import type { Announcement, DiscoveryHandlers, DiscoveryState } from './discovery-interface.ts';
import { fromThreadSchema, MESSAGE_CHARS_MAX, type ToThread } from './worker-messages.ts';
import { waitUpTo } from '../../platform/pause.ts';
import { isAnyHost } from '../own-addresses.ts';

const TIMING = {
  pingMs: 5 * MS_PER_SECOND,
  startMsMax: 30 * MS_PER_SECOND,
  firstRestartMs: 1 * MS_PER_SECOND,
  /** How long `stop` waits for goodbye packets to be sent. */
  stopMsMax: 1500,
};
const UNANSWERED_PINGS_MAX = 2;
/** Each restart waits longer than the last, so a thread that keeps failing has at most ten an hour. */
const RESTART_BACKOFF = { factor: 4, msMax: 600 * MS_PER_SECOND };
/**
 * Heap limits of the mDNS thread, enough for a busy network. If it needs more, the thread ends, not
 * the daemon.
 */
const RESOURCE_LIMITS = { maxOldGenerationSizeMb: 64, maxYoungGenerationSizeMb: 8 };

interface DiscoveryOptions {
  readonly workerUrl: URL;
  readonly log: Logger;
  readonly timing?: Partial<typeof TIMING>;
}

/**
 * Finds other nodes by multicast DNS (RFC 6762, 6763) in a worker thread, which it restarts if it
 * dies or hangs. After construction, no method throws or rejects. The hints of one announcement
 * come in the order in which to dial them. An unchanged announcement is reported again after 2 s
 * at the earliest.
 */
export class Discovery {
  readonly #workerUrl: URL;
  readonly #log: Logger;
  readonly #timing: typeof TIMING;
  #nextRestartMs: number;
  #started: { readonly announcement: Announcement; readonly handlers: DiscoveryHandlers } | null =
    null;
  #thread: Worker | null = null;
  #isStopped = false;
  #reportedStateJson = '';
  #unansweredPings = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: DiscoveryOptions) {
    this.#workerUrl = options.workerUrl;
    this.#log = options.log;
    this.#timing = { ...TIMING, ...options.timing };
    this.#nextRestartMs = this.#timing.firstRestartMs;
  }

  start(announcement: Announcement, handlers: DiscoveryHandlers): void {
    assert(this.#started === null, 'discovery is started once');
    const onlyHost = isAnyHost(announcement.onlyHost ?? '') ? null : announcement.onlyHost;
    this.#started = { announcement: { ...announcement, onlyHost }, handlers };
    this.#setState({ kind: 'starting' });
    this.#startThread();
  }

  /** Announces this node and queries for others again, because the network interfaces changed. */
  refresh(): void {
    this.#post({ t: 'refresh' });
  }

  /** Queries for others once, and reports each answer, also an unchanged one. */
  query(): void {
    this.#post({ t: 'query' });
  }

  async stop(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    clearTimeout(this.#timer);
    const thread = this.#thread;
    if (thread !== null) {
      this.#post({ t: 'stop' });
      await waitUpTo(
        new Promise((resolve) => thread.once('exit', resolve)),
        this.#timing.stopMsMax,
      );
      this.#thread = null;
      await thread.terminate();
    }
    this.#setState({ kind: 'off' });
  }

  #post(message: ToThread): void {
    this.#thread?.postMessage(message);
  }

  #startThread(): void {
    if (this.#isStopped || this.#started === null) return;
    let thread: Worker;
    try {
      thread = newThread(this.#workerUrl, this.#started.announcement);
    } catch (error) {
      return this.#scheduleRestart(messageOf(error));
    }

    this.#thread = thread;
    this.#unansweredPings = 0;
    this.#listenTo(thread);
    thread.unref();
    this.#setTimer(this.#timing.startMsMax, () =>
      this.#onThreadLost(thread, 'its thread did not start in time'),
    );
  }

  #listenTo(thread: Worker): void {
    thread.once('online', () => thread === this.#thread && this.#keepPinging(thread));
    thread.on('message', (message: unknown) => this.#onMessage(thread, message));
    thread.on('messageerror', (error) => this.#onThreadLost(thread, messageOf(error)));
    thread.on('error', (error) => this.#onThreadLost(thread, messageOf(error)));
    thread.on('exit', (code) => this.#onThreadLost(thread, `its thread ended with code ${code}`));

    for (const output of [thread.stdout, thread.stderr]) {
      output.on('data', (text) =>
        this.#log.debug('mdns: output', { text: String(text).slice(0, MESSAGE_CHARS_MAX) }),
      );
      output.on('error', (error) => this.#log.debug('mdns: output', { error: error.message }));
    }
  }

  /**
   * Restarts a thread that does not answer pings. Missed pings are counted, not timed: the machine
   * may have slept.
   */
  #keepPinging(thread: Worker): void {
    this.#setTimer(this.#timing.pingMs, () => {
      if (this.#unansweredPings >= UNANSWERED_PINGS_MAX)
        return this.#onThreadLost(thread, 'its thread did not answer');
      this.#unansweredPings += 1;
      this.#post({ t: 'ping' });
      this.#keepPinging(thread);
    });
  }

  #onMessage(thread: Worker, raw: unknown): void {
    if (thread !== this.#thread || this.#started === null || this.#isStopped) return;
    const parsed = fromThreadSchema.safeParse(raw);
    if (!parsed.success) return this.#onThreadLost(thread, 'its thread sent something malformed');
    this.#unansweredPings = 0;

    const message = parsed.data;
    switch (message.t) {
      case 'pong':
        return;
      case 'running':
        return this.#setState({ kind: 'running' });
      case 'failed': {
        const { t: kind, ...failure } = message;
        return this.#setState({ kind, ...failure });
      }
      case 'notice':
        return this.#log.warn(`mdns: ${message.text}`);
      case 'hint': {
        const { t: _, ...hint } = message;
        return this.#started.handlers.onHint(hint);
      }
      case 'gone':
        return this.#started.handlers.onGone(message.claimedId);
    }
  }

  /**
   * Ends a thread that failed or hangs, and starts another later. Only the first call for a thread
   * has an effect.
   */
  #onThreadLost(thread: Worker, reason: string): void {
    if (thread !== this.#thread || this.#isStopped) return;
    this.#thread = null;
    thread
      .terminate()
      .catch((error: unknown) => this.#log.debug('mdns: terminate', { error: messageOf(error) }));
    this.#scheduleRestart(reason);
  }

  #scheduleRestart(reason: string): void {
    const delayMs = this.#nextRestartMs;
    this.#nextRestartMs = Math.min(delayMs * RESTART_BACKOFF.factor, RESTART_BACKOFF.msMax);
    this.#log.debug('mdns: will be started again', { restart_ms: delayMs });
    this.#setState({ kind: 'failed', message: reason.slice(0, MESSAGE_CHARS_MAX) });
    this.#setTimer(delayMs, () => this.#startThread());
  }

  #setTimer(delayMs: number, then: () => void): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(then, delayMs).unref();
  }

  #setState(state: DiscoveryState): void {
    const text = JSON.stringify(state);
    if (text === this.#reportedStateJson) return;
    this.#reportedStateJson = text;
    if (state.kind === 'failed')
      this.#log.warn('mdns: discovery is failing', { reason: state.message });
    else this.#log.info(`mdns: ${state.kind}`);
    this.#started?.handlers.onState(state);
  }
}

function newThread(url: URL, announcement: Announcement): Worker {
  return new Worker(url, {
    name: 'mdns',
    workerData: announcement,
    resourceLimits: RESOURCE_LIMITS,
    // The library prints to stdout and stderr. Its output goes to the log instead.
    stdout: true,
    stderr: true,
    // The thread reads packets from the network, so it gets neither the daemon's environment nor
    // its flags.
    env: {},
    execArgv: [],
  });
}
