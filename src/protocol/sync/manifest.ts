import { z } from 'zod';

/** Fixed limits on a project's files. Settings can only lower them. */
export const MANIFEST_ENTRIES_MAX = 1_000_000;
export const TREE_PATH_BYTES_MAX = 4096;
export const CHUNKS_PER_FILE_MAX = 262_144;
/** Larger files are cut into chunks by their content. */
export const WHOLE_FILE_BYTES_MAX = 2 * 1024 * 1024;
/** Chunks are at least a quarter of the average size, except for the last one of a file (`chunker.ts`). */
export const CHUNK_BYTES_MAX = 1024 * 1024;

export const MTIME_MS_MAX = 8.64e15;

declare const brand: unique symbol;
/**
 * A path below a root. It holds bytes as the file system has them, one character (U+0000 to U+00FF) per byte. Its parts
 * are separated by '/', and none is empty, '.' or '..'. `textOfBytes` makes text for people.
 */
export type TreePath = string & { readonly [brand]: 'TreePath' };
/** SHA-256 of an object's bytes, 64 hexadecimal digits. */
export type ObjectHash = string & { readonly [brand]: 'ObjectHash' };
/** SHA-256 of a manifest's canonical encoding, 64 hexadecimal digits. */
export type ManifestHash = string & { readonly [brand]: 'ManifestHash' };

const HASH = /^[0-9a-f]{64}$/;
export const isManifestHash = (text: string): text is ManifestHash => HASH.test(text);
export const manifestHashSchema = z.string().refine(isManifestHash, { message: 'is not a SHA-256 in hexadecimal' });

export interface Chunk {
  readonly hash: ObjectHash;
  readonly size: number;
}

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

export interface LinkEntry {
  readonly kind: 'link';
  readonly path: TreePath;
  /** The target as the link has it, one character per byte. */
  readonly target: string;
}

/** An empty folder. Other folders have no entry, since the paths below show them. */
export interface FolderEntry {
  readonly kind: 'folder';
  readonly path: TreePath;
}

export type ManifestEntry = FileEntry | LinkEntry | FolderEntry;

/** Lists a project's files for nodes of protocols 1 and 2. Entries are sorted by path, bytewise, and are unique. */
export interface Manifest {
  readonly entries: readonly ManifestEntry[];
}
