import {
  applyEdits,
  createScanner,
  findNodeAtLocation,
  type JSONPath,
  modify,
  type Node,
  parse,
  type ParseError,
  parseTree,
  printParseErrorCode,
} from 'jsonc-parser';
import { BYTE_ORDER_MARK, err, isTable, messageOf, ok, type Result } from '../../util/index.ts';

const OPTIONS = { allowTrailingComma: true };

/** Reads a JSON object that may have comments. An empty file is an empty object. */
export function readObject(text: string): Result<Readonly<Record<string, unknown>>, string> {
  if (text.trim() === '') return ok({});
  const errors: ParseError[] = [];
  const value: unknown = parse(text, errors, OPTIONS);
  const [first] = errors;
  if (first !== undefined) {
    const line = text.slice(0, first.offset).split('\n').length;
    return err(`is no JSON: ${printParseErrorCode(first.error)} in line ${line}`);
  }
  return isTable(value) ? ok(value) : err('holds no JSON object');
}

/**
 * Agents ignore a whole settings file that has a syntax error or a comment.
 * @returns why; null if the file is fine
 */
export function whyIgnored(file: string, text: string, agent: string): string | null {
  if (text.startsWith(BYTE_ORDER_MARK)) {
    return `${agent} ignores all of ${file}, since it begins with a byte order mark: save it as UTF-8 without one`;
  }
  try {
    if (text !== '') JSON.parse(text);
    return null;
  } catch (error) {
    return `${agent} ignores all of ${file}, since it is no plain JSON: ${messageOf(error)}`;
  }
}

/** @param path ends with -1 to append to an array */
export function withValue(text: string, path: JSONPath, value: object): string {
  const document = text.trim() === '' ? '{}\n' : text;
  const indent = /^([ \t]+)\S/m.exec(document)?.[1] ?? '  ';
  const formattingOptions = {
    insertSpaces: !indent.startsWith('\t'),
    tabSize: indent.length,
    eol: document.includes('\r\n') ? '\r\n' : '\n',
  };
  return applyEdits(
    document,
    modify(document, path, value, { formattingOptions, isArrayInsertion: path.at(-1) === -1 }),
  );
}

/**
 * Removes one value, with its key and one comma. jsonc-parser's removal would also delete the
 * comments before it.
 */
export function withoutValue(text: string, path: JSONPath): string {
  const root = parseTree(text, [], OPTIONS);
  const value = root && findNodeAtLocation(root, path);
  const node = value?.parent?.type === 'property' ? value.parent : value;
  if (node === undefined) return text;

  const siblings = node.parent?.children ?? [];
  const previous = siblings[siblings.indexOf(node) - 1];
  const commaAt =
    offsetOfCommaAfter(text, node) ??
    (previous === undefined ? null : offsetOfCommaAfter(text, previous));
  const blanksStart = /\r?\n?[ \t]*$/.exec(text.slice(0, node.offset))?.index ?? node.offset;

  const cuts = [{ from: blanksStart, to: node.offset + node.length }];
  if (commaAt !== null) cuts.push({ from: commaAt, to: commaAt + 1 });
  // The later cut comes first, so that the other's offsets stay right.
  return cuts
    .toSorted((a, b) => b.from - a.from)
    .reduce((rest, { from, to }) => rest.slice(0, from) + rest.slice(to), text);
}

function offsetOfCommaAfter(text: string, { offset, length }: Node): number | null {
  const skipsBlanksAndComments = true;
  const scanner = createScanner(text, skipsBlanksAndComments);
  scanner.setPosition(offset + length);
  scanner.scan();
  return text.charAt(scanner.getTokenOffset()) === ',' ? scanner.getTokenOffset() : null;
}
