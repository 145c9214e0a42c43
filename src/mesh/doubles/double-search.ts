import { every } from '../../platform/intervals.ts';
import { formatHostPort } from '../../settings/config-schema.ts';
import { MS_PER_SECOND } from '../../util/index.ts';
import type { Address } from '../transport/link-interface.ts';

/** Shorter than a lost double is remembered (`RETURN_MS`), so that it is found again in time. */
const ROUND_MS = 10 * MS_PER_SECOND;
/** Anybody can announce this node's id, with any number of addresses. */
const DIALS_MAX = 16;

interface DoubleSearchOptions {
  /** Where a double is expected. */
  readonly suspected: () => readonly Address[];
  /** The addresses of this daemon, and of the doubles that it is linked with. */
  readonly skipped: () => readonly Address[];
  /** Dials for this node's own key, and settles when a link that comes of it has been judged. */
  readonly dial: (address: Address) => Promise<unknown>;
  readonly onFirstRoundOver: () => void;
}

/**
 * Dials the addresses at which another daemon may have this node's key. So two doubles find each
 * other even if no third node sees both.
 */
export class DoubleSearch {
  readonly #options: DoubleSearchOptions;
  readonly #dialling = new Set<string>();
  #stopRounds = (): void => undefined;
  #isFirstRoundOver = false;

  constructor(options: DoubleSearchOptions) {
    this.#options = options;
  }

  /** During that round, the daemon of a copied home can't know whether its original runs. */
  get isInFirstRound(): boolean {
    return !this.#isFirstRoundOver && this.#targets().length > 0;
  }

  async start(): Promise<void> {
    this.#stopRounds = every(ROUND_MS, () => void this.#dialAll());
    const wasInFirstRound = this.isInFirstRound;
    await this.#dialAll();
    this.#isFirstRoundOver = true;
    if (wasInFirstRound) this.#options.onFirstRoundOver();
  }

  stop(): void {
    this.#stopRounds();
  }

  async lookAt(address: Address): Promise<void> {
    const key = formatHostPort(address);
    if (this.#isSkipped(address) || this.#dialling.has(key) || this.#dialling.size >= DIALS_MAX)
      return;

    this.#dialling.add(key);
    await this.#options.dial(address).finally(() => this.#dialling.delete(key));
  }

  async #dialAll(): Promise<void> {
    await Promise.all(this.#targets().map((address) => this.lookAt(address)));
  }

  #targets(): Address[] {
    return this.#options.suspected().filter((address) => !this.#isSkipped(address));
  }

  #isSkipped(address: Address): boolean {
    return this.#options.skipped().map(formatHostPort).includes(formatHostPort(address));
  }
}
