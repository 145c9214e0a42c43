import type { Exit } from '../spawn.ts';
import type { Outcome } from '../../protocol/jobs.ts';

/** What has ended a command: itself, its time limit, or a request. */
export type Cause = 'exited' | 'timeout' | 'cancelled';

export function outcomeOf(cause: Cause, exit: Exit): Outcome {
  if (cause !== 'exited') return { kind: cause, code: exit.code, signal: exit.signal };
  if (exit.signal !== null) return { kind: 'signaled', signal: exit.signal };
  return { kind: 'exited', code: exit.code ?? 0 };
}
