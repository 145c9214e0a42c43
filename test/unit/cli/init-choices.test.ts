import { expect, it } from 'vitest';
import { givenLines } from '../../../src/cli/init/choices.ts';

it.each([
  { words: ['npm', 'test'], folder: '', lines: ['npm test'] },
  { words: ['npm test', 'pytest'], folder: '', lines: ['npm test', 'pytest'] },
  { words: ['make', 'a;b'], folder: '', lines: ["make 'a;b'"] },
  { words: ['make test'], folder: 'web app', lines: ["cd 'web app' && make test"] },
  { words: [''], folder: '', lines: [] },
])('`init` takes $words in the folder $folder as $lines', ({ words, folder, lines }) => {
  expect(givenLines(words, folder)).toEqual(lines);
});
