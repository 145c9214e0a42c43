import { nowMs } from '../../../platform/machine-loop.ts';
import type { RoundProgress } from '../../thread/origin-interface.ts';
import { ESTIMATE_MS_MIN, shareDone } from './progress-text.ts';

/**
 * Tells how long a round still sends files. Only answered calls count: a round hands several
 * megabytes to the link at once, which a slow one needs many seconds for.
 */
export class SendingPace {
  /** Null while the round does something else than sending files. */
  #sending: { readonly sinceMs: number; arrivedShare: number } | null = null;

  /** Null if the round sends no files, or has not yet shown its pace. */
  get leftMs(): number | null {
    if (this.#sending === null) return null;
    const { sinceMs, arrivedShare } = this.#sending;
    const spentMs = nowMs() - sinceMs;
    if (spentMs < ESTIMATE_MS_MIN || arrivedShare === 0) return null;
    return (spentMs * (1 - arrivedShare)) / arrivedShare;
  }

  /** @returns what to call when the call has been answered */
  noteCall(progress: RoundProgress | null): () => void {
    if (progress === null) {
      this.#sending = null;
      return () => undefined;
    }

    const sending = (this.#sending ??= { sinceMs: nowMs(), arrivedShare: 0 });
    const share = Math.min(1, shareDone(progress));
    return () => void (sending.arrivedShare = Math.max(sending.arrivedShare, share));
  }
}
