// How often an executor asks the system for open files. On macOS each question is a run of lsof.
import { spawn } from 'node:child_process';
import { closeSync, linkSync, openSync, renameSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { system } from '../../../src/platform/system/this-system.ts';
import { AHEAD_FILE_BYTES_MAX } from '../../../src/protocol/sync/tree-calls.ts';
import { FolderEndpoint } from '../../../src/sync/endpoint/folder-endpoint.ts';
import { filesAhead } from '../../../src/sync/trees/files-ahead.ts';
import { bytesOfText, MeshError } from '../../../src/util/index.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { Bench } from './scan/bench.ts';

const temporary = temporaryFolders();
// No hash is proved of a file that has just changed, so the clock is an hour ahead of the disk's.
beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 3_600_000 }));
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** A scanned tree with the new files `app` and `log`. */
async function afterBuild(appBytes = AHEAD_FILE_BYTES_MAX) {
  const made = new Bench(temporary(), { app: 'x'.repeat(appBytes), log: 'built' });
  const { root, scanner } = made;
  const endpoint = new FolderEndpoint({
    side: 'there',
    root,
    privateFolder: temporary(),
    scanCache: scanner,
    owner: null,
    isQuiet: () => true,
  });
  const { entries } = await made.scan();
  const tree = { root: bytesOfText(root), endpoint, scanner };
  const scan = { entries, difference: [...entries] };

  return {
    made,
    questions: vi.spyOn(system, 'filesBeingWritten'),
    answer: async ({ hasJobs = false } = {}) =>
      (await filesAhead(tree, scan, { wanted: 'all', mayBeOpen: true, hasJobs })).ahead,
    hashAll: () =>
      endpoint.hash(
        [...entries].flatMap(([path, entry]) =>
          entry.kind === 'file' ? { ...entry, path, prefixBytes: 0 } : [],
        ),
      ),
    open(path: string): number {
      const fd = openSync(made.at(path), 'a');
      // The files of the process that asks don't count.
      const writer = spawn('cat', { stdio: ['pipe', fd, 'ignore'] });
      onTestFinished(() => {
        writer.kill();
        closeSync(fd);
      });
      return fd;
    },
    during(step: 'read' | 'hash', act: () => void): void {
      const real = endpoint[step].bind(endpoint);
      vi.spyOn(endpoint, step).mockImplementationOnce((files: unknown) => {
        act();
        return real(files as never) as never;
      });
    },
  };
}

test.each([1, AHEAD_FILE_BYTES_MAX])(
  'a build of %i bytes is sent ahead with one question',
  async (bytes) => {
    const tree = await afterBuild(bytes);
    expect(await tree.answer()).toEqual({
      files: [
        ['app', bytes],
        ['log', 5],
      ],
      closed: ['app', 'log'],
    });
    expect(tree.questions).toHaveBeenCalledTimes(1);
  },
);

test('the same question proves the hashes of a build that is fetched later', async () => {
  const tree = await afterBuild(AHEAD_FILE_BYTES_MAX + 1);
  await tree.answer();
  await tree.hashAll();
  expect((await tree.made.scan()).entries.get('app')).toMatchObject({ hash: expect.any(String) });
  expect(tree.questions).toHaveBeenCalledTimes(1);
});

test('a file that is opened during the reading is not called closed', async () => {
  const tree = await afterBuild();
  tree.during('read', () => tree.open('log'));
  expect((await tree.answer()).closed).toEqual(['app']);
});

test('a file that is opened and written during the hashing is not called closed', async () => {
  const tree = await afterBuild();
  tree.during('hash', () => writeSync(tree.open('log'), 'more'));
  expect((await tree.answer()).closed).toEqual(['app']);
});

test('a file that a running job opens during the hashing is not called closed', async () => {
  const tree = await afterBuild();
  tree.during('hash', () => tree.open('log'));
  expect((await tree.answer({ hasJobs: true })).closed).toEqual(['app']);
});

test('an open file that has replaced the scanned one is not called closed', async () => {
  const tree = await afterBuild();
  tree.open('new');
  renameSync(tree.made.at('new'), tree.made.at('log'));
  expect((await tree.answer()).closed).toEqual(['app']);
});

test('a file that is open by a name which the scan does not know is not called closed', async () => {
  const tree = await afterBuild();
  linkSync(tree.made.at('log'), join(tree.made.home, 'other'));
  tree.open('../other');
  expect((await tree.answer()).closed).toEqual(['app']);
});

test('a file that was opened since an earlier question is not called closed', async () => {
  const tree = await afterBuild(AHEAD_FILE_BYTES_MAX + 1);
  await tree.answer();
  tree.open('log');
  expect((await tree.answer()).closed).toEqual(['app']);
});

test('no file is called closed if the system gives no answer', async () => {
  const tree = await afterBuild();
  tree.questions.mockImplementation(() => {
    throw new MeshError('io', 'lsof has failed');
  });
  await expect(tree.answer()).rejects.toThrow('lsof has failed');
});
