/**
 * Helpers for the shell lines of parts, and for their reports. "$mw" is a line's temporary folder.
 */
import { quoteWord } from '../util/index.ts';

export const REPORT = '"$mw/out/report"';

export const line = (...parts: readonly string[]): string =>
  parts.filter((part) => part !== '').join(' ');
export const shellWords = (words: readonly string[]): string => words.map(quoteWord).join(' ');
export const literalPattern = (text: string): string =>
  text.replaceAll(/[\\^$.*+?()[\]{}|]/g, String.raw`\$&`);
export const linesOf = (text: string): string[] =>
  text.split(/\r?\n/).filter((one) => one.trim() !== '');
export const jsonLines = (text: string): unknown[] =>
  linesOf(text).map((one): unknown => JSON.parse(one));

/**
 * Writes a small file to "$mw". The result ends with `&&`, so more of the shell line must follow.
 */
export const writeFile = (name: string, text: string): string =>
  `printf %s ${quoteWord(text)} >"$mw/${name}" &&`;
