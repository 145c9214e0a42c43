import { hash } from 'node:crypto';
import { chownSync, mkdtempDisposableSync, readFileSync, statSync, writeFileSync } from 'node:fs';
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
const AT = { mode: 24, owner: 28, size: 36, id: 40 };
const BIT = { assumed: 0x8000, extended: 0x4000, skipped: 0x4000, intended: 0x2000 };
const TYPE = { folder: 0o4, submodule: 0o16 };
const HEADER_BYTES = 12;
const HEADER_AT = { version: 4, entryCount: 8 };
/** An extension begins with its name and its length, of four bytes each. */
const EXTENSION_HEADER_BYTES = 8;
/** Has git write an index in the one form that `parseGitIndex` reads. */
const WRITE_PLAIN_INDEX = [
  '-c',
  'index.sparse=false',
  '-c',
  'core.splitIndex=false',
  'update-index',
  '--no-split-index',
  '--force-write-index',
  '--index-version',
  '2',
];

interface Entry {
  readonly at: number;
  readonly flagsAt: number;
  readonly pathAt: number;
  readonly pathEnd: number;
  /** The low 32 bits of the size that the file had when git last found it unchanged; 0 if unknown. */
  readonly size: number;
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
  const idBytes = OBJECT_BYTES[format];
  const checksumAt = source.length - idBytes;
  if (checksumAt < HEADER_BYTES || source.toString('latin1', 0, 4) !== 'DIRC')
    return err('damaged');
  const version = source.readUInt32BE(HEADER_AT.version);
  if (version !== 2 && version !== 3) return err(version === 4 ? 'form' : 'damaged');

  const found = findEntries(source, idBytes, checksumAt);
  if (!found.ok) return found;
  const { entries, end } = found.value;
  if (hasRequiredExtension(source, end, checksumAt)) return err('form');

  // The copy has room for a new checksum after the entries.
  const bytes = Buffer.concat([source], end + idBytes);
  for (const { at } of entries) clearStatData(bytes, at);
  bytes.set(hash(format, bytes.subarray(0, end), 'buffer'), end);
  return ok({ bytes, entries });
}

/** @returns the entries, and where the last one ends */
function findEntries(
  source: Buffer,
  idBytes: number,
  checksumAt: number,
): Result<{ readonly entries: Entry[]; readonly end: number }, 'form' | 'damaged'> {
  const entries: Entry[] = [];
  let end = HEADER_BYTES;
  for (let left = source.readUInt32BE(HEADER_AT.entryCount); left > 0; left--) {
    const flagsAt = end + AT.id + idBytes;
    if (flagsAt + 2 > checksumAt) return err('damaged');
    const flagsBytes = source.readUInt16BE(flagsAt) & BIT.extended ? 4 : 2;
    const pathAt = flagsAt + flagsBytes;
    const size = source.readUInt32BE(end + AT.size);
    const entry = { at: end, flagsAt, pathAt, pathEnd: source.indexOf(0, pathAt), size };

    // An entry ends with 1 to 8 NULs, so that its length is a multiple of eight.
    end += (entry.pathEnd - end + 8) & ~7;
    if (entry.pathEnd === -1 || end > checksumAt) return err('damaged');

    // Only a sparse index lists folders. In a split index, entries of which only the stat data
    // changed have no path.
    if (typeOf(source, entry) === TYPE.folder || entry.pathEnd === pathAt) return err('form');
    entries.push(entry);
  }
  return ok({ entries, end });
}

/** An extension whose name begins with no capital letter changes what the entries mean. */
function hasRequiredExtension(source: Buffer, start: number, end: number): boolean {
  let at = start;
  while (at + EXTENSION_HEADER_BYTES <= end) {
    const isOptional = /[A-Z]/.test(source.toString('latin1', at, at + 1));
    if (!isOptional) return true;
    at += EXTENSION_HEADER_BYTES + source.readUInt32BE(at + 4);
  }
  return false;
}

/** Of what comes before an entry's object, only the mode stays. */
function clearStatData(bytes: Buffer, entryAt: number): void {
  bytes.fill(0, entryAt, entryAt + AT.mode);
  bytes.fill(0, entryAt + AT.owner, entryAt + AT.id);
}

const typeOf = (bytes: Buffer, { at }: Entry): number => bytes.readUInt32BE(at + AT.mode) >>> 12;

