import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname, resolve } from 'node:path';
import { createTwoFilesPatch } from 'diff';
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
import { BYTE_ORDER_MARK, err, isTable, MeshError, messageOf, ok, type Result, withoutMark } from '../../util/index.ts';
import { ifThere } from '../../platform/if-there.ts';
import { temporaryOf, writeTemporary } from '../../platform/replace-file.ts';
import type { Change } from './agent-interface.ts';

/** Something that setup writes into a settings file of a coding agent, and takes out again. '' stands for no file. */
export interface Entry {
  /** Returns the text with the entry added (unchanged if it is there already), or why that is impossible. */
  readonly add: (text: string) => Result<string, string>;
  readonly remove: (text: string) => Result<string, string>;
}

const NEW_FILE_MODE = 0o600;
const CONTEXT_LINES = 3;

export const copyOf = (file: string): string => `${file}.before-meshwork`;
const textOf = (file: string): string => ifThere(() => readFileSync(file, 'utf8')) ?? '';

const keepingMark =
  (change: Entry['add']): Entry['add'] =>
  (text) => {
    const changed = change(withoutMark(text));
    return changed.ok && text.startsWith(BYTE_ORDER_MARK) ? ok(BYTE_ORDER_MARK + changed.value) : changed;
  };

export const unreadable = (file: string, error: string): string =>
  `${file} ${error}. Nothing was changed: correct the file and try again`;

/** How an entry changes a file; null if nothing changes. Throws MeshError `bad_config` if the file is malformed. */
export function fileChange(file: string, { add, remove }: Entry, isRemoval: boolean): Change | null {
  const entry = { add: keepingMark(add), remove: keepingMark(remove) };
  const before = textOf(file);
  const original = isRemoval ? originalOf(file, before, entry) : null;
  const changed = original === null ? entry[isRemoval ? 'remove' : 'add'](before) : ok(original);
  if (!changed.ok) {
    throw new MeshError('bad_config', unreadable(file, changed.error));
  }
  const after = changed.value;
  if (after === before) return null;
  return {
    path: file,
    diff: unifiedDiff(before, after),
    make: () => {
      // Agents write these files, too, and may have done so while the user was being asked.
      if (textOf(file) !== before) throw new Error('it has just been changed by somebody else, so try again');
      mkdirSync(dirname(file), { recursive: true });
      if (original === null && before !== '') copyFileSync(file, copyOf(file));
      put(file, after);
      if (original !== null) rmSync(copyOf(file), { force: true });
    },
    undo: () => put(file, before),
  };
}

/** The exact text of the file before setup changed it. Null if somebody has changed the file since. */
function originalOf(file: string, text: string, { add, remove }: Entry): string | null {
  const original = [textOf(copyOf(file)), ''].find((earlier) => {
    const [added, bare] = [add(earlier), remove(earlier)];
    return earlier !== text && added.ok && added.value === text && bare.ok && bare.value === earlier;
  });
  return original ?? null;
}

function unifiedDiff(before: string, after: string): string[] {
  const patch = createTwoFilesPatch('', '', before, after, undefined, undefined, { context: CONTEXT_LINES });
  return patch.slice(patch.indexOf('@@')).trimEnd().split('\n');
}

/** Replaces a file at once, keeping its mode; an empty text removes it. If it is a link, that holds for its target. */
function put(file: string, text: string): void {
  const target = targetOf(file);
  if (text === '') return rmSync(target, { force: true });
  const mode = ifThere(() => statSync(target).mode) ?? NEW_FILE_MODE;
  writeTemporary(target, text, { flush: true });
  chmodSync(temporaryOf(target), mode);
  renameSync(temporaryOf(target), target);
}

/** Where links lead from this path, also if there is nothing yet. */
function targetOf(file: string): string {
  const link = ifThere(() => readlinkSync(file), ['ENOENT', 'EINVAL']);
  return link === null ? file : targetOf(resolve(realpathSync(dirname(file)), link));
}

// Edits JSON settings files in place, and keeps their comments and formatting.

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

/** Agents ignore a whole settings file if it has a fault or a comment. @returns null if they read it */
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

/** Adds a value, written as the rest of the text is. @param path ends with -1 to add to an array */
export function withValue(text: string, path: JSONPath, value: object): string {
  const start = text.trim() === '' ? '{}\n' : text;
  const indent = /^([ \t]+)\S/m.exec(start)?.[1] ?? '  ';
  const formattingOptions = {
    insertSpaces: !indent.startsWith('\t'),
    tabSize: indent.length,
    eol: start.includes('\r\n') ? '\r\n' : '\n',
  };
  return applyEdits(start, modify(start, path, value, { formattingOptions, isArrayInsertion: path.at(-1) === -1 }));
}

/** Cuts out one value, with its name and one comma. The library's own removal takes comments before it along. */
export function withoutValue(text: string, path: JSONPath): string {
  const root = parseTree(text, [], OPTIONS);
  const value = root && findNodeAtLocation(root, path);
  const node = value?.parent?.type === 'property' ? value.parent : value;
  if (node === undefined) return text;
  const siblings = node.parent?.children ?? [];
  const earlier = siblings[siblings.indexOf(node) - 1];
  const comma = commaBehind(text, node) ?? (earlier === undefined ? null : commaBehind(text, earlier));
  const lineStart = /\r?\n?[ \t]*$/.exec(text.slice(0, node.offset))?.index ?? node.offset;
  const cuts = [
    [lineStart, node.offset + node.length] as const,
    ...(comma === null ? [] : [[comma, comma + 1] as const]),
  ];
  return cuts.toSorted(([a], [b]) => b - a).reduce((rest, [from, to]) => rest.slice(0, from) + rest.slice(to), text);
}

function commaBehind(text: string, { offset, length }: Node): number | null {
  const scanner = createScanner(text, true);
  scanner.setPosition(offset + length);
  scanner.scan();
  return text.charAt(scanner.getTokenOffset()) === ',' ? scanner.getTokenOffset() : null;
}
