/**
 * Runs the parts of a split call as jobs of one batch, and fetches the files that they leave in
 * "$mw/out".
 */
import { randomBytes } from 'node:crypto';
import { isAbsolute, normalize, relative } from 'node:path';
import { PassThrough } from 'node:stream';
import { gunzipSync } from 'node:zlib';
import { MeshError, MIB } from '../../util/index.ts';
import { partTitle } from '../../jobs/rules/part-title.ts';
import { Batch } from '../../client/batch/batch.ts';
import type { BatchApi, JobOutput } from '../../client/batch/batch-job.ts';
import { refusalReport, type RunReport } from '../../client/run-reports.ts';
import type { JobEvent, JobSpec, StopSignal } from '../../client/types.ts';
import type { ResultFiles } from './test-runner.ts';
import { lineOf } from '../own-run.ts';

/** How much output of one job is kept in memory. `meshwork logs` shows the rest. */
const OUTPUT_BYTES_MAX = 128 * MIB;
const FILES_BYTES_MAX = 256 * MIB;
/**
 * Allows one part and one file-sending job per node, for far more nodes than a user is likely to
 * have.
 */
const JOBS_MAX = 256;
const RECORD_SEPARATOR = 0x1e;

export type Stream = 'stdout' | 'stderr';
export type Write = (stream: Stream, bytes: Uint8Array) => void | Promise<void>;

/**
 * Collects the output of one job. The job prints its report files to stdout after a random
 * delimiter, since a file in the project would count as a change by the user, and would
 * not come back under `--no-return`.
 */
export class PartOutput implements JobOutput {
  readonly delimiter = `\u001Emeshwork-files-${randomBytes(8).toString('hex')}\n`;
  /** `performance.now()` when the command began; null until then. */
  beganMs: number | null = null;
  job: string | null = null;
  isTruncated = false;
  readonly #live: Write | null;
  readonly #kept: (readonly [Stream, Uint8Array])[] = [];
  #keptBytes = 0;
  /** The last bytes of stdout, withheld because they may be the beginning of the delimiter. */
  #held = Buffer.alloc(0);
  #packed: Buffer[] | null = null;
  #packedBytes = 0;

  /** @param live gets the output at once; without it, the output waits for `print` */
  constructor(live: Write | null) {
    this.#live = live;
  }

  readonly onEvent = (event: JobEvent): void => {
    if (event.kind === 'accepted') this.job = event.job;
    else if (event.state === 'running') this.beganMs ??= performance.now();
  };

  readonly onStderr = (bytes: Uint8Array): void | Promise<void> => this.add('stderr', bytes);

  readonly onStdout = (bytes: Uint8Array): void | Promise<void> => {
    if (this.#packed !== null) {
      if ((this.#packedBytes += bytes.byteLength) <= FILES_BYTES_MAX)
        this.#packed.push(Buffer.from(bytes));
      return;
    }
    const all = Buffer.concat([this.#held, bytes]);
    const at = all.indexOf(this.delimiter);
    if (at >= 0) this.#packed = [all.subarray(at + this.delimiter.length)];
    const open = all.lastIndexOf(RECORD_SEPARATOR);
    const mayEndInDelimiter = open >= 0 && all.length - open < this.delimiter.length;
    const certainEnd = mayEndInDelimiter ? open : all.length;
    const end = at >= 0 ? at : certainEnd;
    this.#held = at >= 0 ? Buffer.alloc(0) : all.subarray(end);
    return this.add('stdout', all.subarray(0, end));
  };

  add(stream: Stream, bytes: Uint8Array): void | Promise<void> {
    if (this.#live !== null) return this.#live(stream, Buffer.from(bytes));
    this.isTruncated ||= (this.#keptBytes += bytes.byteLength) > OUTPUT_BYTES_MAX;
    if (!this.isTruncated) this.#kept.push([stream, Buffer.from(bytes)]);
  }

  get isEmpty(): boolean {
    return this.#kept.every(([, bytes]) => bytes.byteLength === 0);
  }

  async print(write: Write): Promise<void> {
    for (const [stream, bytes] of this.#kept.splice(0)) await write(stream, bytes);
  }

  /**
   * Reads a file of "$mw/out"; null if the shell line did not write it.
   * @throws if it arrived incomplete
   */
  file(name: string): Buffer | null {
    const packed = Buffer.concat(this.#packed ?? []).toString('latin1');
    const section = packed.split('#').find((one) => one.startsWith(`${name}\n`));
    if (section === undefined) return null;
    return gunzipSync(Buffer.from(section.slice(name.length), 'base64'), {
      maxOutputLength: FILES_BYTES_MAX,
    });
  }

  get files(): ResultFiles {
    const folders = this.file('folders')?.toString().trim().split('\n') ?? [];
    return {
      report: () => {
        const report = this.file('report');
        if (report === null) throw new Error('the runner wrote none');
        return report.toString();
      },
      file: (name) => this.file(name),
      // Test runners may print a path below `pwd` or below `pwd -P`, which has its symlinks
      // resolved.
      relative: (path) => {
        const paths = isAbsolute(path) ? folders.map((folder) => relative(folder, path)) : [];
        return paths.toSorted((a, b) => a.length - b.length)[0] ?? normalize(path);
      },
    };
  }
}

/**
 * Wraps a shell line: makes the temporary folder "$mw", then prints the delimiter and the files of
 * "$mw/out".
 */
function withFiles(text: string, delimiter: string): string {
  return [
    `mw=$(mktemp -d) && mkdir "$mw/out" || exit 125; trap 'rm -rf "$mw"' EXIT`,
    `({ pwd; pwd -P; } >"$mw/out/folders" && { ${text}\n}); code=$?`,
    `printf '\\036${delimiter.slice(1, -1)}\\n'`,
    `for f in "$mw"/out/*; do [ -f "$f" ] && echo "#\${f##*/}" && gzip -c <"$f" | base64; done; exit $code`,
  ].join('\n');
}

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
      for (const item of this.#open) item.end(this.#unsent());
    });
  }

  start({ what, text, live, spec: own }: PartRequest): StartedPart {
    const output = new PartOutput(live);
    if (this.#isOver) return { output, ended: Promise.resolve(this.#unsent()) };
    const body = withFiles([...this.#firstLines, text].join('\n'), output.delimiter);
    const command = {
      kind: 'line',
      line: `${partTitle(lineOf(this.#spec.command), what)}\n${body}`,
    } as const;
    // The ports of a part are not opened here, since the part that runs here may listen on the same
    // ones.
    const spec: JobSpec = { ports: 'back', ...this.#spec, ...own, command };
    const ended = new Promise<RunReport>((resolve) => {
      const item: Item = { spec, output, end: (run) => this.#open.delete(item) && resolve(run) };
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

  #unsent(): RunReport {
    return refusalReport(
      new MeshError('cancelled', 'the run has ended before this part began'),
      this.#spec.cwd,
    );
  }
}
