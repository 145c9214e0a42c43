// Lists the packages in `node_modules` with versions and hashes, so that installs on two nodes can
// be compared.
import { createHash } from 'node:crypto';
import { readlinkSync } from 'node:fs';
import { posix } from 'node:path';
import { z } from 'zod';
import { holdsPath, KIB, MIB, parseJson } from '../../util/index.ts';
import { HEAD_BYTES, isMachineCode } from '../rules/machine-code.ts';
import { storeEntryOf } from '../rules/sent-dependencies.ts';
import { isCacheName } from '../rules/tool-caches.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import type { ScannedPackage } from '../thread/executor-interface.ts';
import type { InstalledPackage } from '../../protocol/sync/tree-session.ts';
import {
  type FolderEntry,
  listFolder,
  lstatOrNull,
  bufferOf,
  readBytes,
  resolveLinks,
} from '../files/byte-files.ts';
import { openRegular } from '../files/file-content.ts';
import { closing, readAt } from '../../platform/files/descriptors.ts';
import type { TimeSlice } from '../files/time-slice.ts';
import {
  type PackageContext,
  linkedPackage,
  fingerprintOf,
  withAllNeeded,
} from './package-source.ts';

/** After this many files, a scan skips the packages whose own folder has not changed. */
const CHECKED_FILES_MAX = 20_000;
/** Of a larger file, only this many leading bytes and the size are hashed. */
const HASHED_BYTES_MAX = 256 * KIB;
const MANIFEST_BYTES_MAX = 32 * MIB;
/**
 * The package stores of Bun and others. They have a `node_modules` for each package, which is
 * reached by links.
 */
const STORES = new Set(['.store', '.bun', '.deno']);
/** A store may have folders for scope, name, version and hash. */
const STORE_LEVELS_MAX = 4;
/**
 * A package's folder in the store of pnpm. That store keeps old versions for days after an upgrade,
 * so only the folders that links reach are read.
 */
const PNPM_ENTRY = /^(?:.*\/)?node_modules\/\.pnpm\/.+?(?=\/node_modules\/)/;
/** What package managers, bundlers and editors keep in `node_modules` for themselves. */
const SCRATCH =
  /^\.(?:(?:bin|nx|mf|te?mp)$|ignored|old-|pnpm|yarn|vite|vue|svelte|astro|nitro|.*cache|.*-(?=\w*[A-Z])\w{8}$)/;

const INSTALL_EVENTS = ['preinstall', 'install', 'postinstall'];
/** A package with one of these fields in its package.json is installed on some platforms only. */
const PLATFORM_FIELDS = ['os', 'cpu', 'libc'];

const namesSchema = z.record(z.string(), z.unknown()).catch({});
const manifestSchema = z.looseObject({
  version: z.string().catch(''),
  scripts: namesSchema,
  dependencies: namesSchema,
  optionalDependencies: namesSchema,
  allowScripts: namesSchema,
  packages: namesSchema,
});
type Manifest = z.infer<typeof manifestSchema>;

/**
 * Reads a package.json, or npm's record of an install.
 * @returns null if it is missing or broken
 */
export function readManifest(file: string): Manifest | null {
  const text = readBytes(file, MANIFEST_BYTES_MAX)?.toString('utf8').trimStart();
  return manifestSchema.safeParse(parseJson(text ?? 'null')).data ?? null;
}

/**
 * Finds the packages in `node_modules` folders, in the layout of any package manager. It follows no
 * link in them, but those to `.pnpm` or to a global store.
 */
export class NodeModules {
  /** The cache for the next scan, which then reads only the packages that have changed. */
  readonly memory = new Map<string, ScannedPackage>();
  readonly #links: InstalledPackage[] = [];
  readonly #readStoreEntries = new Set<string>();
  readonly #context: PackageContext;
  readonly #lastScan: ReadonlyMap<string, ScannedPackage>;
  readonly #slice: TimeSlice;
  #checkedFiles = 0;

  constructor(context: PackageContext, before: NodeModules | undefined, slice: TimeSlice) {
    this.#context = context;
    this.#lastScan = before?.memory ?? new Map();
    this.#slice = slice;
  }

  /**
   * Scans one `node_modules`.
   * @param folder relative to the root
   * @param scope `@scope/` inside a scope's folder
   */
  async read(folder: string, scope = ''): Promise<void> {
    for (const entry of listFolder(`${this.#context.root}/${folder}`) ?? []) {
      if (this.#slice.isOver()) await this.#slice.pause();

      const name = scope + entry.name;
      const path = `${folder}/${entry.name}`;
      const isFolder = entry.kind === 'folder';
      const isScope = isFolder && name.startsWith('@') && scope === '';
      const isReadWhole = name === '.pnpm' ? this.#context.countsPnpmLeftovers : STORES.has(name);
      if (isFolder && isReadWhole === true) await this.#readStore(path);
      else if (isScratch(name, entry.kind)) continue;
      else if (entry.kind === 'link') await this.#readLink(path, name);
      else if (isScope) await this.read(path, `${name}/`);
      else {
        this.memory.set(path, await this.readPackage(path, name, entry.kind));
        if (isFolder) await this.#readInner(path);
      }
    }
  }

  async #readStore(store: string, level = 1): Promise<void> {
    for (const { name, kind } of listFolder(`${this.#context.root}/${store}`) ?? []) {
      const path = `${store}/${name}`;
      if (kind === 'link') await this.#readGlobalStore(this.#targetOf(path));
      if (kind !== 'folder' || name === 'node_modules') continue;

      const hasPackages = await this.#readInner(path);
      if (!hasPackages && level < STORE_LEVELS_MAX) await this.#readStore(path, level + 1);
    }
  }

