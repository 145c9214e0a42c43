import type { ChildProcess } from 'node:child_process';
import { messageOf } from '../util/index.ts';
import { ifThere } from '../platform/files/if-there.ts';
import { pause } from '../platform/pause.ts';
import { system } from '../platform/system/this-system.ts';

const POLL_MS = 20;

export interface WatchedProcess {
  readonly pid: number;
  /** How the process ended; null while it lives. */
  exitMessage(): string | null;
  whenExited(): Promise<void>;
  kill(signal: 'SIGCONT' | 'SIGTERM' | 'SIGKILL'): void;
}

export function watchChild(child: ChildProcess): WatchedProcess {
  let message: string | null = null;
  const done = new Promise<void>((resolve) => {
    const end = (how: string): void => {
      message ??= how;
      resolve();
    };
    child.once('error', (error) => end(messageOf(error)));
    child.once('exit', (code, signal) =>
      end(signal === null ? `it exited with ${code}` : `it was ended by ${signal}`),
    );
  });
  const { pid = 0 } = child;
  return {
    pid,
    exitMessage: () => message,
    whenExited: () => done,
    kill: (signal) => child.kill(signal),
  };
}

/** Watches a process that is not a child of this one. Null if there is no such process. */
export function watchPid(pid: number): WatchedProcess | null {
  const row = system.process(pid);
  if (row === null) return null;
  const lives = (): boolean => system.mayBeAlive(row);
  return {
    pid,
    exitMessage: () => (lives() ? null : 'it has ended'),
    whenExited: async () => {
      while (lives()) await pause(POLL_MS);
    },
    kill: (signal) => {
      // The process may end between the two calls.
      if (system.isStillRunning(pid, row.startTag))
        ifThere(() => process.kill(pid, signal), ['ESRCH']);
    },
  };
}
