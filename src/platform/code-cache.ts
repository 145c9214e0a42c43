import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';
import { freeDiskSpace } from './files/disk-space.ts';

// Keeps what V8 compiles of a bundle for the next start, which saves an eighth of a short command's
// processor time. `module.enableCompileCache` does the same, but never removes an old build's files.

/** Older files are removed. A build of meshwork needs about twenty. */
const FILES_MAX = 64;
/**
 * A long-running process saves its cache after this time, when V8 has compiled all that start-up
 * needs.
 */
const SAVE_AFTER_MS = 2000;
/**
 * A file begins with a checksum, since V8 does not check the code and may crash on it if it is
 * damaged.
 */
const CHECKSUM_BYTES = 4;

/**
 * Ignores any error of the cache, such as a full or read-only disk: the program also runs without
 * it.
 */
function orNull<T>(useCache: () => T): T | null {
  try {
    return useCache();
  } catch {
    return null;
  }
}

/**
 * The cache's folder; null if another account could write there. TMPDIR is ignored, as it may lie
 * in a project.
 */
export function codeCacheFolder(): string | null {
  const uid = process.geteuid?.();
  const folder = `/tmp/meshwork-code-${uid}`;
  if (lstatSync(folder, { throwIfNoEntry: false }) === undefined) mkdirSync(folder, 0o700);
  const found = lstatSync(folder);
  const isPrivate = found.uid === uid && (found.mode & 0o077) === 0;
  return found.isDirectory() && isPrivate ? folder : null;
}

function readIfIntact(file: string): Buffer | null {
  const bytes = readFileSync(file);
  const code = bytes.subarray(CHECKSUM_BYTES);
  return bytes.readUInt32BE() === crc32(code) ? code : null;
}

function pruneAndWrite(folder: string, name: string, code: Buffer): void {
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32BE(crc32(code));
  const files = readdirSync(folder).map((each) => `${folder}/${each}`);
  const newestFirst = files
    .map((file) => ({ file, ms: lstatSync(file).mtimeMs }))
    .sort((a, b) => b.ms - a.ms);
  for (const { file } of newestFirst.slice(FILES_MAX - 1)) rmSync(file, { force: true });
  if (freeDiskSpace(folder).bytes < code.length) return;
  const unfinished = `${folder}/${name}.${process.pid}`;
  writeFileSync(unfinished, Buffer.concat([checksum, code]), { mode: 0o600 });
  renameSync(unfinished, `${folder}/${name}`);
}

/**
 * Loads a CommonJS file that lies beside the running file, with V8's cached code if there is any.
 * @param bundle the file's name
 * @param purpose each one runs other functions of the bundle, so it gets a cache of its own
 */
export function loadBundle<T>(bundle: string, purpose = ''): T {
  const filename = `${__dirname}/${bundle}`;
  const source = readFileSync(filename);
  const name = cacheNameOf(bundle, source, purpose);
  const folder = orNull(codeCacheFolder);
  const cachedData = folder === null ? null : orNull(() => readIfIntact(`${folder}/${name}`));

  const text = `(function (require, module, __filename) {${source.toString()}\n})`;
  const script = new Script(text, { filename, cachedData: cachedData ?? undefined });
  const hasUsedCache = script.cachedDataRejected === false;
  if (folder !== null && !hasUsedCache) saveLater(script, folder, name);

  const bundleModule = { exports: {} as T };
  // `require` is slow to find the built-in modules of Node.js, and a bundle asks for them a hundred
  // times.
  const requireFast = (id: string): unknown => process.getBuiltinModule(id) ?? require(id);
  script.runInThisContext()(requireFast, bundleModule, filename);
  return bundleModule.exports;
}

function cacheNameOf(bundle: string, source: Buffer, purpose: string): string {
  const { version, platform, arch, execPath, execArgv } = process;
  // V8 compares only the length of the source, so it would run the old code of a patched bundle.
  const checksum = crc32([purpose, execPath, ...execArgv].join(' '), crc32(source));
  return `${bundle}-${version}-${platform}-${arch}-${checksum}`;
}

function saveLater(script: Script, folder: string, name: string): void {
  const save = (): void => {
    process.off('exit', save);
    orNull(() => {
      // A cleaner of /tmp may have removed the folder meanwhile, and somebody else may have made it
      // anew.
      if (codeCacheFolder() === folder) pruneAndWrite(folder, name, script.createCachedData());
    });
  };
  process.on('exit', save);
  setTimeout(save, SAVE_AFTER_MS).unref();
}
