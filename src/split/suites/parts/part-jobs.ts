import { PassThrough } from 'node:stream';
import type { BatchApi } from '../../../client/batch/batch-job.ts';
import { Batch } from '../../../client/batch/batch.ts';
import { refusalReport, type RunReport } from '../../../client/run-reports.ts';
import type { JobSpec, StopSignal } from '../../../client/types.ts';
import { partTitle } from '../../../jobs/rules/part-title.ts';
import { MeshError } from '../../../util/index.ts';
import { lineOf } from '../../shell-lines.ts';
import { PartOutput, withPrintedFiles, type Write } from './part-output.ts';

/**
 * Allows one part and one file-sending job per node, for far more nodes than a user is likely to
 * have.
 */
const JOBS_MAX = 256;

export interface PartRequest {
  /** What the job is within the run, such as `part 2, 14 files`. */
  readonly what: string;
  /** The shell line, which gets the folder "$mw". */
  readonly text: string;
  /** Gets the output at once. Without it, the output waits for `PartOutput.print`. */
  readonly live: Write | null;
  /** These fields replace those of the job that the user described. */
  readonly spec: Partial<JobSpec>;
}

export interface StartedPart {
  readonly output: PartOutput;
  /** Never rejects. */
  readonly ended: Promise<RunReport>;
}

interface Item {
  readonly spec: JobSpec;
  readonly output: PartOutput;
  readonly end: (run: RunReport) => void;
}

export class PartJobs {
  readonly #spec: JobSpec;
  readonly #firstLines: readonly string[];
  readonly #items = new PassThrough({ objectMode: true });
  readonly #open = new Set<Item>();
  readonly #batch: Batch<Item, PartOutput>;
  readonly #done: Promise<void>;
  #isOver = false;

  /**
   * @param spec has the user's command, for the jobs' titles, and the batch, by which `undo` knows
   *   them all
   * @param firstLines each job runs these before its own shell line
   */
  constructor(api: BatchApi, spec: JobSpec, firstLines: readonly string[]) {
    this.#spec = spec;
    this.#firstLines = firstLines;
    this.#batch = new Batch<Item, PartOutput>(api, {
      items: this.#items,
      specOf: (item) => item.spec,
      outputOf: (item) => item.output,
      cwd: spec.cwd,
      width: JOBS_MAX,
      onEnd: ({ item }, run) => item.end(run),
      print: async ({ ended }) => void (await ended),
    });
    this.#done = this.#batch.run().finally(() => {
      this.#isOver = true;
      for (const item of this.#open) item.end(this.#reportOfUnsentPart());
    });
  }

  start({ what, text, live, spec: overrides }: PartRequest): StartedPart {
    const output = new PartOutput(live);
    if (this.#isOver) return { output, ended: Promise.resolve(this.#reportOfUnsentPart()) };

    const title = partTitle(lineOf(this.#spec.command), what);
    const body = withPrintedFiles([...this.#firstLines, text].join('\n'), output.delimiter);
    const command = { kind: 'line', line: `${title}\n${body}` } as const;
    // The ports of a part are not opened here, since the part that runs here may listen on the same
    // ones.
    const spec: JobSpec = { ports: 'back', ...this.#spec, ...overrides, command };

    const ended = new Promise<RunReport>((resolve) => {
      const end = (run: RunReport): void => {
        this.#open.delete(item);
        resolve(run);
      };
      const item: Item = { spec, output, end };
      this.#open.add(item);
      this.#items.write(item);
    });
    return { output, ended };
  }

  /** Ends the jobs that still run, and starts no more. */
  stop(signal: StopSignal = 'SIGTERM'): Promise<void> {
    this.#batch.stop(signal);
    return this.#done;
  }

  #reportOfUnsentPart(): RunReport {
    return refusalReport(
      new MeshError('cancelled', 'the run has ended before this part began'),
      this.#spec.cwd,
    );
  }
}
