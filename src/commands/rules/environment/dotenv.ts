// Reads files such as `.env`, which each tool parses a little differently.
import type { Variables } from '../../../util/index.ts';

/** Matches a name and the rest of its line. dotenv also takes a colon. */
export const DOTENV_LINE = /^\uFEFF?[ \t]*(?:export[ \t]+)?(\w+)[ \t]*[=:](.*)/gm;
/** A value in quotes may have several lines. */
const QUOTED = /^[ \t]*(?:"((?:[^"\\]|\\[^])*)"|'([^']*)')/;
const REFERENCE = /(?<!\\)\$(?:\{(\w+)(?::?-([^{}]*))?\}|(\w+))/g;
const ESCAPED: Variables = { n: '\n', r: '\r' };

/** The variables to which the text gives the value that they have. */
export function variablesGivenBy(text: string, variables: Variables): string[] {
  const givesValue = ({ 0: line, 1: name = '', 2: rest = '', index }: RegExpExecArray): boolean => {
    if (!Object.hasOwn(variables, name)) return false;
    const [, inDouble, inSingle] = QUOTED.exec(text.slice(index + line.length - rest.length)) ?? [];
    // Tools differ in whether a comment needs a space before it.
    const written = [inDouble ?? inSingle ?? rest, rest.split('#')[0], rest.split(/\s#/)[0]];
    // A shell that sources a file with CRLF keeps the CR.
    const value = variables[name]?.trim();
    // `A=${A}` only passes on what the shell had.
    const others = { ...variables, [name]: '' };
    return written.some((one = '') =>
      [one, expanded(one, others)].some((it) => it.trim() === value),
    );
  };
  return [...text.matchAll(DOTENV_LINE)].filter(givesValue).map(([, name = '']) => name);
}

function expanded(written: string, variables: Variables): string {
  const filled = (_: string, inBraces?: string, fallback = '', bare = ''): string =>
    variables[inBraces ?? bare] || fallback;
  return written
    .replaceAll(REFERENCE, filled)
    .replaceAll(/\\(.)/g, (_, char: string) => ESCAPED[char] ?? char);
}
