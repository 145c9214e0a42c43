// Validates the paths that other nodes send, and has the helpers for such paths. Only this file
// makes a TreePath.
import { err, escapeControls, isUtf8, ok, type Result, textOfBytes } from '../../util/index.ts';
import { TREE_PATH_BYTES_MAX } from './file-limits.ts';

declare const brand: unique symbol;
/**
 * A path below a root. It holds bytes as the file system has them, one character (U+0000 to U+00FF)
 * per byte. Its parts are separated by '/', and none is empty, '.' or '..'. `textOfBytes` makes
 * text for people.
 */
export type TreePath = string & { readonly [brand]: 'TreePath' };

const SHOWN_BYTES_MAX = 200;
const NUL_OR_NO_BYTE = /[\0\u0100-\uffff]/;
const IN_GIT = /(?:^|\/)\.git(?:\/|$)/;
const ONLY_ASCII = /^[\0-\x7f]*$/;
/** Code points that HFS+ ignores when it compares names (CVE-2014-9390). */
const INVISIBLE = /[\u200c-\u200f\u202a-\u202e\u206a-\u206f\ufeff]/g;
/**
 * Names that NTFS takes for `.git`: its short name, names with dots or spaces at the end, streams.
 */
const GIT_ALIAS = /^(?:\.git|git~1)[. ]*(?::.*)?$/;
/**
 * Only such names can be taken for `.git`: they begin with g or .g, or have the first byte of an
 * INVISIBLE.
 */
const MAY_BE_GIT = /^\.?[gG]|[\xe2\xef]/;
/**
 * Only a path that matches this can have a faulty name: one that is empty, `.`, `..`, MAY_BE_GIT or
 * NUL_OR_NO_BYTE.
 */
const MAY_HAVE_FAULTY_NAME = /(?:^|\/)(?:\.{0,2}(?:\/|$)|\.?[gG])|[\0\xe2\xef\u0100-\uffff]/;

/** Git lists all stashes but the newest only in this reflog. */
export const STASH_LOG = 'logs/refs/stash';

/** Names of files and folders that make other programs run things. */
const PROTECTED = new Set([
  '.git',
  '.claude',
  '.mcp.json',
  '.vscode',
  '.idea',
  '.envrc',
  '.husky',
  '.meshwork.toml',
  'opencode.json',
  'opencode.jsonc',
]);
/**
 * Workspaces of VS Code hold tasks, and mise runs what its settings say when a shell enters their
 * folder.
 */
const PROTECTED_PATH =
  /\.code-workspace$|(?:^|\/)\.?mise(?:\.[^/]+|\/config(?:\.[^/]+)?|\/conf\.d\/[^/]+)?\.toml$/;
/**
 * Also protected, but formatters and the like edit these: a command that names such a file may
 * change it.
 */
const PROTECTED_UNLESS_NAMED =
  /^(?:\.(?:cursor|cursorrules|devcontainer|zed|gemini|codex|opencode|lefthook|pre-commit-config\.yaml)|(?:claude|agents|gemini)(?:\.local|\.override)?\.md|\.?lefthook(?:-local)?\.(?:ya?ml|toml|jsonc?))$/;

const parsed = (bytes: string, problem: string | null): Result<TreePath, string> =>
  problem === null ? ok(bytes as TreePath) : err(`${shownPath(bytes)} ${problem}`);

export const parseTreePath = (bytes: string): Result<TreePath, string> =>
  parsed(bytes, filePathProblem(bytes));

/**
 * Parses a path that a job changed. Below `.git` all names are allowed, because `isProtected` holds
 * them back.
 */
export const parseChangedPath = (bytes: string): Result<TreePath, string> =>
  parsed(bytes, partsProblem(bytes));

/**
 * What is wrong with a path that a round exchanges, or null. Nothing of `.git` travels as a file.
 */
export function filePathProblem(bytes: string): string | null {
  return partsProblem(bytes) ?? (IN_GIT.test(bytes) ? 'lies in .git' : null);
}

const NONE_NAMED: ReadonlySet<string> = new Set();

