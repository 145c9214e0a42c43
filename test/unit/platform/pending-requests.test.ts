import { beforeEach, expect, it } from 'vitest';
import { Pending } from '../../../src/platform/pending-requests.ts';

const BRIEFLY = { waitMs: 1, giveUp: String };
const until = (signal: AbortSignal) => ({ waitMs: null, signal, giveUp: String });

let pending: Pending<number, string, string>;
beforeEach(() => void (pending = new Pending()));

it('a pending request is settled by its first answer', async () => {
  const answer = pending.wait(1, 'a', BRIEFLY);
  pending.settle(1, 'first');
  pending.settle(1, 'second');
  expect(await answer).toBe('first');
  expect(pending.size).toBe(0);
});

it('a pending request is settled only once', () => {
  // A promise would hide a second answer, so this request has a callback.
  const answers: string[] = [];
  pending.add(1, 'a', (answer) => answers.push(answer));
  pending.settle(1, 'first');
  pending.settle(1, 'second');
  pending.settleAll('gone');
  expect(answers).toEqual(['first']);
});

it('a pending request is settled by its time limit', async () => {
  expect(await pending.wait(1, 'a', BRIEFLY)).toBe('timeout');
  expect(pending.size).toBe(0);
});

it('a pending request is settled when its signal is aborted', async () => {
  const abort = new AbortController();
  const answer = pending.wait(1, 'a', until(abort.signal));
  abort.abort();
  expect(await answer).toBe('abort');
  expect(pending.size).toBe(0);
});

it('a request whose signal was aborted before is settled at once', async () => {
  expect(await pending.wait(1, 'a', until(AbortSignal.abort()))).toBe('abort');
  expect(pending.size).toBe(0);
});

it('settling all pending requests of one kind leaves the others waiting', async () => {
  const other = pending.wait(1, 'a', BRIEFLY);
  const meant = pending.wait(2, 'b');
  pending.settleAll('gone', (about) => about === 'b');
  expect(await meant).toBe('gone');
  expect(await other).toBe('timeout');
  expect(pending.size).toBe(0);
});
