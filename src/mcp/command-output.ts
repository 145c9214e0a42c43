// What an MCP tool knows of one of its commands while that runs.
import { awayText, awayAfter } from '../jobs/rules/node-away-text.ts';
import type { NodeAway, JobEvent } from '../client/types.ts';
import type { JobOutput } from '../client/batch/batch-job.ts';
import { OutputCapture, type OutputFile } from './output-capture.ts';

/**
 * Takes a command's output, and says for progress messages what it does, or that its node is out of
 * reach.
 */
export class CommandOutput implements JobOutput {
  readonly stdout: OutputCapture;
  readonly stderr: OutputCapture;
  job: string | null = null;
  #latest: OutputCapture;
  #doing = 'submitted';
  #lost: { readonly away: NodeAway; readonly sinceMs: number } | null = null;

  constructor(keptBytesMax: number, openFile: (name: string) => OutputFile | null) {
    const captureOf = (stream: 'stdout' | 'stderr'): OutputCapture =>
      new OutputCapture(keptBytesMax, () => openFile(`${this.job ?? 'job'}.${stream}`));
    this.stdout = captureOf('stdout');
    this.stderr = captureOf('stderr');
    this.#latest = this.stdout;
  }

  readonly onStdout = (bytes: Uint8Array): void => this.#pushAsLatest(this.stdout, bytes);
  readonly onStderr = (bytes: Uint8Array): void => this.#pushAsLatest(this.stderr, bytes);

  readonly onEvent = (event: JobEvent): void => {
    if (event.kind === 'accepted') this.job = event.job;
    else if (event.away !== undefined)
      this.#lost = event.away && { away: event.away, sinceMs: performance.now() };
    else {
      // A job that waits again is on its way to another node.
      if (event.state === 'queued') this.#lost = null;
      // For a running command, `detail` only says why it runs there. `describe` adds its last line
      // of output.
      const where = event.node === null ? '' : ` on ${event.node}`;
      this.#doing =
        event.state === 'running' || event.detail === '' ? `${event.state}${where}` : event.detail;
    }
  };

  describe(): string {
    if (this.#lost !== null)
      return awayText(awayAfter(this.#lost.away, performance.now() - this.#lost.sinceMs));
    const line = this.#latest.lastLine();
    return line === '' ? this.#doing : `${this.#doing}: ${line}`;
  }

  #pushAsLatest(capture: OutputCapture, bytes: Uint8Array): void {
    capture.push(bytes);
    this.#latest = capture;
  }
}
