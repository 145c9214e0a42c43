import { nowMs } from '../../../platform/machine-loop.ts';
import type { RoundProgress } from '../../thread/origin-interface.ts';
import { progressText, shareDone } from './progress-text.ts';

const PROGRESS_MS_MIN = 200;

/** News that says only that the executor is still at work. */
export const SIGN_OF_LIFE = null;

export type ProgressNews = RoundProgress | string | typeof SIGN_OF_LIFE;

export class StartProgress {
  /** The first news of work done. The time before it went into scans, and tells nothing of the pace. */
  #first = { share: 0, atMs: 0 };
  #detail = '';
  #updatedAtMs: number;
  #changedAtMs: number;

  constructor(beganMs: number) {
    this.#updatedAtMs = beganMs;
    this.#changedAtMs = beganMs;
  }

  /** @param nodeAhead another node, for whose round with the project this start waits */
  detail(nodeAhead: string | null): string {
    if (this.#detail !== '') return this.#detail;
    return nodeAhead === null ? 'compares files' : `waits while they are synced with ${nodeAhead}`;
  }

  get wasJustUpdated(): boolean {
    return nowMs() - this.#updatedAtMs < PROGRESS_MS_MIN;
  }

  /** For how long the line had stayed the same at the last update. */
  get unchangedForMs(): number {
    return this.#updatedAtMs - this.#changedAtMs;
  }

  update(news: ProgressNews): void {
    const atMs = nowMs();
    this.#updatedAtMs = atMs;
    if (news === SIGN_OF_LIFE) return;

    const detail = typeof news === 'string' ? news : this.#textOf(news, atMs);
    if (detail !== this.#detail) this.#changedAtMs = atMs;
    this.#detail = detail;
  }

  #textOf(progress: RoundProgress, atMs: number): string {
    const share = shareDone(progress);
    const isAnotherPass = share < this.#first.share;
    if (this.#first.share === 0 || isAnotherPass) this.#first = { share, atMs };

    const pace = { share: share - this.#first.share, spentMs: atMs - this.#first.atMs };
    return progressText(progress, pace);
  }
}
