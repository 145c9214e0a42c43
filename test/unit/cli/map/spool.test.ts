import { describe, expect, test } from 'vitest';
import { SpooledOutput, Spool } from '../../../../src/cli/map/spool.ts';

const KIB = 1024;

// `push` returns a promise if its sender has to wait, and otherwise nothing.
describe('the spool', () => {
  const collect = async (held: SpooledOutput): Promise<Buffer> => {
    const pieces: Uint8Array[] = [];
    await held.drain((bytes) => void pieces.push(bytes.slice()));
    return Buffer.concat(pieces);
  };

  test('the spool gives back what it was given, also when it uses its memory and its file again', async () => {
    const spool = new Spool({ memoryBytesMax: 128 * KIB, fileBytesMax: 512 * KIB });
    for (let turn = 0; turn < 20; turn++) {
      const held = new SpooledOutput(spool);
      const bytes = Buffer.alloc(500 * KIB, `turn ${turn} `);
      for (let at = 0; at < bytes.byteLength; at += 7777)
        expect(held.push(bytes.subarray(at, at + 7777))).toBeUndefined();
      held.seal();
      expect((await collect(held)).equals(bytes)).toBe(true);
    }
    spool.close();
  });

  test('pushes that a full spool has held back go on in their order', async () => {
    const spool = new Spool({ memoryBytesMax: 0, fileBytesMax: 64 * KIB });
    const first = new SpooledOutput(spool);
    const second = new SpooledOutput(spool);
    expect(first.push(Buffer.alloc(128 * KIB, 'a'))).toBeUndefined();
    const waits = [Buffer.alloc(100 * KIB, 'b'), Buffer.from('c'), Buffer.from('d')].map((bytes) =>
      second.push(bytes),
    );
    expect(waits[0]).toBeInstanceOf(Promise);
    expect(spool.full).toBe(true);
    expect((await collect(first)).byteLength).toBe(128 * KIB);
    await Promise.all(waits);
    expect((await collect(second)).toString()).toBe(`${'b'.repeat(100 * KIB)}cd`);
    spool.close();
  });

  test('output that is given up lets the pushes go on that wait for the spool', async () => {
    const spool = new Spool({ memoryBytesMax: 0, fileBytesMax: 0 });
    const held = new SpooledOutput(spool);
    const waits = held.push(Buffer.alloc(200 * KIB));
    held.discard();
    await waits;
    expect(held.push(Buffer.from('x'))).toBeUndefined();
  });
});
