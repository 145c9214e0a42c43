// Writes shell lines, and reads the lines of text that programs print. In the line of a part, "$mw"
// is its temporary folder.
import type { Command } from '../client/types.ts';
import { quoteWord } from '../util/index.ts';

export const REPORT = '"$mw/out/report"';

export const line = (...texts: readonly string[]): string =>
  texts.filter((text) => text !== '').join(' ');

export const shellWords = (words: readonly string[]): string => words.map(quoteWord).join(' ');

export const lineOf = (command: Command): string =>
  command.kind === 'line' ? command.line : shellWords(command.argv);

/** What follows `run --` for this command. A shell line is one word there. */
export const typedWordsOf = (command: Command): readonly string[] =>
  command.kind === 'line' ? [command.line] : command.argv;

/** Keeps a program from taking a file's name for an option. */
export const asOperand = (path: string): string => (path.startsWith('-') ? `./${path}` : path);

export const linesOf = (text: string): string[] =>
  text.split(/\r?\n/).filter((one) => one.trim() !== '');

export const jsonLines = (text: string): unknown[] =>
  linesOf(text).map((one): unknown => JSON.parse(one));
