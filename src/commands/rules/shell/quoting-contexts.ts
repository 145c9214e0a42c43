// Finds out how a shell would read each placeholder of a command template, so that `map` can quote
// what it inserts.
import { forEachChild, type SyntaxNode } from 'unbash';
import { parseShellLine } from './shell-line.ts';

export interface Quoting {
  /** The quotes that are open there, or what else surrounds the place. Empty if nothing does. */
  readonly within:
    | ''
    | "'"
    | '"'
    | "$'"
    | 'document'
    | 'quoted document'
    | 'arithmetic'
    | 'comment';
  /**
   * It lies in backquotes, a here-document or `${…}`, which read quotes and newlines by rules of
   * their own.
   */
  readonly isNested: boolean;
  /**
   * Whether letters without quotes may mean something there, as a keyword, an operator or a part of
   * a pattern.
   */
  readonly isSyntax: boolean;
  /** In a quoted here-document: its text, and the line that ends it. */
  readonly document?: { readonly text: string; readonly delimiter: string };
}

/**
 * For parsing, each placeholder is replaced by a "marker": one character of Unicode's private use
 * area.
 */
const FIRST_MARKER = 0xe000;
export const MARKERS = /[\uE000-\uF8FF]/g;
export const markerOf = (index: number): string => String.fromCharCode(FIRST_MARKER + index);
export const indexOfMarker = (marker: string): number => marker.charCodeAt(0) - FIRST_MARKER;

const IN_LINE: Quoting = { within: '', isNested: false, isSyntax: true };
const QUOTES: Partial<Record<SyntaxNode['type'], Quoting['within']>> = {
  SingleQuoted: "'",
  AnsiCQuoted: "$'",
  DoubleQuoted: '"',
  LocaleString: '"',
};
const IN_COMMENT = /(?:^|[\s;&|(])#[^\n]*$/;

/**
 * The context of each of `count` markers, by index; an unknown one has no entry. Null if the line
 * can't be parsed.
 */
export function quotingsOf(line: string, count: number): (Quoting | undefined)[] | null {
  const script = parseShellLine(line);
  if (script === null) return null;

  // The syntax tree has no comments, so a marker in one is found by the text before it.
  const places = Array.from({ length: count }, (_, index): Quoting | undefined => {
    const before = line.slice(0, line.indexOf(markerOf(index)));
    return IN_COMMENT.test(before) ? { ...IN_LINE, within: 'comment' } : undefined;
  });

  let isValid = true;
  const visit = (node: SyntaxNode, place: Quoting): void => {
    if (node.type === 'Script' && node.errors !== undefined) isValid = false;
    for (const marker of plainTextOf(node).match(MARKERS) ?? [])
      places[indexOfMarker(marker)] = place;
    forEachChild(node, (child) => visit(child, contextOf(child, node, place)));
  };
  visit(script, IN_LINE);
  return isValid ? places : null;
}

/** The text of a node that holds no further syntax; else ''. */
function plainTextOf(node: SyntaxNode): string {
  const holdsSyntax = 'parts' in node && node.parts !== undefined;
  switch (node.type) {
    case 'Literal':
    case 'SingleQuoted':
    case 'AnsiCQuoted':
      return node.text;
    case 'ArithmeticWord':
      return holdsSyntax ? '' : node.value;
    case 'Word':
    case 'HereDocBody':
    case 'BraceExpansion':
    case 'ExtendedGlob':
      return holdsSyntax ? '' : node.text;
    default:
      return '';
  }
}

function contextOf(node: SyntaxNode, parent: SyntaxNode, outer: Quoting): Quoting {
  if (node.type === 'Script') {
    const isInBackquotes = 'text' in parent && parent.text.startsWith('`');
    return { ...IN_LINE, isNested: outer.isNested || isInBackquotes };
  }
  if (outer.within === 'arithmetic' || isEvaluated(node, parent))
    return { ...outer, within: 'arithmetic' };
  if (node.type === 'ParameterExpansion') return { ...IN_LINE, isNested: true };

  if (node.type === 'HereDocBody' && parent.type === 'HereDoc') {
    if (parent.delimiter?.quoted !== true)
      return { ...IN_LINE, within: 'document', isNested: true };
    const document = { text: node.text, delimiter: parent.delimiter.value };
    return { ...outer, within: 'quoted document', document };
  }

  if (node.type !== 'Word') return { ...outer, within: QUOTES[node.type] ?? outer.within };
  const mayBePattern = /[[{(]/.test(node.text);
  return { ...outer, isSyntax: !isOperand(node, parent) || mayBePattern };
}

/** Whether a word stands where no keyword or operator can. */
function isOperand(word: SyntaxNode, parent: SyntaxNode): boolean {
  if (parent.type === 'Command') return word !== parent.name;
  return parent.type === 'Redirect' || parent.type === 'Assignment' || parent.type === 'For';
}

const EVALUATING_TEST = /^-(eq|ne|[lg][te]|v)$/;
const MARKER_IN_INDEX = /^\[[^\]]*[\uE000-\uF8FF]/;

/**
 * Whether bash evaluates the node once more after it has removed the quotes, and so runs a `$(…)`
 * in them.
 */
function isEvaluated(node: SyntaxNode, parent: SyntaxNode): boolean {
  if (node.type.startsWith('Arithmetic')) return node.type !== 'ArithmeticFor';
  if (parent.type === 'TestBinary' || parent.type === 'TestUnary')
    return EVALUATING_TEST.test(parent.operator);
  if (parent.type === 'Redirect') return parent.operator === '>&';
  if (parent.type === 'ArrayValue') return 'text' in node && MARKER_IN_INDEX.test(node.text);
  return parent.type === 'Slice' || ('index' in parent && parent.index === node);
}
