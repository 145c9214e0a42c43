// Collects the output of the job of a part, and the files that its shell line leaves in "$mw/out".
// The job prints those to stdout after a random delimiter, since a file in the project would count
// as a change by the user. It also prints the delimiter when it begins, since a cluster's job counts
// as running while it waits in the queue.
import { randomBytes } from 'node:crypto';
import { isAbsolute, normalize, relative } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { JobOutput } from '../../../client/batch/batch-job.ts';
import type { JobEvent } from '../../../client/types.ts';
import { MIB } from '../../../util/index.ts';
import type { ResultFiles } from '../test-runner.ts';

/** How much output of one job is kept in memory. `meshwork logs` shows the rest. */
const OUTPUT_BYTES_MAX = 128 * MIB;
const FILES_BYTES_MAX = 256 * MIB;
/** The delimiter begins with this byte, which output seldom has. */
const RECORD_SEPARATOR = 0x1e;

type Stream = 'stdout' | 'stderr';
export type Write = (stream: Stream, bytes: Uint8Array) => void | Promise<void>;

export class PartOutput implements JobOutput {
  readonly delimiter = `\u001Emeshwork-files-${randomBytes(8).toString('hex')}\n`;
  /** `performance.now()` when the command began; null until then. */
  beganMs: number | null = null;
  /** Since when it waits for a slot or for its launcher; null while its files are prepared. */
  queuedMs: number | null = null;
  job: string | null = null;
  readonly #live: Write | null;
  readonly #kept: (readonly [Stream, Uint8Array])[] = [];
  #keptBytes = 0;
  /** The last bytes of stdout, withheld because they may be the beginning of the delimiter. */
  #held = Buffer.alloc(0);
  /** What has followed the second delimiter; null until that has come. */
  #packed: Buffer[] | null = null;
  #packedBytes = 0;

  /** @param live gets the output at once; without it, the output waits for `print` */
  constructor(live: Write | null) {
    this.#live = live;
  }

  readonly onEvent = (event: JobEvent): void => {
    if (event.kind === 'accepted') this.job = event.job;
    else if (event.state === 'running' || event.state === 'queued')
      this.queuedMs ??= performance.now();
    else this.queuedMs = null;
  };

  readonly onStderr = (bytes: Uint8Array): void | Promise<void> => this.add('stderr', bytes);

  readonly onStdout = (bytes: Uint8Array): void | Promise<void> => {
    if (this.#packed !== null) {
      this.#packedBytes += bytes.byteLength;
      if (this.#packedBytes <= FILES_BYTES_MAX) this.#packed.push(Buffer.from(bytes));
      return;
    }

    const all = Buffer.concat([this.#held, bytes]);
    const delimiterAt = all.indexOf(this.delimiter);
    if (delimiterAt >= 0) {
      const before = all.subarray(0, delimiterAt);
      const after = all.subarray(delimiterAt + this.delimiter.length);
      this.#held = Buffer.alloc(0);
      if (this.beganMs === null) {
        this.beganMs = performance.now();
        return this.onStdout(Buffer.concat([before, after]));
      }
      this.#packed = [after];
      return this.add('stdout', before);
    }

    const separatorAt = all.lastIndexOf(RECORD_SEPARATOR);
    const mayEndInDelimiter = separatorAt >= 0 && all.length - separatorAt < this.delimiter.length;
    const certainEnd = mayEndInDelimiter ? separatorAt : all.length;
    this.#held = all.subarray(certainEnd);
    return this.add('stdout', all.subarray(0, certainEnd));
  };

  add(stream: Stream, bytes: Uint8Array): void | Promise<void> {
    if (this.#live !== null) return this.#live(stream, Buffer.from(bytes));

    this.#keptBytes += bytes.byteLength;
    if (!this.isTruncated) this.#kept.push([stream, Buffer.from(bytes)]);
  }

  get isTruncated(): boolean {
    return this.#keptBytes > OUTPUT_BYTES_MAX;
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
 * Wraps a shell line: prints the delimiter and makes the temporary folder "$mw" before it, and
 * prints the delimiter and the files of "$mw/out" after it.
 */
export function withPrintedFiles(text: string, delimiter: string): string {
  const withoutSeparatorAndNewline = delimiter.slice(1, -1);
  const printDelimiter = `printf '\\036${withoutSeparatorAndNewline}\\n'`;
  return [
    printDelimiter,
    `mw=$(mktemp -d) && mkdir "$mw/out" || exit 125; trap 'rm -rf "$mw"' EXIT`,
    `({ pwd; pwd -P; } >"$mw/out/folders" && { ${text}\n}); code=$?`,
    printDelimiter,
    `for f in "$mw"/out/*; do [ -f "$f" ] && echo "#\${f##*/}" && gzip -c <"$f" | base64; done; exit $code`,
  ].join('\n');
}
