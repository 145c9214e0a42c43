import type { Variables } from '../../../util/index.ts';

const LOCALE_VARIABLE =
  /^(?:LANG|LC_(?:ALL|CTYPE|COLLATE|MESSAGES|MONETARY|NUMERIC|TIME|ADDRESS|IDENTIFICATION|MEASUREMENT|NAME|PAPER|TELEPHONE))$/;
const CHARACTER_SET = /\.[^@]*/;
const UTF8 = /(?:^|\.)utf-?8(?:@|$)/i;
/** Fallbacks for a missing UTF-8 locale, the best first. macOS 13 has only the second. */
const USUAL_UTF8 = ['C.UTF-8', 'en_US.UTF-8'];

/** A terminal on macOS gives LC_CTYPE this value, which says nothing of a language. */
const ONLY_CHARACTER_SET = 'UTF-8';

export const isLocaleVariable = (name: string): boolean => LOCALE_VARIABLE.test(name);

export const withoutLocale = (env: Variables): Variables =>
  Object.fromEntries(
    Object.entries(env).filter(([name]) => !isLocaleVariable(name) && name !== 'LANGUAGE'),
  );

/**
 * Spells a locale as `locale -a` of glibc does (`en_US.utf8`). glibc accepts any spelling of the
 * character set.
 */
const asGlibcLists = (locale: string): string =>
  locale.replace(CHARACTER_SET, (set) => set.toLowerCase().replaceAll('-', ''));

/**
 * Returns `wanted` if the machine has that locale. Otherwise returns an installed one, with UTF-8
 * if `wanted` has it.
 * @param present what `locale -a` lists there; empty if that is not known
 */
export function usableLocale(wanted: string, present: readonly string[]): string {
  const has = (locale: string): boolean =>
    present.includes(locale) || present.includes(asGlibcLists(locale));
  if (present.length === 0 || ['', 'C', 'POSIX'].includes(wanted) || has(wanted)) return wanted;
  if (!UTF8.test(wanted)) return 'C';
  const respelled = wanted.replace(CHARACTER_SET, '.UTF-8');
  return [respelled, ...USUAL_UTF8].find(has) ?? present.find((locale) => UTF8.test(locale)) ?? 'C';
}

/**
 * The locales of an environment that a machine replaces by more than another spelling.
 * @param kept as for `withUsableLocales`
 */
export function missingLocales(
  env: Variables,
  present: readonly string[],
  kept: readonly string[] = [],
): string[] {
  const inEffect = env['LC_ALL'] ? ['LC_ALL'] : Object.keys(env).filter(isLocaleVariable);
  const wanted = inEffect.filter((name) => !kept.includes(name)).map((name) => env[name] ?? '');
  const isMissing = (locale: string): boolean =>
    locale !== ONLY_CHARACTER_SET &&
    asGlibcLists(usableLocale(locale, present)) !== asGlibcLists(locale);
  return [...new Set(wanted)].filter(isMissing);
}

export function withUsableLocales(
  env: Variables,
  present: readonly string[],
  kept: readonly string[] = [],
): Variables {
  const names = Object.keys(env).filter((name) => isLocaleVariable(name) && !kept.includes(name));
  return {
    ...env,
    ...Object.fromEntries(names.map((name) => [name, usableLocale(env[name] ?? '', present)])),
  };
}
