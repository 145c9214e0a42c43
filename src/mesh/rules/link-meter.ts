// Measures a link's speed. A ping carries its send time and a byte count, which the pong echoes
// (RFC 6455 §5.5.3).
import { KIB, median, MS_PER_SECOND } from '../../util/index.ts';

/**
 * The bulk socket sends a ping after every this many bytes. The time between two pongs then gives
 * the throughput.
 */
export const METERED_BYTES = 256 * KIB;
/** Single samples mislead, since either process may have been busy. */
const SAMPLES_MIN = 3;
const SAMPLES_MAX = 15;
/**
 * A rate is forgotten after this time. Otherwise a link that was slow once might never be tried
 * again.
 */
const RATE_AGE_MS_MAX = 30 * 60 * MS_PER_SECOND;
/** Shorter round trips fit into every limit on silence, also if a packet must be sent again. */
const LAG_MS_MIN = 500;
/** TCP needs about so many round trips to get over the loss of a packet, and of its repetition. */
const RECOVERY_ROUND_TRIPS = 3;
const EXTRA_SILENCE_MS_MAX = 6 * MS_PER_SECOND;

/** What is known of a link's speed. A figure is absent until it has been measured. */
export interface LinkSpeed {
  readonly rttMs?: number;
  /**
   * Throughput towards the peer. It is measured only while the link is saturated, so that bytes
   * queue up.
   */
  readonly bytesPerS?: number;
  /**
   * The round trip as it is now, present only while it is long. That happens beside a download,
   * which fills the queue of a slow hop.
   */
  readonly lagMs?: number;
}

/** What a limit on silence must add for this link, on which a live node can't answer sooner. */
export const extraSilenceMs = ({ lagMs = 0 }: LinkSpeed = {}): number =>
  Math.min(EXTRA_SILENCE_MS_MAX, RECOVERY_ROUND_TRIPS * lagMs);

export class LinkMeter {
  #rttsMs: number[] = [];
  #rates: { readonly bytesPerS: number; readonly atMs: number }[] = [];
  #lastPong: { readonly bytes: number; readonly atMs: number } | null = null;

  /** Both daemons are busy while a link is new, so its first round trips are far too long. */
  get needsMorePings(): boolean {
    return this.#rttsMs.length < SAMPLES_MAX;
  }

  /** Queues and busy processes only ever add to a round trip, so the shortest one counts. */
  speedAt(nowMs: number): LinkSpeed {
    const rates = this.#rates
      .filter(({ atMs }) => nowMs - atMs < RATE_AGE_MS_MAX)
      .map(({ bytesPerS }) => bytesPerS);
    const lagMs =
      this.#rttsMs.length < SAMPLES_MIN ? 0 : Math.min(...this.#rttsMs.slice(-SAMPLES_MIN));
    return {
      ...(this.#rttsMs.length < SAMPLES_MIN ? {} : { rttMs: Math.min(...this.#rttsMs) }),
      ...(rates.length < SAMPLES_MIN ? {} : { bytesPerS: median(rates) }),
      ...(lagMs < LAG_MS_MIN ? {} : { lagMs }),
    };
  }

  onControlPong(sentAtMs: number, nowMs: number): void {
    this.#rttsMs = [...this.#rttsMs.slice(1 - SAMPLES_MAX), Math.max(0, nowMs - sentAtMs)];
  }

  /** @param bytes how many bytes had been written to the bulk socket before the ping */
  onBulkPong(sentAtMs: number, bytes: number, nowMs: number): void {
    const last = this.#lastPong;
    this.#lastPong = { bytes, atMs: nowMs };
    // If the previous ping had left the send queue before this one was sent, the link may have
    // idled in between.
    const wasBusy = last !== null && sentAtMs + Math.min(...this.#rttsMs) < last.atMs;
    if (!wasBusy || bytes - last.bytes < METERED_BYTES) return;
    const bytesPerS = ((bytes - last.bytes) / Math.max(1, nowMs - last.atMs)) * MS_PER_SECOND;
    this.#rates = [...this.#rates.slice(1 - SAMPLES_MAX), { bytesPerS, atMs: nowMs }];
  }
}
