import { expect, test } from 'vitest';
import { largestFolders, whyTooLarge } from '../../../../src/sync/rules/largest-folders.ts';

const spread = (folder: string, count: number, weight: number) =>
  Array.from({ length: count }, (_, index) => ({ path: `${folder}/${index}`, weight }));

test('at most ten of the largest folders are listed, the largest first and none within another', () => {
  const files = [
    ...spread('data/raw', 50, 100),
    ...spread('data/small', 2, 1),
    ...spread('src/a', 5, 10),
    ...Array.from({ length: 30 }, (_, index) => spread(`many/m${index}`, 1, 1)).flat(),
    { path: 'top', weight: 3 },
  ];
  const found = largestFolders(files);
  expect(found[0]).toEqual({ path: 'data/raw', weight: 5000 });
  expect(found.length).toBeLessThanOrEqual(10);
  const paths = found.map(({ path }) => path);
  for (const path of paths) {
    expect(paths.filter((other) => path !== '' && other.startsWith(`${path}/`))).toEqual([]);
  }
});

test('the message about too large a project names the limit and the largest folders', () => {
  const files = ['a', 'b/c', 'b/d'].map((path) => ({ path, weight: 1 }));
  expect(whyTooLarge(files, 'files_max', 2)).toContain(
    '3 files, more than the 2 of workspaces.files_max',
  );
  expect(whyTooLarge(files, 'files_max', 2)).toContain('b (2), the root itself (1)');
  const said = whyTooLarge(
    [{ path: 'x/a\u001b', weight: 3 * 1024 * 1024 }],
    'project_bytes_max',
    1024 * 1024,
  );
  expect(said).toContain('3 MiB, more than the 1 MiB of workspaces.project_bytes_max');
  expect(said).toContain('x (3.0 MiB)');
  const small = [
    { path: 'big/a', weight: 2_000_000 },
    { path: 'small/b', weight: 300 },
  ];
  expect(whyTooLarge(small, 'project_bytes_max', 1_000_000)).toContain(
    'big (1.9 MiB), small (300 B)',
  );
});
