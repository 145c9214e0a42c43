// Rewrites the records of uv and pnpm for a tree, so that these tools accept packages that were
// sent as up to date. uv records times that no copy can have: the ctime of `pyproject.toml`, and
// when `src` was made. If they differ, `uv run` builds the package again, which needs a registry.
// pnpm records the project's real path. If that differs, pnpm installs anew before each script.
// In a second record it names its store, so each side's copy of that keeps the store of its side.
import { type BigIntStats, lstatSync, realpathSync } from 'node:fs';
import { textOfBytes } from '../../util/index.ts';
import { type FileAt, sizeOf, timeOf } from '../rules/round/path-states.ts';
import { codeFolderOf, isUvRecord } from '../rules/sent-dependencies.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import type { UvRecord } from '../../protocol/sync/tree-calls.ts';
import { childPath, folderOf } from '../../protocol/sync/tree-path.ts';
import { bufferOf, nativePath, readByteText } from '../files/byte-files.ts';
import { hashOf } from '../files/file-content.ts';
import { TreeFolders } from '../files/tree-folders.ts';
import type { FolderEndpoint } from './folder-endpoint.ts';
import { clearOn, nothingIsExpendable, placeOn } from './only-copy.ts';
import { closing } from '../../platform/files/descriptors.ts';

const NS_PER_SECOND = 1_000_000_000n;
const BUILT_FROM = ['pyproject.toml', 'setup.py', 'setup.cfg'];
const RECORD_MODE = 0o644;

function statsAt(root: string, paths: readonly string[]): (BigIntStats | null)[] {
  const folders = new TreeFolders(textOfBytes(root), null, 'theirs');
  const statOf = (diskPath: Buffer | null) => diskPath && lstatSync(diskPath, { bigint: true });
  return closing(folders, () =>
    paths.map((path) => ifThere(() => statOf(folders.find(path)), NO_ACCESS)),
  );
}

/**
 * The two times that uv records of a package's folder, or of its archive: when the files that it is
 * built from last changed, and when its `src` was made. No link is followed.
 */
function timesOf(root: string, source: string): [changed: string, made: string] {
  const builtFrom = BUILT_FROM.map((name) => childPath(source, name));
  const [src, ...inputs] = statsAt(root, [childPath(source, 'src'), source, ...builtFrom]);

  let changedNs = 0n;
  for (const stat of inputs) {
    if (stat?.isFile() === true && stat.ctimeNs > changedNs) changedNs = stat.ctimeNs;
  }
  return [asUvTime(changedNs), asUvTime(src?.birthtimeNs ?? 0n)];
}

const asUvTime = (ns: bigint): string =>
  `{"secs_since_epoch":${ns / NS_PER_SECOND},"nanos_since_epoch":${ns % NS_PER_SECOND}}`;

/**
 * Reads uv's records, each with its package's `source` folder and `times`. A record that is
 * outdated here stays outdated in the tree.
 */
export function readUvRecords(root: string, paths: readonly string[]): UvRecord[] {
  return paths.filter(isUvRecord).flatMap((path) => {
    const text = readByteText(`${root}/${path}`);
    const source = sourceOfPackage(root, folderOf(path));
    return text === null ? [] : [{ path, text, source, times: timesOf(root, source) }];
  });
}

/** The path in the project from which a package was installed; '' also if it lies outside. */
function sourceOfPackage(root: string, distInfo: string): string {
  const directUrl = readByteText(`${root}/${distInfo}/direct_url.json`) ?? '';
  const absolute = codeFolderOf(directUrl) ?? '';
  return `${absolute}/`.startsWith(`${root}/`) ? absolute.slice(root.length + 1) : '';
}

/** The beginning of the JSON strings that name the root or a path below it. */
const jsonPrefix = (root: string): string => JSON.stringify(root).slice(0, -1);

/** No path begins like this, so a state with this prefix is written there as it is here. */
const UNMATCHED_PREFIX = '"//';

export function readPnpmStates(
  root: string,
  files: readonly FileAt[],
  { isOwnPath = false }: { readonly isOwnPath?: boolean },
): UvRecord[] {
  const prefix = isOwnPath ? UNMATCHED_PREFIX : jsonPrefix(root);
  return files.flatMap(({ path, entry: { timeUs } }) => {
    const text = readByteText(`${root}/${path}`);
    if (text === null) return [];
    return [{ path, text, source: '', times: [], ofPnpm: { root: prefix, timeUs } }];
  });
}

/** @param originPrefix the `jsonPrefix` of the project's root at the origin */
function pnpmStateForTree(root: string, text: string, originPrefix: string): string {
  const treePrefix = jsonPrefix(realpathSync(nativePath(root), 'latin1'));
  // A NUL first marks each place, so that no text which was put in is replaced again.
  const marked = text.replaceAll(`${originPrefix}/`, '\0/').replaceAll(`${originPrefix}"`, '\0"');
  return marked.split('\0').join(treePrefix);
}

