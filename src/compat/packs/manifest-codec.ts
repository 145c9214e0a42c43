import {
  type Chunk,
  CHUNKS_PER_FILE_MAX,
  MANIFEST_ENTRIES_MAX,
  type ObjectHash,
  TREE_PATH_BYTES_MAX,
  type TreePath,
  WHOLE_FILE_BYTES_MAX,
} from '../../protocol/sync/manifest.ts';
import {
  isAbsoluteLink,
  isPortableLink,
  kindProblem,
  parseChangedPath,
  parseTreePath,
  shownPath,
} from '../../protocol/sync/tree-path.ts';
import { compareTexts, type Result } from '../../util/index.ts';
import { ByteReader, magic, Malformed, tryDecode, varint } from './byte-codec.ts';

/**
 * A manifest in binary form: `MWMF`, version, entries (see below). Each manifest has exactly one
 * encoding.
 */
const MAGIC = 'MWMF';

/** @param manifest sorted as by `sortEntries` */
export const encodeManifest = ({ entries }: Manifest): Uint8Array =>
  Buffer.from(magic(MAGIC) + encodeEntries(entries), 'latin1');

/**
 * Checks another node's manifest. It is safe to place, except for names that differ only in case
 * (`foldedPath`).
 */
export function decodeManifest(bytes: Uint8Array): Result<Manifest, string> {
  return tryDecode('a manifest', () => {
    const reader = new ByteReader(bytes);
    reader.magic(MAGIC);
    const entries = readEntries(reader, 'manifest');
    reader.end();
    return { entries };
  });
}

/** Sorts the given array itself, by path. */
export function sortEntries(entries: ManifestEntry[]): ManifestEntry[] {
  return entries.sort((one, other) => compareTexts(one.path, other.path));
}

/**
 * The distinct objects of all files, in the order of `ws.want`. If a hash has several sizes, the
 * first counts.
 */
export function objectsOf(entries: readonly ManifestEntry[]): Chunk[] {
  const all = entries.flatMap((entry) => (entry.kind === 'file' ? (entry.chunks ?? [entry]) : []));

  const objects = new Map<string, Chunk>();
  for (const { hash, size } of all) if (!objects.has(hash)) objects.set(hash, { hash, size });
  return [...objects.values()];
}

/**
 * Encodes `ws.want`: a bit for each of `objectsOf`, from the lowest of the first byte on. Unused
 * bits are 0.
 */
export function encodeWant(objectCount: number, isMissing: (index: number) => boolean): Uint8Array {
  const want = new Uint8Array(Math.ceil(objectCount / 8));
  for (let index = 0; index < objectCount; index++) {
    if (isMissing(index)) want[index >> 3] = (want[index >> 3] ?? 0) | (1 << (index & 7));
  }
  return want;
}

/**
 * Returns the objects that `want` names, or null if its bits belong to another number of objects.
 */
export function decodeWant(want: Uint8Array, objects: readonly Chunk[]): Chunk[] | null {
  const isWanted = (index: number): boolean => ((want[index >> 3] ?? 0) & (1 << (index & 7))) !== 0;
  const fits = Buffer.compare(want, encodeWant(objects.length, isWanted)) === 0;
  return fits ? objects.filter((_, index) => isWanted(index)) : null;
}

export const MTIME_MS_MAX = 8.64e15;

export interface FileEntry {
  readonly kind: 'file';
  readonly path: TreePath;
  readonly size: number;
  readonly mode: number;
  /** Milliseconds since 1970 on the submitter's clock, rounded down. */
  readonly mtimeMs: number;
  readonly hash: ObjectHash;
  /** The pieces of a file above WHOLE_FILE_BYTES_MAX, in order. Null if the file is one object. */
  readonly chunks: readonly Chunk[] | null;
}

export type ManifestEntry =
  | FileEntry
  /** The target is as the link has it, one character per byte. */
  | { readonly kind: 'link'; readonly path: TreePath; readonly target: string }
  /** An empty folder. Other folders have no entry, since the paths below show them. */
  | { readonly kind: 'folder'; readonly path: TreePath };

