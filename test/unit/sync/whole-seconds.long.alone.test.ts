import * as fs from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { RoundTrips } from '../../fixtures/round-trips.ts';
import { readTree, temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const SET_MS = vi.hoisted(() => 1_600_000_000_500);

/** A disk as HFS+ and ext4 with small inodes are: it notes changes by whole seconds. */
vi.mock('node:fs', async (importOriginal) => {
  const real = await importOriginal<typeof fs>();
  const coarse = (name: 'lstatSync' | 'statSync' | 'fstatSync') => [
    name,
    (...args: unknown[]): unknown => {
      const stat: unknown = Reflect.apply(real[name], real, args);
      if (!(stat instanceof real.Stats)) return stat;
      stat.ctimeMs = Math.floor(stat.ctimeMs / 1000) * 1000;
      // One that was set may have more digits, as long as the disk's cache has it.
      if (stat.mtimeMs !== SET_MS) stat.mtimeMs = Math.floor(stat.mtimeMs / 1000) * 1000;
      return stat;
    },
  ];
  return {
    ...real,
    ...Object.fromEntries((['lstatSync', 'statSync', 'fstatSync'] as const).map(coarse)),
  };
});

const temporaryFolder = temporaryFolders();

it('a round sees what is rewritten within a second, with the same size, here and there', async () => {
  const root = temporaryFolder();
  const mesh = new RoundTrips(temporaryFolder());
  writeTree(root, { '.meshwork.toml': '', here: '', there: '0', kept: 'k' });
  for (let round = 1; round < 9; round++) {
    fs.writeFileSync(join(root, 'here'), String(round));
    fs.utimesSync(join(root, 'here'), SET_MS / 1000, SET_MS / 1000);
    const trip = await mesh.run(root, `cat here; echo ${round}; printf ${round} > there`);
    expect(trip.stdout).toBe(`${round}${round}\n`);
    expect(trip.applied.changes).toMatchObject({ returned: ['there'], conflicts: [] });
    expect(readTree(root)).toEqual({
      '.meshwork.toml': '',
      here: `${round}`,
      there: `${round}`,
      kept: 'k',
    });
  }
});
