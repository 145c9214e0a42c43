import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { bytesOfText, textSlice } from '../../../src/mcp/results/shown-text.ts';
import { anyCharacter } from '../../fixtures/any-text.ts';
import { fewer } from '../../fixtures/short-run.ts';

const AT_END = true;
const MORE_MAY_FOLLOW = false;

const utf8 = (text: string): Uint8Array => Buffer.from(text);
const decoded = (bytes: Uint8Array): string =>
  new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
/** Also what is no UTF-8: characters, cut ones and any bytes. */
const anyBytes = fc
  .array(
    fc.oneof(
      fc.string({ unit: anyCharacter, maxLength: 6 }).map(utf8),
      fc.uint8Array({ maxLength: 4 }),
      fc.constantFrom(
        utf8('é').subarray(0, 1),
        utf8('€').subarray(0, 2),
        utf8('😀').subarray(0, 3),
      ),
    ),
    { maxLength: 12 },
  )
  .map((parts) => Uint8Array.from(Buffer.concat(parts)));

describe('text cut from bytes', () => {
  it('text cut from bytes ends between characters', () => {
    const bytes = utf8('aé€😀');
    expect(textSlice(bytes, 2, MORE_MAY_FOLLOW)).toEqual({ text: 'a', bytes: 1 });
    expect(textSlice(bytes, 9, MORE_MAY_FOLLOW)).toEqual({ text: 'aé€', bytes: 6 });
    expect(textSlice(bytes, 10, MORE_MAY_FOLLOW)).toEqual({ text: 'aé€😀', bytes: 10 });
  });

  it('text cut from bytes has its whole first character, even if that is longer than the limit', () => {
    expect(textSlice(utf8('😀x'), 1, MORE_MAY_FOLLOW)).toEqual({ text: '😀', bytes: 4 });
  });

  it('text cut from bytes holds back an incomplete first character, except at the end', () => {
    const incomplete = utf8('😀').subarray(0, 3);
    expect(textSlice(incomplete, 1, MORE_MAY_FOLLOW)).toEqual({ text: '', bytes: 0 });
    expect(textSlice(incomplete, 1, AT_END)).toEqual({ text: '\uFFFD', bytes: 3 });
  });

  it('text cut from bytes keeps a byte order mark', () => {
    expect(textSlice(utf8('\uFEFFa'), 99, AT_END)).toEqual({ text: '\uFEFFa', bytes: 4 });
  });

  it('text cut from bytes holds back what may become a character, except at the end', () => {
    expect(textSlice(Uint8Array.of(0x61, 0xe2, 0x82), 99, MORE_MAY_FOLLOW)).toEqual({
      text: 'a',
      bytes: 1,
    });
    expect(textSlice(Uint8Array.of(0x61, 0xe2, 0x82), 99, AT_END)).toEqual({
      text: 'a\uFFFD',
      bytes: 3,
    });
  });

  it('the byte that shows a sequence to be invalid belongs to the next character', () => {
    expect(bytesOfText(Uint8Array.of(0xe2, 0x61), 1)).toBe(1);
  });

  it('text cut from bytes gives, read on piece by piece, the text of the whole', async () => {
    await fc.assert(
      fc.property(anyBytes, fc.integer({ min: 1, max: 9 }), (bytes, step) => {
        let text = '';
        for (let at = 0, tries = 0; at < bytes.byteLength; tries++) {
          const slice = textSlice(bytes.subarray(at), step, AT_END);
          expect(slice.bytes).toBeGreaterThan(0);
          expect(tries).toBeLessThan(200);
          text += slice.text;
          at += slice.bytes;
        }
        expect(text).toBe(decoded(bytes));
      }),
      { seed: 5, numRuns: fewer(500) },
    );
  });

  it('text cut from bytes says of every beginning of a text how many bytes it stands for', async () => {
    await fc.assert(
      fc.property(anyBytes, (bytes) => {
        const characters = Array.from(decoded(bytes));
        for (let count = 0; count <= characters.length; count++) {
          const head = characters.slice(0, count).join('');
          const at = bytesOfText(bytes, head.length);
          expect(head + decoded(bytes.subarray(at))).toBe(decoded(bytes));
        }
      }),
      { seed: 6, numRuns: fewer(300) },
    );
  });
});
