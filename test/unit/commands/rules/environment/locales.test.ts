import { expect, test } from 'vitest';
import {
  missingLocales,
  usableLocale,
} from '../../../../../src/commands/rules/environment/locales.ts';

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

test.each<{ what: string; env: Record<string, string>; kept?: string[]; missing: string[] }>([
  { what: 'a locale that it lacks', env: { LANG: 'sv_SE.UTF-8' }, missing: ['sv_SE.UTF-8'] },
  { what: 'another spelling', env: { LANG: 'de_DE.utf8' }, missing: [] },
  { what: "the LC_CTYPE of a Mac's terminal", env: { LC_CTYPE: 'UTF-8' }, missing: [] },
  { what: 'a locale over which LC_ALL wins', env: { LANG: 'sv_SE', LC_ALL: 'C' }, missing: [] },
  { what: 'a locale that `--env` names', env: { LANG: 'sv_SE' }, kept: ['LANG'], missing: [] },
])('for $what, a node misses $missing', ({ env, kept, missing }) => {
  expect(missingLocales(env, MACOS_13, kept)).toEqual(missing);
});
