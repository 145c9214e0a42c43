import { expect, test } from 'vitest';
import { usableLocale } from '../../../../../src/commands/rules/environment/locales.ts';

const LINUX = ['C', 'C.utf8', 'de_DE.utf8', 'POSIX'];
const MACOS_13 = ['C', 'de_DE.UTF-8', 'en_US.UTF-8', 'POSIX'];

test.each([
  ['UTF-8', 'C.UTF-8', LINUX],
  ['de_DE.UTF-8', 'de_DE.UTF-8', LINUX],
  ['fr_FR.ISO8859-1', 'C', LINUX],
  ['C.UTF-8', 'en_US.UTF-8', MACOS_13],
  ['de_DE.utf8', 'de_DE.UTF-8', MACOS_13],
  ['UTF-8', 'UTF-8', []],
])('the locale %s becomes %s', (wanted, usable, present) => {
  expect(usableLocale(wanted, present)).toBe(usable);
});
