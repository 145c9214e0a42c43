export type Variables = Readonly<Record<string, string>>;

/** Quotes a word for a POSIX shell. */
export const quoted = (text: string): string => `'${text.replaceAll("'", String.raw`'\''`)}'`;

/** Quotes a word only if a shell would not take it as it is. */
export const quoteWord = (text: string): string =>
  /^[\w@%+=:,./-]+$/.test(text) ? text : quoted(text);

/**
 * Quotes an argument for a POSIX shell (XCU 2.2.2), or for bash if lone surrogates stand for bytes
 * that are not UTF-8.
 */
export function quoteArgument(text: string): string {
  if (/^[A-Za-z0-9_./:@%+,-]+$/.test(text)) return text;
  if (!/\p{Surrogate}/u.test(text)) return quoted(text);
  const octal = (byte: string): string => `\\${(byte.charCodeAt(0) & 0xff).toString(8)}`;
  return `$'${text.replaceAll(/[\\']/g, String.raw`\$&`).replaceAll(/\p{Surrogate}/gu, octal)}'`;
}

/**
 * Fills in a shell script template: each `@name@` becomes its value, which the caller must have
 * quoted if it is a word. Lines of comment are dropped, since scripts are given on command lines
 * and show in lists of processes.
 */
export const fillScript = (
  script: string,
  values: Readonly<Record<string, string | number>> = {},
): string =>
  script
    .replaceAll(/^ *#( .*)?\n/gm, '')
    .trimEnd()
    .replaceAll(/@(\w+)@/g, (placeholder, name: string) => String(values[name] ?? placeholder));

/**
 * A relative path as an argument that people can paste: quoted only if need be, and never taken for
 * an option.
 */
export function pathWord(path: string): string {
  const word = path.startsWith('-') ? `./${path}` : path;
  return /^[\w@%+:,./-]+$/.test(word) ? word : quoted(word);
}
