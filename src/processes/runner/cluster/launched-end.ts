import { constants } from 'node:os';
import type { Exit } from '../../spawn.ts';
import type { Outcome } from '../../../protocol/jobs/jobs.ts';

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
  /** Why the script has not started the command, if it says so. */
  readonly refusal: string | null;
  /**
   * The messages of srun itself; null for another launcher, which writes its messages to the
   * command's stderr.
   */
  readonly srunOutput: string | null;
  /** The folders that the other machine must see, as a text for people. */
  readonly sharedFolders: string;
}

export function launchedEnd(launcher: LauncherExit): LaunchedEnd {
  const { exit, hasBegun, srunOutput } = launcher;
  const complaints = complaintsIn(srunOutput ?? '');
  if (!hasBegun) {
    const why = complaints === '' ? guessWhyNotBegun(launcher) : `Slurm says: ${complaints}`;
    const message = `Nothing was run: ${launcher.refusal ?? why}`.slice(0, MESSAGE_CHARS_MAX);
    return { outcome: { kind: 'spawn_failed', message } };
  }

  if (exit.code === null)
    return { outcome: { kind: 'unknown', message: `its launcher was ended by ${exit.signal}` } };
  if (MACHINE_LOST.test(complaints))
    return { outcome: { kind: 'unknown', message: `Slurm says "${complaints}"` } };

  const note = exit.code === 0 || complaints === '' ? undefined : `Slurm says: ${complaints}`;
  return { outcome: outcomeOfCode(exit.code, srunOutput), note };
}

/** The last of srun's messages that are not routine, in one line; '' if there are none. */
function complaintsIn(srunOutput: string): string {
  const lines = srunOutput.split(/\r?\n/).filter((line) => line !== '' && !ROUTINE.test(line));
  const messages = lines.map((line) => line.replace(/^srun: (error: )?/, ''));
  return messages.join('; ').slice(-SRUN_CHARS_MAX);
}

function guessWhyNotBegun({ exit, sharedFolders }: LauncherExit): string {
  const ending = `its launcher ended with ${exit.signal ?? exit.code} before the command began`;
  if (exit.signal !== null) return ending;
  return `${ending}; the cluster's machines must see ${sharedFolders}: put that on a disk that all of them share`;
}

/** srun exits with 139 both for SIGSEGV and for `exit 139`. Only its message tells the two apart. */
function outcomeOfCode(code: number, srunOutput: string | null): Outcome {
  if (srunOutput === null || srunOutput.includes('Exited with exit code'))
    return { kind: 'exited', code };

  const signals = Object.entries(constants.signals);
  const [signal] = signals.find(([, number]) => number === code - SIGNAL_CODE_BASE) ?? [];
  return signal === undefined ? { kind: 'exited', code } : { kind: 'signaled', signal };
}
