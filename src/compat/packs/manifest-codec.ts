import type { Result } from '../../util/index.ts';
import { ByteReader, magic, refusing } from './byte-codec.ts';
import { encodeEntries, readEntries } from './entry-codec.ts';
import { type Chunk } from '../../protocol/sync/manifest.ts';
import type { Manifest, ManifestEntry } from './manifest-entries.ts';

/** A manifest in binary form: `MWMF`, version, entries (`entry-codec.ts`). Each manifest has exactly one encoding. */
const MAGIC = 'MWMF';

/** @param manifest sorted as by `sortEntries` */
export const encodeManifest = ({ entries }: Manifest): Uint8Array =>
  Buffer.from(magic(MAGIC) + encodeEntries(entries), 'latin1');

/** Checks another node's manifest. It is safe to place, except for names that differ only in case (`foldedPath`). */
export function decodeManifest(bytes: Uint8Array): Result<Manifest, string> {
  return refusing('a manifest', () => {
    const reader = new ByteReader(bytes);
    reader.magic(MAGIC);
    const entries = readEntries(reader, 'manifest');
    reader.end();
    return { entries };
  });
}

/** Sorts the given array itself, by path. */
export function sortEntries(entries: ManifestEntry[]): ManifestEntry[] {
  return entries.sort((one, other) => (one.path < other.path ? -1 : one.path > other.path ? 1 : 0));
}

/** The distinct objects of all files, in the order of `ws.want`. If one has several sizes, the first counts. */
export function objectsOf(entries: readonly ManifestEntry[]): Chunk[] {
  const objects = new Map<string, Chunk>();
  for (const { hash, size } of entries.flatMap((entry) => (entry.kind === 'file' ? (entry.chunks ?? [entry]) : [])))
    if (!objects.has(hash)) objects.set(hash, { hash, size });
  return [...objects.values()];
}

/** Encodes `ws.want`: a bit for each of `objectsOf`, from the lowest of the first byte on. Unused bits are 0. */
export function encodeWant(objects: number, isMissing: (index: number) => boolean): Uint8Array {
  const want = new Uint8Array(Math.ceil(objects / 8));
  for (let index = 0; index < objects; index++) {
    if (isMissing(index)) want[index >> 3] = (want[index >> 3] ?? 0) | (1 << (index & 7));
  }
  return want;
}

/** Returns the objects that `want` names, or null if its bits belong to another number of objects. */
export function decodeWant(want: Uint8Array, objects: readonly Chunk[]): Chunk[] | null {
  const isWanted = (index: number): boolean => ((want[index >> 3] ?? 0) & (1 << (index & 7))) !== 0;
  const fits = Buffer.compare(want, encodeWant(objects.length, isWanted)) === 0;
  return fits ? objects.filter((_, index) => isWanted(index)) : null;
}
