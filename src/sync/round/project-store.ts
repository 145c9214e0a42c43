// What an origin keeps on its disk between rounds. A `ProjectStore` has what belongs to the
// project: the hash cache, the shelf and stored contents. A `Pair` has what belongs to the project
// and one tree, above all their agreed state.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { RecentMap } from '../../util/index.ts';
import type { Rename } from '../rules/round/renames.ts';
import type { MaybeEntry, EndpointName } from '../rules/round/path-states.ts';
import { ifThere } from '../../platform/if-there.ts';
import { replaceFile } from '../../platform/replace-file.ts';
import type { Project, ScanRequest } from '../thread/executor-interface.ts';
import type { TreeTerms } from '../thread/origin-interface.ts';
import type { Entry } from '../../protocol/sync/file-entry.ts';
import { ChunkLists } from '../files/chunk-lists.ts';
import { StoredMap } from '../files/stored-map.ts';
import type { ScanHere } from '../scan/scan-types.ts';
import { type Scanner, scannerHere } from '../scan/scanners.ts';
import { agreedRepositories, type GitAgreed } from '../repository/git-round.ts';
import { GitEndpoint } from '../repository/git-endpoint.ts';
import { ContentStore } from '../shelf/content-store.ts';
import { Shelf, type ShelfFile } from '../shelf/shelf.ts';
import { FolderEndpoint } from '../endpoint/folder-endpoint.ts';
import type { TreeList } from '../endpoint/tree-list.ts';

/** How many agreed states of one project stay in memory. */
const PAIRS_IN_MEMORY_MAX = 16;
export const PROJECT_FILE = 'project.json';
export const SHELF_FILE = 'shelf';

/**
 * Notes that a file here came from a node. A file with any other hash was made by a person or a
 * command here.
 */
export interface Provenance {
  readonly hash: string;
  readonly atMs: number;
  /**
   * The file came from a batch's duplicate of a slow job, and wins conflicts with what the first
   * copy leaves.
   */
  readonly isSecondCopy?: true;
}

/**
 * A placing, which changes one path from `seen` to `entry`, and what is to be stored once it has
 * happened.
 */
export interface Intent {
  readonly path: string;
  readonly seen: MaybeEntry;
  readonly entry: MaybeEntry;
  /** The agreed entry after the placing, if that is not `entry`. */
  readonly agreed?: Entry | null | undefined;
  readonly made?: Provenance | null | undefined;
  /**
   * For `undo` and `apply`: the path's new record in the shelf's set. The field's name is in stored
   * files.
   */
  readonly turns?: ShelfFile | undefined;
}

/**
 * A logged call that places files (`intentions.ts`). A call that changes the project names its tree
 * or shelf set.
 */
export interface Intention {
  readonly intents: readonly Intent[];
  readonly pair?: readonly [node: string, tree: string];
  readonly set?: string;
  /** The tree's node spoke a protocol before 4, and so keeps no receipt of what it has placed. */
  readonly hasNoReceipt?: boolean;
}

/**
 * All that this node stores about one of its projects, in `MESHWORK_HOME/workspaces/projects/KEY`.
 */
export class ProjectStore {
  readonly project: Project;
  readonly folder: string;
  readonly env: Readonly<Record<string, string>>;
  readonly scanner: Scanner<ScanRequest, ScanHere>;
  readonly endpoint: FolderEndpoint;
  readonly git: GitEndpoint;
  readonly contents: ContentStore;
  readonly chunkLists: ChunkLists;
  readonly shelf: Shelf;
  /** By path, the files here whose content came from a node. */
  readonly provenance: StoredMap<Provenance>;
  readonly intentions: StoredMap<Intention>;
  /** The repositories of the last scan; null before the first one. */
  repositories: readonly string[] | null = null;
  readonly #pairs = new RecentMap<string, Pair>(PAIRS_IN_MEMORY_MAX);

  constructor(folder: string, project: Project, env: Readonly<Record<string, string>>) {
    const { root } = project;
    this.project = project;
    this.folder = folder;
    this.env = env;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const file = join(folder, PROJECT_FILE);
    // A project that was renamed keeps its store, which names the root that was there last.
    const stored = ifThere(() => readFileSync(file, 'utf8'));
    const text = JSON.stringify(project);
    if (stored === null || (stored !== text && existsSync(root))) replaceFile(file, text);
    this.scanner = scannerHere({ root, memory: join(folder, 'look'), env });
    const ofUser = { side: 'here', owner: null, isQuiet: () => false } as const;
    this.endpoint = new FolderEndpoint({ ...ofUser, root, own: folder, memory: this.scanner });
    this.git = new GitEndpoint({ root, scratch: join(folder, 'git'), env, side: 'here' });
    this.contents = new ContentStore(join(folder, 'contents'));
    this.chunkLists = new ChunkLists(join(folder, 'chunks'));
    this.shelf = new Shelf(join(folder, SHELF_FILE));
    this.provenance = new StoredMap(join(folder, 'made'));
    this.intentions = new StoredMap(join(folder, 'intentions'));
  }

