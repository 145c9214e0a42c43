import { err, ok, type Result } from '../../util/result.ts';
import { ByteReader, ByteWriter, Malformed } from './byte-codec.ts';
import { ENTRY_BYTES_TYPICAL, readEntries, readEntriesInSteps, writeEntries } from './entry-codec.ts';
import {
  type Chunk,
  type Manifest,
  MANIFEST_ENTRIES_MAX,
  type ManifestEntry,
  type ObjectHash,
} from '../../protocol/sync/manifest.ts';

/** A manifest in binary form: `MWMF`, version, entries (`entry-codec.ts`). Each manifest has exactly one encoding. */
const MAGIC = 'MWMF';
const VERSION = 1;

/** @param manifest sorted as by `sortEntries` */
export function encodeManifest(manifest: Manifest): Uint8Array {
  const writer = new ByteWriter(manifest.entries.length * ENTRY_BYTES_TYPICAL);
  writeMagic(writer, MAGIC, VERSION);
  writeEntries(writer, manifest.entries);
  return writer.finish();
}

/** Checks another node's manifest. It is safe to place, except for names that differ only in case (`foldedPath`). */
export function decodeManifest(bytes: Uint8Array): Result<Manifest, string> {
  return refusing('a manifest', () => {
    const reader = new ByteReader(bytes);
    readMagic(reader, MAGIC, VERSION);
    const entries = readEntries(reader, MANIFEST_ENTRIES_MAX, 'manifest');
    reader.end();
    return { entries };
  });
}

/** Like `decodeManifest`, but pauses after some thousand entries, so that the caller can serve others in between. */
export function* decodeManifestInSteps(bytes: Uint8Array): Generator<void, Result<Manifest, string>> {
  try {
    const reader = new ByteReader(bytes);
    readMagic(reader, MAGIC, VERSION);
    const entries = yield* readEntriesInSteps(reader, MANIFEST_ENTRIES_MAX, 'manifest');
    reader.end();
    return ok({ entries });
  } catch (error) {
    return refusal('a manifest', error);
  }
}

/** Sorts the given array itself, by path. */
export function sortEntries(entries: ManifestEntry[]): ManifestEntry[] {
  return entries.sort((one, other) => (one.path < other.path ? -1 : one.path > other.path ? 1 : 0));
}

/** The distinct objects of all files, in the order of `ws.want`. If one has several sizes, the first counts. */
export function objectsOf(entries: readonly ManifestEntry[]): Chunk[] {
  const seen = new Set<ObjectHash>();
  const objects: Chunk[] = [];
  for (const entry of entries) {
    if (entry.kind !== 'file') continue;
    if (entry.chunks === null) {
      if (!seen.has(entry.hash)) objects.push({ hash: entry.hash, size: entry.size });
      seen.add(entry.hash);
      continue;
    }
    for (const chunk of entry.chunks) {
      if (!seen.has(chunk.hash)) objects.push(chunk);
      seen.add(chunk.hash);
    }
  }
  return objects;
}

export function writeMagic(writer: ByteWriter, magic: string, version: number): void {
  writer.byteString(magic);
  writer.byte(version);
}

/** @throws Malformed if the bytes are of another format or version */
export function readMagic(reader: ByteReader, magic: string, version: number): void {
  if (reader.byteString(magic.length) !== magic) throw new Malformed(`it doesn't begin with ${magic}`);
  const found = reader.byte();
  if (found !== version) throw new Malformed(`it has version ${found}, this node knows ${version}`);
}

/** Returns an error if `decode` throws Malformed. Anything else that it throws is a bug. */
export function refusing<T>(what: string, decode: () => T): Result<T, string> {
  try {
    return ok(decode());
  } catch (error) {
    return refusal(what, error);
  }
}

/** Throws all errors but Malformed again, because they are bugs. */
function refusal(what: string, error: unknown): Result<never, string> {
  if (error instanceof Malformed) return err(`${what} is malformed: ${error.message}`);
  throw error;
}

/** Encodes `ws.want`: a bit for each of `objectsOf`, from the lowest of the first byte on. Unused bits are 0. */
export function encodeWant(objects: number, isMissing: (index: number) => boolean): Uint8Array {
  const want = new Uint8Array(Math.ceil(objects / 8));
  for (let index = 0; index < objects; index++) {
    if (isMissing(index)) want[index >> 3] = (want[index >> 3] ?? 0) | (1 << (index & 7));
  }
  return want;
}

export function isWanted(want: Uint8Array, index: number): boolean {
  return ((want[index >> 3] ?? 0) & (1 << (index & 7))) !== 0;
}

/** Whether the bits belong to a manifest with so many objects. */
export function wantFits(want: Uint8Array, objects: number): boolean {
  if (want.length !== Math.ceil(objects / 8)) return false;
  for (let index = objects; index < want.length * 8; index++) if (isWanted(want, index)) return false;
  return true;
}
