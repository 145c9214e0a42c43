import { expect, it } from 'vitest';
import { differencesOf, differencesText } from '../../../../src/sync/rules/package-differences.ts';

const ms = (...versions: string[]) =>
  versions.map((version) => ({ name: 'ms', version, hash: '' }));

it.each([
  { here: ms('2.0.0'), there: ms('2.1.3'), text: 'ms is 2.0.0 here and 2.1.3 there' },
  { here: ms('2.0.0', '2.1.3'), there: ms('2.1.3'), text: 'ms 2.0.0 is missing there' },
  { here: ms('2.1.3'), there: ms('2.0.0', '2.1.3'), text: 'ms 2.0.0 is missing here' },
])(
  'a difference of packages names the version that a side lacks, since it may have another one: $text',
  ({ here, there, text }) => {
    expect(differencesText(differencesOf(here, there))).toBe(text);
  },
);
