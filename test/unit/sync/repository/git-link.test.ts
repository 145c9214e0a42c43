import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { GitLink } from '../../../../src/sync/repository/git-link.ts';
import { KeyedQueue } from '../../../../src/util/keyed-queue.ts';
import { START, TwoFolders } from './two-folders.ts';

test('a pipelined call is not carried out if the one before it has failed', async () => {
  const folders = new TwoFolders();
  folders.there(`${START}; seq 100 > no-pack`);
  const there = join(folders.top, 'there');
  const queue = new KeyedQueue();
  const serve = (args: unknown, body = new Uint8Array(0) as Uint8Array) =>
    queue.run('', () => folders.sides.there.serve(args, body));
  const packBytesMax = 0;
  const link = new GitLink(serve, 'node', packBytesMax);
  const remove = (): Promise<null> => link.ask({ kind: 'remove', repository: '' }, null, z.null());

  await link.sendFile({ kind: 'unpack', repository: '' }, join(there, 'no-pack'));
  await expect(remove()).rejects.toThrow('pack signature');
  expect(existsSync(join(there, '.git'))).toBe(true);

  await remove();
  expect(existsSync(join(there, '.git'))).toBe(false);
});
