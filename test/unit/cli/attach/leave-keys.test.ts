import { afterEach, expect, it, vi } from 'vitest';
import { watchLeaveKeys } from '../../../../src/cli/attach/leave-keys.ts';

afterEach(() => vi.useRealTimers());

/** `P` and `Q` stand for Ctrl-P and Ctrl-Q, `.` for a pause, and `!` for leaving. */
it.each([
  [['aPQb'], 'a!'],
  [['aP', 'Q'], 'a!'],
  [['P', 'a', 'Q'], 'PaQ'],
  [['P', 'P', 'Q'], 'P!'],
  [['P', '.'], 'P'],
  [['P', '.', 'Q'], 'P!'],
])('in `attach`, typing %j gives %s', (pieces, expected) => {
  vi.useFakeTimers();
  let got = '';
  const pass = (keys: Uint8Array): void => void (got += Buffer.from(keys).toString());
  const holdsCtrlP = true;
  const read = watchLeaveKeys(pass, () => (got += '!'), holdsCtrlP);
  for (const piece of pieces) {
    if (piece === '.') vi.runOnlyPendingTimers();
    else read(Buffer.from(piece.replaceAll('P', '\u0010').replaceAll('Q', '\u0011')));
  }
  expect(got.replaceAll('\u0010', 'P').replaceAll('\u0011', 'Q')).toBe(expected);
});
