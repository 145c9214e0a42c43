import { setTimeout as delay } from 'node:timers/promises';
import { hasCode, messageOf, nothingRun } from '../util/index.ts';
import type { ApiClient, SettingsReport } from '../client/types.ts';

export type DaemonApi = Pick<
  ApiClient,
  'call' | 'submit' | 'logs' | 'closed' | 'whenClosed' | 'close'
>;

/**
 * The section `[mcp]` of the daemon's settings. A `wait_s` of 0 selects a default that depends on
 * the MCP client.
 */
export type DaemonSettings = Omit<SettingsReport['mcp'], 'roots'>;

export interface Daemon {
  readonly api: DaemonApi;
  readonly settings: DaemonSettings;
  readonly ownName: string;
}

/**
 * A daemon that is going down may still accept a connection. So connecting is tried this many
 * times, at this interval.
 */
const TRIES_MAX = 5;
const TRY_AGAIN_MS = 200;

/**
 * How long to wait before starting a daemon that crashed while calls wait for it. Someone else (a
 * person, a service manager) may start it with the right flags first. Must be shorter than
 * ApiClient's RECONNECT_MS.
 */
const START_AFTER_MS = 9000;

interface ConnectionOptions {
  readonly warn?: (text: string) => void;
  /** No call gets a new connection before this has ended. */
  readonly prepare?: (settings: SettingsReport) => Promise<void>;
  readonly startAfterMs?: number;
}

/**
 * The MCP server's only connection to the daemon, opened when first needed and again after it was
 * lost.
 */
export class DaemonConnection {
  readonly #open: () => Promise<DaemonApi>;
  readonly #warn: (text: string) => void;
  readonly #prepare: ConnectionOptions['prepare'];
  readonly #startAfterMs: number;
  #daemon: Daemon | null = null;
  #connecting: Promise<Daemon> | null = null;
  #ended = false;

  /** @param open connects, and starts the daemon if none runs */
  constructor(open: () => Promise<DaemonApi>, options: ConnectionOptions = {}) {
    this.#open = open;
    this.#warn = options.warn ?? (() => undefined);
    this.#prepare = options.prepare;
    this.#startAfterMs = options.startAfterMs ?? START_AFTER_MS;
  }

  /** @throws MeshError if the daemon cannot be reached or started; the next call tries again */
  async daemon(): Promise<Daemon> {
    if (this.#daemon?.api.closed === false) return this.#daemon;
    this.#connecting ??= this.#connect().finally(() => (this.#connecting = null));
    return this.#connecting;
  }

  /**
   * Runs a request, and repeats it once (`isRepeat`) if the connection was lost. So it must be safe
   * to repeat.
   */
  async ask<T>(question: (daemon: Daemon, isRepeat: boolean) => Promise<T>): Promise<T> {
    const daemon = await this.daemon();
    try {
      return await question(daemon, false);
    } catch (error) {
      if (!hasCode(error, 'lost')) throw error;
      return question(await this.daemon(), true);
    }
  }

  /** The setting `[mcp] roots` as it is now, since a change needs no restart. */
  roots(): Promise<readonly string[]> {
    return this.ask(async ({ api }) => (await api.call('settings', {})).mcp.roots);
  }

  end(): void {
    this.#ended = true;
    this.#daemon?.api.close();
  }

  async #connect(): Promise<Daemon> {
    for (let tries = 1; ; tries++) {
      try {
        return await this.#connectOnce();
      } catch (error) {
        if (!hasCode(error, 'lost') || tries >= TRIES_MAX) throw error;
        await delay(TRY_AGAIN_MS);
      }
    }
  }

  async #connectOnce(): Promise<Daemon> {
    const api = await this.#open();
    if (this.#ended) {
      api.close();
      throw nothingRun('cancelled', 'the MCP server is ending');
    }

    const report = await api.call('settings', {}).catch((error: unknown) => {
      api.close();
      throw error;
    });
    await this.#prepare?.(report);
    this.#daemon = { api, settings: report.mcp, ownName: report.name };
    void this.#restartIfLost(api);
    return this.#daemon;
  }

  /**
   * Restarts a daemon that went away while ApiClient waits for jobs or logs, since ApiClient does
   * not start it.
   */
  async #restartIfLost(api: DaemonApi): Promise<void> {
    for (;;) {
      const watchedClose = api.whenClosed;
      await watchedClose;
      await delay(this.#startAfterMs, undefined, { ref: false });
      if (this.#ended || api.closed) return;
      // Somebody else has started a daemon, so that one is watched now.
      if (api.whenClosed !== watchedClose) continue;

      try {
        // Opening starts the daemon. The calls that wait find it through their own connection.
        const starter = await this.#open();
        starter.close();
      } catch (error) {
        this.#warn(`the daemon went away and could not be started again: ${messageOf(error)}`);
        return;
      }
      await delay(this.#startAfterMs, undefined, { ref: false });
    }
  }
}
