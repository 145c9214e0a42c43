// Merges a text that both endpoints have changed, for a round, `undo` or `apply`. It is merged on
// the agreed content at its path, or on that of a file which was moved there.
import { writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import {
  areVersionsOfOneText,
  commonLinesLength,
  hasLinesOf,
  isMadeFrom,
  isText,
  mergeEnds,
  mergeKindOf,
  UNKNOWN_WRITING,
  vanishedTexts,
  type Writing,
} from '../../rules/round/merge-kinds.ts';
import {
  fileOf,
  filesOf,
  hasSameContent,
  isLog,
  type States,
  timeOf,
} from '../../rules/round/path-states.ts';
import type { FileEntry } from '../../../protocol/sync/file-entry.ts';
import { nameOf } from '../../../protocol/sync/tree-path.ts';
import { hashOf } from '../../files/file-content.ts';
import { createGit } from '../../git/run-git.ts';
import type { ProjectStore } from '../state/project-store.ts';

/**
 * To find the base of a file that is new on both sides, at most this many vanished files are read.
 */
const BASES_READ_MAX = 16;

/** The two versions of a path. */
interface Texts {
  readonly path: string;
  readonly here: Uint8Array;
  readonly there: Uint8Array;
}

interface Merged {
  readonly entry: FileEntry & { readonly hash: string };
  readonly text: Uint8Array;
}

/**
 * Merges the file here with the other side's text, if `mergeKindOf` allows that. The result is as
 * new as the newer one.
 * @returns `changed` if the file here is not as the states say, and null if the two don't merge
 */
export async function mergeFile(
  store: ProjectStore,
  states: States,
  path: string,
  there: Uint8Array,
  writing: Writing = UNKNOWN_WRITING,
): Promise<Merged | 'changed' | null> {
  const kind = mergeKindOf(states, path, writing);
  const entryHere = fileOf(states.here.get(path));
  if (kind === null || entryHere === undefined) return null;

  const [here = null] = await store.endpoint.read([{ path, offset: 0, size: entryHere.size }]);
  if (here === null || hashOf(here) !== entryHere.hash) return 'changed';
  if (!isText(here) || !isText(there)) return null;

  const base = fileOf(states.agreed.get(path));
  const texts = { path, here, there };
  const text =
    base === undefined
      ? await mergeWithoutAgreedVersion(store, states, texts, writing)
      : await mergeOnBase(store, base, kind, texts);
  if (text === null) return null;

  const hash = hashOf(text);
  // Equal texts to which nothing was appended are left to the rule for equal contents.
  if (hash === entryHere.hash && hasSameContent(entryHere, states.there.get(path))) return null;
  const timeUs = Math.max(entryHere.timeUs, timeOf(states.there.get(path)));
  return { entry: { ...entryHere, size: text.length, hash, timeUs }, text };
}

/** Keeps both additions if both sides only appended. Other changes are merged by git, if at all. */
async function mergeOnBase(
  store: ProjectStore,
  base: FileEntry,
  kind: 'lines' | 'ends',
  { here, there }: Texts,
): Promise<Uint8Array | null> {
  const hasAppended = (text: Uint8Array): boolean =>
    text.length >= base.size && hashOf(text.subarray(0, base.size)) === base.hash;
  if (hasAppended(here) && hasAppended(there)) {
    const ends = mergeEnds(base.size, here, there);
    if (ends !== null) return ends;
  }

  const baseText = kind === 'lines' ? store.contents.read(base.hash ?? '') : null;
  if (baseText !== null)
    return isText(baseText) ? mergeByGit(store, [here, baseText, there]) : null;

  // A merge may have added lines here while the file grew again there. The agreed lines are then
  // still here, in order.
  const hasOnlyGrown = hasAppended(there) && hasLinesOf(here, there.subarray(0, base.size));
  return hasOnlyGrown ? mergeEnds(base.size, here, there) : null;
}

/**
 * Merges a file that has no agreed version. Its two texts are joined as lists only if nothing shows
 * that they once had a base. If they had one, they merge on it, or conflict if it is lost.
 */
async function mergeWithoutAgreedVersion(
  store: ProjectStore,
  states: States,
  texts: Texts,
  writing: Writing,
): Promise<Uint8Array | null> {
  const { path, here, there } = texts;
  const moved = findMovedBase(store, states, texts);
  if (moved !== null) {
    const isBaseOfBoth = isMadeFrom(here, moved.text) && isMadeFrom(there, moved.text);
    return isBaseOfBoth ? mergeOnBase(store, moved.entry, 'lines', texts) : null;
  }

  const wasAppendedThere = writing.there === 'appended';
  const isAlike = hasSameContent(states.here.get(path), states.there.get(path));
  if (wasAppendedThere && (writing.isFromJob || isAlike)) return mergeEnds(0, here, there);

  // Similar texts had a base that is lost, but two runs of one program log mostly the same lines.
  if (!isLog(path) && areVersionsOfOneText(here, there)) return null;
  const sharedBytes = wasAppendedThere ? 0 : commonLinesLength(here, there);
  return mergeEnds(sharedBytes, here, there);
}

/**
 * Finds a vanished file from which either text was made: one with the same content or name, else
 * any.
 */
function findMovedBase(
  { contents }: ProjectStore,
  states: States,
  { path, here, there }: Texts,
): { readonly entry: FileEntry; readonly text: Uint8Array } | null {
  const vanished = filesOf(states.agreed, vanishedTexts(states));
  for (const { entry } of vanished) {
    if (hasSameContent(entry, states.here.get(path))) return { entry, text: here };
    if (hasSameContent(entry, states.there.get(path))) return { entry, text: there };
  }

  const namesakes = vanished.filter((one) => nameOf(one.path) === nameOf(path));
  const namesakesFirst = [...new Set([...namesakes, ...vanished])];
  for (const { entry } of namesakesFirst.slice(0, BASES_READ_MAX)) {
    const text = contents.read(entry.hash ?? '');
    if (text !== null && (isMadeFrom(here, text) || isMadeFrom(there, text)))
      return { entry, text };
  }
  return null;
}

/** @returns null if the changes conflict */
async function mergeByGit(
  { endpoint, env }: ProjectStore,
  texts: readonly [here: Uint8Array, base: Uint8Array, there: Uint8Array],
): Promise<Uint8Array | null> {
  const files = texts.map((text) => {
    const path = endpoint.stagedPath();
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  });

  const git = createGit(dirname(endpoint.stagedPath()), env);
  const merged = await git.run(['merge-file', '-p', '-q', ...files]);
  return merged.ok ? merged.value.stdout : null;
}