  pair(node: string, tree: string): Pair {
    const name = `${node}.${tree}`;
    const pair = this.#pairs.get(name) ?? new Pair(join(this.folder, 'agreed', name));
    this.#pairs.set(name, pair);
    return pair;
  }

  /** Whether somebody has removed the store's folder. What is in memory is then outdated. */
  get isGone(): boolean {
    return !existsSync(join(this.folder, PROJECT_FILE));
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
    for (const [name, pair] of this.#storedPairs()) {
      if (pair.facts.atMs >= beforeMs) continue;
      this.#pairs.delete(name);
      rmSync(join(this.folder, 'agreed', name), { recursive: true });
    }
    const shelved = this.shelf.hashes();
    const agreed = this.agreedHashes();
    for (const [path, { hash }] of this.provenance.all)
      if (!agreed.has(hash)) this.provenance.set(path, null);
    this.provenance.flush();
    this.contents.dropLarge((hash) => shelved.has(hash));
    this.contents.keepOnly((hash) => shelved.has(hash) || agreed.has(hash));
  }

  agreedHashes(): Set<string> {
    const hashes = new Set<string>();
    for (const [, { agreed }] of this.#storedPairs())
      for (const entry of agreed.all.values())
        if (entry.kind === 'file') hashes.add(entry.hash ?? '');
    return hashes;
  }

  *#storedPairs(): Generator<readonly [string, Pair]> {
    for (const name of ifThere(() => readdirSync(join(this.folder, 'agreed'))) ?? [])
      yield [name, this.#pairs.get(name) ?? new Pair(join(this.folder, 'agreed', name))];
  }
}

/**
 * The `Scan.identity` of each project folder for which a store has an agreed state. It loads no
 * lists of files.
 */
export function identitiesIn(folder: string): string[] {
  const names = ifThere(() => readdirSync(join(folder, 'agreed'))) ?? [];
  return names.flatMap(
    (name) =>
      new StoredMap<PairFacts>(join(folder, 'agreed', name, 'facts')).get('')?.identities?.here ??
      [],
  );
}

export interface PairFacts {
  /** The folder and the tree for which the agreed state holds; see `Scan.identity`. */
  readonly identities: Readonly<Record<EndpointName, string>> | null;
  /** The identities of both endpoints, while their first round is unfinished. */
  readonly begun?: string | undefined;
  /**
   * The tree's round counter, and the next value until the tree confirms it. Releases before 1.0
   * have none.
   */
  readonly count?: string | null | undefined;
  readonly nextCount?: string | undefined;
  /**
   * Set from the moment that unequal round counts show a restore from a backup, until a full round
   * has ended.
   */
  readonly isRestored?: boolean | undefined;
  /**
   * The notice of that restore, kept for the next command, since the jobs in a backup may have no
   * client any more.
   */
  readonly untold?: string | undefined;
  readonly atMs: number;
  /** When a round that postponed nothing last scanned each endpoint, by that endpoint's clock. */
  readonly sinceMs: Readonly<Record<EndpointName, number>>;
  /** When the last full round scanned the tree, by the executor's clock. */
  readonly fullSinceMs: number;
  /**
   * The jobs of the last full round that had any. Changes that are still pending are attributed to
   * them.
   */
  readonly lastJobs: readonly string[];
  /**
   * The last full round trusted the file watcher, so it may have missed changes that `lastJobs`
   * made in the tree.
   */
  readonly mayHoldMore: boolean;
  /** The tree has changes in git, such as commits, that should have come home but could not yet. */
  readonly owesGit: boolean;
  /** Why rounds with this tree are paused, as a message; null if they are not. */
  readonly rests: string | null;
  /**
   * How many sources each round deleted here since the oldest running job began. It detects a mass
   * deletion.
   */
  readonly deletions: readonly { readonly atMs: number; readonly count: number }[];
  /**
   * Renames that are about to be made on one endpoint. After an interruption, `recoverRenames`
   * checks each.
   */
  readonly renaming?:
    | { readonly on: EndpointName; readonly renames: readonly Rename[] }
    | undefined;
  /**
   * The folders of dependencies that the node installed in the tree. They may be deleted along with
   * their parent.
   */
  readonly prepared?: readonly string[];
  /** An audit explains differences by the terms of the last round. Release 1.0.0 stored none. */
  readonly lastTerms?: LastTerms | undefined;
}

export interface LastTerms extends Pick<
  TreeTerms,
  'isSamePlace' | 'budget' | 'prepared' | 'installed'
> {
  /** The node has another platform, so it does not get what `[ship] ignored` names. */
  readonly withholdsIgnored: boolean;
}

const NO_FACTS: PairFacts = {
  identities: null,
  atMs: 0,
  sinceMs: { here: 0, there: 0 },
  fullSinceMs: 0,
  lastJobs: [],
  mayHoldMore: false,
  owesGit: false,
  rests: null,
  deletions: [],
};

/**
 * The agreed state of a project and one of its trees, with what later rounds must remember of
 * earlier ones.
 */
export class Pair {
  readonly agreed: StoredMap<Entry>;
  readonly git: StoredMap<GitAgreed>;
  readonly intentions: StoredMap<Intention>;
  /** Paths whose agreed state is unknown. If the version there differs, it is held back. */
  readonly doubted: StoredMap<true>;
  /** Paths at and below which changes of jobs were to come home, and could not yet. */
  readonly pending: StoredMap<true>;
  /**
   * Sources whose times still have to be raised above those of all products
   * (`rules/round/file-times.ts`).
   */
  readonly renewed: StoredMap<true>;
  /** When each source was sent to the tree while jobs ran in it. */
  readonly arrived: StoredMap<number>;
  /** The tree as its node last listed it. */
  list: TreeList | null = null;
  /** The dependencies that only the tree had when a job last ended. Each is reported once. */
  onlyThere: readonly string[] = [];
  readonly #facts: StoredMap<PairFacts>;

