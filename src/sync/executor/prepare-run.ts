// Hands one line of an install step to the runner, and turns its output into progress and into the
// text of a failure.
import {
  escapeControls,
  formatDuration,
  HeadAndTail,
  KIB,
  MS_PER_SECOND,
} from '../../util/index.ts';
import type { Runner, RunRequest } from '../../processes/index.ts';
import { hasPassed, type RunResult } from '../../protocol/jobs/jobs.ts';
import { STREAM_WINDOW_BYTES } from '../../protocol/streams/stream-mux.ts';

/** The time limit of one step allows for downloads and native builds of large projects. */
const STEP_MS_MAX = 30 * 60_000;
/**
 * Both ends of the output are kept to show why a step failed: npm tells the cause first, then pages
 * of options.
 */
const HEAD_BYTES_MAX = 4 * KIB;
const TAIL_BYTES_MAX = 16 * KIB;
const FIRST_LINES_MAX = 8;
const LAST_LINES_MAX = 12;
const LINE_CHARS_MAX = 150;
const PROGRESS_MS = 300;
const PROGRESS_CHARS_MAX = 200;

/** Each run of a step is a job of its own, with this one attempt. */
const ATTEMPT = 1;
const STEP_RUN_OPTIONS = {
  attempt: ATTEMPT,
  stdin_stream: null,
  stderr_stream: null,
  window_bytes: STREAM_WINDOW_BYTES,
  output_bytes_max: null,
  merge: true,
  terminal: null,
  durable: false,
} as const;

export type StepRun = Pick<
  RunRequest,
  'job' | 'command' | 'cwd' | 'env' | 'umask' | 'user' | 'links'
> & {
  readonly timeoutMaxS: number;
};

/**
 * Runs an install step such as `npm ci` as a job, so that the next daemon can end its processes if
 * this one is killed.
 * @param run the step; its `timeoutMaxS` is a limit of its own, or the node's `exec.timeout_max_s`
 * @param onProgress gets the last line of the output, made printable, a few times a second
 * @returns the result, and in `failure` how the step failed and what it printed; that is null after
 *   a success
 */
export async function runPreparation(
  runner: Runner,
  { timeoutMaxS, ...run }: StepRun,
  signal: AbortSignal,
  onProgress: (line: string) => void,
): Promise<{ readonly result: RunResult; readonly failure: string | null }> {
  const { job } = run;
  const streamId = runner.mux.nextId();
  // A setting of 0 means that the node has no limit.
  const nodeLimitMs = timeoutMaxS * MS_PER_SECOND || Infinity;
  const timeoutMs = Math.min(STEP_MS_MAX, nodeLimitMs);
  const request = { ...STEP_RUN_OPTIONS, ...run, timeout_ms: timeoutMs, stdout_stream: streamId };

  const printed = readOutput(runner, streamId, onProgress);
  const ended = new Promise<RunResult>((onEnded) =>
    runner.run(request, { onStarted: () => undefined, onEnded }),
  );

  const cancel = (): void => runner.cancel(job, ATTEMPT);
  signal.addEventListener('abort', cancel, { once: true });
  if (signal.aborted) cancel();

  try {
    const [result, output] = await Promise.all([ended, printed]);
    if (hasPassed(result.outcome)) return { result, failure: null };
    return { result, failure: [failureText(result, timeoutMs), ...shownLines(output)].join('\n') };
  } finally {
    signal.removeEventListener('abort', cancel);
    runner.acknowledge({ job, attempt: ATTEMPT });
    runner.drop({ job, attempt: ATTEMPT });
  }
}

function failureText({ outcome, duration_ms: durationMs }: RunResult, timeoutMs: number): string {
  const after = `after ${formatDuration(durationMs)}`;
  switch (outcome.kind) {
    case 'exited':
      return `failed with exit code ${outcome.code} ${after}`;
    case 'signaled':
      return `was killed by ${outcome.signal} ${after}`;
    case 'timeout': {
      const setting = timeoutMs < STEP_MS_MAX ? ' (exec.timeout_max_s)' : '';
      return `took longer than ${formatDuration(timeoutMs)}${setting} and was ended`;
    }
    case 'cancelled':
      return `was cancelled ${after}`;
    case 'spawn_failed':
      return `could not be started: ${outcome.message}`;
    case 'unknown':
      return `ended unseen: ${outcome.message}`;
  }
}

function readOutput(
  runner: Runner,
  streamId: number,
  onProgress: (line: string) => void,
): Promise<HeadAndTail> {
  const output = new HeadAndTail(HEAD_BYTES_MAX, TAIL_BYTES_MAX);
  let reportedMs = -Infinity;
  return new Promise((resolve) => {
    const stream = runner.mux.openIncoming(streamId, STREAM_WINDOW_BYTES, {
      onData: (bytes) => {
        output.push(bytes);
        stream.consumed(bytes.byteLength);
        if (performance.now() - reportedMs < PROGRESS_MS) return;
        reportedMs = performance.now();
        const line = plainLinesOf(output).at(-1);
        if (line !== undefined) onProgress(line.slice(0, PROGRESS_CHARS_MAX));
      },
      onEnd: () => resolve(output),
      // The runner died, and `onEnded` reports the outcome.
      onAbort: () => resolve(output),
    });
  });
}

/** CSI and OSC sequences of ECMA-48: colours, cursor movements, links. */
// oxlint-disable-next-line no-control-regex -- the characters that such a sequence is made of
const SEQUENCES = /\u001b(?:\[[0-?]*[ -/]*[@-~]|\][^\u0007\u001b]*(?:\u0007|\u001b\\))/g;

function plainLinesOf(output: HeadAndTail): string[] {
  const { head, tail } = output.kept();
  return [head, tail]
    .map((bytes) => new TextDecoder().decode(bytes).replace(SEQUENCES, ''))
    .flatMap((text) => text.split(/[\r\n]+/))
    .map((line) => escapeControls(line.trimEnd()))
    .filter((line) => line !== '');
}

/**
 * Warnings are left out unless there is no other output, since they are seldom the cause of a
 * failure.
 */
const WARNING = /^(?:npm |\[?)warn(?:ing)?\b/i;

function shownLines(output: HeadAndTail): string[] {
  const all = plainLinesOf(output).map((line) => line.slice(0, LINE_CHARS_MAX));
  const nonWarnings = all.filter((line) => !WARNING.test(line));
  const lines = nonWarnings.length > 0 ? nonWarnings : all;
  if (lines.length <= FIRST_LINES_MAX + LAST_LINES_MAX && output.droppedBytes === 0) return lines;
  return [
    ...lines.slice(0, FIRST_LINES_MAX),
    '…',
    ...lines.slice(FIRST_LINES_MAX).slice(-LAST_LINES_MAX),
  ];
}