/**
 * Lists a project's files for nodes of protocols 1 and 2. Entries are sorted by path, bytewise, and
 * are unique.
 */
export interface Manifest {
  readonly entries: readonly ManifestEntry[];
}

/** Whether two entries have the same kind, content and mode. Times don't count. */
export function isSameContent(one: ManifestEntry, other: ManifestEntry): boolean {
  if (one.kind === 'file')
    return (
      other.kind === 'file' &&
      one.hash === other.hash &&
      one.mode === other.mode &&
      one.size === other.size
    );
  return one.kind === 'link'
    ? other.kind === 'link' && one.target === other.target
    : other.kind === 'folder';
}

/**
 * Sorted lists of entries and paths in binary form. A path shares as many bytes as it can with the
 * one before it.
 * list  := varint count, item*
 * path  := varint shared, varint length of the rest, byte*
 * entry := kind, path, (file | link | nothing)                    kind: 0 file, 1 link, 2 folder
 * file  := varint size, varint mode, varint mtimeMs, hash, chunk* chunks where size > WHOLE_FILE_BYTES_MAX, to its end
 * chunk := hash, varint size
 * link  := varint length, byte*
 */
const KINDS = ['file', 'link', 'folder'] as const;
const MODE_MAX = 0o777;
const ITEM_BYTES_MIN = 3;
/**
 * Limits for a whole list. Shared prefixes are sent once, so a few bytes could stand for very many
 * paths.
 */
const PATHS_BYTES_MAX = 256 * 1024 * 1024;
const FOLDERS_MAX = 1_000_000;

/**
 * `changes` also allows entries that must wait for `meshwork apply`: more of .git, and symlinks out
 * of the project.
 */
type EntryRules = 'manifest' | 'changes';

/** The entries must be sorted by path, or readers refuse them. */
export function encodeEntries(entries: readonly ManifestEntry[]): string {
  const items = entries.map((entry, at) =>
    [
      varint(KINDS.indexOf(entry.kind)),
      encodePath(entry.path, entries[at - 1]?.path),
      encodeContent(entry),
    ].join(''),
  );
  return varint(entries.length) + items.join('');
}

export const encodePaths = (paths: readonly TreePath[]): string =>
  varint(paths.length) + paths.map((path, at) => encodePath(path, paths[at - 1])).join('');

function encodePath(path: string, previous = ''): string {
  let shared = 0;
  while (shared < path.length && path[shared] === previous[shared]) shared++;
  return varint(shared) + varint(path.length - shared) + path.slice(shared);
}

function encodeContent(entry: ManifestEntry): string {
  if (entry.kind === 'folder') return '';
  if (entry.kind === 'link') return varint(entry.target.length) + entry.target;

  const chunks = (entry.chunks ?? []).map(({ hash, size }) => encodeHash(hash) + varint(size));
  return (
    varint(entry.size) +
    varint(entry.mode) +
    varint(entry.mtimeMs) +
    encodeHash(entry.hash) +
    chunks.join('')
  );
}

const encodeHash = (hash: string): string => Buffer.from(hash, 'hex').toString('latin1');

/**
 * @throws Malformed unless entries are sorted, unique and within their limits, and none lies below
 *   another
 */
export function readEntries(reader: ByteReader, rules: EntryRules): ManifestEntry[] {
  const nextPath = pathReader(reader, rules);
  // The lengths of the earlier paths that are prefixes of the latest one, ascending.
  const prefixes: number[] = [];
  return readList(reader, () => {
    const code = reader.byte();
    const kind = KINDS[code];
    if (kind === undefined) throw new Malformed(`an entry of kind ${code}`);

    const { path, shared } = nextPath();
    while ((prefixes.at(-1) ?? 0) > shared) prefixes.pop();
    // Shorter prefixes were checked for an earlier path, which had the same byte after them.
    if (prefixes.at(-1) === shared && path[shared] === '/')
      throw new Malformed(`${shownPath(path)} lies below an entry that is no folder of others`);
    prefixes.push(path.length);

    const problem = kindProblem(path, kind);
    if (problem !== null) throw new Malformed(`${shownPath(path)} ${problem}`);
    if (kind === 'link') return { kind, path, target: readTarget(reader, path, rules) };
    return kind === 'file' ? readFile(reader, path) : { kind, path };
  });
}

