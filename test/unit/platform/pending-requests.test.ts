import { expect, it } from 'vitest';
import { Pending } from '../../../src/platform/pending-requests.ts';

it('the table of pending requests settles each request once: by its answer, its time limit, its signal, or with all that are meant', async () => {
  const pending = new Pending<number, string, string>();
  const abort = new AbortController();
  const answers = [
    pending.wait(1, 'a', { waitMs: 1, giveUp: String }),
    pending.wait(2, 'a', { waitMs: 1, giveUp: String }),
    pending.wait(3, 'a', { waitMs: null, signal: abort.signal, giveUp: String }),
    pending.wait(4, 'a', { waitMs: null, signal: AbortSignal.abort(), giveUp: String }),
    pending.wait(5, 'b'),
  ];
  pending.settle(1, 'first');
  pending.settle(1, 'second');
  abort.abort();
  pending.settleAll('gone', (about) => about === 'b');
  expect(await Promise.all(answers)).toEqual(['first', 'timeout', 'abort', 'abort', 'gone']);
  expect(pending.size).toBe(0);
});
