// Hashes a project's lockfiles by their contents, since their times differ among its work trees.
import { createHash, hash } from 'node:crypto';
import { type Entry, ignoredRootOfEntry } from '../../protocol/sync/file-entry.ts';
import { bytesOfText, MIB, RecentMap } from '../../util/index.ts';
import { readBytes, statOrNull } from '../files/byte-files.ts';
import { isDependencyFile } from '../rules/dependency-recipes.ts';
import { pathSearch } from '../rules/related-maps.ts';
import { isLockfile } from '../rules/round/merge-kinds.ts';
import type { ScanHere } from '../scan/scan-types.ts';

const FILES_MAX = 4096;
const FILE_BYTES_MAX = 16 * MIB;
const PROJECTS_MAX = 64;
/** Such as those of NuGet, Gradle and Swift. */
const OTHER_LOCKFILE = /(?:[.-]lock\.(?:json|ya?ml|toml|hcl)|\.lockfile|Package\.resolved)$/;
/** This file pins the hooks that pre-commit fetches, as a lockfile pins packages. */
const PRE_COMMIT_CONFIG = /(?:^|\/)\.pre-commit-config\.ya?ml$/;

interface LockfileHashes {
  readonly lockfileHash: string;
  readonly hashesByLockfile: ReadonlyMap<string, string>;
}

/** By root, the last hashes, and the names, sizes and times of the files that they were made from. */
const lastHashes = new RecentMap<string, { stamp: string; hashes: LockfileHashes }>(PROJECTS_MAX);

const lockfilesIn = pathSearch<Entry>((entry, path) => {
  if (entry.kind !== 'file') return false;
  const ignoredRoot = ignoredRootOfEntry(entry);
  if (ignoredRoot === null)
    return isLockfile(path) || OTHER_LOCKFILE.test(path) || PRE_COMMIT_CONFIG.test(path);
  // Libraries often ignore their lockfile. Any other ignored `*.lock` may change with each run.
  return ignoredRoot === path && isDependencyFile(path);
});

/**
 * Covers also the tools whose installs meshwork does not run. A file that can't be read counts as
 * empty.
 * @param root as bytes
 */
export function hashesOfLockfiles(root: string, { entries, facts }: ScanHere): LockfileHashes {
  const all = new Set([...facts.lockfiles.map(bytesOfText), ...lockfilesIn(entries)]);
  const paths = [...all].toSorted().slice(0, FILES_MAX);
  const stampOf = (path: string): string => {
    const stat = statOrNull(`${root}/${path}`);
    return `${path}\0${stat?.size} ${stat?.ctimeMs}`;
  };
  const stamp = paths.map(stampOf).join('\0');
  const last = lastHashes.get(root);
  if (last?.stamp === stamp) return last.hashes;

  const contents = createHash('sha256');
  const hashesByLockfile = new Map<string, string>();
  for (const path of paths) {
    const bytes = readBytes(`${root}/${path}`, FILE_BYTES_MAX) ?? '';
    contents.update(`\0${path}\0`).update(bytes);
    hashesByLockfile.set(path, hash('sha256', bytes));
  }
  const hashes = { lockfileHash: contents.digest('hex'), hashesByLockfile };
  lastHashes.set(root, { stamp, hashes });
  return hashes;
}