/** The id that git gives to a file with this content, as bytes. */
export const blobIdOf = (text: string, format: ObjectFormat): string =>
  hash(format, bufferOf(`blob ${text.length}\0${text}`), 'hex');

/** Lists each tracked path once, also one in conflict. Submodules end with a slash. */
export function pathsInIndex({ bytes, entries }: GitIndex): string[] {
  const suffixOf = (entry: Entry): string => (typeOf(bytes, entry) === TYPE.submodule ? '/' : '');
  return entries
    .map((one) => bytes.toString('latin1', one.pathAt, one.pathEnd) + suffixOf(one))
    .filter((path, at, paths) => path !== paths[at - 1]);
}

/**
 * Whether git could find one of these files unchanged. It does not even read a file whose size
 * differs from the one in its index.
 * @param sizes by path in the work tree
 */
export function mayMatchIndex(
  { bytes, entries }: GitIndex,
  sizes: ReadonlyMap<string, number>,
): boolean {
  const possible = new Set([0, ...Array.from(sizes.values(), (size) => size % 2 ** 32)]);
  const emptyBlobs = [blobIdOf('', 'sha1'), blobIdOf('', 'sha256')];
  return entries.some(({ size, at, flagsAt, pathAt, pathEnd }) => {
    const actual = possible.has(size)
      ? sizes.get(bytes.toString('latin1', pathAt, pathEnd))
      : undefined;
    if (actual === undefined) return false;

    const isSizeKnown = size > 0 || emptyBlobs.includes(bytes.toString('hex', at + AT.id, flagsAt));
    return !isSizeKnown || size === actual % 2 ** 32;
  });
}

/** Adds the entries to a repository's state, in the form that rules/git-state.ts describes. */
export function addIndex(state: Map<string, string>, { bytes, entries }: GitIndex): void {
  for (const { at, flagsAt, pathAt, pathEnd } of entries) {
    const bits = bytes.readUInt16BE(flagsAt);
    const extendedBits = bits & BIT.extended ? bytes.readUInt16BE(flagsAt + 2) : 0;
    const mode = bytes.readUInt32BE(at + AT.mode).toString(8);
    const id = bytes.toString('hex', at + AT.id, flagsAt);
    const stage = (bits >> 12) & 3;
    const entry = [mode, id, stage, flagLetters(bits, extendedBits)].join(' ');

    // A path in conflict has an entry for each of its stages.
    const key = INDEX + bytes.toString('latin1', pathAt, pathEnd);
    state.set(key, state.has(key) ? `${state.get(key)},${entry}` : entry);
  }
}

const flagLetters = (bits: number, extendedBits: number): string =>
  (bits & BIT.assumed ? 'a' : '') +
  (extendedBits & BIT.skipped ? 's' : '') +
  (extendedBits & BIT.intended ? 'i' : '');

/**
 * Reads the index in a work tree's own git folder. Git converts a copy of one that `parseGitIndex`
 * does not understand.
 */
export async function readGitIndex(
  gitFolder: string,
  git: Pick<Git, 'run'>,
  format: ObjectFormat,
): Promise<Result<GitIndex, string>> {
  if (statOrNull(`${gitFolder}/index`) === null) return ok({ bytes: Buffer.alloc(0), entries: [] });
  const source = readBytes(`${gitFolder}/index`, GIT_INDEX_BYTES_MAX);
  if (source === null) return err("its index can't be read");

  const read = parseGitIndex(source, format);
  if (read.ok) return read;
  if (read.error === 'damaged') return err('its index is damaged');
  return convertAndParse(source, gitFolder, git, format);
}

async function convertAndParse(
  source: Buffer,
  gitFolder: string,
  git: Pick<Git, 'run'>,
  format: ObjectFormat,
): Promise<Result<GitIndex, string>> {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'meshwork-index-'));
  const copy = join(folder.path, 'index');
  writeFileSync(copy, source);
  const { uid, gid } = statSync(bufferOf(gitFolder));
  const runsGitAsOwner = process.getuid?.() === 0 && uid !== 0;
  if (runsGitAsOwner) for (const path of [folder.path, copy]) chownSync(path, uid, gid);

  const written = await git.run(WRITE_PLAIN_INDEX, { GIT_INDEX_FILE: copy });
  const converted = written.ok ? parseGitIndex(readFileSync(copy), format) : written;
  return converted.ok ? converted : err(`its index can't be read: ${converted.error}`);
}
