import { constants } from 'node:os';
import type { Exit } from '../../spawn.ts';
import type { Outcome } from '../../../protocol/jobs.ts';

const SIGNAL_CODE_BASE = 128;
const MESSAGE_CHARS_MAX = 500;
const SRUN_CHARS_MAX = 250;
/**
 * Messages of srun about a wait or about a task's own end. They add nothing to srun's exit code.
 */
const ROUTINE =
  /queued and waiting|has been allocated|sleeping and retrying|step creation|Step created|task 0: (?!Out Of Memory)|Force Terminated StepId|Terminating StepId|launch\/slurm: _step_signal/;
const MACHINE_LOST = /node fail|Timed out waiting for job step|step_launch_notify_io_failure/i;

export interface LaunchedEnd {
  readonly outcome: Outcome;
  /** A line for the command's stderr, if the cluster has ended the command. */
  readonly note?: string | undefined;
}

interface LauncherExit {
  readonly exit: Exit;
  readonly hasBegun: boolean;
  /**
   * The messages of srun itself; null for another launcher, which writes its messages to the
   * command's stderr.
   */
  readonly said: string | null;
  /** The folders that the other machine must see, as a text for people. */
  readonly needed: string;
}

/** Derives a command's outcome from the exit and the messages of its launcher. */
export function launchedEnd({ exit, hasBegun, said, needed }: LauncherExit): LaunchedEnd {
  const lines = (said ?? '').split(/\r?\n/).filter((line) => line !== '' && !ROUTINE.test(line));
  const messages = lines.map((line) => line.replace(/^srun: (error: )?/, ''));
  const words = messages.join('; ').slice(-SRUN_CHARS_MAX);
  if (!hasBegun) {
    const ending = `its launcher ended with ${exit.signal ?? exit.code} before the command began`;
    const unseen = `the cluster's machines must see ${needed}: put that on a disk that all of them share`;
    const guess = exit.signal === null ? `${ending}; ${unseen}` : ending;
    const why = words === '' ? guess : `Slurm says: ${words}`;
    return {
      outcome: {
        kind: 'spawn_failed',
        message: `Nothing was run: ${why}`.slice(0, MESSAGE_CHARS_MAX),
      },
    };
  }
  if (exit.code === null)
    return { outcome: { kind: 'unknown', message: `its launcher was ended by ${exit.signal}` } };
  if (MACHINE_LOST.test(words))
    return { outcome: { kind: 'unknown', message: `Slurm says "${words}"` } };
  const note = exit.code === 0 || words === '' ? undefined : `Slurm says: ${words}`;
  // srun exits with 139 both for SIGSEGV and for `exit 139`. Only its message tells the two apart.
  const isSignal = said !== null && !said.includes('Exited with exit code');
  const number = exit.code - SIGNAL_CODE_BASE;
  const [signal] =
    Object.entries(constants.signals).find(([, each]) => isSignal && each === number) ?? [];
  return {
    outcome:
      signal === undefined ? { kind: 'exited', code: exit.code } : { kind: 'signaled', signal },
    note,
  };
}
