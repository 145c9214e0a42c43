import { awayText, awayAfter } from '../../jobs/rules/node-away-text.ts';
import type { NodeAway, JobEvent } from '../../client/types.ts';
import type { JobOutput } from '../../client/batch/batch-job.ts';
import { CountingOutput } from '../../client/counting-output.ts';
import { OutputCapture } from './output-capture.ts';
import type { OutputFile } from './output-files.ts';

type Output = CountingOutput<OutputCapture>;
type StateEvent = Extract<JobEvent, { kind: 'state' }>;

/**
 * Takes a command's output, and says for progress messages what it does, or that its node is out of
 * reach.
 */
export class CommandOutput implements JobOutput {
  job: string | null = null;
  readonly #stdout: Output;
  readonly #stderr: Output;
  #lastWritten: Output;
  #doing = 'submitted';
  #outOfReach: { readonly away: NodeAway; readonly sinceMs: number } | null = null;

  constructor(
    keptBytesMax: number,
    openFile: (name: string) => OutputFile | null,
    isForModel = false,
  ) {
    const captureOf = (stream: 'stdout' | 'stderr'): OutputCapture =>
      new OutputCapture(keptBytesMax, () => openFile(`${this.job ?? 'job'}.${stream}`), isForModel);
    this.#stdout = new CountingOutput(() => captureOf('stdout'));
    this.#stderr = new CountingOutput(() => captureOf('stderr'));
    this.#lastWritten = this.#stdout;
  }

  get stdout(): OutputCapture {
    return this.#stdout.collected;
  }

  get stderr(): OutputCapture {
    return this.#stderr.collected;
  }

  get isOutOfReach(): boolean {
    return this.#outOfReach !== null;
  }

  readonly onStdout = (bytes: Uint8Array): void => this.#pushAsLatest(this.#stdout, bytes);
  readonly onStderr = (bytes: Uint8Array): void => this.#pushAsLatest(this.#stderr, bytes);

  readonly onEvent = (event: JobEvent): void => {
    if (event.kind === 'accepted') this.job = event.job;
    else if (event.away === undefined) this.#noteState(event);
    else if (event.away === null) this.#outOfReach = null;
    else this.#outOfReach = { away: event.away, sinceMs: performance.now() };
  };

  describe(): string {
    if (this.#outOfReach !== null)
      return awayText(
        awayAfter(this.#outOfReach.away, performance.now() - this.#outOfReach.sinceMs),
      );
    const line = this.#lastWritten.collected.lastLine();
    return line === '' ? this.#doing : `${this.#doing}: ${line}`;
  }

  #noteState({ state, node, detail, starts_over: earlierBytes }: StateEvent): void {
    if (earlierBytes !== undefined) this.#startOver(earlierBytes);
    // A job that waits again is on its way to another node.
    if (state === 'queued') this.#outOfReach = null;

    // For a running command, `detail` only says why it runs there. `describe` adds its last line of
    // output.
    const where = node === null ? '' : ` on ${node}`;
    this.#doing = state === 'running' || detail === '' ? `${state}${where}` : detail;
  }

  #startOver(earlierBytes: NonNullable<StateEvent['starts_over']>): void {
    const isWhole = false;
    for (const capture of [this.stdout, this.stderr]) capture.close(isWhole);
    this.#stdout.startOver(earlierBytes.stdout);
    this.#stderr.startOver(earlierBytes.stderr);
  }

  #pushAsLatest(output: Output, bytes: Uint8Array): void {
    output.push(bytes);
    this.#lastWritten = output;
  }
}
