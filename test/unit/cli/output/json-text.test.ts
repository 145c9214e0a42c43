import { expect, test, describe } from 'vitest';
import { jsonText } from '../../../../src/cli/output/print.ts';

const hostile = {
  label: '\u009b2J\u009d0;owned\u009c',
  del: '\u007f',
  bidi: '\u202eevil\u2066',
  text: 'é\n\u001b[0m',
  plain: '\\u009b',
};

describe.each([0, 2])('with an indent of %i', (indent) => {
  const text = jsonText(hostile, indent);

  test('JSON from other nodes keeps its meaning', () => {
    expect(JSON.parse(text)).toEqual(hostile);
  });

  test('JSON from other nodes holds nothing that a terminal obeys', () => {
    expect(text.replaceAll('\n', '')).not.toMatch(/[\p{Cc}\p{Cf}\u2028\u2029]/u);
  });

  test('JSON from other nodes keeps letters with accents readable', () => {
    expect(text).toContain('é');
  });
});
