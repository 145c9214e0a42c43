// Reads git's index, the file that lists what is tracked and staged.
import { hash } from 'node:crypto';
import { chownSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { err, ok, type Result } from '../../util/index.ts';
import { INDEX } from '../rules/git-state.ts';
import { OBJECT_BYTES, type ObjectFormat } from '../../protocol/sync/git-calls.ts';
import { bufferOf, readBytes, statOrNull } from '../files/byte-files.ts';
import type { Git } from './run-git.ts';

/** An index of this size describes about a million files. With a larger one, `.git` is not sent. */
export const GIT_INDEX_BYTES_MAX = 256 * 1024 * 1024;

/** The offsets within an entry, its bits and its types are those of gitformat-index(5). */
const AT = { mode: 24, owner: 28, id: 40 };
const BIT = { assumed: 0x8000, extended: 0x4000, skipped: 0x4000, intended: 0x2000 };
const TYPE = { folder: 0o4, submodule: 0o16 };
const HEADER_BYTES = 12;

interface Entry {
  readonly at: number;
  readonly flagsAt: number;
  readonly pathAt: number;
  readonly pathEnd: number;
}

/**
 * A git index without stat data and extensions, so that two indexes with the same staged content
 * have equal bytes.
 */
export interface GitIndex {
  readonly bytes: Buffer;
  readonly entries: readonly Entry[];
}

/**
 * Fails with `form` if git has to rewrite the index first, because it is of version 4, split or
 * sparse.
 */
export function parseGitIndex(
  source: Buffer,
  format: ObjectFormat,
): Result<GitIndex, 'form' | 'damaged'> {
  const limit = source.length - OBJECT_BYTES[format];
  if (limit < HEADER_BYTES || source.toString('latin1', 0, 4) !== 'DIRC') return err('damaged');
  const version = source.readUInt32BE(4);
  if (version !== 2 && version !== 3) return err(version === 4 ? 'form' : 'damaged');
  const entries: Entry[] = [];
  let end = HEADER_BYTES;
  for (let left = source.readUInt32BE(8); left > 0; left--) {
    const flagsAt = end + AT.id + OBJECT_BYTES[format];
    if (flagsAt + 2 > limit) return err('damaged');
    const pathAt = flagsAt + (source.readUInt16BE(flagsAt) & BIT.extended ? 4 : 2);
    const entry = { at: end, flagsAt, pathAt, pathEnd: source.indexOf(0, pathAt) };
    // An entry ends with 1 to 8 NULs, so that its length is a multiple of eight.
    end += (entry.pathEnd - end + 8) & ~7;
    if (entry.pathEnd === -1 || end > limit) return err('damaged');
    // In a split index, entries of which only the stat data changed have no path.
    if (typeOf(source, entry) === TYPE.folder || entry.pathEnd === pathAt) return err('form');
    entries.push(entry);
  }
  // An extension whose name begins with no capital letter changes what the entries mean.
  for (let at = end; at + 8 <= limit; at += 8 + source.readUInt32BE(at + 4))
    if (!/[A-Z]/.test(source.toString('latin1', at, at + 1))) return err('form');
  const bytes = Buffer.concat([source], end + OBJECT_BYTES[format]);
  for (const { at } of entries) bytes.fill(0, at, at + AT.mode).fill(0, at + AT.owner, at + AT.id);
  bytes.set(hash(format, bytes.subarray(0, end), 'buffer'), end);
  return ok({ bytes, entries });
}

const typeOf = (bytes: Buffer, { at }: Entry): number => bytes.readUInt32BE(at + AT.mode) >>> 12;

/** Lists each tracked path once, also one in conflict. Submodules end with a slash. */
export function pathsInIndex({ bytes, entries }: GitIndex): string[] {
  const endOf = (entry: Entry): string => (typeOf(bytes, entry) === TYPE.submodule ? '/' : '');
  return entries
    .map((one) => bytes.toString('latin1', one.pathAt, one.pathEnd) + endOf(one))
    .filter((path, at, paths) => path !== paths[at - 1]);
}

/** Adds the entries to a repository's state, in the form that rules/git-state.ts describes. */
export function addIndex(state: Map<string, string>, { bytes, entries }: GitIndex): void {
  for (const { at, flagsAt, pathAt, pathEnd } of entries) {
    const bits = bytes.readUInt16BE(flagsAt);
    const more = bits & BIT.extended ? bytes.readUInt16BE(flagsAt + 2) : 0;
    const flags =
      (bits & BIT.assumed ? 'a' : '') +
      (more & BIT.skipped ? 's' : '') +
      (more & BIT.intended ? 'i' : '');
    const mode = bytes.readUInt32BE(at + AT.mode).toString(8);
    const entry = [mode, bytes.toString('hex', at + AT.id, flagsAt), (bits >> 12) & 3, flags].join(
      ' ',
    );
    const key = INDEX + bytes.toString('latin1', pathAt, pathEnd);
    state.set(key, state.has(key) ? `${state.get(key)},${entry}` : entry);
  }
}

/**
 * Reads the index in the git folder `own`. Git converts a copy of one that `parseGitIndex` does not
 * understand.
 */
export async function readGitIndex(
  own: string,
  git: Pick<Git, 'run'>,
  format: ObjectFormat,
): Promise<Result<GitIndex, string>> {
  if (statOrNull(`${own}/index`) === null) return ok({ bytes: Buffer.alloc(0), entries: [] });
  const source = readBytes(`${own}/index`, GIT_INDEX_BYTES_MAX);
  if (source === null) return err("its index can't be read");
  const read = parseGitIndex(source, format);
  if (read.ok || read.error === 'damaged') return read.ok ? read : err('its index is damaged');
  const folder = mkdtempSync(join(tmpdir(), 'meshwork-index-'));
  try {
    const copy = join(folder, 'index');
    writeFileSync(copy, source);
    const { uid, gid } = statSync(bufferOf(own));
    if (process.getuid?.() === 0 && uid !== 0)
      for (const path of [folder, copy]) chownSync(path, uid, gid);
    const args = [
      '-c',
      'index.sparse=false',
      '-c',
      'core.splitIndex=false',
      'update-index',
      '--no-split-index',
    ];
    const written = await git.run([...args, '--force-write-index', '--index-version', '2'], {
      GIT_INDEX_FILE: copy,
    });
    const again = written.ok ? parseGitIndex(readFileSync(copy), format) : written;
    return again.ok ? again : err(`its index can't be read: ${again.error}`);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * Takes the stat data out of an index whose hash function is not known. Returns null if it is not
 * understood.
 */
export function normalisedIndex(content: Uint8Array): Uint8Array | null {
  const source = Buffer.from(content.buffer, content.byteOffset, content.length);
  // An index ends with the hash of everything before it, or with zeros (index.skipHash), which
  // count as SHA-1.
  const endsWithHash = (format: ObjectFormat): boolean =>
    hash(format, source.subarray(0, -OBJECT_BYTES[format]), 'buffer').equals(
      source.subarray(-OBJECT_BYTES[format]),
    );
  const isSha1 =
    endsWithHash('sha1') || source.subarray(-OBJECT_BYTES.sha1).every((byte) => byte === 0);
  const read =
    isSha1 || endsWithHash('sha256') ? parseGitIndex(source, isSha1 ? 'sha1' : 'sha256') : null;
  return read?.ok === true ? read.value.bytes : null;
}
