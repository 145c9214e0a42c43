import { createRequire } from 'node:module';

type Library = 'node-pty' | 'systeminformation';

/**
 * Where scripts/build.mjs has put each library, beside the bundles. Undefined where the sources run
 * unbuilt.
 */
declare const LIBRARY_FILES: Readonly<Record<Library, string>> | undefined;

/**
 * Finds a library that can't be a part of a bundle, since it has binaries or runs in a process of
 * its own.
 */
export const libraryPath = (name: Library): string =>
  createRequire(import.meta.url).resolve(
    typeof LIBRARY_FILES === 'undefined' ? name : LIBRARY_FILES[name],
  );