function uvRecordForTree(root: string, { text, source, times }: UvRecord): string {
  const [changedAtOrigin, madeAtOrigin] = times;
  const [changed, made] = timesOf(root, source);
  // The two times may be equal at the origin but differ in the tree, so each is replaced under its
  // own key.
  return text
    .replace(`"timestamp":${changedAtOrigin}`, `"timestamp":${changed}`)
    .replace(`"src":${madeAtOrigin}`, `"src":${made}`);
}

export async function writeUvRecords(
  root: string,
  endpoint: FolderEndpoint,
  records: readonly UvRecord[],
): Promise<void> {
  for (const record of records) {
    const { path, ofPnpm } = record;
    const text =
      ofPnpm === undefined
        ? uvRecordForTree(root, record)
        : pnpmStateForTree(root, record.text, ofPnpm.root);
    const bytes = bufferOf(text);

    const old = (await endpoint.entriesAt([path])).get(path);
    const hasPnpmWrittenSince = ofPnpm !== undefined && timeOf(old) > ofPnpm.timeUs;
    if (hasPnpmWrittenSince) continue;
    const hasSameSize = old?.kind === 'file' && old.size === bytes.length;
    if (hasSameSize && (await beginsWith(endpoint, path, bytes))) continue;

    await replaceRecord(endpoint, path, bytes, ofPnpm?.timeUs ?? Date.now() * 1000);
  }
}

/** The entry of the store, in YAML or in the JSON that newer versions of pnpm write. */
const STORE_ENTRY = /(?<=storeDir"?: ).*[^,\n]/;
/** The last folder of a store is the version of its format. */
const STORE_VERSION = /\/v\d+(?=["']?$)/;
const UNKNOWN_STORE = '"unknown/v0"';

export async function readPnpmRecord(endpoint: FolderEndpoint, path: string): Promise<string> {
  const size = sizeOf((await endpoint.entriesAt([path])).get(path));
  const [content] = await endpoint.read([{ path, offset: 0, size }]);
  return Buffer.from(content ?? []).toString('latin1');
}

/**
 * Writes the tree's record at the origin, with the store of the record that it replaces.
 * @param firstStore serves if there is no such record. Without it nothing is written then, since
 *   pnpm does better without a record than with a foreign one
 */
export async function writePnpmRecord(
  endpoint: FolderEndpoint,
  { path, text }: { readonly path: string; readonly text: string },
  firstStore: string | undefined,
): Promise<void> {
  const [ownStore] = STORE_ENTRY.exec(await readPnpmRecord(endpoint, path)) ?? [];
  const store = ownStore ?? (firstStore === undefined ? null : JSON.stringify(firstStore));
  if (store === null || !STORE_ENTRY.test(text)) return;

  const fitted = text.replace(STORE_ENTRY, () => store);
  await replaceRecord(endpoint, path, bufferOf(fitted), Date.now() * 1000);
}

/**
 * Writes the origin's record in a tree, with the tree's store in the origin's version. The date of
 * 1970 tells the next job's preparation to ask pnpm for that store.
 */
export async function writeUnfitPnpmRecord(
  endpoint: FolderEndpoint,
  { path, text }: { readonly path: string; readonly text: string },
): Promise<void> {
  const [originsStore] = STORE_ENTRY.exec(text) ?? [];
  if (originsStore === undefined) return;

  const [ownStore = UNKNOWN_STORE] = STORE_ENTRY.exec(await readPnpmRecord(endpoint, path)) ?? [];
  const [version] = STORE_VERSION.exec(originsStore) ?? [];
  const store = ownStore.replace(STORE_VERSION, (ownVersion) => version ?? ownVersion);
  const unfit = text.replace(STORE_ENTRY, () => store);
  await replaceRecord(endpoint, path, bufferOf(unfit), 0);
}

async function beginsWith(endpoint: FolderEndpoint, path: string, bytes: Buffer): Promise<boolean> {
  const [content = null] = await endpoint.read([{ path, offset: 0, size: bytes.length }]);
  return content !== null && bytes.equals(content);
}

async function replaceRecord(
  endpoint: FolderEndpoint,
  path: string,
  bytes: Buffer,
  timeUs: number,
): Promise<void> {
  const size = bytes.length;
  const entry = { kind: 'file', size, mode: RECORD_MODE, timeUs, hash: hashOf(bytes) } as const;
  const placings = [{ path, entry, content: size }];

  await clearOn(endpoint, [path], () => 'remakeable');
  await placeOn(endpoint, { placings, body: bytes, areClocksApart: false }, nothingIsExpendable);
}
