import { setTimeout as delay } from 'node:timers/promises';
import { hasCode, nothingRun } from '../util/index.ts';
import type { ApiClient, SettingsReport } from '../client/types.ts';

export type DaemonApi = Pick<
  ApiClient,
  'call' | 'submit' | 'logs' | 'closed' | 'whenClosed' | 'close'
>;

/**
 * The section `[mcp]` of the daemon's settings. A `wait_s` of 0 selects a default that depends on
 * the MCP client.
 */
export type DaemonSettings = SettingsReport['mcp'];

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
 * The MCP server's only connection to the daemon, opened when first needed and again after it was
 * lost.
 */
export class DaemonConnection {
  readonly #open: () => Promise<DaemonApi>;
  #daemon: Daemon | null = null;
  #connecting: Promise<Daemon> | null = null;
  #ended = false;

  /** @param open connects, and starts the daemon if none runs */
  constructor(open: () => Promise<DaemonApi>) {
    this.#open = open;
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

    const { mcp, name } = await api.call('settings', {});
    this.#daemon = { api, settings: mcp, ownName: name };
    return this.#daemon;
  }
}
