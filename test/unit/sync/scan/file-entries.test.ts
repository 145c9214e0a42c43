import { lstatSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { TimeSlice } from '../../../../src/sync/files/time-slice.ts';
import { FileEntries } from '../../../../src/sync/scan/file-entries.ts';
import type { ScannedPath } from '../../../../src/sync/scan/scan-types.ts';

const LATE_MS = 60_000;

test('a product that changed after a round read it has no hash, however late it is scanned', async () => {
  const root = mkdtempSync(join(tmpdir(), 'file-entries-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const path = 'product';
  const scanned = new Map<string, ScannedPath>();
  const files = new FileEntries(root, join(root, 'hashes'), scanned);
  writeFileSync(join(root, path), 'old');
  files.note(path, { hash: '0'.repeat(64), timeUs: 1 }, lstatSync(join(root, path)));

  writeFileSync(join(root, path), 'made again');
  const stat = lstatSync(join(root, path));
  const { ino, size, mtimeMs, ctimeMs } = stat;
  const seen: ScannedPath = { path, ino, size, mtimeMs, ctimeMs, entry: null };
  scanned.set(path, seen);
  files.begin(ctimeMs + LATE_MS);
  files.setFile(seen, stat, path, false);
  await files.finish(new TimeSlice());

  expect(seen.entry).toMatchObject({ kind: 'file', hash: null });
});
