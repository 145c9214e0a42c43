import { describe, expect, it } from 'vitest';
import { copyInto, SpareBuffers } from '../../../src/host/spare-buffers.ts';

const BYTES = 65_536;

describe('SpareBuffers', () => {
  it('lends memory that was given back, and never twice at a time', () => {
    const memory = new SpareBuffers(BYTES, 16);
    const [one, other] = [memory.take(BYTES), memory.take(BYTES)];
    expect(one.buffer).not.toBe(other.buffer);
    memory.giveBack(one);
    const again = memory.take(BYTES - 1000);
    expect(again.buffer).toBe(one.buffer);
    expect(again.length).toBe(BYTES - 1000);
    expect(memory.take(BYTES).buffer).not.toBe(one.buffer);
  });

  it('keeps no more spares than it may, and none of another size', () => {
    const memory = new SpareBuffers(BYTES, 16);
    const lent = [10, BYTES + 1, ...Array.from({ length: 40 }, () => BYTES)].map((bytes) => memory.take(bytes));
    for (const bytes of lent) memory.giveBack(bytes);
    const known = new Set(lent.map(({ buffer }) => buffer));
    const again = Array.from({ length: 40 }, () => memory.take(BYTES));
    expect(again.filter(({ buffer }) => known.has(buffer))).toHaveLength(16);
    expect(again.every(({ buffer }) => buffer.byteLength === BYTES)).toBe(true);
  });
});

it('copyInto changes only the bytes that it copies', () => {
  const into = Buffer.from('abcdef');
  copyInto(into, Buffer.from('XY'), 1);
  copyInto(into, new Uint8Array(0), 6);
  expect(into.toString()).toBe('aXYdef');
});
