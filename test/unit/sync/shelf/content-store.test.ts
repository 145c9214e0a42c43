import { mkdirSync, rmdirSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { hashOf } from '../../../../src/sync/files/file-content.ts';
import { ContentStore } from '../../../../src/sync/shelf/content-store.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
const needed = Buffer.from('needed');
const spare = Buffer.alloc(100);

function withBoth(): { folder: string; contents: ContentStore } {
  const folder = temporaryFolder();
  const contents = new ContentStore(folder);
  for (const bytes of [needed, spare]) contents.keep(hashOf(bytes), bytes);
  contents.flush();
  return { folder, contents };
}

it('the content store loses nothing if a pack cannot be written anew', () => {
  const { folder, contents } = withBoth();
  const compact = (): void => contents.keepOnly((hash) => hash === hashOf(needed));
  mkdirSync(join(folder, 'pack-1'));
  expect(compact).toThrow('EISDIR');
  rmdirSync(join(folder, 'pack-1'));
  compact();

  const reopened = new ContentStore(folder);
  expect(reopened.read(hashOf(needed))).toEqual(needed);
  expect(reopened.read(hashOf(spare))).toBeNull();
});

it('the content store keeps an only copy again if a power cut has shortened its pack', () => {
  const { folder } = withBoth();
  truncateSync(join(folder, 'pack-0'), 2);
  const contents = new ContentStore(folder);
  contents.keepVerified(hashOf(needed), needed);
  contents.flush(true);
  expect(new ContentStore(folder).read(hashOf(needed))).toEqual(needed);
});
