import { expect, test } from 'vitest';
import { largestFolders, whyTooLarge } from '../../../../src/sync/rules/largest-folders.ts';

const spread = (folder: string, count: number, weight: number) =>
  Array.from({ length: count }, (_, index) => ({ path: `${folder}/${index}`, weight }));

const FILES = [
  ...spread('data/raw', 50, 100),
  ...spread('data/small', 2, 1),
  ...spread('src/a', 5, 10),
  ...Array.from({ length: 30 }, (_, index) => spread(`many/m${index}`, 1, 1)).flat(),
  { path: 'top', weight: 3 },
];

test('the largest folder is listed first', () => {
  expect(largestFolders(FILES)[0]).toEqual({ path: 'data/raw', weight: 5000 });
});

test('at most ten of the largest folders are listed', () => {
  expect(largestFolders(FILES).length).toBeLessThanOrEqual(10);
});

test('none of the largest folders that are listed lies within another', () => {
  const paths = largestFolders(FILES).map(({ path }) => path);
  for (const path of paths) {
    expect(paths.filter((other) => path !== '' && other.startsWith(`${path}/`))).toEqual([]);
  }
});

test('the message about a project with too many files names the limit and the fullest folders', () => {
  const files = ['a', 'b/c', 'b/d'].map((path) => ({ path, weight: 1 }));
  const message = whyTooLarge(files, 'files_max', 2);
  expect(message).toContain('3 files, more than the 2 of workspaces.files_max');
  expect(message).toContain('b (2), the root itself (1)');
});

test('the message about a project with too many bytes names the limit and the largest folders', () => {
  const files = [{ path: 'x/a\u001b', weight: 3 * 1024 * 1024 }];
  const message = whyTooLarge(files, 'project_bytes_max', 1024 * 1024);
  expect(message).toContain('3 MiB, more than the 1 MiB of workspaces.project_bytes_max');
  expect(message).toContain('x (3.0 MiB)');
});

test('the message about too large a project gives each folder a unit that fits its size', () => {
  const files = [
    { path: 'big/a', weight: 2_000_000 },
    { path: 'small/b', weight: 300 },
  ];
  expect(whyTooLarge(files, 'project_bytes_max', 1_000_000)).toContain(
    'big (1.9 MiB), small (300 B)',
  );
});
