/** The room that trees leave to commands on a large disk that is nearly full. */
import { expect, it, vi } from 'vitest';
import { GIB, MIB } from '../../../src/util/units.ts';
import { RoundTrips } from '../../fixtures/round-trips.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const disk = vi.hoisted(() => ({ bsize: 1, blocks: 0, bavail: 0 }));
vi.mock('node:fs', async (real) => ({ ...(await real<object>()), statfsSync: () => disk }));

const temporary = temporaryFolders();

function sendWith(freeBytes: number): Promise<unknown> {
  Object.assign(disk, { blocks: 100 * GIB, bavail: freeBytes });
  const root = temporary();
  writeTree(root, { 'a.c': 'a\n' });
  return new RoundTrips(temporary(), null).begin(root);
}

it('a tree takes no files if only the reserve and little more would be left to its command', async () => {
  await expect(sendWith(30 * MIB)).rejects.toThrow('the disk there is full');
});

it('a tree takes files if they leave 64 MiB', async () => {
  await expect(sendWith(65 * MIB)).resolves.toBeDefined();
});
