import type { ReportedState } from '../../rules/scheduling/origin-job.ts';
import type { JobTrace, TracedStep } from '../../../protocol/jobs/job-record.ts';
import type { SentFiles } from '../../../sync/index.ts';
import { addCount } from '../../../util/index.ts';

const STEP_OF_STATE: Readonly<Record<ReportedState, TracedStep>> = {
  queued: 'waiting',
  reserving: 'choosing',
  syncing: 'sending',
  preparing: 'preparing',
  starting: 'starting',
  running: 'running',
  detached: 'running',
  cancelling: 'running',
};

/**
 * Measures how long a job is in each step, on this node's clock. Steps of several attempts are
 * added up.
 */
export class StepTimes {
  readonly #spentMs = new Map<TracedStep, number>();
  #currentStep: TracedStep = 'reading';
  #sinceMs: number;
  #sent: SentFiles | null = null;

  /** @param nowMs monotonic, as in every method here */
  constructor(nowMs: number) {
    this.#sinceMs = nowMs;
  }

  onState(state: ReportedState, nowMs: number): void {
    this.enter(STEP_OF_STATE[state], nowMs);
  }

  enter(step: TracedStep, nowMs: number): void {
    addCount(this.#spentMs, this.#currentStep, Math.max(0, nowMs - this.#sinceMs));
    this.#currentStep = step;
    this.#sinceMs = nowMs;
  }

  addSent({ files, bytes }: SentFiles): void {
    this.#sent = {
      files: files + (this.#sent?.files ?? 0),
      bytes: bytes + (this.#sent?.bytes ?? 0),
    };
  }

  trace(nowMs: number): JobTrace {
    this.enter(this.#currentStep, nowMs);
    return {
      ...Object.fromEntries([...this.#spentMs].map(([step, ms]) => [`${step}_ms`, Math.round(ms)])),
      ...(this.#sent === null
        ? {}
        : { sent_files: this.#sent.files, sent_bytes: this.#sent.bytes }),
    };
  }
}
