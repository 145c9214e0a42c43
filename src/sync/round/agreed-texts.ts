// Works on the contents of files here for a round, `undo` or `apply`: hashes them, copies them into the content store
// before they are replaced, and merges a text that both endpoints changed, with the agreed content as the base.
import { writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import {
  commonLinesLength,
  hasLinesOf,
  isText,
  mergeEnds,
  mergeKindOf,
  TEXT_BYTES_MAX,
} from '../rules/round/merge-kinds.ts';
import { type FileAt, fileOf, filesOf, type States, timeOf } from '../rules/round/path-states.ts';
import { ifThere, NO_ACCESS } from '../../platform/if-there.ts';
import type { Entry, FileEntry } from '../../protocol/sync/file-entry.ts';
import { hashOf } from '../files/file-content.ts';
import { closing, readAt } from '../../platform/descriptors.ts';
import { createGit } from '../git/run-git.ts';
import { isUnchanged, type Endpoint } from '../endpoint/folder-endpoint.ts';
import type { ProjectStore } from './project-store.ts';

/** At most this many bytes of small files wait in memory before they are written. */
const UNWRITTEN_BYTES_MAX = 8 * TEXT_BYTES_MAX;

export async function fillInHashes(
  endpoint: Endpoint,
  entries: Map<string, Entry>,
  paths: Iterable<string>,
): Promise<void> {
  const files = filesOf(entries, paths).filter(({ entry }) => entry.hash === null);
  const hashed = await endpoint.hash(files.map(({ path, entry }) => ({ ...entry, path, prefixBytes: 0 })));
  for (const [at, { path, entry }] of files.entries()) entries.set(path, { ...entry, hash: hashed[at]?.hash ?? null });
}

/** Stores the contents of files here that are about to be replaced. @returns the paths that changed since the scan */
export async function backUpHere({ endpoint, contents }: ProjectStore, files: readonly FileAt[]): Promise<string[]> {
  const changed: string[] = [];
  let unwrittenBytes = 0;
  await endpoint.withFiles((open) => {
    for (const { path, entry } of files) {
      const { hash, size } = entry;
      const file = hash === null ? null : ifThere(() => open(path), NO_ACCESS);
      if (hash === null || file === null) {
        changed.push(path);
        continue;
      }
      closing(file, () => {
        const bytes = size > TEXT_BYTES_MAX ? null : readAt(file.fd, 0, size);
        const isAsSeen = (): boolean => file.stat.size === size && isUnchanged(file);
        const isKept = bytes === null ? contents.keepFile(hash, file.where, isAsSeen) : hashOf(bytes) === hash;
        if (!isKept) changed.push(path);
        else if (bytes !== null) contents.keepVerified(hash, bytes);
        unwrittenBytes += bytes?.length ?? 0;
      });
      if (unwrittenBytes <= UNWRITTEN_BYTES_MAX) continue;
      contents.flush(true);
      unwrittenBytes = 0;
    }
  });
  contents.flush(true);
  return changed;
}

/**
 * Merges the file here with the other side's text, if `mergeKindOf` allows that. The result is as new as the newer one.
 * @returns `changed` if the file here is not as the states say, and null if the two don't merge
 */
export async function mergeFile(
  store: ProjectStore,
  states: States,
  path: string,
  there: Uint8Array,
): Promise<{ readonly entry: FileEntry & { hash: string }; readonly text: Uint8Array } | 'changed' | null> {
  const [kind, mine] = [mergeKindOf(states, path), fileOf(states.here.get(path))];
  if (kind === null || mine === undefined) return null;
  const [here = null] = await store.endpoint.read([{ path, offset: 0, size: mine.size }]);
  if (here === null || hashOf(here) !== mine.hash) return 'changed';
  const text = await mergeTexts(store, kind, fileOf(states.agreed.get(path)), here, there);
  const timeUs = Math.max(mine.timeUs, timeOf(states.there.get(path)));
  return text && { entry: { ...mine, size: text.length, hash: hashOf(text), timeUs }, text };
}

/** If both sides only appended, keeps both additions; else merges `lines` by git. A file new on both has no `base`. */
async function mergeTexts(
  store: ProjectStore,
  kind: 'lines' | 'ends',
  base: FileEntry | undefined,
  here: Uint8Array,
  there: Uint8Array,
) {
  if (!isText(here) || !isText(there)) return null;
  if (base === undefined) return mergeEnds(commonLinesLength(here, there), here, there);
  const hasAppended = (text: Uint8Array): boolean =>
    text.length >= base.size && hashOf(text.subarray(0, base.size)) === base.hash;
  if (hasAppended(here) && hasAppended(there)) {
    const ends = mergeEnds(base.size, here, there);
    if (ends !== null) return ends;
  }
  const old = kind === 'ends' ? null : store.contents.read(base.hash ?? '');
  // A merge may have added lines here while the file grew again there. The agreed lines are then still here, in order.
  if (old === null && hasAppended(there) && hasLinesOf(here, there.subarray(0, base.size)))
    return mergeEnds(base.size, here, there);
  if (old === null || !isText(old)) return null;
  const files = [here, old, there].map((text) => {
    const path = store.endpoint.stagedPath();
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  });
  const merged = await createGit(dirname(store.endpoint.stagedPath()), store.env).run([
    'merge-file',
    '-p',
    '-q',
    ...files,
  ]);
  return merged.ok ? merged.value.stdout : null;
}
