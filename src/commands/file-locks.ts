// Finds commands that take a file lock. On another node, that lock would not exclude processes on this
// machine.
import { stayFor } from './outside-files.ts';
import type { ReasonToStay } from './rules/reasons-to-stay.ts';
import type { Caller, ToolCall } from './tools/tool-calls.ts';

const LOCKING_PROGRAM =
  /^(?:flock|lockf|lockfile(?:-create)?|dotlockfile|setlock|shlock|lockrun|lckdo|with-lock-ex|run-(?:this-)?one|sem)$/;
const CHPST_LOCK = /^chpst (?:.* )?-[lL]/;
const PARALLEL_SEMAPHORE = /^parallel (?:.* )?--(?:semaphore|id)/;
/**
 * As after `python -c`, `perl -e` or `php -r`. Any program counts, since an unknown one may be an
 * interpreter, and a command that stays here does no harm.
 */
const LOCK_IN_INLINE_CODE = /^\S+ (?:-\S+ )*-[cer] [^]*\b(?:(?:flock|lockf|FileLock)\(|LOCK_EX)/;

function takesLock({ program, words }: ToolCall): boolean {
  const line = [program, ...words].join(' ');
  const lockingLines = [CHPST_LOCK, PARALLEL_SEMAPHORE, LOCK_IN_INLINE_CODE];
  return LOCKING_PROGRAM.test(program) || lockingLines.some((pattern) => pattern.test(line));
}

export function whatLocks({ calls }: Caller): ReasonToStay | null {
  const call = calls.find(takesLock);
  if (call === undefined) return null;
  return stayFor('file lock', `${call.name} takes a lock, which holds only on one machine`);
}
