import { KeyedQueue, ok, RecentMap, type Result } from '../../util/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import type { ScanRefusal } from '../thread/executor-interface.ts';
import type { Survey, SurveyRequest } from '../thread/origin-interface.ts';
import type { ProjectFiles } from '../thread/origin-operations.ts';
import { PROJECTS_MAX } from './project-registry.ts';

export interface Scanned {
  readonly survey: Survey;
  /** When the scan began, in monotonic ms. Everything written before that is in the survey. */
  readonly scannedAtMs: number;
  readonly scanTookMs: number;
}

type ScanResult = Result<Scanned, ScanRefusal>;

/**
 * Runs one scan at a time for each request. Callers share a scan if it began late enough for them.
 */
export class ScanQueue {
  readonly #files: Pick<ProjectFiles, 'survey'>;
  readonly #queue = new KeyedQueue();
  readonly #last = new RecentMap<string, { beganMs: number; readonly done: Promise<ScanResult> }>(
    PROJECTS_MAX,
  );

  constructor(files: Pick<ProjectFiles, 'survey'>) {
    this.#files = files;
  }

  /**
   * @param afterMs the scan must include all that was written until this moment, in monotonic ms
   */
  scan(request: SurveyRequest, afterMs: number): Promise<ScanResult> {
    const key = JSON.stringify(request);
    const last = this.#last.get(key);
    if (last !== undefined && last.beganMs > afterMs) return last.done;

    const run = async (): Promise<ScanResult> => {
      const scannedAtMs = nowMs();
      next.beganMs = scannedAtMs;
      const result = await this.#files.survey(request);
      return result.ok
        ? ok({ survey: result.value, scannedAtMs, scanTookMs: nowMs() - scannedAtMs })
        : result;
    };

    // A scan that has not begun yet is late enough for every caller.
    const next = { beganMs: Number.POSITIVE_INFINITY, done: this.#queue.run(key, run) };
    this.#last.set(key, next);
    return next.done;
  }
}
