// Types and limits for a project's files and their paths and hashes.

/** Fixed limits on a project's files. Settings can only lower them. */
export const MANIFEST_ENTRIES_MAX = 1_000_000;
export const TREE_PATH_BYTES_MAX = 4096;
export const CHUNKS_PER_FILE_MAX = 262_144;
/** Larger files are cut into chunks by their content. */
export const WHOLE_FILE_BYTES_MAX = 2 * 1024 * 1024;
/**
 * The largest chunk. `chunker.ts` has the smallest size, which only the last chunk of a file may
 * fall below.
 */
export const CHUNK_BYTES_MAX = 1024 * 1024;

declare const brand: unique symbol;
/**
 * A path below a root. It holds bytes as the file system has them, one character (U+0000 to U+00FF)
 * per byte. Its parts are separated by '/', and none is empty, '.' or '..'. `textOfBytes` makes
 * text for people.
 */
export type TreePath = string & { readonly [brand]: 'TreePath' };
/** SHA-256 of an object's bytes, 64 hexadecimal digits. */
export type ObjectHash = string & { readonly [brand]: 'ObjectHash' };

export interface Chunk {
  readonly hash: ObjectHash;
  readonly size: number;
}
