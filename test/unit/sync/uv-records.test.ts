import { lstatSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { scannerThere } from '../../../src/sync/scan/scanners.ts';
import { FolderEndpoint } from '../../../src/sync/endpoint/folder-endpoint.ts';
import { writeUvRecords } from '../../../src/sync/endpoint/install-records.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();
const RECORD = 'a.dist-info/uv_cache.json';

/** A tree in which the record and the folder `out` are links that lead out of it. */
function treeWithLinks() {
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
    privateFolder: own,
    scanCache: memory,
    owner: null,
    isQuiet: () => true,
  });
  const written = async (source: string, text = '"timestamp":T'): Promise<string> => {
    await writeUvRecords(root, side, [{ path: RECORD, text, source, times: ['T', 'S'] }]);
    return readFileSync(join(root, RECORD), 'utf8');
  };
  return { root, written };
}

it('a record of uv replaces a link, so that nobody learns whether its target has that text', async () => {
  const { root, written } = treeWithLinks();
  await written('', 'guess');
  expect(lstatSync(join(root, RECORD)).isFile()).toBe(true);
});

it.each(['out', 'out/app'])(
  'a record of uv tells no times of %s, which lies behind a link',
  async (source) => {
    const { written } = treeWithLinks();
    const ofMissingSource = await written('missing');
    expect(await written(source)).toBe(ofMissingSource);
  },
);

it('a record of uv tells the times of a source in the tree', async () => {
  const { written } = treeWithLinks();
  const ofMissingSource = await written('missing');
  expect(await written('app')).not.toBe(ofMissingSource);
});
