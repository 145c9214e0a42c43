// Keeps a project's stored contents within `workspaces.shelf_bytes_max`, by evicting sets of
// changes from the shelf. A set that `apply` needs has the only copy of its files, so it is never
// evicted, and does not count towards the limit.
import {
  addCount,
  formatSize,
  messageOf,
  settingRemedy,
  sumOf,
  systemCodeOf,
} from '../../../util/index.ts';
import { TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import { fileOf } from '../../rules/round/path-states.ts';
import {
  hashesOf,
  hashesOfAll,
  isUndoOnly,
  SETS_MAX,
  type ShelfFile,
  type ShelfSet,
  versionInProject,
  versionOnShelf,
} from '../../shelf/shelf.ts';
import type { RoundRequest, ShelfTerms } from '../../thread/origin-interface.ts';
import { fillInHashes } from '../contents/hash-and-back-up.ts';
import { quotedCommand, Report } from '../notices/report.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { removeConflictCopies } from './conflict-copies.ts';
import { shownPaths } from './shelf-writer.ts';

/**
 * A full store is brought down to this share of the limit, so that not every round has to rewrite
 * its packs.
 */
const SHARE_AFTER_TIDYING = 7 / 8;
const SHARE_OF_TEXTS_MAX = 1 / 2;
const NAMES_SHOWN_MAX = 3;

interface Terms extends ShelfTerms, Partial<Pick<RoundRequest, 'jobs' | 'batch'>> {
  /** The job or batch that has just been applied or undone. */
  readonly taken?: string;
}

/** A failed try is an exception, since its command has run again. */
const isNeededByApply = (set: ShelfSet): boolean => !isUndoOnly(set) && set.why !== 'failed try';

const wasJustTaken = ({ jobs, batch }: ShelfSet, { taken }: Terms): boolean =>
  taken !== undefined && (jobs.includes(taken) || batch === taken);

/**
 * Runs after each round, `undo` and `apply`.
 * @returns their outcome, with notices of what was or may be dropped
 */
export async function keepWithinLimit<Outcome extends { readonly notices: readonly string[] }>(
  store: ProjectStore,
  terms: Terms,
  outcome: Outcome,
): Promise<Outcome> {
  const notices = await makeRoom(store, terms).catch((error: unknown) => {
    if (systemCodeOf(error) === '') throw error;
    return [`undo data could not be kept within its limit: ${messageOf(error)}`];
  });
  return { ...outcome, notices: [...outcome.notices, ...notices] };
}

/**
 * Drops large contents that no set needs, then stores others as differences, and only then evicts
 * sets or warns of that.
 * @returns notices for the user
 */
async function makeRoom(store: ProjectStore, terms: Terms): Promise<string[]> {
  const { shelf, contents } = store;
  const { shelfBytesMax: bytesMax, jobs = [] } = terms;
  // An open intention may be the only reference to the content that its placing replaced.
  if (store.intentions.all.size > 0) return [];

  const hasJobEnded = jobs.some(({ stage }) => stage !== 'running');
  const hasShelfChanged = shelf.takeChanged();
  const isDue = hasShelfChanged || (hasJobEnded && contents.bytes > bytesMax);
  if (!isDue) return [];

  dropLargeContentsNotOnShelf(store);
  const sets = shelf.all.map(([, set]) => set).filter(({ isGone }) => !isGone);
  if (contents.bytes <= bytesMax && sets.length <= SETS_MAX) return [];

  // What `undo` has just taken back gets its one chance to become a difference.
  const staysAsItIs = (set: ShelfSet): boolean => isNeededByApply(set) && !wasJustTaken(set, terms);
  const uncountedBytes = bytesOf(store, hashesOfAll(sets.filter(staysAsItIs)));
  if (contents.bytes - uncountedBytes > bytesMax) await storeAsDifferences(store, staysAsItIs);

  const eviction = new Eviction(store, terms, hashesOfAll(sets.filter(isNeededByApply))).run();
  return noticesOf(eviction, bytesMax);
}

const bytesOf = ({ contents }: ProjectStore, hashes: Iterable<string>): number =>
  sumOf([...hashes], (hash) => contents.bytesOf(hash));

function dropLargeContentsNotOnShelf({ shelf, contents }: ProjectStore): void {
  // Most stores have no large file, and then the shelf need not be read.
  let shelved: ReadonlySet<string> | undefined;
  const isNeeded = (hash: string): boolean => {
    shelved ??= shelf.hashes();
    return shelved.has(hash);
  };
  contents.dropLarge(isNeeded);
}

interface EvictionResult {
  readonly evicted: readonly ShelfSet[];
  /** The sets of which the user is now to be warned that a later command may evict them. */
  readonly atRisk: readonly ShelfSet[];
}

/** Hands out the shelf's room to the latest sets first, and evicts sets that find none. */
class Eviction {
  readonly #store: ProjectStore;
  readonly #terms: Terms;
  readonly #uncountedBytes: number;
  readonly #isOverLimit: boolean;
  readonly #evicted: ShelfSet[] = [];
  readonly #atRisk: ShelfSet[] = [];
  readonly #keptHashes: Set<string>;
  #keptBytes = 0;
  #keptSetCount = 0;

  /** @param uncounted the contents that stay in any case */
  constructor(store: ProjectStore, terms: Terms, uncounted: ReadonlySet<string>) {
    this.#store = store;
    this.#terms = terms;
    this.#keptHashes = new Set(uncounted);
    this.#uncountedBytes = bytesOf(store, uncounted);
    this.#isOverLimit = store.contents.bytes - this.#uncountedBytes > terms.shelfBytesMax;
  }

  run(): EvictionResult {
    const { shelf, contents } = this.#store;
    const { shelfBytesMax } = this.#terms;
    const targetBytes = this.#isOverLimit ? shelfBytesMax * SHARE_AFTER_TIDYING : shelfBytesMax;
    const newestFirst = shelf.all.filter(([, { isGone }]) => !isGone).toReversed();
    const isLatest = (set: ShelfSet): boolean =>
      set.atMs === newestFirst[0]?.[1].atMs || wasJustTaken(set, this.#terms);
    const evictable = newestFirst.filter(([, set]) => !isNeededByApply(set));

    for (const [id, set] of evictable) if (isLatest(set)) this.#keepOrWarn(id, set);
    if (this.#isOverLimit) this.#keepMergeBases(targetBytes);
    for (const [id, set] of evictable)
      if (!isLatest(set) && !this.#keepIfItFits(set, targetBytes)) this.#evict(id, set);

    // Clears the shelf's mark of a change: evictions and warnings are no reason to run again.
    shelf.takeChanged();
    if (this.#isOverLimit)
      contents.keepOnly((hash) => this.#keptHashes.has(hash), targetBytes + this.#uncountedBytes);
    return { evicted: this.#evicted, atRisk: this.#atRisk };
  }

  /** A latest set that does not fit stays until the next command, and counts against no other. */
  #keepOrWarn(id: string, set: ShelfSet): void {
    if (this.#keepIfItFits(set, this.#terms.shelfBytesMax)) return;
    if (wasWarnedInTime(set, this.#terms)) return this.#evict(id, set);

    this.#keep(hashesOf(set), 0);
    this.#warnOnce(id, set);
  }

  #keepIfItFits(set: ShelfSet, allowedBytes: number): boolean {
    const hashes = hashesOf(set);
    const bytes = this.#addedBytes(hashes);
    const lacksBytes = this.#isOverLimit && this.#keptBytes + bytes > allowedBytes;
    if (lacksBytes || this.#keptSetCount >= SETS_MAX) return false;

    this.#keep(hashes, bytes);
    this.#keptSetCount += 1;
    return true;
  }

  /** Keeps as many texts of the agreed states as fit into their share. */
  #keepMergeBases(targetBytes: number): void {
    const shareBytes = this.#terms.shelfBytesMax * SHARE_OF_TEXTS_MAX;
    const allowedBytes = Math.min(targetBytes, this.#keptBytes + shareBytes);
    for (const hash of this.#store.agreedHashes()) {
      if (!this.#store.contents.hasText(hash)) continue;
      const bytes = this.#addedBytes([hash]);
      if (this.#keptBytes + bytes <= allowedBytes) this.#keep([hash], bytes);
    }
  }

  /** The size of those of these contents that are not kept already. */
  #addedBytes(hashes: Iterable<string>): number {
    const added = [...hashes].filter((hash) => !this.#keptHashes.has(hash));
    return bytesOf(this.#store, added);
  }

  #keep(hashes: Iterable<string>, countedBytes: number): void {
    for (const hash of hashes) this.#keptHashes.add(hash);
    this.#keptBytes += countedBytes;
  }

  #evict(id: string, set: ShelfSet): void {
    const { shelf } = this.#store;
    shelf.evict(id);
    removeConflictCopies(shelf, set, this.#terms.conflictsFolder);
    this.#evicted.push(set);
  }

  #warnOnce(id: string, set: ShelfSet): void {
    if (set.evictionWarning !== undefined) return;
    const evictionWarning = { atMs: Date.now(), batch: this.#terms.batch };
    this.#store.shelf.put({ ...set, evictionWarning }, id);
    this.#atRisk.push(set);
  }
}

/**
 * Whether the user could have acted: a job has begun since the warning, and not in the same batch.
 */
function wasWarnedInTime(
  { evictionWarning: warning }: ShelfSet,
  { batch, jobs = [] }: Terms,
): boolean {
  if (warning === undefined) return false;
  if (warning.batch !== undefined && warning.batch === batch) return false;
  return jobs.some(({ sinceMs }) => sinceMs > warning.atMs);
}

function noticesOf({ evicted, atRisk }: EvictionResult, bytesMax: number): string[] {
  const report = new Report();
  const limit = `${formatSize(bytesMax)} (workspaces.shelf_bytes_max)`;
  report.informIfAny(
    [...new Set(evicted.flatMap(({ jobs }) => jobs))],
    (jobNames) => `to stay within ${limit}, meshwork dropped the saved versions of ${jobNames}`,
    NAMES_SHOWN_MAX,
  );

  for (const set of atRisk) {
    const command = quotedCommand(`${isUndoOnly(set) ? 'undo' : 'apply'} ${set.jobs[0] ?? ''}`);
    report.informIfAny(
      shownPaths(set.files),
      (names) =>
        `${limit} leaves too little room for saved versions of ${names}; ` +
        'a later command may push them out: ' +
        `run ${command} before that if you need them, or raise the limit with ` +
        settingRemedy('workspaces.shelf_bytes_max SIZE'),
      NAMES_SHOWN_MAX,
    );
  }
  return [...report.notices];
}

/**
 * Stores large versions as their difference to the file here, which `undo` and `apply` need
 * unchanged anyway. A content that several records need stays whole.
 */
async function storeAsDifferences(
  store: ProjectStore,
  staysAsItIs: (set: ShelfSet) => boolean,
): Promise<void> {
  const { shelf, contents } = store;
  const setsPerHash = new Map<string, number>();
  for (const [, set] of shelf.all) for (const hash of hashesOf(set)) addCount(setsPerHash, hash);

  for (const [, set] of shelf.all) {
    const { why, files, evictionWarning } = set;
    if (why !== 'came home' || evictionWarning !== undefined || staysAsItIs(set)) continue;
    const hashesInSet = files.map((file) => fileOf(versionOnShelf(file))?.hash);
    const isRepeatedInSet = (hash: string): boolean =>
      hashesInSet.indexOf(hash) !== hashesInSet.lastIndexOf(hash);
    const isNeededOnce = (hash: string): boolean =>
      setsPerHash.get(hash) === 1 && !isRepeatedInSet(hash);

    for (const file of files) {
      const shelved = fileOf(versionOnShelf(file));
      if (shelved === undefined || shelved.hash === null) continue;
      const { hash, size } = shelved;
      if (size > TEXT_BYTES_MAX && contents.has(hash) && isNeededOnce(hash))
        await storeAsDifference(store, file, hash);
    }
  }
}

/**
 * Replaces the stored content with this hash by its difference to the file here, if that is still
 * the version that the record expects.
 */
async function storeAsDifference(
  { contents, endpoint }: ProjectStore,
  file: ShelfFile,
  hash: string,
): Promise<void> {
  const { path } = file;
  const expected = fileOf(versionInProject(file));
  if (expected === undefined) return;

  const here = await endpoint.entriesAt([path]);
  await fillInHashes(endpoint, here, [path]);
  if (fileOf(here.get(path))?.hash === expected.hash)
    await contents.keepAsDifference(hash, await endpoint.chunks(path));
}
