import { statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { isSettled } from '../../../../src/platform/files/disk-clock.ts';
import { SmallFileReader } from '../../../../src/platform/files/small-file-reader.ts';
import { userFiles } from '../../../../src/platform/files/user-files.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const LONG_AGO = new Date('2020-01-01T00:00:00.5Z');

afterEach(() => vi.restoreAllMocks());

const readAsNewJob = (path: string) => new SmallFileReader().text(path);
const untilSettled = (path: string) =>
  vi.waitUntil(() => isSettled(statSync(path), Date.now()), { timeout: 10_000, interval: 10 });

function writeWithOldTime(path: string, text: string) {
  writeFileSync(path, text);
  utimesSync(path, LONG_AGO, LONG_AGO);
}

async function fileReadBefore(text: string) {
  const path = join(folder(), 'settings.toml');
  writeWithOldTime(path, text);
  await untilSettled(path);
  await readAsNewJob(path);
  return path;
}

describe('a small file that an earlier job has read', () => {
  it('is not opened again while it is unchanged', async () => {
    const path = await fileReadBefore('port = 5432');
    const readStart = vi.spyOn(userFiles, 'readStart');

    expect(await readAsNewJob(path)).toBe('port = 5432');
    expect(readStart).not.toHaveBeenCalled();
  });

  it('is read again after a change that has kept its size and its time', async () => {
    const path = await fileReadBefore('port = 5432');
    writeWithOldTime(path, 'port = 6379');

    expect(await readAsNewJob(path)).toBe('port = 6379');
  });

  it('is too large for a job with a lower limit all the same', async () => {
    const path = await fileReadBefore('port = 5432');

    expect(await new SmallFileReader().text(path, 4)).toBeNull();
  });
});

describe('a link that has led nowhere', () => {
  it('is read once its target exists', async () => {
    const link = join(folder(), 'link');
    const target = join(folder(), 'target');
    symlinkSync(target, link);
    await untilSettled(join(link, '..'));
    expect(await readAsNewJob(link)).toBeNull();

    writeFileSync(target, 'here');

    expect(await readAsNewJob(link)).toBe('here');
  });
});
