import { readFileSync } from 'node:fs';
import type * as fsModule from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { Joblog, type JoblogEntry } from '../../../../src/cli/map/joblog.ts';
import { runObject } from '../../../fixtures/fake-batch-api.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const disk = vi.hoisted(() => ({ isFull: false }));

// A full disk takes a part of what is written, and then no more.
vi.mock('node:fs', async (importOriginal) => {
  const fs = await importOriginal<typeof fsModule>();
  const writeSync = (fd: number, data: Uint8Array, at = 0): number => {
    if (!disk.isFull) return fs.writeSync(fd, data, at);
    if (at > 0) throw new Error('ENOSPC: no space left on device, write');
    return fs.writeSync(fd, data, 0, data.length - 3);
  };
  return { ...fs, writeSync };
});

const folder = temporaryFolders();
const openLog = (path: string, { resumes }: { resumes: boolean }) => new Joblog(path, resumes);
const entry = (seq: number): JoblogEntry => ({
  seq,
  startMs: 0,
  runtimeMs: 1,
  run: runObject({ executed_on: 'desk' }),
  command: 'make all',
});

test('a full disk leaves no half line in a joblog, which can be resumed', () => {
  const path = join(folder(), 'log');
  const log = openLog(path, { resumes: false });
  log.append(entry(1));
  const before = readFileSync(path, 'utf8');
  disk.isFull = true;
  expect(() => log.append(entry(2))).toThrow('ENOSPC');
  disk.isFull = false;
  log.close();
  expect(readFileSync(path, 'utf8')).toBe(before);
  const next = openLog(path, { resumes: true });
  expect([...next.earlier]).toEqual([[1, { succeeded: true, command: 'make all' }]]);
  next.close();
});
