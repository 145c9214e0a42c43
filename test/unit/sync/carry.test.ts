import { expect, it } from 'vitest';
import { BATCH_BYTES } from '../../../src/sync/round/contents/pipeline.ts';
import type { Endpoint } from '../../../src/sync/endpoint/folder-endpoint.ts';
import { MIB } from '../../../src/util/units.ts';
import { PIECE_BYTES } from '../../../src/protocol/sync/tree-calls.ts';
import { copyLarge } from '../../../src/sync/round/contents/large-files.ts';

const FILE_BYTES = 64 * MIB + 5;
const ZEROS = new Uint8Array(PIECE_BYTES);

/**
 * Copies a file over links that break after `linkBytes` each.
 * @returns the sizes of the pieces that each has carried
 */
async function copiedOver(linkBytes: number): Promise<number[][]> {
  const links: number[][] = [];
  let staged = 0;
  const to: Partial<Endpoint> = {
    stagedBytes: async () => staged,
    stage: async (_name, offset, _parts, { length }) => {
      expect(offset).toBe(staged);
      staged += length;
      links.at(-1)?.push(length);
      return true;
    },
  };
  const isWhole = (): boolean => staged === FILE_BYTES;
  while (!isWhole() && links.at(-1)?.length !== 0) {
    links.push([]);
    let left = linkBytes;
    const from: Partial<Endpoint> = {
      read: async (pieces) =>
        pieces.map(({ size }) => ((left -= size) < 0 ? null : ZEROS.subarray(0, size))),
    };
    const file = { path: 'a', offset: 0, size: FILE_BYTES, name: 'a', reusesOld: false };
    await copyLarge({
      ...file,
      from: from as Endpoint,
      to: to as Endpoint,
      onBytes: () => undefined,
    });
  }
  expect(staged).toBe(FILE_BYTES);
  return links;
}

it.each([1.5, 3, 7, 20])(
  'the copy of a large file loses at most a batch or an eighth of each link that breaks after %d MiB',
  async (mib) => {
    for (const pieces of (await copiedOver(mib * MIB)).slice(0, -1)) {
      const lost = mib * MIB - pieces.reduce((sum, size) => sum + size, 0);
      expect(lost).toBeLessThanOrEqual(Math.max(BATCH_BYTES, (mib * MIB) / 8));
    }
  },
);

it('the copy of a large file reaches the largest size of pieces while the link holds', async () => {
  const [pieces = []] = await copiedOver(Infinity);
  expect(pieces.slice(-5, -1)).toEqual(Array.from({ length: 4 }, () => PIECE_BYTES));
});
