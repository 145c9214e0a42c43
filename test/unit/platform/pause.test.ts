import { expect, it } from 'vitest';
import { waitUpTo } from '../../../src/platform/pause.ts';

it('a deadline does not give up because this process stood still for longer than the limit', async () => {
  let isAnswered = false;
  // The answer needs another turn of the event loop after the stall, as one that waits in a socket
  // does.
  const answer = new Promise((resolve) => setTimeout(() => setImmediate(resolve), 1)).then(
    () => (isAnswered = true),
  );
  const waited = waitUpTo(answer, 20);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
  await waited;
  expect(isAnswered).toBe(true);
});

it('a deadline gives up on what never comes', async () => {
  await expect(waitUpTo(new Promise(() => undefined), 20)).resolves.toBeUndefined();
});
