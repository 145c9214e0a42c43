import { closeSync, openSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { copyWithHoles, writeWithHoles } from '../../../../src/sync/files/sparse-files.ts';
import { encodeCallFrame } from '../../../../src/sync/endpoint/call-frame.ts';
import { lacksHoles } from '../../../fixtures/needs.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { drawBytes } from '../../../fixtures/seed.ts';

const temporary = temporaryFolders();
const ZEROS = Buffer.alloc(1_000_003);
const ROOM_BYTES_MAX = 100_000;
const hasHoles = !lacksHoles(ZEROS.length);

it.each([
  ['nothing', []],
  ['zeros alone', [ZEROS]],
  ['data between zeros', [ZEROS, drawBytes(5000), ZEROS, Buffer.from([0, 1, 0]), ZEROS]],
  ['data at both ends', [Buffer.from('a'), ZEROS, Buffer.from('z')]],
])(
  'a file of %s keeps its content and takes no room for zeros, however it is cut and copied',
  (_, parts) => {
    const content = Buffer.concat(parts);
    for (const step of [content.length, 70_001]) {
      const file = join(temporary(), 'file');
      const copy = join(temporary(), 'copy');
      const fd = openSync(file, 'w');
      const starts = Array.from(
        { length: Math.ceil(content.length / step) },
        (__, at) => at * step,
      );
      for (const at of starts.toReversed()) writeWithHoles(fd, content.subarray(at, at + step), at);
      closeSync(fd);
      copyWithHoles(file, copy);
      for (const path of [file, copy]) {
        expect(readFileSync(path).equals(content)).toBe(true);
        if (hasHoles) expect(statSync(path).blocks * 512).toBeLessThan(ROOM_BYTES_MAX);
      }
    }
  },
);

it('zeros are compressed for the link, also around data that does not shrink', () => {
  // A sample from the middle of a frame tells whether it shrinks. This one sees nothing but noise.
  const noise = drawBytes(50_000);
  const body = Buffer.concat([ZEROS, noise, ZEROS]);

  const frame = encodeCallFrame({ value: null, body, mayCompress: true });

  expect(frame.length).toBeLessThan(2 * noise.length);
});