  /** @returns false if a link to this target is not followed */
  async #readGlobalStore(target: string): Promise<boolean> {
    const entry = storeEntryOf(target);
    if (entry === undefined || this.#context.readsGlobalStores !== true) return false;

    await this.#readStoreEntry(posix.relative(this.#context.root, entry));
    return true;
  }

  /** @param entry relative to the root */
  async #readStoreEntry(entry: string): Promise<void> {
    if (this.#readStoreEntries.has(entry)) return;
    this.#readStoreEntries.add(entry);

    const { root, readsGlobalStores = false } = this.#context;
    const mayRead = readsGlobalStores || holdsPath(root, resolveLinks(`${root}/${entry}`) ?? '');
    if (mayRead) await this.#readInner(entry);
  }

  /**
   * All packages that `read` has found, once per name and version. Those that only some
   * platforms get are marked as optional.
   */
  packages(lockfileFolder: string): InstalledPackage[] {
    const scanned = [...this.memory.values()].filter(({ found }) => !isEmptyFolder(found));
    const ofPlatform = scanned.filter(({ isOfPlatform }) => isOfPlatform);
    const optional = withAllNeeded(
      [
        ...ofPlatform.map(({ found }) => found.name),
        ...this.#neededByOtherPlatforms(lockfileFolder),
      ],
      scanned.map(({ found, dependencies }) => [found.name, dependencies]),
    );

    // Equal installs must list the hashes of a version in one order, whatever their layout.
    const byHash = scanned
      .map(({ found }) => found)
      .sort((one, other) => (one.hash < other.hash ? -1 : 1));
    return oncePerVersion([...byHash, ...this.#links]).map((one) => {
      const isOptional = isOrdinaryPackage(one) && optional.has(one.name);
      return isOptional ? { ...one, is_optional: true } : one;
    });
  }

