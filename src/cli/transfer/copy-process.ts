import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import { HeadAndTail, MIB } from '../../util/index.ts';
import type { ApiClient, NodeReport } from '../../client/types.ts';
import { quote } from '../argument-bytes.ts';
import { COPY_ARGV } from '../../commands/rules/own-scripts.ts';
import { helperJobSpec } from '../job-spec.ts';

/**
 * How many bytes are kept of the beginning, and of the end, of the stderr of the sender or the
 * receiver.
 */
const STDERR_BYTES_MAX = MIB;

export interface CopyOutcome {
  readonly ok: boolean;
  /** The error messages, or the remarks after a success. */
  readonly lines: readonly string[];
}

interface CopyProcess {
  /** Never rejects. */
  readonly done: Promise<CopyOutcome>;
  readonly stop: () => void;
}

interface ProcessSpec {
  /** Whether a job's output is kept out of its log. */
  readonly unrecorded?: boolean;
  /** What lists of jobs show as its command. */
  readonly listedCommand: string;
  /** The function of copy.sh, with its arguments. */
  readonly words: readonly string[];
  readonly stdin: Readable | null;
  /** Takes its stdout. */
  readonly write: (bytes: Uint8Array) => Promise<void>;
}

/** @param node null for this machine */
export function startCopyProcess(
  api: ApiClient,
  node: NodeReport | null,
  spec: ProcessSpec,
): CopyProcess {
  return node === null ? startChild(spec) : startJob(api, node, spec);
}

function startJob(api: ApiClient, node: NodeReport, copy: ProcessSpec): CopyProcess {
  const { listedCommand, words, stdin, write, unrecorded } = copy;
  const argv = [...COPY_ARGV, ...words];
  const spec = { ...helperJobSpec(listedCommand, node.id, argv, stdin !== null), unrecorded };

  const stderr = new HeadAndTail(STDERR_BYTES_MAX, STDERR_BYTES_MAX);
  const job = api.submit(spec, { stdin, onStdout: write, onStderr: (bytes) => stderr.push(bytes) });

  const outcomeOf = (ok: boolean, fault?: string): CopyOutcome => {
    const lines = linesOf(stderr, ok, fault).map((line) => `on ${node.name}: ${line}`);
    return { ok, lines };
  };
  const done = job.result.then(
    (run) => outcomeOf(run.success === true && !run.truncated, run.error?.message),
    (error: Error) => outcomeOf(false, error.message),
  );
  return { done, stop: () => job.cancel() };
}

function startChild({ words, stdin, write }: ProcessSpec): CopyProcess {
  const argv = [...COPY_ARGV, ...words];
  // Only bash can pass on bytes that are not UTF-8.
  const child = words.every((word) => word.isWellFormed())
    ? spawn('sh', argv.slice(1))
    : spawn('bash', ['-c', argv.map(quote).join(' ')]);

  const stderr = new HeadAndTail(STDERR_BYTES_MAX, STDERR_BYTES_MAX);
  child.stderr.on('data', (bytes: Buffer) => stderr.push(bytes));
  // A receiver that stops reading has failed, and says why.
  stdin?.pipe(child.stdin).on('error', () => stdin.unpipe());
  const passOutputOn = async (): Promise<void> => {
    for await (const bytes of child.stdout as AsyncIterable<Buffer>) await write(bytes);
  };

  const done = Promise.all([once(child, 'close'), passOutputOn()]).then(
    ([[code]]) => ({ ok: code === 0, lines: linesOf(stderr, code === 0) }),
    (error: Error) => ({ ok: false, lines: linesOf(stderr, false, error.message) }),
  );
  return { done, stop: () => child.stdout.destroy() };
}

function linesOf(stderr: HeadAndTail, ok: boolean, fault = ''): string[] {
  const { head, tail } = stderr.kept();
  const text = `${Buffer.concat([head, tail]).toString()}\n${fault}`;
  const lines = text.split('\n').filter((line) => line !== '');
  return lines.length === 0 && !ok ? ['the transfer broke off'] : lines;
}
