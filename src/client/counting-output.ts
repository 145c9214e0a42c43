// Helps a client to show only the output of the try that counts, if a job fails on a node that has
// never passed it and runs here again.
import type { ApiClient } from './api-client.ts';
import { nullIfRefused } from './run-reports.ts';
import type { JobRecord } from './types.ts';

/** The daemon answers a `wait` early only at the job's end, so it is asked again this often. */
const ASK_AGAIN_MS = 200;

/** Collects one output of a job, and begins anew when a second try follows. */
export class CountingOutput<Collector extends { push(bytes: Uint8Array): void }> {
  collected: Collector;
  readonly #newCollector: () => Collector;
  #seenBytes = 0;
  #earlierBytes = 0;

  constructor(newCollector: () => Collector) {
    this.#newCollector = newCollector;
    this.collected = newCollector();
  }

  readonly push = (bytes: Uint8Array): void => {
    const skippedBytes = Math.max(0, this.#earlierBytes - this.#seenBytes);
    this.#seenBytes += bytes.byteLength;
    this.collected.push(bytes.subarray(skippedBytes));
  };

  /** @param earlierBytes how much was sent before the second try. Some of it may be yet to come */
  startOver(earlierBytes: number): void {
    this.#earlierBytes = earlierBytes;
    this.collected = this.#newCollector();
  }
}

/**
 * Waits until a job's log may be read from its start.
 * @returns the job's record if its stdout still waits for a verdict after `waitMs`; else null
 */
export async function waitForVerdict(
  api: Pick<ApiClient, 'call'>,
  job: string,
  { waitMs, signal }: { readonly waitMs: number; readonly signal?: AbortSignal },
): Promise<JobRecord | null> {
  const endMs = performance.now() + waitMs;
  // The read that follows meets the same error, and reports it.
  let record = await api.call('job', { job }).catch(nullIfRefused);
  while (record?.first_try?.holds_stdout === true) {
    const leftMs = Math.ceil(endMs - performance.now());
    if (leftMs <= 0 || signal?.aborted === true) return record;

    const asked = { job: record.job, wait_ms: Math.min(ASK_AGAIN_MS, leftMs) };
    record = await api.call('wait', asked).catch(nullIfRefused);
  }
  return null;
}
