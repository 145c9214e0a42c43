import { isUtf8 } from 'node:buffer';
import { structuredPatch, type StructuredPatchHunk } from 'diff';
import { KIB } from '../../util/index.ts';

export type Version =
  | {
      readonly kind: 'file';
      readonly mode: number;
      /** Null if the file is binary or too large. */
      readonly content: Uint8Array | null;
    }
  | {
      readonly kind: 'link';
      /** A byte string. */
      readonly target: string;
    };

type Hunk = Omit<StructuredPatchHunk, 'lines'> & { readonly text: string };

/**
 * The limit for one file's hunks as JSON. A file that becomes a link has two patches, and both fit
 * a 1 MiB frame.
 */
const HUNKS_BYTES_MAX = 448 * KIB;
/**
 * Finding the shortest patch takes quadratic time in the changed lines. Beyond this many, one hunk
 * replaces everything from the first differing line to the last one.
 */
const EDIT_LINES_MAX = 2000;
const SEARCH_MS_MAX = 500;
const CONTEXT_LINES = 3;
const NO_NEWLINE = '\n\\ No newline at end of file\n';
const ESCAPES: Readonly<Record<string, string>> = {
  '\t': '\\t',
  '\n': '\\n',
  '"': '\\"',
  '\\': '\\\\',
};

/**
 * The change of one path in git's format, for `git apply` and `patch -p1`; '' if the versions are
 * known to be equal. Where the hunks would be too large, a line says that the files differ, as for
 * binary ones.
 * @param path a byte string
 */
export function unifiedDiff(path: string, before: Version | null, after: Version | null): string {
  if (before !== null && after !== null && before.kind !== after.kind) {
    return unifiedDiff(path, before, null) + unifiedDiff(path, null, after);
  }

  const from = quotedForPatch(`a/${path}`);
  const to = quotedForPatch(`b/${path}`);
  const oldName = before === null ? '/dev/null' : from;
  const newName = after === null ? '/dev/null' : to;

  const modes = modeLines(before, after);
  const body = bodyOf(oldName, newName, before, after);
  if (modes === '' && body === '') return '';
  return `diff --git ${from} ${to}\n${modes}${indexLine(before, after, body)}${body}`;
}

/**
 * Only patch(1) needs this line: it tells links by the mode, and deletes an empty file only given
 * git's empty hash.
 */
function indexLine(before: Version | null, after: Version | null, body: string): string {
  if (before?.kind === 'link' && after?.kind === 'link')
    return `index 1111111..2222222 ${modeOf(after)}\n`;
  return after === null && body === '' ? 'index e69de29..0000000\n' : '';
}

function modeLines(before: Version | null, after: Version | null): string {
  if (before === null) return after === null ? '' : `new file mode ${modeOf(after)}\n`;
  if (after === null) return `deleted file mode ${modeOf(before)}\n`;
  if (modeOf(before) === modeOf(after)) return '';
  return `old mode ${modeOf(before)}\nnew mode ${modeOf(after)}\n`;
}

function modeOf(version: Version): string {
  if (version.kind === 'link') return '120000';
  return (version.mode & 0o100) === 0 ? '100644' : '100755';
}

function bodyOf(
  oldName: string,
  newName: string,
  before: Version | null,
  after: Version | null,
): string {
  const old = bytesOf(before);
  const now = bytesOf(after);
  if (old !== null && now !== null && old.equals(now)) return '';

  const lineForBinary = `Binary files ${oldName} and ${newName} differ\n`;
  if (!isText(old) || !isText(now)) return lineForBinary;

  const hunks = hunksOf(linesOf(old.toString()), linesOf(now.toString()));
  if (Buffer.byteLength(JSON.stringify(hunks)) > HUNKS_BYTES_MAX) return lineForBinary;
  return `--- ${oldName}\n+++ ${newName}\n${hunks}`;
}

function bytesOf(version: Version | null): Buffer | null {
  if (version === null) return Buffer.alloc(0);
  if (version.kind === 'link') return Buffer.from(version.target, 'latin1');
  return version.content === null ? null : Buffer.from(version.content);
}

const isText = (bytes: Buffer | null): bytes is Buffer =>
  bytes !== null && !bytes.includes(0) && isUtf8(bytes);

/** The search takes long for each line, so it gets only those from the first change to the last. */
function hunksOf(old: readonly string[], now: readonly string[]): string {
  const shorter = Math.min(old.length, now.length);
  let sameAtStart = 0;
  while (sameAtStart < shorter && old[sameAtStart] === now[sameAtStart]) sameAtStart += 1;
  let sameAtEnd = 0;
  while (sameAtStart + sameAtEnd < shorter && old.at(-1 - sameAtEnd) === now.at(-1 - sameAtEnd))
    sameAtEnd += 1;

  const oldEnd = old.length - sameAtEnd;
  const newEnd = now.length - sameAtEnd;
  const hunks = searchHunks(old.slice(sameAtStart, oldEnd), now.slice(sameAtStart, newEnd));

  // The first hunk begins with a change and the last ends with one, so both still lack context.
  const contextAbove = old.slice(Math.max(0, sameAtStart - CONTEXT_LINES), sameAtStart);
  const contextBelow = old.slice(oldEnd, oldEnd + CONTEXT_LINES);
  const texts = hunks.map(({ oldStart, oldLines, newStart, newLines, text }, at) => {
    const above = at === 0 ? contextAbove : [];
    const below = at === hunks.length - 1 ? contextBelow : [];
    const shift = sameAtStart - above.length;
    const added = above.length + below.length;
    const head = hunkHead(oldStart + shift, oldLines + added, newStart + shift, newLines + added);
    return head + marked(' ', above) + text + marked(' ', below);
  });
  return texts.join('');
}

function searchHunks(old: readonly string[], now: readonly string[]): Hunk[] {
  const limits = { context: CONTEXT_LINES, maxEditLength: EDIT_LINES_MAX, timeout: SEARCH_MS_MAX };
  const patch = structuredPatch('', '', old.join(''), now.join(''), '', '', limits);
  if (patch !== undefined)
    return patch.hunks.map((hunk) => ({ ...hunk, text: `${hunk.lines.join('\n')}\n` }));

  const text = marked('-', old) + marked('+', now);
  return [{ oldStart: 1, oldLines: old.length, newStart: 1, newLines: now.length, text }];
}

const linesOf = (text: string): string[] => text.match(/[^\n]*\n|[^\n]+/g) ?? [];

const marked = (mark: string, lines: readonly string[]): string =>
  lines.map((line) => `${mark}${line}${line.endsWith('\n') ? '' : NO_NEWLINE}`).join('');

function hunkHead(oldStart: number, oldLines: number, newStart: number, newLines: number): string {
  return `@@ -${rangeOf(oldStart, oldLines)} +${rangeOf(newStart, newLines)} @@\n`;
}

function rangeOf(start: number, lines: number): string {
  // An empty range is named by the line before it.
  if (lines === 0) return `${start - 1},0`;
  return lines === 1 ? `${start}` : `${start},${lines}`;
}

/**
 * Quotes a name with more than printable ASCII as git does, and also one with spaces, which
 * patch(1) would split.
 */
function quotedForPatch(name: string): string {
  const escaped = name.replaceAll(
    /[^ -~]|["\\]/g,
    (byte) => ESCAPES[byte] ?? `\\${byte.charCodeAt(0).toString(8).padStart(3, '0')}`,
  );
  return escaped === name && !name.includes(' ') ? name : `"${escaped}"`;
}
