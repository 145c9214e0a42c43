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

const NO_SHARED_BYTES = 0;

interface Texts {
  readonly path: string;
  readonly textHere: Uint8Array;
  readonly textThere: Uint8Array;
}

interface Merged {
  readonly entry: FileEntry & { readonly hash: string };
  readonly text: Uint8Array;
}

/**
 * Merges the file here with the other side's text, if `mergeKindOf` allows that. The result gets
 * the later of the two times, and is not written to the project.
 * @returns `changed` if the file here is not as the states say, and null if the two don't merge
 */
export async function mergeFile(
  store: ProjectStore,
  states: States,
  path: string,
  textThere: Uint8Array,
  writing: Writing = UNKNOWN_WRITING,
): Promise<Merged | 'changed' | null> {
  const kind = mergeKindOf(states, path, writing);
  const entryHere = fileOf(states.here.get(path));
  if (kind === null || entryHere === undefined) return null;

  const [textHere = null] = await store.endpoint.read([{ path, offset: 0, size: entryHere.size }]);
  if (textHere === null || hashOf(textHere) !== entryHere.hash) return 'changed';
  if (!isText(textHere) || !isText(textThere)) return null;

  const base = fileOf(states.agreed.get(path));
  const texts = { path, textHere, textThere };
  const mergedText =
    base === undefined
      ? await mergeWithoutAgreedVersion(store, states, texts, writing)
      : await mergeOnBase(store, base, kind, texts);
  if (mergedText === null) return null;

  const hash = hashOf(mergedText);
  // Equal texts to which nothing was appended are left to the rule for equal contents.
  if (hash === entryHere.hash && hasSameContent(entryHere, states.there.get(path))) return null;
  const timeUs = Math.max(entryHere.timeUs, timeOf(states.there.get(path)));
  return { entry: { ...entryHere, size: mergedText.length, hash, timeUs }, text: mergedText };
}

/**
 * Keeps both additions if both sides only appended. Other changes are merged by git, if the kind is
 * `lines` and the base is stored. Otherwise only what was appended there can be added.
 */
async function mergeOnBase(
  store: ProjectStore,
  base: FileEntry,
  kind: 'lines' | 'ends',
  { textHere, textThere }: Texts,
): Promise<Uint8Array | null> {
  const beginsWithBase = (text: Uint8Array): boolean =>
    text.length >= base.size && hashOf(text.subarray(0, base.size)) === base.hash;
  if (beginsWithBase(textHere) && beginsWithBase(textThere)) {
    const withBothEnds = mergeEnds(base.size, textHere, textThere);
    if (withBothEnds !== null) return withBothEnds;
  }

  const baseText = kind === 'lines' ? store.contents.readVersion(base) : null;
  if (baseText !== null)
    return isText(baseText) ? mergeByGit(store, [textHere, baseText, textThere]) : null;

  // A merge may have added lines here while the file grew again there. The agreed lines are then
  // still here, in order.
  const hasOnlyGrown =
    beginsWithBase(textThere) && hasLinesOf(textHere, textThere.subarray(0, base.size));
  return hasOnlyGrown ? mergeEnds(base.size, textHere, textThere) : null;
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
  const { path, textHere, textThere } = texts;
  const base = findMovedBase(store, states, texts);
  if (base !== null) {
    const isBaseOfBoth = isMadeFrom(textHere, base.text) && isMadeFrom(textThere, base.text);
    return isBaseOfBoth ? mergeOnBase(store, base.entry, 'lines', texts) : null;
  }

  const wasAppendedThere = writing.there === 'appended';
  const isAlike = hasSameContent(states.here.get(path), states.there.get(path));
  const keepsBothWhole = wasAppendedThere && (writing.isFromJob || isAlike);
  if (keepsBothWhole) return mergeEnds(NO_SHARED_BYTES, textHere, textThere);

  // Similar texts had a base that is lost, but two runs of one program log mostly the same lines.
  if (!isLog(path) && areVersionsOfOneText(textHere, textThere)) return null;
  const sharedBytes = wasAppendedThere ? NO_SHARED_BYTES : commonLinesLength(textHere, textThere);
  return mergeEnds(sharedBytes, textHere, textThere);
}

/**
 * Finds a vanished file from which either text was made: one with the same content or name, else
 * any.
 */
function findMovedBase(
  { contents }: ProjectStore,
  states: States,
  { path, textHere, textThere }: Texts,
): { readonly entry: FileEntry; readonly text: Uint8Array } | null {
  const vanished = filesOf(states.agreed, vanishedTexts(states));
  for (const { entry } of vanished) {
    if (hasSameContent(entry, states.here.get(path))) return { entry, text: textHere };
    if (hasSameContent(entry, states.there.get(path))) return { entry, text: textThere };
  }

  const namesakes = vanished.filter((file) => nameOf(file.path) === nameOf(path));
  const namesakesFirst = [...new Set([...namesakes, ...vanished])];
  for (const { entry } of namesakesFirst.slice(0, BASES_READ_MAX)) {
    const text = contents.readVersion(entry);
    if (text !== null && (isMadeFrom(textHere, text) || isMadeFrom(textThere, text)))
      return { entry, text };
  }
  return null;
}

/** @returns null if the changes conflict */
async function mergeByGit(
  { endpoint, env }: ProjectStore,
  texts: readonly [textHere: Uint8Array, base: Uint8Array, textThere: Uint8Array],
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
