export type Variables = Readonly<Record<string, string>>;

/** Quotes a word for a POSIX shell. */
export const quoted = (text: string): string => `'${text.replaceAll("'", String.raw`'\''`)}'`;

/** Quotes a word only if a shell would not take it as it is. */
export const quoteWord = (text: string): string => (/^[\w@%+=:,./-]+$/.test(text) ? text : quoted(text));

/**
 * Fills in a shell script template: each `@name@` becomes its value, which the caller must have quoted if it is a
 * word. Lines of comment are dropped, since scripts are given on command lines and show in lists of processes.
 */
export const fillScript = (script: string, values: Readonly<Record<string, string | number>> = {}): string =>
  script
    .replaceAll(/^ *#( .*)?\n/gm, '')
    .trimEnd()
    .replaceAll(/@(\w+)@/g, (mark, name: string) => String(values[name] ?? mark));

/** A relative path as an argument that people can paste: quoted only if need be, and never taken for an option. */
export function pathWord(path: string): string {
  const word = path.startsWith('-') ? `./${path}` : path;
  return /^[\w@%+:,./-]+$/.test(word) ? word : quoted(word);
}
