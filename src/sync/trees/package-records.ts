// A command may run a package manager itself, as `npm ci && npm test` does. The manager's own
// records then tell which of the command's files are packages. Files of a manager whose records are
// not read here count as the command's.
import { posix } from 'node:path';
import { closing } from '../../platform/files/descriptors.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import { folderOf, isWithin, nameOf } from '../../protocol/sync/tree-path.ts';
import { largestOf, MIB } from '../../util/index.ts';
import { type FoundPath, walkAfresh } from '../check/fresh-walk.ts';
import { readRegular } from '../files/file-content.ts';
import { TreeFolders } from '../files/tree-folders.ts';
import { RECIPES } from '../rules/dependency-recipes.ts';
import { foldersAboveAll } from '../rules/round/path-states.ts';
import { PNPM_STATE } from '../rules/sent-dependencies.ts';

const RECORD_BYTES_MAX = 16 * MIB;

/** npm, pnpm and Yarn write one of these when all packages are in place. */
const JAVASCRIPT_RECORDS = [...RECIPES.flatMap(({ markerFile }) => markerFile ?? []), PNPM_STATE];
const MANIFEST_OF_PACKAGE = /(?:^|\/)node_modules\/(?:@[^/]+\/)?[^/]+\/package\.json$/;
const BESIDE_PACKAGES = /(?:^|\/)node_modules\/(?:\.bin\/[^/]+|\.pnpm\/lock\.yaml)$/;

/** A path from the folder of all packages, in quotes if it has a comma, and then its hash. */
const LINE_OF_RECORD = /^(?:"(.+?)"|([^,\n]+)),(?:sha256=([\w-]+))?/gm;

/** What Python and uv put into a new environment, from its top on. No record lists these. */
const EMPTY_ENVIRONMENT =
  /^(?:pyvenv\.cfg|CACHEDIR\.TAG|\.gitignore|\.lock|lib64|bin\/(?:python[\d.]*|(?:de)?activate(?:_this)?(?:\.\w+)?|Activate\.ps1|pydoc\.bat)|lib\/[^/]+\/site-packages\/_virtualenv\.(?:py|pth))$/;

/**
 * Finds the files that a package manager has made, and that nobody has changed since it noted that.
 * @param all what lies in the folders
 * @param changed those of them that are new or have changed
 */
export async function installedByManagers(
  root: string,
  all: readonly FoundPath[],
  changed: readonly FoundPath[],
): Promise<Set<string>> {
  return new Set([
    ...javaScriptPackages(all, changed),
    ...(await pythonPackages(root, changed)),
    ...newEnvironments(changed),
  ]);
}

function javaScriptPackages(all: readonly FoundPath[], changed: readonly FoundPath[]): string[] {
  const isRecord = (path: string): boolean => JAVASCRIPT_RECORDS.some((one) => path.endsWith(one));
  const records = all.filter(({ path }) => isRecord(path));
  if (records.length === 0) return [];

  const installEndedMs = largestOf(records.map(({ stat }) => stat.ctimeMs));
  const changedByThen = changed.filter(({ stat }) => stat.ctimeMs <= installEndedMs);
  // A manager replaces a package whole, so one with an old manifest was changed by somebody else.
  const newPackages = new Set(
    changedByThen
      .filter(({ path }) => MANIFEST_OF_PACKAGE.test(path))
      .map(({ path }) => folderOf(path)),
  );

  const isOfManager = ({ kind, path }: FoundPath): boolean =>
    kind === 'link' || isWithin(path, newPackages) || isRecord(path) || BESIDE_PACKAGES.test(path);
  return changedByThen.filter(isOfManager).map(({ path }) => path);
}

/**
 * pip, uv and poetry end the install of each package with a RECORD, which lists its files. uv makes
 * them hard links into its cache, so another install moves their change times. A file that seems to
 * have changed after its RECORD is therefore judged by its hash.
 */
async function pythonPackages(root: string, changed: readonly FoundPath[]): Promise<string[]> {
  const records = changed.filter(({ path }) => path.endsWith('.dist-info/RECORD'));
  if (records.length === 0) return [];

  const changedMsOf = new Map(changed.map(({ path, stat }) => [path, stat.ctimeMs]));
  const installed = records.map(({ path }) => path);
  const hashesOfLater = new Map<string, string>();
  closing(new TreeFolders(root, null), (folders) => {
    for (const record of records) {
      for (const { path, hash } of filesInRecord(folders, record.path)) {
        const changedMs = changedMsOf.get(path);
        if (changedMs === undefined) continue;
        if (changedMs <= record.stat.ctimeMs) installed.push(path);
        else if (hash !== undefined) hashesOfLater.set(path, hash);
      }
    }
  });
  return [...installed, ...(await filesWithHashes(root, hashesOfLater))];
}

/** The files that a RECORD lists, each with its SHA-256 in hex if the line has one. */
function filesInRecord(
  folders: TreeFolders,
  record: string,
): { readonly path: string; readonly hash: string | undefined }[] {
  const diskPath = folders.find(record);
  const bytes = diskPath && ifThere(() => readRegular(diskPath, RECORD_BYTES_MAX), NO_ACCESS);
  const lines = (bytes?.toString('latin1') ?? '').matchAll(LINE_OF_RECORD);

  const packagesFolder = folderOf(folderOf(record));
  return [...lines].map(([, quoted, plain, hash]) => ({
    path: posix.join(packagesFolder, quoted ?? plain ?? ''),
    hash: hash && Buffer.from(hash, 'base64url').toString('hex'),
  }));
}

/** Reads these files now, and keeps those that have the given hashes. */
async function filesWithHashes(
  root: string,
  hashes: ReadonlyMap<string, string>,
): Promise<string[]> {
  if (hashes.size === 0) return [];

  const onTheWay = foldersAboveAll(hashes.keys());
  const matching: string[] = [];
  await walkAfresh(root, 'tree', async (found) => {
    const { kind, path } = found;
    if (kind === 'file' && hashes.has(path) && (await found.hash()) === hashes.get(path))
      matching.push(path);
    return onTheWay.has(path) ? 'go on' : 'skip';
  });
  return matching;
}

function newEnvironments(changed: readonly FoundPath[]): string[] {
  const paths = changed.map(({ path }) => path);
  const tops = paths.filter((path) => nameOf(path) === 'pyvenv.cfg').map(folderOf);
  return tops.flatMap((top) =>
    paths.filter(
      (path) => path.startsWith(`${top}/`) && EMPTY_ENVIRONMENT.test(path.slice(top.length + 1)),
    ),
  );
}
