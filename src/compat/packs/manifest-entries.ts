import type { Chunk, ObjectHash, TreePath } from '../../protocol/sync/manifest.ts';

export const MTIME_MS_MAX = 8.64e15;

export interface FileEntry {
  readonly kind: 'file';
  readonly path: TreePath;
  readonly size: number;
  readonly mode: number;
  /** Milliseconds since 1970 on the submitter's clock, rounded down. */
  readonly mtimeMs: number;
  readonly hash: ObjectHash;
  /** The parts of a file above WHOLE_FILE_BYTES_MAX, in order. Null if the file is one object. */
  readonly chunks: readonly Chunk[] | null;
}

export type ManifestEntry =
  | FileEntry
  /** The target is as the link has it, one character per byte. */
  | { readonly kind: 'link'; readonly path: TreePath; readonly target: string }
  /** An empty folder. Other folders have no entry, since the paths below show them. */
  | { readonly kind: 'folder'; readonly path: TreePath };

/** Lists a project's files for nodes of protocols 1 and 2. Entries are sorted by path, bytewise, and are unique. */
export interface Manifest {
  readonly entries: readonly ManifestEntry[];
}

/** Whether two entries have the same kind, content and mode. Times don't count. */
export function isSameContent(one: ManifestEntry, other: ManifestEntry): boolean {
  if (one.kind === 'file')
    return other.kind === 'file' && one.hash === other.hash && one.mode === other.mode && one.size === other.size;
  return one.kind === 'link' ? other.kind === 'link' && one.target === other.target : other.kind === 'folder';
}
