import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { bytesOfText, isUtf8, losslessText, textOfBytes } from '../../../src/util/byte-text.ts';
import { anyCharacter } from '../../fixtures/any-text.ts';
import { fewer } from '../../fixtures/short-run.ts';

describe('byte strings', () => {
  it('byte strings are decoded as the platform decodes UTF-8, damage included', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (array) => {
        const bytes = Buffer.from(array).toString('latin1');
        expect(textOfBytes(bytes)).toBe(
          new TextDecoder('utf-8', { ignoreBOM: true }).decode(array),
        );
      }),
      { numRuns: fewer(3000) },
    );
  });

  it('byte strings are encoded as the platform encodes UTF-8', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: anyCharacter, maxLength: 40 }), (text) => {
        const bytes = bytesOfText(text);
        expect(bytes).toBe(Buffer.from(text, 'utf8').toString('latin1'));
        expect(textOfBytes(bytes)).toBe(Buffer.from(text, 'utf8').toString('utf8'));
        expect(isUtf8(bytes)).toBe(true);
      }),
      { numRuns: fewer(3000) },
    );
  });

  it.each([
    { flaw: 'none', bytes: 'caf\xc3\xa9\xef\xbf\xbd', text: 'caf\u00e9\ufffd' },
    { flaw: 'a cut character', bytes: '\xe2\x82\xc3\xa9', text: '\udce2\udc82\u00e9' },
    { flaw: 'a surrogate', bytes: '\xed\xa0\x80', text: '\udced\udca0\udc80' },
    { flaw: 'a long form', bytes: '\xe0\x80\xafa', text: '\udce0\udc80\udcafa' },
  ])('the lossless text of bytes with the flaw $flaw keeps each byte', ({ bytes, text }) => {
    expect(losslessText(bytes)).toBe(text);
  });

  it('bytes that are not UTF-8 are recognised', () => {
    expect(isUtf8('\xff')).toBe(false);
    expect(isUtf8('\xed\xa0\x80')).toBe(false);
    expect(isUtf8('\xc0\xaf')).toBe(false);
  });

  it('a byte that is not UTF-8 is shown as the replacement character', () => {
    expect(textOfBytes('caf\xe9.txt')).toBe('caf\ufffd.txt');
  });
});
