// Parses shell lines with the library `unbash`, and guards against its slow cases and the errors
// that it overlooks.
import {
  type Assignment,
  forEachChild,
  parse,
  type ParsedScript,
  type SyntaxNode,
  type Word,
  type WordPart,
} from 'unbash';
import type { CommandArg } from '../../../settings/rules/command-pattern.ts';

/**
 * Limit for a line's number of substitutions times its length. The parser rereads the rest of the
 * line at each `$(`, `<(` or `>(`, which takes some tenths of a second at this limit. Handwritten
 * scripts stay below a twentieth of it.
 */
const PARSE_WORK_MAX = 1_000_000;
const SUBSTITUTION = /[$<>](?:\\\n)*\(/g;
/**
 * A here-document whose delimiter holds a substitution. No shell expands it, and the parser takes
 * ages over many.
 */
const STRANGE_DELIMITER = /(?<!<)<<-?(?:[ \t]|\\\n)*[^\s;&|<>]*(?:\$(?:\\\n)*\(|`)/;

/**
 * Parses one or more lines as bash(1) does. If bash would refuse them, the result has `errors` and
 * the commands that could be read. Returns null if parsing might take too long. Throws RangeError
 * if functions nest too deeply.
 */
export function parseShellLine(text: string): ParsedScript | null {
  const substitutions = text.match(SUBSTITUTION)?.length ?? 0;
  const isTooSlow = substitutions * text.length > PARSE_WORK_MAX || STRANGE_DELIMITER.test(text);
  return isTooSlow ? null : parse(text);
}

/** Null if bash would refuse the line, or if it can't be parsed. */
export function parseWholeLine(text: string): ParsedScript | null {
  const script = unlessTooDeep(() => parseShellLine(text));
  return script?.errors === undefined ? script : null;
}

/** Null if the parser runs out of stack. */
export function unlessTooDeep<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}

/** Reads a word without its quotes. A substitution becomes `$(…)`. */
export function readWord(word: Word | Assignment): CommandArg {
  if (word.type === 'Assignment') return { text: word.text, dynamic: true };
  return word.parts === undefined
    ? { text: word.value, dynamic: OPEN_ARITHMETIC.test(word.text) }
    : joinedParts(word.parts.map(readPart));
}

/** Matches an unclosed `$[`. A shell refuses it, but the parser treats it as text. */
const OPEN_ARITHMETIC = /(?<!\\)\$\[/;

const joinedParts = (parts: readonly CommandArg[]): CommandArg => ({
  text: parts.map(({ text }) => text).join(''),
  dynamic: parts.some(({ dynamic }) => dynamic),
});

function readPart(part: WordPart): CommandArg {
  switch (part.type) {
    case 'Literal':
      return { text: part.value, dynamic: OPEN_ARITHMETIC.test(part.text) };
    case 'SingleQuoted':
    case 'AnsiCQuoted':
      return { text: part.value, dynamic: false };
    case 'DoubleQuoted':
    case 'LocaleString':
      return joinedParts(part.parts.map(readPart));
    case 'CommandExpansion':
      return { text: part.text.startsWith('`') ? '`…`' : '$(…)', dynamic: true };
    case 'ProcessSubstitution':
      return { text: `${part.operator}(…)`, dynamic: true };
    default:
      return { text: part.text, dynamic: true };
  }
}

const PARENTHESIS = /(?:[ \t]|\\\n)*\(/y;

/**
 * Whether a parenthesis follows a command's name, as in `make (x`. A shell refuses that, but the
 * parser ignores it.
 */
export function hasParenthesisAfter(source: string, name: Word): boolean {
  PARENTHESIS.lastIndex = name.end;
  return PARENTHESIS.test(source);
}

/**
 * Whether a line is one command without shell features. Also finds faults between words, which the
 * parser skips.
 */
export function isPlainCommand(text: string, { commands, errors }: ParsedScript): boolean {
  const command = commands[0]?.command;
  if (errors !== undefined || command?.type !== 'Command' || command.name === undefined)
    return false;

  const words = [command.name, ...command.args];
  const gapsBefore = words.map((word, at) => text.slice(words[at - 1]?.end ?? 0, word.pos));
  const gapAfter = text.slice(words.at(-1)?.end);
  const hasOnlyWords = [...gapsBefore, gapAfter].every((gap) => /^[ \t]*$/.test(gap));
  return hasOnlyWords && !words.some(isExpandedByShell);
}

export const isExpandedByShell = (word: Word | Assignment): boolean =>
  word.text.startsWith('~') || readWord(word).dynamic;

/**
 * A syntax node of a line. In a subshell, as in `(cd x)`, its changes to the shell's state do not
 * last.
 */
export interface LineNode {
  readonly node: SyntaxNode;
  readonly isInSubshell: boolean;
}

const SUBSHELLS: readonly string[] = ['Subshell', 'CommandExpansion', 'ProcessSubstitution'];

/**
 * Lists all syntax nodes of a line, each before those within it. Throws RangeError if they are nested too
 * deeply.
 */
export function nodesOf(node: SyntaxNode, isInSubshell = false): LineNode[] {
  const found: LineNode[] = [{ node, isInSubshell }];
  const isInner = isInSubshell || SUBSHELLS.includes(node.type);
  forEachChild(node, (child) => found.push(...nodesOf(child, isInner)));
  return found;
}
