export const CHUNKS_PER_FILE_MAX = 262_144;
/** Larger files are cut into chunks by their content. */
export const WHOLE_FILE_BYTES_MAX = 2 * 1024 * 1024;
/**
 * The largest chunk. `chunker.ts` has the smallest size, which only the last chunk of a file may
 * fall below.
 */
export const CHUNK_BYTES_MAX = 1024 * 1024;

declare const brand: unique symbol;
/** SHA-256 of an object's bytes, 64 hexadecimal digits. */
export type ObjectHash = string & { readonly [brand]: 'ObjectHash' };

export interface Chunk {
  readonly hash: ObjectHash;
  readonly size: number;
}
