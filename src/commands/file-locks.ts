// Finds commands that take a file lock. On another node, that lock would not exclude processes on this
// machine.
import { escapeControls } from '../util/index.ts';
import type { ReasonToStay } from './outside-files.ts';
import type { Caller } from './tools/tool-calls.ts';

const LOCKING_PROGRAM =
  /^(?:flock|lockf|lockfile(?:-create)?|dotlockfile|setlock|shlock|lockrun|lckdo|with-lock-ex|run-(?:this-)?one|sem)$/;
/**
 * Options of other programs that take a lock, and calls in the text after `python -c` and the like.
 */
const LOCKING_WORDS =
  /^chpst (?:.* )?-[lL]|^parallel (?:.* )?--(?:semaphore|id)|^\S+ (?:-\S+ )*-[cer] [^]*\b(?:(?:flock|lockf|FileLock)\(|LOCK_EX)/;

export function whatLocks({ calls }: Caller): ReasonToStay | null {
  const call = calls.find(
    ({ program, words }) =>
      LOCKING_PROGRAM.test(program) || LOCKING_WORDS.test([program, ...words].join(' ')),
  );
  if (call === undefined) return null;
  const text = `${escapeControls(call.name)} takes a lock, which holds only on one machine`;
  return {
    reason: { code: 'files', text },
    warningFor: (node) => `on ${node} it excludes no command that runs here`,
  };
}
