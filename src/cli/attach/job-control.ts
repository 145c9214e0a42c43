import { hasCode, messageOf, ownCommand } from '../../util/index.ts';
import type { JobHandle } from '../../client/job-session.ts';
import type { JobOptions } from '../job-options.ts';
import { printError } from '../output.ts';
import type { LentTerminal } from '../run/terminal.ts';
import { type Steer, Suspension } from './suspension.ts';

/**
 * Lets the user's keys and shell control a job in the foreground.
 * @param terminal null if the command has pipes
 * @returns a function that ends this control, and that may be called more than once
 */
export function controlJob(job: JobHandle, terminal: LentTerminal | null, { isShell }: JobOptions): () => void {
  const steer: Steer = (steering) => job.steer(steering);
  if (terminal === null) {
    const suspension = new Suspension(steer, null);
    return () => suspension.close();
  }
  const leave = (): void =>
    void job.detach().catch((error: unknown) => {
      // `lost` is not reported here: either the job has ended first, or the job's result reports the lost connection.
      if (!hasCode(error, 'lost')) printError(`the shell can't be left: ${messageOf(error)}`);
    });
  // In a shell, people press Ctrl-C again and again to end its command, not the shell.
  const ends = isShell === true ? { cancel: null, leave } : { cancel: () => job.cancel(), leave: null };
  terminal.lendTo({ steer, resize: (size) => job.resize(size), ...ends });
  return () => terminal.takeBack();
}

/** Tells the user who has left a job how to come back. @returns the exit code */
export function reportLeft(job: string): number {
  // The cursor is wherever the job's program has put it.
  if (process.stderr.isTTY) process.stderr.write('\n');
  printError(`job ${job} goes on; \`${ownCommand(`attach ${job}`)}\` comes back to it`);
  return 0;
}
