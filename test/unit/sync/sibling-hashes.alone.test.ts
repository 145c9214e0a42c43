// A node takes the hash of a sibling's file from that tree's cache, if its own scans would.
import type * as Fs from 'node:fs';
import {
  appendFileSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import type { FolderEndpoint } from '../../../src/sync/endpoint/folder-endpoint.ts';
import { hashOf } from '../../../src/sync/files/file-content.ts';
import { FileEntries, type HashedFile } from '../../../src/sync/scan/file-entries.ts';
import { SiblingFiles } from '../../../src/sync/trees/sibling-files.ts';
import type { Tree } from '../../../src/sync/trees/tree.ts';
import { KIB, MIB } from '../../../src/util/units.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { until } from '../../fixtures/until.ts';

const beforeRead = vi.hoisted(() => vi.fn<() => void>());
vi.mock('node:fs', async (original) => {
  const fs = await original<typeof Fs>();
  const readSync = (...args: Parameters<typeof fs.readSync>): number => {
    beforeRead();
    return fs.readSync(...args);
  };
  return { ...fs, readSync };
});

const temporaryFolder = temporaryFolders();
/** No file has this hash, so one that is found by it was not hashed again. */
const NOTED_HASH = hashOf(Buffer.from('noted'));
const TIME_S = 1_000_000;

/** A sibling with one file, of which a round has noted NOTED_HASH. */
function siblingWith(size: number, how: Partial<HashedFile> = {}) {
  const root = temporaryFolder();
  const own = temporaryFolder();
  const file = join(root, 'file');
  const hashFile = join(own, 'look');
  const content = Buffer.alloc(size, 'a');
  writeFileSync(file, content);
  utimesSync(file, TIME_S, TIME_S);

  const entries = new FileEntries(root, hashFile, new Map());
  const proved = { hash: NOTED_HASH, timeUs: 0, isOwnContent: true, readMs: Infinity };
  entries.note('file', { ...proved, ...how }, statSync(file));
  entries.flush();

  const staging = { newStagedName: () => 'staged', stagedPath: () => join(own, 'staged') };
  const has = async (hash: string): Promise<boolean> => {
    const siblings = new SiblingFiles([{ root, hashFile } as Tree], [['file', size]]);
    const entry = { kind: 'file', size, mode: 0o644, timeUs: 0, hash } as const;
    const filled = await siblings.fillIn([{ path: 'file', entry }], staging as FolderEndpoint);
    return filled.placings[0]?.content !== undefined;
  };
  return { file, hashFile, trueHash: hashOf(content), has };
}

it("a sibling's tiny file is hashed, whatever its cache says", async () => {
  const { has, trueHash } = siblingWith(KIB);
  expect(await has(trueHash)).toBe(true);
});

describe.each([64 * KIB, MIB + 1])("a sibling's file of %i bytes", (size) => {
  it('is found by its cached hash', async () => {
    expect(await siblingWith(size).has(NOTED_HASH)).toBe(true);
  });

  it('is not taken if its cached hash is another one', async () => {
    expect(await siblingWith(size).has(hashOf(Buffer.from('other')))).toBe(false);
  });

  it.each([
    { doubt: 'is unproved', how: { isOwnContent: false } },
    { doubt: 'was read in the tick of the last write', how: { readMs: TIME_S * 1000 } },
  ])('is hashed again if its hash $doubt', async ({ how }) => {
    const { has, trueHash } = siblingWith(size, how);
    expect(await has(NOTED_HASH)).toBe(false);
    expect(await has(trueHash)).toBe(true);
  });

  it('is not taken after a write that kept its size and time', async () => {
    const { has, file } = siblingWith(size);
    const { ctimeMs } = statSync(file);
    await until("the disk's clock has ticked", () => {
      writeFileSync(file, 'b', { flag: 'r+' });
      utimesSync(file, TIME_S, TIME_S);
      return statSync(file).ctimeMs !== ctimeMs;
    });
    expect(await has(NOTED_HASH)).toBe(false);
  });

  it('is not taken if it is written while it is read', async () => {
    const { has, file } = siblingWith(size);
    beforeRead.mockImplementationOnce(() => writeFileSync(file, 'b', { flag: 'r+' }));
    expect(await has(NOTED_HASH)).toBe(false);
  });

  it('is hashed again if the cache cannot be read', async () => {
    const { has, hashFile, trueHash } = siblingWith(size);
    rmSync(hashFile);
    symlinkSync(hashFile, hashFile);
    expect(await has(trueHash)).toBe(true);
  });

  it('is found without a write to the cache, even to a torn one', async () => {
    const { has, hashFile } = siblingWith(size);
    appendFileSync(hashFile, 'torn');
    const before = readFileSync(hashFile);
    expect(await has(NOTED_HASH)).toBe(true);
    expect(readFileSync(hashFile)).toEqual(before);
  });
});
