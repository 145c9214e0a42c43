import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { userFiles } from '../../../../src/platform/files/user-files.ts';
import { MadePaths } from '../../../../src/processes/views/made-paths.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { until } from '../../../fixtures/until.ts';

const temporaryFolder = temporaryFolders();

test.each(['plain', 'with\ta tab', 'with\na newline', '"in quotes"'])(
  'a link below a new folder named %j is removed with that folder, also after a restart',
  async (name) => {
    const list = join(temporaryFolder(), 'list');
    const outside = temporaryFolder();
    const outcome = await new MadePaths(list).link(temporaryFolder(), join(outside, name, 'app'));

    await new MadePaths(list).tidy();

    expect({ outcome, left: readdirSync(outside) }).toEqual({ outcome: 'linked', left: [] });
  },
);

const LONGER_THAN_A_LINK_MS = 2000;

/** Asks for a link whose `write` waits for a dialog, and lets the time for it pass. */
async function linkBehindDialog(write: 'mkdir' | 'symlink') {
  const list = join(temporaryFolder(), 'list');
  const tree = temporaryFolder();
  const outside = temporaryFolder();
  const path = join(outside, 'work', 'app');
  const made = new MadePaths(list);

  const real = userFiles[write];
  const writes = vi.spyOn(userFiles, write);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => {
    vi.useRealTimers();
    writes.mockRestore();
  });
  const dialog = new Promise<(isAllowed: boolean) => void>((show) => {
    writes.mockImplementationOnce(async (...args: unknown[]) => {
      if (await new Promise<boolean>(show)) return Reflect.apply(real, userFiles, args);
      throw Object.assign(new Error('not permitted'), { code: 'EPERM' });
    });
  });

  const first = made.link(tree, path);
  const answer = await dialog;
  await vi.advanceTimersByTimeAsync(LONGER_THAN_A_LINK_MS);
  vi.useRealTimers();
  return { made, list, tree, outside, path, writes, answer, first: await first };
}

test('a link that waits for a dialog is pending, and is not begun again by a second command', async () => {
  const { made, tree, path, writes, first } = await linkBehindDialog('symlink');
  const second = await made.link(tree, path);
  expect([first, second, writes.mock.calls.length]).toEqual(['pending', 'pending', 1]);
});

test.each(['mkdir', 'symlink'] as const)(
  'a link that appears after a dialog about its %s is removed later, although a tidying came between',
  async (write) => {
    const { made, list, outside, path, answer } = await linkBehindDialog(write);
    await made.tidy();
    answer(true);
    await until('the link is there', () => existsSync(path));

    await new MadePaths(list).tidy();

    expect(readdirSync(outside)).toEqual([]);
  },
);

test('the folder of a link that its dialog has denied is removed', async () => {
  const { made, outside, answer } = await linkBehindDialog('symlink');
  answer(false);
  await expect.poll(() => made.tidy().then(() => readdirSync(outside))).toEqual([]);
});

test('a link that its dialog has denied is tried again by a later command', async () => {
  const { made, tree, path, answer } = await linkBehindDialog('symlink');
  answer(false);
  await expect.poll(() => made.link(tree, path)).toBe('linked');
});
