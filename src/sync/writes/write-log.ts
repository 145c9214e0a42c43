// Records who changes which file of a project while the parts of a split suite run. The project is
// scanned after each round and after each part here. What a round has placed is the work of its
// jobs, and any other change that of the part that runs here.
import type { Changes } from '../../protocol/sync/changes.ts';
import type { Entries } from '../../protocol/sync/file-entry.ts';
import { childPath, isWithin } from '../../protocol/sync/tree-path.ts';
import { bytesOfText } from '../../util/index.ts';
import type { ProjectStore } from '../round/state/project-store.ts';
import {
  differencesBetween,
  fileOf,
  filesOf,
  hasSameContent,
  isFileOrLink,
  type MaybeEntry,
  seemsTheSame,
  sizeOf,
  withFoldersAbove,
} from '../rules/round/path-states.ts';
import type { Rewrites } from '../rules/round/rewrites.ts';
import { isSelfChecking, recordOf } from '../rules/tool-caches.ts';
import type { FileHistory, Write } from '../rules/write-clashes.ts';
import type { ScanHere } from '../scan/scan-types.ts';

/** By this file a tool, such as cargo, declares its folder a cache (bford.info/cachedir). */
const CACHE_TAG = 'CACHEDIR.TAG';

export interface EndedRound {
  readonly jobs: readonly string[];
  readonly changes: Changes;
  readonly rewrites: Rewrites;
}

type Version = Pick<Write, 'entry' | 'keepsContent'>;

export class WriteLog {
  readonly histories = new Map<string, FileHistory>();
  writeCount = 0;
  readonly #folderOfCall: string;
  #entries: Entries;
  /** The changes here since the last part ended share this list. That part's end fills it. */
  #jobsHere: string[] = [];

  /** @param folderOfCall relative to the root, as bytes */
  constructor(scan: ScanHere, folderOfCall: string) {
    this.#entries = scan.entries;
    this.#folderOfCall = folderOfCall;
  }

  get entries(): Entries {
    return this.#entries;
  }

  async record(store: ProjectStore, scan: ScanHere, round: EndedRound | null): Promise<void> {
    // `changes` has its paths as text. Scans and rewrites have them as bytes.
    const conflicts = new Set(round?.changes.conflicts.map(bytesOfText));
    const lostRewrites = new Set(round?.rewrites.lost);
    const rewritesThere = round?.rewrites.there ?? [];
    // Comparing two scans may miss these: a conflict can leave the file here as it was, and a
    // rewrite has the content that the file had.
    const conflictsAndRewrites = new Set([...conflicts, ...lostRewrites, ...rewritesThere]);
    const paths = this.#pathsWritten(scan, conflictsAndRewrites);

    const versions = await this.#versionsOf(store, scan, paths);
    const isPlaced = round === null ? () => false : placedBy(store, round.changes);
    for (const [path, version] of versions) {
      const isFromNode = conflictsAndRewrites.has(path) || isPlaced(path, version.entry);
      this.#historyOf(path).writes.push({
        ...version,
        jobs: isFromNode && round !== null ? round.jobs : this.#jobsHere,
        isFromNode,
        isConflict: conflicts.has(path),
        losesRewrite: lostRewrites.has(path),
      });
    }

    this.writeCount += versions.size;
    this.#entries = scan.entries;
  }

  endPartHere(job: string): void {
    this.#jobsHere.push(job);
    this.#jobsHere = [];
  }

  /** The paths that have changed since the last scan, and those given, without caches. */
  #pathsWritten(scan: ScanHere, conflictsAndRewrites: ReadonlySet<string>): string[] {
    const changed = differencesBetween(this.#entries, scan.entries).filter((path) =>
      hasChanged(this.#entries.get(path), scan.entries.get(path)),
    );
    const written = new Set([...changed, ...conflictsAndRewrites]);
    return [...written].filter((path) => !isCache(scan, path));
  }

  #historyOf(path: string): FileHistory {
    const folder = this.#folderOfCall;
    const history = this.histories.get(path) ?? {
      original: fileOrLink(this.#entries.get(path)),
      isInFolderOfCall: folder === '' || isWithin(path, new Set([folder])),
      writes: [],
    };
    this.histories.set(path, history);
    return history;
  }

  /** Hashes each file, and as much of its beginning as its last version was long. */
  async #versionsOf(
    { endpoint }: ProjectStore,
    { entries }: ScanHere,
    paths: readonly string[],
  ): Promise<Map<string, Version>> {
    const lastVersionOf = (path: string): MaybeEntry =>
      this.histories.get(path)?.writes.at(-1)?.entry;
    const versions = new Map<string, Version>();
    for (const path of paths) {
      const entry = fileOrLink(entries.get(path));
      versions.set(path, { entry, keepsContent: hasSameContent(lastVersionOf(path), entry) });
    }

    const files = filesOf(entries, paths);
    const hashed = await endpoint.hash(
      files.map(({ path, entry }) => ({
        ...entry,
        path,
        prefixBytes: sizeOf(lastVersionOf(path)),
      })),
    );
    for (const [at, { path, entry }] of files.entries()) {
      const { hash = null, prefixHash = '' } = hashed[at] ?? {};
      const keepsContent = prefixHash === fileOf(lastVersionOf(path))?.hash;
      versions.set(path, { entry: { ...entry, hash }, keepsContent });
    }
    return versions;
  }
}

const fileOrLink = (entry: MaybeEntry): MaybeEntry => (isFileOrLink(entry) ? entry : undefined);

function hasChanged(before: MaybeEntry, after: MaybeEntry): boolean {
  if (before?.kind === 'file') return !seemsTheSame(before, after);
  return !hasSameContent(fileOrLink(before), fileOrLink(after));
}

/** Each part fills these for itself, and any version of them is as good as another. */
function isCache(scan: ScanHere, path: string): boolean {
  const ignoredRoot = scan.ignoredRootOf(path, false);
  const isDependency = ignoredRoot !== null && scan.isDependencyFolder(ignoredRoot);
  if (isDependency || recordOf(path) !== null) return true;

  // A cache such as `__pycache__` travels if git does not ignore it.
  const isTagged = (folder: string): boolean => scan.entries.has(childPath(folder, CACHE_TAG));
  return withFoldersAbove(path).some((one) => isSelfChecking(one) || isTagged(one));
}

/** Long lists of changes are cut. The store then tells which contents have come from a node. */
function placedBy(
  { provenance }: ProjectStore,
  { returned, deleted, more }: Changes,
): (path: string, entry: MaybeEntry) => boolean {
  const listed = new Set([...returned, ...deleted].map(bytesOfText));
  return (path, entry) => {
    if (listed.has(path)) return true;
    if (entry === undefined) return (more?.deleted ?? 0) > 0;
    const isFromNode = entry.kind === 'file' && provenance.get(path)?.hash === entry.hash;
    return isFromNode && (more?.returned ?? 0) > 0;
  };
}
