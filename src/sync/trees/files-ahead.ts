import type { Entries, FileEntry } from '../../protocol/sync/file-entry.ts';
import {
  AHEAD_BYTES_MAX,
  AHEAD_FILE_BYTES_MAX,
  type FilesAhead,
  PATHS_PER_CALL_MAX,
} from '../../protocol/sync/tree-calls.ts';
import type { Wanted } from '../../protocol/sync/tree-session.ts';
import type { FolderEndpoint } from '../endpoint/folder-endpoint.ts';
import type { Difference } from '../endpoint/tree-list.ts';

type File = FileEntry & { readonly path: string };

const fits = (files: readonly File[]): boolean =>
  files.length <= PATHS_PER_CALL_MAX &&
  files.every(({ size }) => size <= AHEAD_FILE_BYTES_MAX) &&
  files.reduce((sum, { size }) => sum + size, 0) <= AHEAD_BYTES_MAX;

/**
 * Answers what an origin asks after a scan that shows changed files: their contents, and whether they are open for
 * writing. Sending only some would save no round trip, so it is all of them, or else all sources, or none.
 */
export async function filesAhead(
  endpoint: FolderEndpoint,
  { entries, difference }: { readonly entries: Entries; readonly difference: Difference },
  wanted: Wanted,
  mayBeOpen: boolean,
): Promise<{ readonly ahead: FilesAhead; readonly body: Uint8Array }> {
  // A file with a hash was in an earlier round already.
  const fresh = difference.flatMap(([path, entry]) =>
    entry?.kind === 'file' && entry.hash === null ? [{ ...entry, path }] : [],
  );
  const tops = new Set(fresh.flatMap(({ top }) => top ?? []));
  const beside = (tops.size === 0 ? [] : [...entries]).flatMap(([path, entry]) =>
    entry.kind === 'file' && entry.top !== undefined && tops.has(entry.top) ? [{ ...entry, path }] : [],
  );
  const builds = new Set(beside.flatMap(({ top, isBuilt }) => (isBuilt === true && wanted !== 'all' ? [top] : [])));
  const sources = fresh.filter(({ top }) => top === undefined);
  const all = wanted === 'sources' ? sources : fresh.filter(({ top }) => !builds.has(top));
  const files = [all, sources].find(fits) ?? [];
  const contents = await endpoint.read(files.map(({ path, size }) => ({ path, offset: 0, size })));
  // A file that is still as scanned after it was read has not changed meanwhile.
  const hashed = await endpoint.hash(files.map((file) => ({ ...file, prefixBytes: 0 })));
  const sent = files.flatMap(({ path }, at) => {
    const bytes = contents[at] ?? null;
    return bytes !== null && hashed[at]?.isSteady === true ? [{ path, bytes }] : [];
  });
  // A build folder counts as open if any of its files is.
  const asked = [...new Set([...sources, ...beside.filter(({ top }) => !builds.has(top))].map(({ path }) => path))];
  const checked = mayBeOpen && asked.length <= PATHS_PER_CALL_MAX ? asked : [];
  const open = new Set(checked.length === 0 ? [] : await endpoint.writing(checked));
  const ahead: FilesAhead = {
    files: sent.map(({ path, bytes }) => [path, bytes.length]),
    closed: checked.filter((path) => !open.has(path)),
  };
  return { ahead, body: Buffer.concat(sent.map(({ bytes }) => bytes)) };
}
