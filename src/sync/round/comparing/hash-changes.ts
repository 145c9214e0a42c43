// Hashes changed files on both endpoints, but only those whose content decides something.
import type { Entries, Entry, FileEntry } from '../../../protocol/sync/file-entry.ts';
import type { Endpoint } from '../../endpoint/folder-endpoint.ts';
import type { RoundScope } from '../../rules/round/carried-products.ts';
import { growsHere } from '../../rules/round/early-arrivals.ts';
import { linksAmongCarried } from '../../rules/round/hard-links.ts';
import {
  type EndpointName,
  fileOf,
  filesOf,
  isLog,
  isSame,
  seemsTheSame,
  sizeOf,
} from '../../rules/round/path-states.ts';
import { stampOf } from '../../rules/round/renames.ts';
import { hasDependencyName } from '../../rules/sent-dependencies.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import { BATCH_BYTES } from '../contents/pipeline.ts';
import type { RoundSetup } from '../situation.ts';
import { withChanges } from '../../rules/related-maps.ts';

export interface HashedEndpoint {
  /** The scan's entries, with the hashes that were found. */
  readonly entries: Entries;
  readonly unsteady: Set<string>;
  readonly grew: Set<string>;
}

export async function hashChanges(
  { request, store, tree }: Pick<RoundSetup, 'request' | 'store' | 'tree'>,
  scope: RoundScope,
  scan: Pick<ScanHere, 'isDependencyFolder'>,
): Promise<Record<EndpointName, HashedEndpoint>> {
  const isDependency = (path: string): boolean =>
    scan.isDependencyFolder(scope.ignoredRootOf(path) ?? '');
  const growsThere = (path: string): boolean => growsHere(scope, request.jobs, path);
  const [here, there] = await Promise.all([
    hashOn(store.endpoint, scope, scope.here, toHashHere(scope), isDependency, isLog),
    hashOn(tree, scope, scope.there, toHashThere(scope, request), isDependency, growsThere),
  ]);
  return { here, there };
}

/**
 * Picks the files to hash here. A new file, or a large one that changed only here, is instead
 * hashed while it is sent, unless it may only have been renamed or touched.
 */
function toHashHere({ agreed, here, there, changed }: RoundScope): string[] {
  // A renamed file keeps its stamp, which is its size and time.
  const deleted = [...changed].filter((path) => !here.has(path));
  const deletedStamps = new Set(deleted.map((path) => stampOf(agreed.get(path))));
  const mayBeRenamed = (entry: FileEntry): boolean =>
    deletedStamps.size > 0 && deletedStamps.has(stampOf(entry));

  return [...changed].filter((path) => {
    const entry = fileOf(here.get(path));
    const agreedEntry = agreed.get(path);
    if (entry === undefined) return false;
    if (entry.hash !== null) return isLog(path) && isLargerThanAgreed(entry, agreedEntry);
    // A file that is open for writing has no cached hash, and only its content shows whether it has
    // changed.
    if (seemsTheSame(entry, agreedEntry)) return true;

    const isNew = agreedEntry === undefined && !there.has(path);
    const isLarge = entry.size > BATCH_BYTES;
    const canHashWhileSending =
      isNew || (isLarge && !isLog(path) && isSame(there.get(path), agreedEntry));
    if (!canHashWhileSending) return true;
    return mayBeRenamed(entry) || (isLarge && entry.size === sizeOf(there.get(path)));
  });
}

/**
 * Picks the files to hash there. An outward round skips those that it would not bring home anyway.
 */
function toHashThere(scope: RoundScope, { kind, jobs }: RoundRequest): string[] {
  const { agreed, here, there, changed } = scope;
  const mayJobStillWrite =
    kind === 'full' && jobs.some(({ stage }) => stage !== 'done' && stage !== 'interrupted');
  return [...changed].filter((path) => {
    const entry = fileOf(there.get(path));
    const agreedEntry = agreed.get(path);
    if (entry === undefined) return false;
    if (entry.hash !== null)
      return (
        isLargerThanAgreed(entry, agreedEntry) && (mayJobStillWrite || growsHere(scope, jobs, path))
      );
    // A new agreed state has taken over this very object, unread. If the file here has the same
    // size, the hash may spare sending it.
    if (entry === agreedEntry) return entry.size === fileOf(here.get(path))?.size;
    return kind !== 'outward' || isLog(path) || seemsTheSame(entry, agreedEntry);
  });
}

/**
 * Whether a file is larger than it was agreed. It may then be read although its hash is known, to
 * see whether it was only appended to.
 */
const isLargerThanAgreed = (entry: Entry, agreedEntry: Entry | undefined): boolean =>
  agreedEntry?.kind === 'file' && sizeOf(entry) > agreedEntry.size;

async function hashOn(
  endpoint: Endpoint,
  scope: RoundScope,
  scanned: Entries,
  paths: readonly string[],
  isDependency: (path: string) => boolean,
  mayKeepGrowing: (path: string) => boolean,
): Promise<HashedEndpoint> {
  const files = filesOf(scanned, paths);
  const requests = files.map(({ path, entry }) => ({
    path,
    size: entry.size,
    timeUs: entry.timeUs,
    prefixBytes: sizeOf(scope.agreed.get(path)),
  }));
  const answers = requests.length === 0 ? [] : await endpoint.hash(requests);

  const updated = new Map<string, Entry>();
  const unsteady = new Set<string>();
  const grew = new Set<string>();
  for (const [at, { path, entry }] of files.entries()) {
    const answer = answers[at] ?? null;
    if (answer === null) {
      unsteady.add(path);
      continue;
    }

    const agreedEntry = fileOf(scope.agreed.get(path));
    // Appending to a file of a package would also change it in the store that it is linked to.
    const mayBeAppended =
      isLargerThanAgreed(entry, agreedEntry) && !hasDependencyName(scope.ignoredRootOf(path) ?? '');
    if (mayBeAppended && answer.prefixHash === agreedEntry?.hash) grew.add(path);

    const onlyGrows = grew.has(path) || (agreedEntry === undefined && mayKeepGrowing(path));
    if (answer.isSteady || onlyGrows) updated.set(path, { ...entry, hash: answer.hash });
    else unsteady.add(path);
  }

  for (const [path, entry] of linksAmongCarried(scope, scanned, updated, isDependency))
    updated.set(path, entry);
  const entries = updated.size === 0 ? scanned : withChanges(scanned, updated);
  return { entries, unsteady, grew };
}
