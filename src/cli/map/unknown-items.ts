// An item whose outcome was unknown may have run, so `--resume-failed` looks up its job first.
import type { BatchApi } from '../../client/batch/batch-job.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { lastRemedyOf, lateText } from '../../jobs/rules/node-away-text.ts';
import { hasSucceeded, runObjectOf } from '../../jobs/rules/run-object.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { countOf, namesOf } from '../../util/index.ts';
import { printError } from '../output/print.ts';
import type { Joblog, JoblogEntry, UnknownItem } from './joblog.ts';

/** A node that has just come back may still be ending the job, or handing over its changes. */
const SETTLING_MS_MAX = 10_000;

export class UnknownItems {
  /** The arguments of the items that are still unknown, and were left out. */
  readonly leftOut: string[] = [];
  readonly #api: BatchApi;
  readonly #joblog: Joblog | null;
  /** The items of a group share a job, which is looked up once. */
  readonly #records = new Map<string, JobRecord | null>();

  constructor(api: BatchApi, joblog: Joblog | null) {
    this.#api = api;
    this.#joblog = joblog;
  }

  /** Whether the item is to run again. One that has passed after all gets its line in the log. */
  async isDue(
    { job, index }: UnknownItem,
    item: Pick<JoblogEntry, 'seq' | 'command'> & {
      readonly name: string;
      readonly mayRetry: boolean;
    },
  ): Promise<boolean> {
    const record = await this.#lookUp(job);
    if (record === null) {
      if (!item.mayRetry) this.leftOut.push(item.name);
      return item.mayRetry;
    }

    const hasPassed = index === null ? hasSucceeded(record) : record.items_passed?.[index] === true;
    if (!hasPassed) return true;

    const run = {
      ...runObjectOf({ ...record, error: null }),
      reason: 'exited',
      return_code: 0,
    } as const;
    this.#joblog?.append({
      ...item,
      startMs: record.submitted_ms,
      runtimeMs: run.duration_ms,
      run,
    });
    return false;
  }

  reportLeftOut(): void {
    if (this.leftOut.length === 0) return;
    const items = `${countOf(this.leftOut.length, 'item')} (${namesOf(this.leftOut)})`;
    printError(
      `left out ${items} whose outcome is still unknown: resume when the node is back, or add --retry 1 to run what may have run already`,
    );
  }

  /** @returns null if it is still not known how the job has ended */
  async #lookUp(job: string): Promise<JobRecord | null> {
    if (!this.#records.has(job)) {
      const found = await this.#api
        .call('wait', { job, wait_ms: SETTLING_MS_MAX })
        .catch(nullIfRefused);
      const isKnown = found?.state === 'finished' && found.reason !== 'unknown';
      this.#records.set(job, isKnown ? found : null);
      // The project's next job tells the end, but none may follow, and changes may wait for `apply`.
      if (isKnown && lastRemedyOf(found) !== undefined) printError(lateText(found));
    }
    return this.#records.get(job) ?? null;
  }
}
