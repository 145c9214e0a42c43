import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { escapeControls } from '../../../src/util/escape.ts';
import { anyCharacter } from '../../fixtures/any-text.ts';

describe('escapeControls', () => {
  test.each([
    ['plain text', 'héllo wörld ✓ 日本', 'héllo wörld ✓ 日本'],
    ['an escape sequence', '\u001B[31mred', '\\u001b[31mred'],
    ['a C1 control', 'a\u009Bb\u007F', 'a\\u009bb\\u007f'],
    [
      'a bidirectional override',
      'a\u202Eb\u2066c\u200Fd\u061Ce',
      'a\\u202eb\\u2066c\\u200fd\\u061ce',
    ],
    ['line separators', 'a\u2028b\nc\rd', 'a\\u2028b\\u000ac\\u000dd'],
    ['controls at both ends', '\0a\0', '\\u0000a\\u0000'],
    ['nothing', '', ''],
  ])('escapeControls shows %s', (_what, text, escaped) => {
    expect(escapeControls(text)).toBe(escaped);
  });

  test('escapeControls leaves what is to be kept', () => {
    expect(escapeControls('a\n\tb\r', '\n\t')).toBe('a\n\tb\\u000d');
  });

  test('escapeControls leaves no control in any text', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: anyCharacter }), (text) => {
        const shown = escapeControls(text);
        expect(shown).not.toMatch(
          // oxlint-disable-next-line no-control-regex -- they are what is looked for
          /[\u0000-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/,
        );
      }),
    );
  });

  test('escapeControls changes nothing in a text that it has escaped', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: anyCharacter }), (text) => {
        const shown = escapeControls(text);
        expect(escapeControls(shown)).toBe(shown);
      }),
    );
  });
});
