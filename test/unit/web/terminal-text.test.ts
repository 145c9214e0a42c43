import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { piecesOf } from '../../../src/web/page/terminal-text.ts';
import { contrastOf } from '../../fixtures/contrast.ts';

const GROUND_OF_BOX = 'rgb(13, 16, 19)';

const code = (numbers: string | number): string => `\u001b[${numbers}m`;
const channelsOf = (colour = ''): number[] => (colour.match(/\d+/g) ?? []).map(Number);
const styleOf = (output: string) => piecesOf(output).at(-1)?.style ?? {};

it.each([
  { what: 'a colour that ends after a CR', output: `${code(31)}a\r${code(0)}\n`, shown: 'a\n' },
  {
    what: "git's diff of a CRLF file",
    output: `${code(31)}-a${code('')}\r\n${code(32)}+b${code('')}${code(41)}\r${code('')}\n`,
    shown: '-a\n+b\n',
  },
  { what: 'a redraw', output: `10 %\r${code(32)}done${code(0)}\r\n`, shown: 'done\n' },
  { what: 'a redraw that has only begun', output: `10 %\r\u001b[K${code(1)}`, shown: '10 %' },
  { what: 'a control character', output: 'a\b\u001b', shown: String.raw`a\u0008\u001b` },
])('the page shows the text of a line with $what', ({ output, shown }) => {
  const texts = piecesOf(output).map(({ text }) => text);
  expect(texts.join('')).toBe(shown);
});

it('the page ends a colour that ends after a CR', () => {
  expect(styleOf(`${code(31)}a\r${code(0)}\nb`)).toEqual(styleOf('b'));
});

it('the page keeps a colour that began before a redraw', () => {
  expect(styleOf(`${code(31)}a\rb`)).toEqual(styleOf(`${code(31)}b`));
});

it('the page leaves readable colours as they are', () => {
  const { color, background } = styleOf(`${code('30;42')}PASS`);
  expect(channelsOf(color)).toEqual([0, 0, 0]);
  expect(channelsOf(background)).toEqual([0, 187, 0]);
});

it('the page shows dim text darker than other text', () => {
  const [dim = 0] = channelsOf(styleOf(`${code(2)}a`)['color']);
  const [plain = 0] = channelsOf(styleOf('a')['color']);
  expect(dim).toBeLessThan(plain);
});

/** The codes of all colours: with 30 those of the text, and with 40 those of the ground. */
function anyColour(base: number): fc.Arbitrary<string> {
  const byte = fc.nat(255);
  return fc.oneof(
    fc.constant(code(base + 9)),
    fc.nat(7).map((at) => code(base + at)),
    fc.nat(7).map((at) => code(base + 60 + at)),
    byte.map((at) => code(`${base + 8};5;${at}`)),
    fc.tuple(byte, byte, byte).map((channels) => code(`${base + 8};2;${channels.join(';')}`)),
  );
}

it('the page gives any colour on any other a contrast of 4.5, also if it is dim or inverse', async () => {
  const dimOrInverse = fc.subarray([code(2), code(7)]);
  await fc.assert(
    fc.property(anyColour(30), anyColour(40), dimOrInverse, (text, ground, others) => {
      const { color, background } = styleOf(`${text}${ground}${others.join('')}a`);
      const contrast = contrastOf(channelsOf(color), channelsOf(background || GROUND_OF_BOX));
      expect(contrast).toBeGreaterThanOrEqual(4.5);
    }),
    { numRuns: 500 },
  );
});
