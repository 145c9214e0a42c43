import { hash } from 'node:crypto';
import { posix } from 'node:path';
import { holdsPath } from '../../util/index.ts';
import type { InstalledPackage } from '../../protocol/sync/tree-session.ts';

const FINGERPRINT_CHARS = 10;

/** Where an install lies, for the readers of installed packages. Paths are bytes. */
export interface PackageContext {
  readonly root: string;
  /**
   * The root's path as commands see it, which is the path that links and install records contain.
   */
  readonly shownRoot: string;
  /** The lockfile's folder, relative to the root. */
  readonly folder: string;
  /** Only the origin may follow links to a global store: a tree must reveal no other files. */
  readonly readsGlobalStores?: boolean;
  readonly countsPnpmLeftovers?: boolean;
}

export const fingerprintOf = (value: unknown): string =>
  hash('sha256', JSON.stringify(value), 'base64url').slice(0, FINGERPRINT_CHARS);

/**
 * Describes a package that links to a folder. A target outside of the project can't be compared,
 * and is left empty.
 */
export function linkedPackage(
  name: string,
  target: string,
  { root, shownRoot, folder }: PackageContext,
): InstalledPackage {
  // Without a view, the shown root is a symbolic link, which Python's installers resolve.
  const top = [root, shownRoot].find((one) => holdsPath(one, target));
  const version = top === undefined ? '' : `./${posix.relative(posix.join(top, folder), target)}`;
  return { name, kind: 'link', version, hash: '' };
}

/**
 * These names, and those of all packages that they need, directly or not.
 * @param needs the name of each package, with the names of those that it needs directly
 */
export function withAllNeeded(
  names: readonly string[],
  needs: readonly (readonly [string, readonly string[]])[],
): ReadonlySet<string> {
  const all = new Set(names);
  // Iterating a Set also visits what is added meanwhile.
  for (const name of all)
    for (const [dependent, needed] of needs)
      if (dependent === name) needed.forEach((one) => all.add(one));
  return all;
}
