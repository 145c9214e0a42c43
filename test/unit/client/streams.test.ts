import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { InputFeed } from '../../../src/client/streams.ts';
import { JoinedMuxes } from '../protocol/streams/joined-muxes.ts';

test('stdin is not read on while the daemon is away', async () => {
  const { first } = new JoinedMuxes();
  const source = new PassThrough();
  const feed = new InputFeed(first, 1, source, null);
  first.close();
  source.write('typed meanwhile');
  await expect.poll(() => source.isPaused()).toBe(true);
  expect(feed.isUntouched).toBe(true);
});