  constructor(folder: string) {
    this.agreed = new StoredMap(join(folder, 'files'));
    this.git = new StoredMap(join(folder, 'git'));
    this.intentions = new StoredMap(join(folder, 'intentions'));
    this.doubted = new StoredMap(join(folder, 'doubted'));
    // Earlier releases noted in these two files the paths that they were about to place.
    for (const earlier of ['sending', 'bringing'].map(
      (name) => new StoredMap(join(folder, name)),
    )) {
      for (const path of earlier.all.keys()) this.doubted.set(path, true);
      this.doubted.flush();
      if (earlier.revision > 0) earlier.clear();
    }
    this.pending = new StoredMap(join(folder, 'owed'));
    this.renewed = new StoredMap(join(folder, 'renewed'));
    this.arrived = new StoredMap(join(folder, 'arrived'));
    this.#facts = new StoredMap(join(folder, 'facts'));
  }

  get facts(): PairFacts {
    return this.#facts.get('') ?? NO_FACTS;
  }

  get repositories(): readonly string[] {
    return agreedRepositories(this.git);
  }

  update(change: Partial<PairFacts>): void {
    this.#facts.set('', { ...this.facts, ...change });
  }

  noteTerms({ isSamePlace, budget, prepared, installed, scan }: TreeTerms): void {
    const withholdsIgnored = scan.isForOtherPlatform === true;
    this.update({ lastTerms: { isSamePlace, budget, prepared, installed, withholdsIgnored } });
  }

  flush(): void {
    for (const map of [...this.#maps, this.#facts]) map.flush();
  }

  clear(): void {
    const { atMs, lastJobs, count, nextCount, isRestored, lastTerms } = this.facts;
    this.#facts.set('', { ...NO_FACTS, atMs, lastJobs, count, nextCount, isRestored, lastTerms });
    this.#facts.flush();
    for (const map of this.#maps) map.clear();
  }

  get #maps(): readonly Pick<StoredMap<unknown>, 'flush' | 'clear'>[] {
    return [
      this.doubted,
      this.agreed,
      this.git,
      this.intentions,
      this.pending,
      this.renewed,
      this.arrived,
    ];
  }
}

export function replaceKeys(map: StoredMap<true>, keys: Iterable<string>): void {
  const wanted = new Set(keys);
  for (const key of map.all.keys()) if (!wanted.has(key)) map.set(key, null);
  for (const key of wanted) map.set(key, true);
}
