import { lstatSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { scannerThere } from '../../../src/sync/scan/scanners.ts';
import { FolderEndpoint } from '../../../src/sync/endpoint/folder-endpoint.ts';
import { writeUvRecords } from '../../../src/sync/endpoint/install-records.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();
const RECORD = 'a.dist-info/uv_cache.json';

it("the reader of uv's records tells nothing of what links lead to: neither times, nor whether a file has a text", async () => {
  const root = temporary();
  const own = temporary();
  const outside = temporary();
  writeTree(outside, { 'app/pyproject.toml': '', guessed: 'guess' });
  writeTree(root, { 'app/pyproject.toml': '', 'a.dist-info/other': '' });
  symlinkSync(outside, join(root, 'out'));
  symlinkSync(join(outside, 'guessed'), join(root, RECORD));
  const memory = scannerThere({ root, hashFile: join(own, 'look') });
  const side = new FolderEndpoint({
    side: 'there',
    root,
    own,
    memory,
    owner: null,
    isQuiet: () => true,
  });
  const written = async (source: string, text = '"timestamp":T'): Promise<string> => {
    await writeUvRecords(root, side, [{ path: RECORD, text, source, times: ['T', 'S'] }]);
    return readFileSync(join(root, RECORD), 'utf8');
  };
  await written('', 'guess');
  expect(lstatSync(join(root, RECORD)).isFile()).toBe(true);
  const missing = await written('missing');
  expect([await written('out'), await written('out/app')]).toEqual([missing, missing]);
  expect(await written('app')).not.toBe(missing);
});
