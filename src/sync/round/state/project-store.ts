// What an origin keeps on its disk about one project: the hash cache, the shelf, stored contents,
// and a sync state for each of the project's trees.
import { existsSync, mkdirSync, rmSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { bytesOfText, RecentMap, type Variables } from '../../../util/index.ts';
import { namesIn, textIn } from '../../../platform/files/if-there.ts';
import { replaceFile } from '../../../platform/files/replace-file.ts';
import type { Project, ScanRequest } from '../../thread/executor-interface.ts';
import { lstatOrNull } from '../../files/byte-files.ts';
import { ChunkLists } from '../../files/chunk-lists.ts';
import { StoredMap } from '../../files/stored-map.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import { type Scanner, scannerHere } from '../../scan/scanners.ts';
import { GitEndpoint } from '../../repository/git-endpoint.ts';
import { ContentStore } from '../../shelf/content-store.ts';
import { Shelf } from '../../shelf/shelf.ts';
import { FolderEndpoint } from '../../endpoint/folder-endpoint.ts';
import { type Intention, openIntentionLog, type Provenance } from './intention-log.ts';
import { readSyncFacts, SyncState } from './sync-state.ts';
import { PROJECT_FILE } from './store-paths.ts';

/** How many agreed states of one project stay in memory. */
const SYNC_STATES_IN_MEMORY_MAX = 16;
export const SHELF_FILE = 'shelf';
/** Holds the sync state of each tree in a folder that is named `NODE.TREE`. */
const SYNC_STATES_FOLDER = 'agreed';

/**
 * All that this node stores about one of its projects, in `MESHWORK_HOME/workspaces/projects/KEY`.
 */
export class ProjectStore {
  readonly project: Project;
  readonly folder: string;
  readonly env: Variables;
  readonly scanner: Scanner<ScanRequest, ScanHere>;
  readonly endpoint: FolderEndpoint;
  readonly git: GitEndpoint;
  readonly contents: ContentStore;
  readonly chunkLists: ChunkLists;
  readonly shelf: Shelf;
  /** By path, the files here whose content came from a node. */
  readonly provenance: StoredMap<Provenance>;
  /** By path, the hashes of what jobs have written into files that a scan would search for secrets. */
  readonly outputsOfJobs: StoredMap<string>;
  /** By path, when the files were made that a fetch from a build folder has dated back. */
  readonly fetchedTimes: StoredMap<number>;
  /** The open intentions about files in the project. */
  readonly intentions: StoredMap<Intention>;
  /** The repositories of the last scan; null before the first one. */
  repositories: readonly string[] | null = null;
  /** The project was loaded for a copy that is sent ahead, and no command has used it since. */
  isOnlyAhead = false;
  readonly #syncStates = new RecentMap<string, SyncState>(SYNC_STATES_IN_MEMORY_MAX);

  constructor(folder: string, project: Project, env: Variables) {
    const { root } = project;
    this.project = project;
    this.folder = folder;
    this.env = env;
    writeProjectFile(folder, project);

    this.scanner = scannerHere({
      root,
      hashFile: join(folder, 'look'),
      env,
      isOutputOfJob: (path, hash) => this.outputsOfJobs.get(path) === hash,
    });
    this.endpoint = new FolderEndpoint({
      side: 'here',
      owner: null,
      isQuiet: () => false,
      root,
      privateFolder: folder,
      scanCache: this.scanner,
    });
    this.git = new GitEndpoint({ root, scratch: join(folder, 'git'), env, side: 'here' });
    this.contents = new ContentStore(join(folder, 'contents'));
    this.chunkLists = new ChunkLists(join(folder, 'chunks'));
    this.shelf = new Shelf(join(folder, SHELF_FILE));
    this.provenance = new StoredMap(join(folder, 'made'));
    this.outputsOfJobs = new StoredMap(join(folder, 'outputs'));
    this.fetchedTimes = new StoredMap(join(folder, 'fetched'));
    this.intentions = openIntentionLog(join(folder, 'intentions'));
  }

  syncState(node: string, tree: string): SyncState {
    const name = `${node}.${tree}`;
    return this.#syncStates.getOrCreate(name, () => this.#cachedOrRead(name));
  }

  /** Whether somebody has removed the store's folder. What is in memory is then outdated. */
  get isGone(): boolean {
    return !existsSync(join(this.folder, PROJECT_FILE));
  }

  /** Call this before each survey and each round. */
  noteUse({ isAhead = false }: { readonly isAhead?: boolean }): void {
    this.isOnlyAhead = isAhead && (this.isOnlyAhead || this.scanner.lastScan === null);
  }

  /** Marks the store as used now, so that the cleanup of unused projects spares it. */
  touch(): void {
    utimesSync(join(this.folder, PROJECT_FILE), new Date(), new Date());
  }

  /**
   * Forgets agreed states that no round has used since that moment, and the contents that nothing
   * names any more.
   */
  sweep(beforeMs: number): void {
    // An open intention may be the only reference to the content that its placing replaced.
    if (this.intentions.all.size > 0) return;

    for (const [name, syncState] of this.#storedSyncStates()) {
      if (syncState.facts.atMs >= beforeMs) continue;
      this.#syncStates.delete(name);
      rmSync(join(this.folder, SYNC_STATES_FOLDER, name), { recursive: true });
    }

    const shelved = this.shelf.hashes();
    const agreed = this.agreedHashes();
    for (const [path, { hash }] of this.provenance.all)
      if (!agreed.has(hash)) this.provenance.delete(path);
    this.provenance.flush();

    const root = bytesOfText(this.project.root);
    for (const path of this.outputsOfJobs.all.keys())
      if (lstatOrNull(`${root}/${path}`) === null) this.outputsOfJobs.delete(path);
    this.outputsOfJobs.flush();

    this.contents.dropLarge((hash) => shelved.has(hash));
    this.contents.keepOnly((hash) => shelved.has(hash) || agreed.has(hash));
  }

  agreedHashes(): Set<string> {
    const hashes = new Set<string>();
    for (const [, { agreed }] of this.#storedSyncStates())
      for (const entry of agreed.all.values())
        if (entry.kind === 'file') hashes.add(entry.hash ?? '');
    return hashes;
  }

  *#storedSyncStates(): Generator<readonly [name: string, SyncState]> {
    for (const name of syncStateNames(this.folder)) yield [name, this.#cachedOrRead(name)];
  }

  #cachedOrRead(name: string): SyncState {
    return this.#syncStates.get(name) ?? new SyncState(join(this.folder, SYNC_STATES_FOLDER, name));
  }
}

/**
 * The `Scan.identity` of each project folder for which a store has an agreed state. It loads no
 * lists of files.
 */
export function identitiesIn(folder: string): string[] {
  return syncStateNames(folder).flatMap((name) => {
    const { identities } = readSyncFacts(join(folder, SYNC_STATES_FOLDER, name));
    return identities?.here ?? [];
  });
}

function syncStateNames(folder: string): string[] {
  return namesIn(join(folder, SYNC_STATES_FOLDER));
}

/**
 * Describes the project in its store. A renamed project keeps its store, so an earlier description
 * is replaced only by one whose root exists.
 */
function writeProjectFile(folder: string, project: Project): void {
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const file = join(folder, PROJECT_FILE);
  const stored = textIn(file);
  // Unlike `writeJsonFile`, this adds no newline: the closing brace is the sign that the file is
  // whole.
  const text = JSON.stringify(project);
  if (stored === text) return;
  if (stored === null || existsSync(project.root)) replaceFile(file, text);
}
