// Says which files may be merged when both endpoints changed them, and merges texts to which both only appended, such
// as logs. The "base" is the agreed content from which both versions started.
import { MIB, NEWLINE } from '../../../util/index.ts';
import { fileOf, roleOf, type States } from './path-states.ts';

export const TEXT_BYTES_MAX = MIB;
/** Lockfiles are never merged: the result would describe an install that no package manager has made. */
const LOCKFILE = /(?:^|\/)(?:package-lock\.json|npm-shrinkwrap\.json|pnpm-lock\.yaml|go\.sum|[^/]*\.lockb?)$/;
const MADE_OF_LINES = /\.(?:txt|log|csv|tsv|jsonl|ndjson|out)$/;

export const isText = (content: Uint8Array): boolean => content.length <= TEXT_BYTES_MAX && !content.includes(0);

/** How the two versions of a path may be merged: by `lines`, only at their `ends`, or not at all (null). */
export function mergeKindOf(states: States, path: string): 'lines' | 'ends' | null {
  const versions = [fileOf(states.here.get(path)), fileOf(states.there.get(path))];
  const role = roleOf(states, path);
  if (versions.some((one) => one === undefined || one.size > TEXT_BYTES_MAX)) return null;
  if (role === 'product' || LOCKFILE.test(path)) return null;
  if (states.agreed.get(path)?.kind !== 'file') return MADE_OF_LINES.test(path) ? 'ends' : null;
  return role === 'log' ? 'ends' : 'lines';
}

/** The length of the whole lines with which both texts begin. For a file that is new on both sides, they are the base. */
export function commonLinesLength(one: Uint8Array, other: Uint8Array): number {
  let length = 0;
  for (let at = 0; at < one.length && one[at] === other[at]; at++) if (one[at] === NEWLINE) length = at + 1;
  return length;
}

/** Whether a text has all lines of another one in their order, with any others between them. */
export function hasLinesOf(text: Uint8Array, base: Uint8Array): boolean {
  let found = 0;
  for (let at = 0; at < text.length && found < base.length;) {
    const line = text.subarray(at, text.indexOf(NEWLINE, at) + 1 || text.length);
    const from = found;
    if (line.every((byte, index) => byte === base[from + index])) found += line.length;
    at += line.length;
  }
  return found === base.length;
}

/** Appends to `here` what `there` has after its base. @returns null if that would join two halves of a line */
export function mergeEnds(baseLength: number, here: Uint8Array, there: Uint8Array): Uint8Array | null {
  if (baseLength > 0 && there[baseLength - 1] !== NEWLINE) return null;
  // Texts without a final newline are two values, not lines of one list.
  if (here.length > baseLength && here.at(-1) !== NEWLINE) return null;
  const merged = new Uint8Array(here.length + there.length - baseLength);
  merged.set(here);
  merged.set(there.subarray(baseLength), here.length);
  return merged;
}
