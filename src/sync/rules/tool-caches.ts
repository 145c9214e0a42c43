// Recognises the caches and records of build tools. Only a cache that is known to be safe to leave
// behind does not travel. All others travel like any product.
import { fromToolchains, namesFromToolchains } from '../../toolchains/tables/collect.ts';
import { nameOf } from '../../protocol/sync/tree-path.ts';

/**
 * Caches that validate each entry against its input files, and record nothing about products
 * outside the cache.
 */
const SELF_CHECKING: ReadonlySet<string> = new Set([
  ...namesFromToolchains(({ caches }) => caches?.selfChecking),
  '.eslintcache',
  '.mypy_cache',
  '.nox',
  '.ruff_cache',
  '.tox',
  '.turbo',
  '.DS_Store',
]);
/**
 * Caches that may hold a tool's record of what it has built or tested, or the only copy of a
 * download.
 */
const OTHERS: ReadonlySet<string> = new Set([
  ...namesFromToolchains(({ caches }) => caches?.others),
  '.cache',
  '.parcel-cache',
  '.vite',
]);

/** Tools make these caches again from the files beside them. Others, such as `.tox`, may hold results. */
export const DERIVED_CACHES: ReadonlySet<string> = new Set([
  ...namesFromToolchains(({ caches }) => caches?.derived),
  '.mypy_cache',
  '.ruff_cache',
]);

/**
 * Files that macOS writes into folders that the Finder shows, and beside files on disks of other
 * systems.
 */
export const FINDER_FILE = /(?:^|\/)(?:\.DS_Store|\._[^/]*)$/;
/** pnpm puts its store into a project that is a mount point. Ignore files don't list it. */
export const PNPM_STORE = '.pnpm-store';

/**
 * Caches that are known only with their folder: Vite has a product in `dist/.vite`. nx's daemon writes
 * its index all the time, and nx trusts only the cached results that this index names.
 */
const SELF_CHECKING_PATH = /(?:node_modules\/\.vite|\.nx\/(?:cache|workspace-data))$/;

/** An ignored cache of this kind is not sent unless an option names it. */
export const isSelfChecking = (path: string): boolean =>
  path.endsWith('.pyc') || SELF_CHECKING.has(nameOf(path)) || SELF_CHECKING_PATH.test(path);

/** Matches both kinds of cache. Comparisons of installs skip both. */
export const isCacheName = (path: string): boolean =>
  isSelfChecking(path) || OTHERS.has(nameOf(path));

export const isToolCache = (path: string): boolean => path.split('/').some(isCacheName);

export const SELF_CHECKING_PATTERNS: readonly string[] = [...SELF_CHECKING, '*.pyc'];
export const OTHER_CACHE_PATTERNS: readonly string[] = [...OTHERS];

const RECORD = new RegExp(
  fromToolchains(({ caches }) => caches?.record && [caches.record.source]).join('|'),
);

/**
 * Names the record to which a file belongs, or gives null. A record says what a tool has built or
 * tested. Without it the tool does all its work again, while with an outdated one it skips work
 * that is due.
 */
export function recordOf(path: string): string | null {
  const found = RECORD.exec(path);
  return found === null ? null : path.slice(0, found.index + found[0].length);
}

/**
 * Whether a record describes products. pytest's record describes sources, so it is valid even
 * without products.
 */
export const isAboutProducts = (record: string): boolean => nameOf(record) !== '.pytest_cache';

/** The folders in which tools of any kind keep their records within a folder of dependencies. */
export const recordFoldersIn = (dependencies: string): string[] =>
  nameOf(dependencies) === 'node_modules' ? [`${dependencies}/.cache`, `${dependencies}/.tmp`] : [];

/** Whether a path in a folder of dependencies is a cache or a tool's record, and no result. */
export const isCacheOfDependencies = (path: string, dependencies: string): boolean =>
  isSelfChecking(path) || recordOf(path) !== null || recordFoldersIn(dependencies).includes(path);
