import type { ReportedState } from '../../rules/scheduling/origin-job.ts';
import type { JobTrace, TracedStep } from '../../../protocol/jobs/job-record.ts';
import type { SentFiles } from '../../../sync/index.ts';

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
    this.#spentMs.set(this.#currentStep, this.#totalMsOfCurrentStep(nowMs));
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
    const steps = new Map(this.#spentMs);
    steps.set(this.#currentStep, this.#totalMsOfCurrentStep(nowMs));
    return {
      ...Object.fromEntries([...steps].map(([step, ms]) => [`${step}_ms`, Math.round(ms)])),
      ...(this.#sent === null
        ? {}
        : { sent_files: this.#sent.files, sent_bytes: this.#sent.bytes }),
    };
  }

  /** Includes the earlier times that the job was in this step. */
  #totalMsOfCurrentStep(nowMs: number): number {
    return (this.#spentMs.get(this.#currentStep) ?? 0) + Math.max(0, nowMs - this.#sinceMs);
  }
}
