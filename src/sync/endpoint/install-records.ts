// Rewrites the records of uv and pnpm for a tree, so that these tools accept packages that were
// sent as up to date. uv records times that no copy can have: the ctime of `pyproject.toml`, and
// when `src` was made. If they differ, `uv run` builds the package again, which needs a registry.
// pnpm records the project's real path. If that differs, pnpm installs anew before each script.
import { type BigIntStats, lstatSync, realpathSync } from 'node:fs';
import { textOfBytes } from '../../util/index.ts';
import { type FileAt, timeOf } from '../rules/round/path-states.ts';
import { codeFolderOf, isUvRecord } from '../rules/sent-dependencies.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import type { UvRecord } from '../../protocol/sync/tree-calls.ts';
import { childPath, folderOf } from '../../protocol/sync/tree-path.ts';
import { nativePath, readByteText } from '../files/byte-files.ts';
import { hashOf } from '../files/file-content.ts';
import { TreeFolders } from '../files/tree-folders.ts';
import type { FolderEndpoint } from './folder-endpoint.ts';
import { clearOn, placeOn } from './only-copy.ts';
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

/** The times of a package's folder, or of its archive, as uv writes them. No link is followed. */
function timesOf(root: string, source: string): string[] {
  const builtFrom = BUILT_FROM.map((name) => childPath(source, name));
  const [src, ...files] = statsAt(root, [childPath(source, 'src'), source, ...builtFrom]);
  const changedNs = files.reduce(
    (last, stat) => (stat?.isFile() && stat.ctimeNs > last ? stat.ctimeNs : last),
    0n,
  );
  return [changedNs, src?.birthtimeNs ?? 0n].map(
    (ns) => `{"secs_since_epoch":${ns / NS_PER_SECOND},"nanos_since_epoch":${ns % NS_PER_SECOND}}`,
  );
}

/**
 * Reads uv's records, each with its package's `source` folder and `times`. One outdated here stays
 * so there.
 */
export function readUvRecords(root: string, paths: readonly string[]): UvRecord[] {
  return paths.filter(isUvRecord).flatMap((path) => {
    const text = readByteText(`${root}/${path}`);
    const from =
      codeFolderOf(readByteText(`${root}/${folderOf(path)}/direct_url.json`) ?? '') ?? '';
    const source = `${from}/`.startsWith(`${root}/`) ? from.slice(root.length + 1) : '';
    return text === null ? [] : [{ path, text, source, times: timesOf(root, source) }];
  });
}

/** The beginning of the JSON strings that name the root or a path below it. */
const jsonPrefix = (root: string): string => JSON.stringify(root).slice(0, -1);

export function readPnpmStates(root: string, files: readonly FileAt[]): UvRecord[] {
  return files.flatMap(({ path, entry: { timeUs } }) => {
    const text = readByteText(`${root}/${path}`);
    return text === null
      ? []
      : [{ path, text, source: '', times: [], ofPnpm: { root: jsonPrefix(root), timeUs } }];
  });
}

function textForTree(root: string, { text, source, times, ofPnpm }: UvRecord): string {
  if (ofPnpm !== undefined) {
    const real = jsonPrefix(realpathSync(nativePath(root), 'latin1'));
    return text
      .replaceAll(`${ofPnpm.root}/`, '\0/')
      .replaceAll(`${ofPnpm.root}"`, '\0"')
      .split('\0')
      .join(real);
  }
  const [changed = '', made = ''] = timesOf(root, source);
  // The two times may be equal at the origin but differ in the tree, so each is replaced under its
  // own key.
  return text
    .replace(`"timestamp":${times[0]}`, `"timestamp":${changed}`)
    .replace(`"src":${times[1]}`, `"src":${made}`);
}

export async function writeUvRecords(
  root: string,
  endpoint: FolderEndpoint,
  records: readonly UvRecord[],
): Promise<void> {
  for (const record of records) {
    const { path, ofPnpm } = record;
    const bytes = Buffer.from(textForTree(root, record), 'latin1');
    const old = (await endpoint.entriesAt([path])).get(path);
    // pnpm has written a newer state in the tree.
    if (ofPnpm !== undefined && timeOf(old) > ofPnpm.timeUs) continue;
    const isAsLong = old?.kind === 'file' && old.size === bytes.length;
    const [content] = isAsLong ? await endpoint.read([{ path, offset: 0, size: old.size }]) : [];
    if (content && bytes.equals(content)) continue;
    const timeUs = ofPnpm?.timeUs ?? Date.now() * 1000;
    const entry = {
      kind: 'file',
      size: bytes.length,
      mode: RECORD_MODE,
      timeUs,
      hash: hashOf(bytes),
    } as const;
    const placings = [{ path, entry, content: bytes.length }];
    await clearOn(endpoint, [path], () => 'remakeable');
    await placeOn(endpoint, { placings, body: bytes, areClocksApart: false }, () => null);
  }
}
