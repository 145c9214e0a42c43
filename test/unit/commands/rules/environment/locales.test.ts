import { expect, test } from 'vitest';
import { usableLocale } from '../../../../../src/commands/rules/environment/locales.ts';

const LINUX = ['C', 'C.utf8', 'de_DE.utf8', 'POSIX'];
const MACOS_13 = ['C', 'de_DE.UTF-8', 'en_US.UTF-8', 'POSIX'];

test.each([
  { wanted: 'UTF-8', on: 'Linux', present: LINUX, usable: 'C.UTF-8' },
  { wanted: 'de_DE.UTF-8', on: 'Linux', present: LINUX, usable: 'de_DE.UTF-8' },
  { wanted: 'fr_FR.ISO8859-1', on: 'Linux', present: LINUX, usable: 'C' },
  { wanted: 'C.UTF-8', on: 'macOS 13', present: MACOS_13, usable: 'en_US.UTF-8' },
  { wanted: 'de_DE.utf8', on: 'macOS 13', present: MACOS_13, usable: 'de_DE.UTF-8' },
  { wanted: 'UTF-8', on: 'a node that lists none', present: [], usable: 'UTF-8' },
])('the locale $wanted becomes $usable on $on', ({ wanted, present, usable }) => {
  expect(usableLocale(wanted, present)).toBe(usable);
});
