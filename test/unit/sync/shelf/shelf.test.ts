import { statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Shelf, type ShelfFile } from '../../../../src/sync/shelf/shelf.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();

it('the shelf does not write a set again for records that it has already', () => {
  const path = join(temporaryFolder(), 'shelf');
  const shelf = new Shelf(path);
  const files: ShelfFile[] = [{ path: 'a', after: { kind: 'folder' }, isApplied: true }];
  const id = shelf.put({ jobs: [], nodeName: 'tower', why: 'came home', atMs: 0, files, git: [] });
  const { size } = statSync(path);

  shelf.updateFiles(id, { newRecords: files });
  expect(statSync(path).size).toBe(size);
});
