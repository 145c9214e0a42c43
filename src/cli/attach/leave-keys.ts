export const LEAVE_KEYS = 'Ctrl-P Ctrl-Q';
const CTRL_P = 0x10;
const CTRL_Q = 0x11;
/**
 * How long a Ctrl-P is kept from the program, in case Ctrl-Q follows. A later Ctrl-Q still leaves
 * the job.
 */
const HOLD_MS = 400;

type KeyHandler = (keys: Uint8Array) => void;

/**
 * Watches typed keys for Ctrl-P Ctrl-Q, by which the user leaves a job running, and passes all
 * others on.
 * @param holdsCtrlP whether to delay Ctrl-P by HOLD_MS; false if it is in constant use, as in a
 *   shell, and must not lag
 */
export function watchLeaveKeys(
  pass: KeyHandler,
  leave: () => void,
  holdsCtrlP: boolean,
): KeyHandler {
  let sawCtrlP = false;
  let holdTimer: NodeJS.Timeout | null = null;
  const releaseCtrlP = (isForProgram: boolean): void => {
    if (holdTimer === null) return;
    clearTimeout(holdTimer);
    holdTimer = null;
    if (isForProgram) pass(Uint8Array.of(CTRL_P));
  };

  return (keys) => {
    const followsCtrlP = (at: number): boolean => (at === 0 ? sawCtrlP : keys[at - 1] === CTRL_P);
    const ctrlQAt = keys.findIndex((key, at) => key === CTRL_Q && followsCtrlP(at));
    // A Ctrl-P that is held was meant for the program, unless Ctrl-Q comes right after it.
    releaseCtrlP(ctrlQAt !== 0);

    if (ctrlQAt >= 0) {
      if (ctrlQAt > 1) pass(keys.subarray(0, ctrlQAt - 1));
      return leave();
    }

    sawCtrlP = keys.at(-1) === CTRL_P;
    const isHeld = sawCtrlP && holdsCtrlP;
    if (isHeld) holdTimer = setTimeout(() => releaseCtrlP(true), HOLD_MS).unref();
    const forProgram = isHeld ? keys.subarray(0, -1) : keys;
    if (forProgram.length > 0) pass(forProgram);
  };
}
