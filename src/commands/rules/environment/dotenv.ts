// Reads files such as `.env`, which each tool parses a little differently.

/** Matches a name and the rest of its line. dotenv also takes a colon. */
export const DOTENV_LINE = /^\uFEFF?[ \t]*(?:export[ \t]+)?(\w+)[ \t]*[=:](.*)/gm;

const COMMENT = /(?:^|\s)#.*/gm;
/** `A=`, `A:` and `"A":`, anywhere in a line. `${A:-b}` only reads a variable. */
const ASSIGNED = /(?<=^|[\s;&,]|(?<!\$)\{)["']?(\w+)["']?[ \t]*[=:]/gm;
/** `export A`, and the words of csh and fish for it. */
const EXPORTED = /\b(?:export|setenv|set(?: -[\w-]+){1,4}) (\w+)/g;

/** The variables that a script or a file of settings may set, in whichever format. */
export function variablesSetBy(text: string): string[] {
  const code = text.replaceAll(COMMENT, '');
  return [...code.matchAll(ASSIGNED), ...code.matchAll(EXPORTED)].map(([, name = '']) => name);
}
