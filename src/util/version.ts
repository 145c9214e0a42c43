/** scripts/build.mjs defines these two. They are missing where the sources run without a build. */
declare const BUILD_VERSION: string | undefined;
declare const BUILD_COMMIT: string | undefined;

export const VERSION = typeof BUILD_VERSION === 'string' ? BUILD_VERSION : '0.0.0';
export const COMMIT = typeof BUILD_COMMIT === 'string' ? BUILD_COMMIT : 'unknown';
/** Tells this program from other releases, and from other commits of one version. */
export const BUILD = `${VERSION}+${COMMIT}`;

/**
 * Compares versions by their numbers. A prerelease, such as 1.1.0-rc.1, is older than its release.
 */
export function isOlderVersion(one: string, other: string): boolean {
  const sortable = (version: string): string =>
    version.includes('-') ? version.replace('-', '.0.') : `${version}.1`;
  return sortable(one).localeCompare(sortable(other), 'en', { numeric: true }) < 0;
}

/** The major version of Node.js that a node needs, as in package.json. */
export const NODE_VERSION_MIN = 26;
