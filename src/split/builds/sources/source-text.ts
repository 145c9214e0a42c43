// Finds in the text of a source or header what makes its object depend on more than the files that
// the compiler lists. It also looks at branches of `#if` that are not taken, and so errs on the
// side of compiling here.

export interface TextFindings {
  /** If the file uses the macro, it gets another node's clock and zone, or the time of a copy. */
  readonly namesClock: boolean;
  /** The assembler reads a file, which no list of headers has. */
  readonly readsFileInAssembly: boolean;
  /** The names that `#include` spells out. */
  readonly includes: readonly string[];
  /**
   * What `__has_include` and its like ask for, each with its `<` or `"`. gcc does not list these
   * headers. Null if a macro computes one of the names.
   */
  readonly askedHeaders: readonly string[] | null;
}

const CLOCK = /\b__(?:DATE|TIME|TIMESTAMP)__\b/;
const LITERAL_OR_COMMENT = /("(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*')|\/\*[^]*?\*\/|\/\/.*/g;
/** A directive may be put together from several strings, as in `".inc" "bin"`. */
const inPieces = (word: string): string => ['', ...word.split('')].join(String.raw`(?:"\s*")?`);
/** `options.include "` is no directive, but `\n.include "` is one. */
const FILE_IN_ASSEMBLY = new RegExp(
  String.raw`\.(?:${inPieces('incbin')}|(?<=(?:^|\W|\\[nt])\.)${inPieces('include')}\s*["\\])`,
  'i',
);
const INCLUDE = /^[ \t]*#[ \t]*include(?:_next)?[ \t]*["<]([^">\n]+)/gm;

/** Also matches a project's own name for the question, such as `FMT_HAS_INCLUDE`. */
const ASKER = String.raw`\w*has_(?:include|embed)\w*`;
/** A file may begin with the three bytes of a byte order mark. */
const DIRECTIVE = /^(?:\xEF\xBB\xBF)?[ \t\f]*(?:#|%:)[ \t]*(?:if|elif|define)\b.*/gm;
const PLAIN_QUESTION = new RegExp(String.raw`\b${ASKER}\s*\(\s*(<[^>]+|"[^"]+)`, 'gi');
/** These name the question, and ask for no header. */
const NO_QUESTIONS = [
  String.raw`\bdefined\b[\s(]*${ASKER}`,
  String.raw`\bdefine\s+${ASKER}\((\w+)\)[\s(]*${ASKER}\s*\(\s*\1\s*\)`,
  String.raw`\bdefine\s+${ASKER}(?:\s+${ASKER}\s*$)?`,
].map((form) => new RegExp(form, 'gi'));
/** A constant such as `CONFIG_HAS_INCLUDES` is none. */
const OTHER_QUESTION = new RegExp(String.raw`\b__has_(?:include|embed)|\b${ASKER}\s*\(`, 'i');

export const findingsIn = (text: string): TextFindings => ({
  namesClock: CLOCK.test(text) && CLOCK.test(withoutComments(text)),
  readsFileInAssembly: FILE_IN_ASSEMBLY.test(text),
  includes: [...text.matchAll(INCLUDE)].map(([, name = '']) => name),
  askedHeaders: /has_(?:include|embed)/i.test(text) ? headersAskedIn(text) : [],
});

const withoutComments = (text: string): string =>
  text.replaceAll(LITERAL_OR_COMMENT, (_, literal?: string) => literal ?? ' ');

function headersAskedIn(text: string): string[] | null {
  const questions = directivesIn(text).map(withOnlyQuestions).join('\n');
  if (OTHER_QUESTION.test(questions.replaceAll(PLAIN_QUESTION, ''))) return null;

  const headers = [...questions.matchAll(PLAIN_QUESTION)].map(([, header = '']) => header);
  return [...new Set(headers)];
}

/**
 * A comment may stand before a directive, or spread it over several lines. But what looks like a
 * comment may be none, as in a raw string. So the text is read both with and without them.
 */
function directivesIn(text: string): string[] {
  const joined = text.replaceAll(/\\\r?\n/g, '');
  return [joined, withoutComments(joined)].flatMap((reading) => reading.match(DIRECTIVE) ?? []);
}

const withOnlyQuestions = (directive: string): string =>
  NO_QUESTIONS.reduce((rest, form) => rest.replaceAll(form, ''), withoutComments(directive));
