import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { SendingPace } from '../../../../src/sync/origin/start/sending-pace.ts';
import type { RoundProgress } from '../../../../src/sync/thread/origin-interface.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }));
afterEach(() => void vi.useRealTimers());

const ofTen = (bytes: number): RoundProgress => ({
  files: 0,
  filesInAll: 0,
  bytes,
  reusedBytes: 0,
  bytesInAll: 10,
});

/** All ten bytes have been handed to the link, and two of them have arrived after so long. */
function fifthArrivedAfter(spentMs: number): SendingPace {
  const pace = new SendingPace();
  const noteFirstAnswer = pace.noteCall(ofTen(2));
  pace.noteCall(ofTen(10));
  vi.advanceTimersByTime(spentMs);
  noteFirstAnswer();
  return pace;
}

test('the time that a round still sends follows from what has arrived, not from what is on its way', () => {
  expect(fifthArrivedAfter(2000).leftMs).toBeCloseTo(8000);
});

test('the first moments of a round tell nothing of its pace', () => {
  expect(fifthArrivedAfter(100).leftMs).toBeNull();
});

test('a round that has gone on to other work has no estimate', () => {
  const pace = fifthArrivedAfter(2000);
  pace.noteCall(null);
  expect(pace.leftMs).toBeNull();
});