  /**
   * Reads a package, or something generated, unless its files are as they were at the last scan.
   */
  async readPackage(
    path: string,
    name: string,
    kind: FolderEntry['kind'],
  ): Promise<ScannedPackage> {
    const place = `${this.#context.root}/${path}`;
    const lastScanned = this.#lastScan.get(path);
    const changedMs = lstatOrNull(place)?.ctimeMs ?? 0;
    const seemsUnchanged =
      lastScanned?.changedMs === changedMs && isOrdinaryPackage(lastScanned.found);
    if (seemsUnchanged && this.#checkedFiles > CHECKED_FILES_MAX) return lastScanned;

    const placeItself = '';
    const files = kind === 'folder' ? filesIn(place, placeItself).sort() : [placeItself];
    this.#checkedFiles += files.length;
    const hashOfFileTimes = fingerprintOf(
      files.map((file) => [file, lstatOrNull(place + file)?.ctimeMs]),
    );
    if (lastScanned?.hashOfFileTimes === hashOfFileTimes) return { ...lastScanned, changedMs };

    const contents = await contentsOf(place, files, this.#slice);
    const isPackage = files.includes('/package.json') && !name.startsWith('.');
    const manifest = isPackage ? readManifest(`${place}/package.json`) : null;
    const description =
      manifest === null
        ? describeGenerated(name, files, contents)
        : describePackage(name, files, contents, manifest);
    return { changedMs, hashOfFileTimes, ...description };
  }

  /** @returns whether the folder has a `node_modules` */
  async #readInner(path: string): Promise<boolean> {
    const inner = `${path}/node_modules`;
    const exists = lstatOrNull(`${this.#context.root}/${inner}`)?.isDirectory() === true;
    if (exists) await this.read(inner);
    return exists;
  }

  /**
   * Records a linked package. A link into the project's own `node_modules` is only layout, and is
   * followed if it leads into `.pnpm`.
   */
  async #readLink(path: string, name: string): Promise<void> {
    const { shownRoot } = this.#context;
    const target = this.#targetOf(path);
    if (await this.#readGlobalStore(target)) return;

    const isLayout =
      holdsPath(shownRoot, target) && target.includes('/node_modules/', shownRoot.length);
    if (!isLayout) {
      this.#links.push(linkedPackage(name, target, this.#context));
      return;
    }

    const entry = PNPM_ENTRY.exec(posix.relative(shownRoot, target))?.[0];
    if (entry !== undefined && this.#context.countsPnpmLeftovers !== true)
      await this.#readStoreEntry(entry);
  }

  #targetOf(path: string): string {
    const { root, shownRoot } = this.#context;
    const link = bufferOf(`${root}/${path}`);
    const text = ifThere(() => readlinkSync(link, 'latin1'), [...NO_ACCESS, 'EINVAL']) ?? '';
    return posix.resolve(shownRoot, path, '..', text);
  }

  /**
   * Finds dependencies of another platform's packages. Some versions of npm install them without
   * those packages.
   */
  #neededByOtherPlatforms(lockfileFolder: string): string[] {
    const top = posix.join(this.#context.root, lockfileFolder);
    const ofProject = Object.keys(readManifest(`${top}/package.json`)?.optionalDependencies ?? {});
    const ofPackages = [...this.memory.values()].flatMap((one) => one.optionalDependencies);
    const optionalDependencies = new Set([...ofProject, ...ofPackages]);

    const recordedByNpm = readManifest(`${top}/node_modules/.package-lock.json`)?.packages ?? {};
    return Object.entries(recordedByNpm)
      .filter(([, entry]) => ['optional', 'devOptional'].some((flag) => flag in Object(entry)))
      .map(([path]) => path.split('node_modules/').at(-1) ?? '')
      .filter((name) => !optionalDependencies.has(name));
  }
}

/** Whether it is neither generated nor a link. */
const isOrdinaryPackage = ({ kind }: InstalledPackage): boolean => kind === undefined;

/** A folder without files has no package.json, so it counts as generated, and has a count. */
const isEmptyFolder = ({ files }: InstalledPackage): boolean => files === 0;

function isScratch(name: string, kind: FolderEntry['kind']): boolean {
  const isHiddenFile = name.startsWith('.') && kind === 'file';
  return SCRATCH.test(name) || isCacheName(name) || isHiddenFile;
}

/** Joins the packages with the same name and version into one, which lists all their hashes. */
function oncePerVersion(packages: readonly InstalledPackage[]): InstalledPackage[] {
  const joined = new Map<string, InstalledPackage>();
  for (const one of packages) {
    const key = `${one.name}\0${one.version}`;
    const earlierHashes = joined.get(key)?.hash.split(' ') ?? [];
    const hashes = [...new Set([...earlierHashes, one.hash])];
    joined.set(key, { ...one, hash: hashes.join(' ') });
  }
  return [...joined.values()];
}

type Description = Omit<ScannedPackage, 'changedMs' | 'hashOfFileTimes'>;

/** What lies in `node_modules` and is no package was generated there, as `.prisma` is. */
function describeGenerated(
  name: string,
  files: readonly string[],
  contents: Contents,
): Description {
  return {
    found: {
      name: `node_modules/${name}`,
      version: '',
      kind: 'generated',
      ...contents,
      files: files.length,
    },
    isOfPlatform: false,
    dependencies: [],
    optionalDependencies: [],
  };
}

function describePackage(
  name: string,
  files: readonly string[],
  contents: Contents,
  manifest: Manifest,
): Description {
  const { version, scripts, dependencies, optionalDependencies } = manifest;
  const found = { name, version, ...contents };
  // npm compiles a package that has a binding.gyp, even if it names no script.
  const hasScript =
    files.includes('/binding.gyp') || INSTALL_EVENTS.some((event) => event in scripts);

  return {
    found: hasScript ? { ...found, script: 'unknown', files: files.length } : found,
    isOfPlatform: PLATFORM_FIELDS.some((field) => field in manifest),
    dependencies: Object.keys({ ...dependencies, ...optionalDependencies }),
    optionalDependencies: Object.keys(optionalDependencies),
  };
}

/**
 * The files of a package, each with a slash in front, without caches and the packages within it.
 */
function filesIn(place: string, folder: string): string[] {
  return (listFolder(place + folder) ?? []).flatMap(({ name, kind }) => {
    const isMacMetadata = name.startsWith('._');
    if (isCacheName(name) || name === 'node_modules' || isMacMetadata) return [];
    if (kind === 'folder') return filesIn(place, `${folder}/${name}`);
    return kind === 'file' ? [`${folder}/${name}`] : [];
  });
}

type Contents = Pick<InstalledPackage, 'hash' | 'is_native'>;

/** Hashes a package's files except native binaries, and reports whether it has such binaries. */
async function contentsOf(
  place: string,
  files: readonly string[],
  slice: TimeSlice,
): Promise<Contents> {
  const hash = createHash('sha256');
  let isNative = false;
  for (const file of files) {
    if (slice.isOver()) await slice.pause();
    const opened = ifThere(() => openRegular(bufferOf(place + file)), NO_ACCESS);
    if (opened === null) continue;
    closing(opened, () => {
      const bytes = readAt(opened.fd, 0, Math.min(opened.stat.size, HASHED_BYTES_MAX));
      if (isMachineCode(bytes.toString('latin1', 0, HEAD_BYTES))) isNative = true;
      else hash.update(`${file}\0${opened.stat.size}\0`).update(bytes);
    });
  }
  return { hash: fingerprintOf(hash.digest('hex')), ...(isNative ? { is_native: true } : {}) };
}
