// A port leads back here only if a server listens on it when its job is submitted. A server that
// comes up later is not led back: its port may be the one that the job is about to open for itself,
// and each way back is announced before a command starts. So the user is told that the command
// misses that server.
import type { NamedPort } from '../commands/rules/environment/local-ports.ts';
import { escapeControls, type Logger, messageOf } from '../util/index.ts';

const LOOK_EVERY_MS = 1000;

interface Attempt {
  /** The ports of localhost that the command names, and on which no server listened here. */
  readonly silent: readonly NamedPort[];
  /** The name of the node that runs the attempt. */
  readonly node: string;
  /** Whether the command finds a server of a job at this port of its own node. */
  readonly isServedThere: (port: number) => boolean;
  /** Those of these ports at which the user has a server here. */
  readonly serversAmong: (ports: readonly number[]) => Promise<ReadonlySet<number>>;
  readonly notify: (notice: string) => void;
  readonly log: Logger;
}

/**
 * Looks for the servers that an attempt on another node names, and that come up here too late for
 * it.
 */
export class LateServers {
  readonly #attempt: Attempt;
  #awaited: readonly NamedPort[];
  #timer: NodeJS.Timeout | undefined;

  constructor(attempt: Attempt) {
    this.#attempt = attempt;
    this.#awaited = attempt.silent;
  }

  get isAwaiting(): boolean {
    return this.#awaited.length > 0;
  }

  /** Looks again and again until `stop`, since a command may wait for its server for ever. */
  watch(): void {
    if (!this.isAwaiting) return;
    this.#timer = setTimeout(
      () => void this.#look().then(() => this.watch()),
      LOOK_EVERY_MS,
    ).unref();
  }

  /** Looks once more, for a command that has failed, and stops. Never rejects. */
  async lookLastTime(): Promise<void> {
    await this.#look();
    this.stop();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#awaited = [];
  }

  async #look(): Promise<void> {
    const { node, serversAmong, notify, log } = this.#attempt;
    try {
      // A job's port may open or close here during the look, and is no server of this machine in
      // either case.
      this.#dropServedThere();
      const listening = await serversAmong(this.#awaited.map(({ port }) => port));
      this.#dropServedThere();
      const late = new Map(
        this.#awaited.filter(({ port }) => listening.has(port)).map((one) => [one.port, one]),
      );
      this.#awaited = this.#awaited.filter(({ port }) => !late.has(port));
      for (const one of late.values()) notify(lateNotice(one, node));
    } catch (error) {
      log.warn('the servers that a job names cannot be looked for', { error: messageOf(error) });
    }
  }

  #dropServedThere(): void {
    this.#awaited = this.#awaited.filter(({ port }) => !this.#attempt.isServedThere(port));
  }
}

const lateNotice = ({ by, port }: NamedPort, node: string): string =>
  `the command on ${node} misses your server at localhost:${port}, which ${escapeControls(by)} names: it came up only after the command's start. Run the command again`;