/**
 * Whether a change to a path is held for `meshwork apply`. Files like AGENTS.md pass if the command
 * names them.
 */
export function isProtected(path: string, namedByCommand = NONE_NAMED): boolean {
  // A quick test first. Protected names have a dot, or look like `.git` to HFS+ or NTFS.
  if (!path.includes('.') && !/git~1/i.test(path)) return false;
  const names = path.split('/').map(foldedName);
  if (names.some((name) => PROTECTED.has(name) || GIT_ALIAS.test(name))) return true;
  if (PROTECTED_PATH.test(names.join('/'))) return true;
  return names.some((name) => PROTECTED_UNLESS_NAMED.test(name)) && !isWithin(path, namedByCommand);
}

/**
 * Paths with the same result are one file if case is ignored or names are normalised (APFS, HFS+,
 * ext4 casefold).
 */
export function foldedPath(path: string): string {
  if (ONLY_ASCII.test(path)) return path.toLowerCase();
  // No path has a NUL, so this equals the result of no other path.
  if (!isUtf8(path)) return `\0${path}`;
  // Upper case and back comes close to full case folding: ß and SS, the Kelvin sign and k.
  return textOfBytes(path).normalize('NFD').toUpperCase().toLowerCase().normalize('NFC');
}

const isValidTarget = (target: string): boolean =>
  target.length <= TREE_PATH_BYTES_MAX && !NUL_OR_NO_BYTE.test(target);

/**
 * Whether a link's text is relative and stays below the root. That suffices, as nothing is written
 * through links.
 */
export function isPortableLink(path: TreePath, target: string): boolean {
  if (target === '' || target.startsWith('/') || !isValidTarget(target)) return false;
  let depth = path.split('/').length - 1;
  for (const name of target.split('/')) {
    if (name === '' || name === '.') continue;
    depth += name === '..' ? -1 : 1;
    if (depth < 0) return false;
  }
  return true;
}

export function folderOf(path: string): string {
  return path.slice(0, Math.max(path.lastIndexOf('/'), 0));
}

export const nameOf = (path: string): string => path.slice(path.lastIndexOf('/') + 1);

export const childPath = (folder: string, name: string): string =>
  folder === '' ? name : `${folder}/${name}`;

function partsProblem(bytes: string): string | null {
  if (bytes === '') return 'is empty';
  if (bytes.length > TREE_PATH_BYTES_MAX) return `has more than ${TREE_PATH_BYTES_MAX} bytes`;
  if (bytes.startsWith('/')) return 'is absolute';
  if (!MAY_HAVE_FAULTY_NAME.test(bytes)) return null;
  for (const name of bytes.split('/')) {
    if (name === '') return 'has an empty part';
    if (name === '.' || name === '..') return `has '${name}' as a part`;
    const badChar = NUL_OR_NO_BYTE.exec(name)?.[0];
    if (badChar !== undefined) return badChar === '\0' ? 'has a NUL byte' : 'is not made of bytes';
    if (name !== '.git' && MAY_BE_GIT.test(name) && GIT_ALIAS.test(foldedName(name))) {
      return `has '${shownPath(name)}' as a part, which some file systems take for .git`;
    }
  }
  return null;
}

function foldedName(name: string): string {
  return foldedPath(name).replaceAll(INVISIBLE, '');
}

/**
 * A path, which has one character per byte, as text for messages: escaped, and cut after
 * SHOWN_BYTES_MAX bytes.
 */
export function shownPath(bytes: string): string {
  const text = escapeControls(textOfBytes(bytes.slice(0, SHOWN_BYTES_MAX)));
  return bytes.length > SHOWN_BYTES_MAX ? `${text}…` : text;
}

export function isWithin(path: string, roots: ReadonlySet<string>): boolean {
  if (roots.size === 0) return false;
  for (let slash = path.indexOf('/'); slash !== -1; slash = path.indexOf('/', slash + 1)) {
    if (roots.has(path.slice(0, slash))) return true;
  }
  return roots.has(path);
}