/**
 * Reads a list of paths of a change pack. Unlike entries, one may lie below another.
 * @throws Malformed
 */
export function readPaths(reader: ByteReader): TreePath[] {
  const nextPath = pathReader(reader, 'changes');
  return readList(reader, () => nextPath().path);
}

function readList<T>(reader: ByteReader, readItem: () => T): T[] {
  const length = reader.varint(MANIFEST_ENTRIES_MAX);
  // This is checked before memory is allocated for the items.
  if (length * ITEM_BYTES_MIN > reader.left)
    throw new Malformed(`${length} items in ${reader.left} bytes`);
  return Array.from({ length }, readItem);
}

function readTarget(reader: ByteReader, path: TreePath, rules: EntryRules): string {
  const target = reader.byteString(reader.varint(TREE_PATH_BYTES_MAX));
  if (target === '' || target.includes('\0'))
    throw new Malformed(`the link ${shownPath(path)} leads nowhere`);
  if (rules === 'manifest' && !isPortableLink(path, target) && !isAbsoluteLink(target))
    throw new Malformed(
      `the link ${shownPath(path)} leads out of the project, to ${shownPath(target)}`,
    );
  return target;
}

function readFile(reader: ByteReader, path: TreePath): FileEntry {
  const size = reader.varint(Number.MAX_SAFE_INTEGER);
  const mode = reader.varint(MODE_MAX);
  const mtimeMs = reader.varint(MTIME_MS_MAX);
  const hash = reader.hash();
  const chunks = size > WHOLE_FILE_BYTES_MAX ? readChunks(reader, path, size) : null;
  return { kind: 'file', path, size, mode, mtimeMs, hash, chunks };
}

function readChunks(reader: ByteReader, path: TreePath, size: number): Chunk[] {
  const chunks: Chunk[] = [];
  for (let left = size; left > 0;) {
    if (chunks.length === CHUNKS_PER_FILE_MAX)
      throw new Malformed(`${shownPath(path)} has more than ${CHUNKS_PER_FILE_MAX} chunks`);
    const chunk = { hash: reader.hash(), size: reader.varint(WHOLE_FILE_BYTES_MAX) };
    if (chunk.size === 0 || chunk.size > left)
      throw new Malformed(`the chunks of ${shownPath(path)} are not its size`);
    chunks.push(chunk);
    left -= chunk.size;
  }
  return chunks;
}

/**
 * Returns a function that reads the next path of a list, and checks it, its order and the limits of
 * the list.
 */
function pathReader(
  reader: ByteReader,
  rules: EntryRules,
): () => { path: TreePath; shared: number } {
  let previous = '';
  let bytes = 0;
  let folders = 0;
  return () => {
    const shared = reader.varint(previous.length);
    const rest = reader.byteString(reader.varint(TREE_PATH_BYTES_MAX - shared));
    const path = previous.slice(0, shared) + rest;

    // `charCodeAt` gives NaN at the end of a path, and no comparison with NaN is true.
    if (rest === '' || previous.charCodeAt(shared) >= rest.charCodeAt(0))
      throw new Malformed(`${shownPath(path)} is out of order or there twice`);
    const parsed = rules === 'manifest' ? parseTreePath(path) : parseChangedPath(path);
    if (!parsed.ok) throw new Malformed(parsed.error);

    previous = path;
    bytes += path.length;
    folders += rest.split('/').length - 1;
    if (bytes > PATHS_BYTES_MAX) throw new Malformed(`paths of more than ${PATHS_BYTES_MAX} bytes`);
    if (folders > FOLDERS_MAX) throw new Malformed(`more than ${FOLDERS_MAX} folders`);
    return { path: parsed.value, shared };
  };
}
