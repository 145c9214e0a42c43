import { nowMs } from '../../../platform/machine-loop.ts';
import type { RoundProgress } from '../../thread/origin-interface.ts';
import { progressText } from './progress-text.ts';

const PROGRESS_MS_MIN = 200;

/** News that says only that the executor is still at work. */
export const SIGN_OF_LIFE = null;

/** The progress of a round, a line of text, or a mere sign of life. */
export type ProgressNews = RoundProgress | string | typeof SIGN_OF_LIFE;

/** The line of progress that a starting job shows. */
export class StartProgress {
  readonly #beganMs: number;
  #detail = '';
  #updatedAtMs: number;
  #changedAtMs: number;

  constructor(beganMs: number) {
    this.#beganMs = beganMs;
    this.#updatedAtMs = beganMs;
    this.#changedAtMs = beganMs;
  }

  get detail(): string {
    return this.#detail || 'compares files';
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

    const detail = typeof news === 'string' ? news : progressText(news, atMs - this.#beganMs);
    if (detail !== this.#detail) this.#changedAtMs = atMs;
    this.#detail = detail;
  }
}
