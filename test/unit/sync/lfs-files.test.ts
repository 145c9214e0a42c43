import { join } from 'node:path';
import { expect, it } from 'vitest';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { firstOf } from '../../fixtures/short-run.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const LFS = '*.png filter=lfs -text\n';

it.each(
  firstOf(
    [
      ['plain attributes', LFS],
      ['a very long line among the attributes', `${'a'.repeat(250_000)}\n${LFS}`],
    ],
    1,
  ),
)(
  'a round holds back the deletion of a file of git-lfs, and not that of an ignored one, with %s',
  async (_, attributes) => {
    const root = join(temporaryFolder(), 'project');
    writeTree(root, {
      '.gitattributes': attributes,
      '.gitignore': 'dist',
      'a.png': 'a',
      'dist/b.png': 'b',
    });
    sh(root, 'git init -q');
    const ignored = { bytesMax: 1e8, filesMax: 1000 };
    const { applied } = await new RoundTrips(temporaryFolder()).run(
      root,
      "find . -name '*.png' -delete",
      { ignored },
    );
    expect(applied.changes).toMatchObject({ held_back: ['a.png'], deleted: ['dist/b.png'] });
  },
);
