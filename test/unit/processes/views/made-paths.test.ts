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

function newPaths(asksInDialogs: boolean) {
  const list = join(temporaryFolder(), 'list');
  const outside = temporaryFolder();
  const made = new MadePaths(list, asksInDialogs);
  return { made, list, tree: temporaryFolder(), outside, path: join(outside, 'work', 'app') };
}

/** Starts `work`, holds its next `call` until `answer`, and lets the time for a link pass. */
async function whileHeld<T>(
  call: 'mkdir' | 'symlink' | 'unlink' | 'readlink',
  work: () => Promise<T>,
) {
  const real = userFiles[call];
  const calls = vi.spyOn(userFiles, call);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => {
    vi.useRealTimers();
    calls.mockRestore();
  });
  const dialog = new Promise<(isAllowed: boolean) => void>((show) => {
    calls.mockImplementationOnce(async (...args: unknown[]) => {
      if (await new Promise<boolean>(show)) return Reflect.apply(real, userFiles, args);
      throw Object.assign(new Error('not permitted'), { code: 'EPERM' });
    });
  });

  const result = work();
  const answer = await dialog;
  await vi.advanceTimersByTimeAsync(LONGER_THAN_A_LINK_MS);
  vi.useRealTimers();
  return { calls, answer, result };
}

/** Asks on a Mac for a link whose `write` waits for a dialog. */
async function linkBehindDialog(write: 'mkdir' | 'symlink') {
  const paths = newPaths(true);
  const { made, tree, path } = paths;
  const { calls, answer, result } = await whileHeld(write, () => made.link(tree, path));
  return { ...paths, writes: calls, answer, first: await result };
}

test('two commands on a Mac use a link that exists, however slowly it is read', async () => {
  const { made, tree, path } = newPaths(true);
  await made.link(tree, path);
  const linkTwice = () => Promise.all([made.link(tree, path), made.link(tree, path)]);
  const { answer, result } = await whileHeld('readlink', linkTwice);
  answer(true);
  expect(await result).toEqual(['linked', 'linked']);
});

test('a system without dialogs waits for a link that is slow to make', async () => {
  const { made, tree, path } = newPaths(false);
  const { answer, result } = await whileHeld('symlink', () => made.link(tree, path));
  answer(true);
  expect(await result).toBe('linked');
});

test('a command that asks for a link just before it becomes pending does not wait for the dialog', async () => {
  const { made, tree, path } = newPaths(true);
  const linkTwice = () => Promise.all([made.link(tree, path), made.link(tree, path)]);
  const { result } = await whileHeld('symlink', linkTwice);
  expect(await result).toEqual(['pending', 'pending']);
});

test('a command does not wait for a dialog about the removal of its link', async () => {
  const { made, tree, path } = newPaths(true);
  await made.link(tree, path);
  await whileHeld('unlink', () => made.tidy());
  expect(await made.link(tree, path)).toBe('pending');
});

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
