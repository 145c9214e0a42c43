// Gives the demo and the tests the same surroundings on every machine: a short temporary folder, an
// empty home, and none of the caller's time zone, locale, umask, git settings or own meshwork.
import {
  accessSync,
  chmodSync,
  constants,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  rmdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { execFileSync } from 'node:child_process';
import { homedir, tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';

/** The path of a socket has at most 103 bytes on macOS, and the tests need the rest. */
const TEMPORARY_BASE_BYTES_MAX = 16;
/** No part of the path has a space or a quote, and none is hidden. */
const PLAIN_PATH = /^(\/\w[\w.-]*)+$/;
/** As in src/util/paths.ts. */
const SHIM_FOLDER_PREFIX = 'meshwork-shims-';
/** As in src/platform/code-cache.ts. */
const CODE_CACHE = `/tmp/meshwork-code-${process.geteuid()}`;

/** The variables that stay: the account, how registries are reached, and where toolchains lie. */
const KEPT_VARIABLES = [
  /^(USER|LOGNAME|SUDO_UID)$/,
  /^(npm_config_(registry|@.*|\/\/.*|cafile)|.*_proxy)$/i,
  /^(PIP_.*|SSL_CERT_.*|.*_CA_BUNDLE)$/,
  /^(RUSTUP_.*|CARGO_HOME|JAVA_HOME|DEVELOPER_DIR|SDKROOT|LD_LIBRARY_PATH|NIX_.*)$/,
];

/** A container may run under a number that no account has, and without HOME. */
export function callersHome() {
  try {
    return homedir();
  } catch (error) {
    if (error.info?.code === 'ENOENT') return '/nonexistent';
    throw error;
  }
}

/** Whether every account can enter the folder, and no other account can replace what is in it. */
function isOpenAndSafe(folder) {
  const { mode, uid } = statSync(folder);
  const isEnterable = (mode & 0o001) !== 0;
  const isReplaceable = (mode & 0o022) !== 0 && (mode & 0o1000) === 0;
  if (!isEnterable || isReplaceable || ![0, process.geteuid()].includes(uid)) return false;
  return folder === '/' || isOpenAndSafe(dirname(folder));
}

function isWritable(folder) {
  try {
    accessSync(folder, constants.W_OK);
    return true;
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'EACCES', 'EPERM', 'EROFS'].includes(error.code)) return false;
    throw error;
  }
}

/** The real path of TMPDIR if nodes can live there, else that of /tmp. */
export function temporaryBase() {
  const writable = [tmpdir(), '/tmp'].filter(isWritable).map((folder) => realpathSync(folder));
  if (writable.length === 0)
    throw new Error(`neither ${tmpdir()} nor /tmp can be written: name another folder in TMPDIR`);
  const fits = (folder) =>
    folder.length <= TEMPORARY_BASE_BYTES_MAX && PLAIN_PATH.test(folder) && isOpenAndSafe(folder);
  return writable.find(fits) ?? writable.at(-1);
}

/** The caller's PATH without meshwork's shims, which would hand commands to the caller's daemon. */
export const pathWithoutShims = () =>
  (process.env.PATH ?? '')
    .split(delimiter)
    .filter((folder) => !folder.includes(`/${SHIM_FOLDER_PREFIX}`))
    .join(delimiter);

/**
 * This Node.js comes first. Folders in the caller's home come last, since the programs of version
 * managers may not work with another home.
 */
function plainPath() {
  const folders = pathWithoutShims()
    .split(delimiter)
    .filter((folder) => folder.startsWith('/'));
  const isInHome = (folder) => folder.startsWith(`${callersHome()}/`);
  const ordered = [...folders.filter((folder) => !isInHome(folder)), ...folders.filter(isInHome)];
  return [...new Set([dirname(process.execPath), ...ordered])].join(delimiter);
}

/** The names in meshwork's cache of compiled code; null if this account has no such folder. */
function cachedFiles() {
  const found = lstatSync(CODE_CACHE, { throwIfNoEntry: false });
  const isOwn = found?.isDirectory() === true && found.uid === process.geteuid();
  return isOwn ? readdirSync(CODE_CACHE) : null;
}

/**
 * Removes what this checkout's build has added to that cache. The name of such a file begins with
 * that of its bundle.
 * @param before what `cachedFiles` gave at the start
 */
function removeCachedSince(before) {
  const built = new URL('../dist', import.meta.url);
  const bundles = existsSync(built) ? readdirSync(built) : [];
  const added = (cachedFiles() ?? []).filter(
    (name) => !before?.includes(name) && bundles.some((bundle) => name.startsWith(`${bundle}-`)),
  );
  for (const name of added) rmSync(join(CODE_CACHE, name), { force: true });
  if (before === null && cachedFiles()?.length === 0) rmdirSync(CODE_CACHE);
}

/** Gives this process these variables in place of its own. */
export function replaceEnvironment(variables) {
  for (const name of Object.keys(process.env)) delete process.env[name];
  Object.assign(process.env, variables);
}

/** A temporary folder with a home in it, and the environment that leads there. */
export class PlainSurroundings {
  #cachedBefore = cachedFiles();

  /** Also sets the umask of this process. */
  constructor() {
    process.umask(0o022);
    this.folder = mkdtempSync(join(temporaryBase(), 'mw-'));
    // Under root, some tests run commands as other accounts, which need a temporary folder too.
    chmodSync(this.folder, process.geteuid() === 0 ? 0o1777 : 0o755);
    this.home = join(this.folder, 'home');
    mkdirSync(this.home);
    const kept = Object.entries(process.env).filter(([name]) =>
      KEPT_VARIABLES.some((pattern) => pattern.test(name)),
    );
    this.environment = {
      ...Object.fromEntries(kept),
      PATH: plainPath(),
      HOME: this.home,
      TMPDIR: this.folder,
      SHELL: existsSync('/bin/bash') ? '/bin/bash' : '/bin/sh',
      TZ: 'UTC',
      LANG: process.platform === 'darwin' ? 'en_US.UTF-8' : 'C.UTF-8',
    };
  }

  /** A login shell sets a PATH of its own. After this call, it keeps the one of `environment`. */
  keepPathAtLogin() {
    const path = this.environment.PATH.replaceAll("'", String.raw`'\''`);
    writeFileSync(join(this.home, '.profile'), `PATH='${path}'\n`);
  }

  /** Removes the folder, and what meshwork has added to its cache of compiled code meanwhile. */
  remove() {
    // Tests lock folders, which then keep out every account but root.
    if (process.geteuid() !== 0) execFileSync('chmod', ['-R', 'u+rwX', this.folder]);
    rmSync(this.folder, { recursive: true, force: true });
    removeCachedSince(this.#cachedBefore);
  }
}
