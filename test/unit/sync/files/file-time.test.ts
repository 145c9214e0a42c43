import { lstatSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { secondsToSet } from '../../../../src/sync/files/file-time.ts';
import { timeUsOf } from '../../../../src/sync/scan/disk-facts.ts';
import { fewer } from '../../../fixtures/short-run.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const YEAR_1971_S = 31_536_000;
const YEAR_2100_S = 4_102_444_800;
const anyTimeUs = fc
  .tuple(fc.integer({ min: YEAR_1971_S, max: YEAR_2100_S }), fc.integer({ min: 0, max: 999_999 }))
  .map(([seconds, microseconds]) => seconds * 1_000_000 + microseconds);

it('a file that is given a time is never newer than that, and is read back with it', async () => {
  const file = join(folder(), 'object.o');
  writeFileSync(file, '');

  const property = fc.property(anyTimeUs, (timeUs) => {
    utimesSync(file, secondsToSet(timeUs), secondsToSet(timeUs));

    const earlyByNs = BigInt(timeUs) * 1000n - lstatSync(file, { bigint: true }).mtimeNs;
    expect(earlyByNs).toBeGreaterThanOrEqual(0n);
    expect(earlyByNs).toBeLessThan(500n);
    expect(timeUsOf(file, lstatSync(file))).toBe(timeUs);
  });
  const examples: [number][] = [[1_790_000_000_123_000], [1_790_000_000_999_999]];
  await fc.assert(property, { numRuns: fewer(5000), examples });
});
