// Merges a text that both endpoints have changed, for a round, `undo` or `apply`. The "base" is the
// content from which both versions started: the agreed one at that path, or that of a file which
// was moved there.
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
  const mine = fileOf(states.here.get(path));
  if (kind === null || mine === undefined) return null;
  const [here = null] = await store.endpoint.read([{ path, offset: 0, size: mine.size }]);
  if (here === null || hashOf(here) !== mine.hash) return 'changed';
  if (!isText(here) || !isText(there)) return null;
  const base = fileOf(states.agreed.get(path));
  const texts = { path, here, there };
  const text = await (base === undefined
    ? mergeNew(store, states, texts, writing)
    : mergeOn(store, base, kind, texts));
  if (text === null) return null;
  const hash = hashOf(text);
  // Equal texts to which nothing was appended are left to the rule for equal contents.
  if (hash === mine.hash && hasSameContent(mine, states.there.get(path))) return null;
  const timeUs = Math.max(mine.timeUs, timeOf(states.there.get(path)));
  return { entry: { ...mine, size: text.length, hash, timeUs }, text };
}

/** If both sides only appended, keeps both additions; else merges `lines` by git. */
async function mergeOn(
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
  const old = kind === 'ends' ? null : store.contents.read(base.hash ?? '');
  // A merge may have added lines here while the file grew again there. The agreed lines are then
  // still here, in order.
  if (old === null && hasAppended(there) && hasLinesOf(here, there.subarray(0, base.size)))
    return mergeEnds(base.size, here, there);
  return old === null || !isText(old) ? null : mergeByGit(store, [here, old, there]);
}

/**
 * Merges a file that has no agreed version. Its two texts are joined as lists only if nothing shows
 * that they once had a base. If they had one, they merge on it, or conflict if it is lost.
 */
async function mergeNew(
  store: ProjectStore,
  states: States,
  texts: Texts,
  writing: Writing,
): Promise<Uint8Array | null> {
  const { path, here, there } = texts;
  const moved = movedBase(store, states, texts);
  if (moved !== null) {
    const isOfBoth = isMadeFrom(here, moved.text) && isMadeFrom(there, moved.text);
    return isOfBoth ? mergeOn(store, moved.entry, 'lines', texts) : null;
  }
  const isAlike = hasSameContent(states.here.get(path), states.there.get(path));
  if (writing.there === 'appended' && (writing.isFromJob || isAlike))
    return mergeEnds(0, here, there);
  // Two runs of one program log mostly the same lines.
  if (!isLog(path) && areVersionsOfOneText(here, there)) return null;
  return mergeEnds(writing.there === 'appended' ? 0 : commonLinesLength(here, there), here, there);
}

/**
 * Finds a vanished file from which either text was made: one with the same content or name, else
 * any.
 */
function movedBase(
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
  for (const { entry } of [...new Set([...namesakes, ...vanished])].slice(0, BASES_READ_MAX)) {
    const text = contents.read(entry.hash ?? '');
    if (text !== null && (isMadeFrom(here, text) || isMadeFrom(there, text)))
      return { entry, text };
  }
  return null;
}

/**
 * @param texts the version here, the base and the version there
 * @returns null if they conflict
 */
async function mergeByGit(
  { endpoint, env }: ProjectStore,
  texts: readonly Uint8Array[],
): Promise<Uint8Array | null> {
  const files = texts.map((text) => {
    const path = endpoint.stagedPath();
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  });
  const merged = await createGit(dirname(endpoint.stagedPath()), env).run([
    'merge-file',
    '-p',
    '-q',
    ...files,
  ]);
  return merged.ok ? merged.value.stdout : null;
}
