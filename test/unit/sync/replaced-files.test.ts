// When an endpoint asks the system whether the files that it has replaced are still open.
import { appendFileSync, closeSync, linkSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { namesIn } from '../../../src/platform/files/if-there.ts';
import { system } from '../../../src/platform/system/this-system.ts';
import { FolderEndpoint } from '../../../src/sync/endpoint/folder-endpoint.ts';
import { WAITING_FILES_MAX } from '../../../src/sync/endpoint/replaced-files.ts';
import { hashOf } from '../../../src/sync/files/file-content.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { Bench } from './scan/bench.ts';

const temporary = temporaryFolders();
afterEach(() => void vi.restoreAllMocks());

function endpointWithFile(side: 'here' | 'there' = 'here') {
  const bench = new Bench(temporary(), { file: 'old\n' });
  const path = bench.at('file');
  const privateFolder = temporary();
  const start = (): FolderEndpoint =>
    new FolderEndpoint({
      side,
      root: bench.root,
      privateFolder,
      scanCache: bench.scanner,
      owner: null,
      isQuiet: () => false,
    });
  const endpoint = start();

  async function replace(text: string): Promise<void> {
    const scanned = (await bench.scan()).entries.get('file');
    if (scanned?.kind !== 'file') throw new Error('the file is missing');
    const body = Buffer.from(text);
    const seen = { ...scanned, hash: hashOf(readFileSync(path)) };
    const entry = { ...scanned, size: body.length, hash: hashOf(body), isRewritten: undefined };
    await endpoint.place([{ path: 'file', seen, entry, content: body.length }], body, false);
    await endpoint.finish();
  }

  const questions = vi.spyOn(system, 'filesBeingWritten');
  const keptFiles = (): string[] => namesIn(join(privateFolder, 'displaced'));
  return { path, start, replace, questions, keptFiles };
}

test('one question serves the files that many rounds have replaced here', async () => {
  const { replace, questions, keptFiles } = endpointWithFile();
  for (let round = 0; round <= WAITING_FILES_MAX; round++) await replace(`round ${round}\n`);
  expect(questions).toHaveBeenCalledOnce();
  expect(keptFiles()).toEqual([]);
});

test('what is written to a replaced file that waits is brought back, also after a restart', async () => {
  const { path, start, replace } = endpointWithFile();
  const fd = openSync(path, 'a');
  await replace('new\n');

  appendFileSync(fd, 'late\n');
  closeSync(fd);
  await start().finish();
  expect(readFileSync(path, 'utf8')).toBe('new\nlate\n');
});

test('a replaced file does not wait if it has another hard link', async () => {
  const { path, replace, keptFiles } = endpointWithFile();
  linkSync(path, join(temporary(), 'link'));
  await replace('new\n');
  expect(keptFiles()).toEqual([]);
});

test('a file that is replaced in a tree does not wait', async () => {
  const { replace, keptFiles } = endpointWithFile('there');
  await replace('new\n');
  expect(keptFiles()).toEqual([]);
});
