// The folder of the installed package: how `add` and `upgrade` pack it, recognise its build, and
// replace it.
import { hash } from 'node:crypto';
import {
  accessSync,
  constants,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { hasCode, managerOf, MeshError, MIB, namesOf } from '../util/index.ts';
import { ifThere, textIn } from '../platform/files/if-there.ts';
import { acquireLock, type Lock } from '../platform/storage/process-lock.ts';

/**
 * The size limit of the package, compressed or not. It is five times the size of the package as
 * JSON.
 */
export const PACKAGE_BYTES_MAX = 80 * MIB;
/** The folder within the package that has the program from before the last upgrade. */
export const PREVIOUS = '.previous';
/** How long a new build may take to prove itself. An idle machine needs a few seconds. */
export const PROOF_MS_MAX = 90_000;
/** The build lists all other files of `dist` in this one. */
const FILE_LIST = 'dist/files.json';

type PackedFile = readonly [path: string, isExecutable: boolean, base64: string];

export const manifestOf = (root: string) =>
  JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    version: string;
    files?: readonly string[];
  };

/**
 * An upgrade's folder lies beside the package, so that a rename installs the new one. npm ignores
 * dot folders.
 */
export function upgradePaths(
  root: string,
): Readonly<Record<'folder' | 'lock' | 'fresh' | 'old', string>> {
  const folder = join(dirname(root), `.${basename(root)}.upgrade`);
  return {
    folder,
    lock: join(folder, 'lock'),
    fresh: join(folder, 'new'),
    old: join(folder, 'old'),
  };
}

/**
 * Locks the package, not the home, since several nodes may share it.
 * @throws MeshError `refused` if it is locked
 */
export function lockForUpgrade(root: string): Promise<Lock> {
  const { folder, lock } = upgradePaths(root);
  mkdirSync(folder, { recursive: true });
  return acquireLock(lock).catch((error: unknown) => {
    throw hasCode(error, 'already_running')
      ? new MeshError('refused', 'another upgrade is under way')
      : error;
  });
}

function filesAt(root: string, path: string): PackedFile[] {
  const place = join(root, path);
  const stats = statSync(place, { throwIfNoEntry: false });
  if (stats === undefined) return [];
  if (!stats.isDirectory())
    return [[path, (stats.mode & constants.S_IXUSR) !== 0, readFileSync(place, 'base64')]];
  return readdirSync(place)
    .sort()
    .flatMap((name) => filesAt(root, join(path, name)));
}

export const sha256Of = (bytes: string | Buffer): string => hash('sha256', bytes, 'hex');

/** The files and folders of which a package consists, relative to its root. */
const packagePaths = (root: string): string[] => [
  'package.json',
  ...(manifestOf(root).files ?? []),
];

const packageFiles = (root: string): PackedFile[] =>
  packagePaths(root).flatMap((path) => filesAt(root, path));

/**
 * File modes are left out, since npm changes them. src/cli/add/survey/read-build.program.cjs
 * computes the same on another machine.
 */
const hashOfFiles = (files: readonly PackedFile[]): string =>
  sha256Of(JSON.stringify(files.map(([path, , content]) => [path, content])));

/** A hash that is the same for all copies of one build. */
export const buildHashOf = (root: string): string => hashOfFiles(filesAt(root, 'dist'));

/**
 * Call this before the package goes to another machine.
 * @throws MeshError `refused` if it lacks a file of its build
 */
export function requireWholePackage(root: string): void {
  const list = textIn(join(root, FILE_LIST));
  const paths = list === null ? [FILE_LIST] : (JSON.parse(list) as string[]);
  const missing = paths.filter((path) => !existsSync(join(root, path)));
  if (missing.length > 0)
    throw new MeshError(
      'refused',
      `the package in ${root} lacks ${namesOf(missing)}. Install it here anew, and try again`,
    );
}

/**
 * The package as one buffer, which fits every platform and needs no program such as tar at either
 * end.
 */
export function packProgram(root: string): Buffer {
  requireWholePackage(root);
  return gzipSync(JSON.stringify(packageFiles(root)));
}

/**
 * Unpacks a package and flushes each file, so that the files survive a power cut after the folder
 * is renamed.
 */
export function unpackProgram(packed: Buffer, to: string): void {
  const json = gunzipSync(packed, { maxOutputLength: PACKAGE_BYTES_MAX }).toString();
  const files = JSON.parse(json) as PackedFile[];

  for (const [path, isExecutable, content] of files) {
    const place = join(to, path);
    if (!place.startsWith(`${to}/`))
      throw new MeshError('bad_argument', `${path} lies outside of the package`);
    mkdirSync(dirname(place), { recursive: true });
    writeFileSync(place, content, {
      encoding: 'base64',
      mode: isExecutable ? 0o777 : 0o666,
      flush: true,
    });
  }
}

export function namesBesidePackage(root: string): string[] {
  const own = [...packagePaths(root), 'node_modules', '.DS_Store', PREVIOUS];
  return readdirSync(root).filter((name) => !own.some((path) => path.split('/')[0] === name));
}

/**
 * If the package lies in the store of a package manager: says so, and how to upgrade it to
 * `version`. Else null.
 */
function whyManaged(root: string, version: string): string | null {
  const manager = managerOf(root);
  if (manager === null) return null;
  return `was installed by ${manager.name}, which alone may replace it. ${manager.upgradeAdvice(version)}`;
}

/**
 * Why an upgrade must not replace the folder, and what to do; null if it is ours and holds only the
 * package.
 */
export function whyIrreplaceable(root: string, newVersion: string): string | null {
  const managed = whyManaged(root, newVersion);
  if (managed !== null) return managed;

  const others = namesBesidePackage(root);
  if (others.includes('.git'))
    return `runs from the git checkout ${root}. Run there: git pull && npm ci && meshwork restart`;

  const remedy = 'Update it there as it was installed, then run `meshwork restart`';
  if (others.length > 0)
    return `runs from ${root}, which has more than the package (${namesOf(others)}). ${remedy}`;
  if (mayReplace(root)) return null;
  return `runs from ${root}, which is another account's or cannot be written. ${remedy}`;
}

/** Whether the folder is this account's, and can be renamed. */
function mayReplace(root: string): boolean {
  const isWritable = (folder: string): boolean =>
    ifThere(() => accessSync(folder, constants.W_OK), ['EACCES', 'EPERM', 'EROFS']) !== null;
  return statSync(root).uid === process.geteuid?.() && [root, dirname(root)].every(isWritable);
}

/** Tells builds of one version apart. */
export interface Build {
  readonly version: string;
  readonly hash: string;
}

/**
 * The version of a package, and the hash of its files.
 * @param program its dist/cli.js
 */
export function buildOf(program: string): Build {
  const root = dirname(dirname(program));
  return { version: manifestOf(root).version, hash: hashOfFiles(packageFiles(root)) };
}

/**
 * Copies the package at `root`, which is self-contained on every platform.
 * @param to a folder, made if missing
 */
export function copyPackage(root: string, to: string): void {
  for (const name of packagePaths(root)) {
    mkdirSync(dirname(join(to, name)), { recursive: true });
    cpSync(join(root, name), join(to, name), { recursive: true });
  }
}
