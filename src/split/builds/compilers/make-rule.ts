// Reads the rule for make in which a compiler lists the files that it has read.

const RULE = /^(?:\\\n|.)*?:(?=\s)((?:\\\n|.)*)\n?/;
const WORD = /(?:\\ |[^ ])+/g;
const ESCAPED_CHARACTER = /\\([ #:])|\$(\$)/g;

/** @returns the files of the text's first rule, and the text behind it; null if it has none */
export function readMakeRule(text: string): { files: string[]; rest: string } | null {
  const [rule, list] = RULE.exec(text) ?? [];
  if (rule === undefined || list === undefined) return null;

  const words = list.replaceAll('\\\n', ' ').match(WORD) ?? [];
  const files = words.map((word) => word.replaceAll(ESCAPED_CHARACTER, '$1$2'));
  return { files, rest: text.slice(rule.length) };
}
