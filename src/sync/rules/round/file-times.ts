// Chooses the modification times of synced files. Files keep their times, but `make` takes a
// product for up to date if it is newer than its sources: if `a.c` is edited here at 10:00 and
// `a.o` is built there at 10:01 from the old text, `a.o` would never be rebuilt. So such a source
// is "raised": it gets a time after every product that was made without it.
//
// Apple's make compares whole seconds, and no round knows which tool will run. So a raised source
// always gets the next second, and the round waits until that has begun. All times are microseconds
// since 1970.
import { isEditorsCopy } from '../../../commands/rules/secrets/secret-files.ts';
import {
  type Entries,
  type ExclusionReason,
  type FileEntry,
  isProductEntry,
} from '../../../protocol/sync/file-entry.ts';
import { folderOf, nameOf } from '../../../protocol/sync/tree-path.ts';
import { append, largestOf } from '../../../util/index.ts';
import {
  type EndpointName,
  fileOf,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  isSource,
  mayBeBuilt,
  type MaybeEntry,
  pathsWhere,
  type Plan,
  type States,
  timeOf,
} from './path-states.ts';

/** Build tools take a file with this time for older than all its sources. */
export const OLDEST_US = 1_000_000;
/**
 * A product that is further in the future than this got its time on purpose, and no source is
 * raised above it.
 */
export const AHEAD_US_MAX = 5_000_000;

const SECOND_US = 1_000_000;
const startOfSecond = (timeUs: number): number => Math.floor(timeUs / SECOND_US) * SECOND_US;

/** The first time that every tool takes for later than this one. */
export const nextSecond = (timeUs: number): number => startOfSecond(timeUs) + SECOND_US;

export interface TimeRules {
  /** The time of each side's newest product that this round does not carry; 0 if there is none. */
  readonly newestUnsyncedUs: Readonly<Record<EndpointName, number>>;
  /**
   * Later times are disregarded. This is now plus AHEAD_US_MAX, by the clock of the endpoint that
   * is ahead.
   */
  readonly limitUs: number;
  /** How far the clock there is behind the one here; 0 unless the clocks are apart. */
  readonly lagThereUs: number;
  /**
   * Whether the file was written since the last round, and did not come with an old time from `mv`
   * or `tar`.
   */
  readonly isWritten: (path: string, side: EndpointName) => boolean;
  /** Whether the file here was made by a person or a command here. */
  readonly isLocalEdit: (path: string) => boolean;
  /** Paths whose change is reverted in the tree, since the change is held on the shelf. */
  readonly held: ReadonlySet<string>;
  /** Further sources to raise above all products, such as those that an earlier round could not. */
  readonly stillToRaise: readonly string[];
  /**
   * Sources that were sent while a job ran that has now ended. The job may have built from their
   * old contents.
   */
  readonly sentDuringJobs: readonly string[];
}

/**
 * A file that the round takes from `side` (`both` after a merge). The other endpoint has built
 * without it.
 */
interface IncomingFile {
  readonly path: string;
  readonly side: EndpointName | 'both';
  readonly isSource: boolean;
  /** As in `TimeRules.isWritten`. */
  readonly isWritten: boolean;
  readonly hasNewContent: boolean;
  readonly isLocalEdit: boolean;
}

/**
 * Makes changed sources newer than the products built without them.
 * @returns the sources that were to be raised above all products
 */
export function raiseSources(
  states: States,
  plan: Map<string, MaybeEntry>,
  rules: TimeRules,
): readonly string[] {
  const { agreed, there } = states;
  // A tree that has never had files has built nothing.
  const incoming = agreed.size + there.size === 0 ? [] : incomingFiles(states, plan, rules);
  const raising = { states, plan, rules, incoming, times: new SourceTimes(states, plan) };
  const withdrawn = [...rules.held].filter((path) => plan.has(path));
  const newerThanWithdrawn = raising.times.newerThanAll(withdrawn);

  raiseIgnoredSources(raising);

  const hasSources = incoming.some((file) => file.isSource);
  const newestAgreedUs = hasSources ? newestProduct(states, agreed, rules.limitUs, plan) : 0;
  for (const side of ['there', 'both', 'here'] as const)
    raiseSourcesFrom(side, raising, newestAgreedUs);

  const raisedAboveAllProducts = raiseAboveAllProducts(raising, withdrawn);

  // Sources that are raised together share a second. Where one may be generated from another, they
  // are parted again.
  raiseEditsAboveGenerated(raising);
  const withdrawnUs = newestPlannedUs(raising, withdrawn);
  raising.times.raise(newerThanWithdrawn, withdrawnUs, (path) => rules.held.has(path));

  return raisedAboveAllProducts;
}

interface Raising {
  readonly states: States;
  readonly plan: Map<string, MaybeEntry>;
  readonly rules: TimeRules;
  readonly incoming: readonly IncomingFile[];
  readonly times: SourceTimes;
}

function newestPlannedUs({ plan, rules }: Raising, paths: readonly string[]): number {
  const times = paths.map((path) => timeOf(plan.get(path)));
  return largestOf(times.filter((timeUs) => timeUs < rules.limitUs));
}

function raiseIgnoredSources(raising: Raising): void {
  const { states, plan, incoming } = raising;
  const builtThere = incoming.filter((file) => file.side === 'there' && !file.isSource);
  const builtUs = newestPlannedUs(raising, pathsOf(builtThere));
  if (builtUs === 0) return;

  for (const path of ignoredSources(states, incoming)) raiseAlone(plan, path, builtUs);
}

/** Raises the sources that come from one side above all that was made without them. */
function raiseSourcesFrom(
  side: IncomingFile['side'],
  raising: Raising,
  newestAgreedUs: number,
): void {
  const { plan, rules, incoming, times } = raising;
  const sources = incoming.filter((file) => file.side === side && file.isSource);
  const fromOtherSides = incoming.filter((file) => file.side !== side || side === 'both');
  const products = fromOtherSides.filter((file) => !file.isSource);
  const newestProductUs = Math.max(
    newestPlannedUs(raising, pathsOf(products)),
    side === 'here' ? 0 : rules.newestUnsyncedUs.here,
    side === 'there' ? 0 : rules.newestUnsyncedUs.there,
  );

  for (const { path, isWritten } of sources) {
    if (!isWritten) raiseAlone(plan, path, newestProductUs);
  }
  const written = sources.filter(({ isWritten }) => isWritten);
  times.raise(exceptBuiltSince(raising, side, pathsOf(written), newestProductUs), newestProductUs);

  // A source that was written since the last round is older than an agreed product only where the
  // clocks differ. A later edit in the same second stays as in one folder, or each quick edit after
  // a build would have to wait.
  const edited = pathsOf(written.filter(({ hasNewContent }) => hasNewContent));
  times.raise(
    edited.filter((path) => timeOf(plan.get(path)) <= newestAgreedUs),
    newestAgreedUs,
  );
}

/**
 * Leaves out the sources that are later than `productUs`, and that their own side has built since.
 * They are as they would be in one folder, and the next second would undo that build.
 */
function exceptBuiltSince(
  raising: Raising,
  side: IncomingFile['side'],
  sources: readonly string[],
  productUs: number,
): readonly string[] {
  if (side === 'both') return sources;

  const { plan, rules, incoming } = raising;
  const ownProducts = pathsOf(incoming.filter((file) => file.side === side && !file.isSource));
  const builtUs = Math.max(newestPlannedUs(raising, ownProducts), rules.newestUnsyncedUs[side]);
  return sources.filter((path) => {
    const timeUs = timeOf(plan.get(path));
    return timeUs <= productUs || timeUs > builtUs;
  });
}

/**
 * A file that git does not ignore may have been generated there from what a person has edited
 * meanwhile.
 */
function raiseEditsAboveGenerated(raising: Raising): void {
  const changed = raising.incoming.filter((file) => file.isSource && file.hasNewContent);
  const generated = new Set(pathsOf(changed.filter(({ side }) => side !== 'here')));
  const edits = pathsOf(changed.filter(({ isLocalEdit, isWritten }) => isLocalEdit && isWritten));

  const generatedUs = newestPlannedUs(raising, [...generated]);
  const toRaise = exceptBuiltSince(raising, 'here', edits, generatedUs);
  raising.times.raise(toRaise, generatedUs, (path) => generated.has(path));
}

/**
 * Raises the sources from whose other versions any product may have been built. Those that were
 * sent during a job need only pass the products there, and are not returned. Untouched sources move
 * along only with a withdrawn one, which may have to be generated from them again.
 */
function raiseAboveAllProducts(raising: Raising, withdrawn: readonly string[]): string[] {
  const { states, plan, rules, times } = raising;
  const sources = [
    ...rules.stillToRaise,
    ...withdrawn,
    ...times.siblings(deletedButBuiltIn(raising)),
  ];
  if (sources.length === 0 && rules.sentDuringJobs.length === 0) return [];

  const newestOn = (side: EndpointName): number =>
    Math.max(newestProduct(states, states[side], rules.limitUs), rules.newestUnsyncedUs[side]);
  const newestThereUs = newestOn('there');
  const newestUs = Math.max(newestThereUs, newestOn('here'));
  const touched = new Set([...sources, ...rules.sentDuringJobs]);
  const isUntouched = (path: string): boolean => !touched.has(path) && !plan.has(path);

  times.raise(withdrawn, newestUs);
  times.raise(sources, newestUs, isUntouched);
  if (newestThereUs > 0)
    times.raise(rules.sentDuringJobs, newestThereUs + rules.lagThereUs, isUntouched);
  return sources;
}

/** The sources that the plan deletes, and that a product may still contain. */
function deletedButBuiltIn({ states, plan, rules, incoming }: Raising): string[] {
  const { here, there } = states;
  const hasUnsyncedProducts = rules.newestUnsyncedUs.here + rules.newestUnsyncedUs.there > 0;
  const sidesThatBuilt = new Set(incoming.filter((file) => !file.isSource).map(({ side }) => side));

  return pathsWhere(plan, (entry, path) => {
    if (entry !== undefined || states.ignoredRootOf(path) !== null) return false;
    if (!isFileOrLink(here.get(path)) && !isFileOrLink(there.get(path))) return false;

    const sideWithFile = here.has(path) ? 'here' : 'there';
    return rules.held.has(path) || hasUnsyncedProducts || sidesThatBuilt.has(sideWithFile);
  });
}

// Python's `__pycache__`, and caches like it, take a source for unchanged if it has its old size
// and its time is in the same whole second. They stay on their side, so no round replaces them.
// Instead, the new content gets a later second.

interface CacheRules extends Pick<TimeRules, 'limitUs' | 'held'> {
  /** What each side's scan leaves out, which includes its caches. */
  readonly excluded: Readonly<Record<EndpointName, ReadonlyMap<string, ExclusionReason>>>;
  /** When the oldest job in the tree began; Infinity if there is none. */
  readonly jobsSinceUs: number;
}

/**
 * Raises the sources that a cache could mistake for the version that they replace. The round then
 * waits for that second to begin, so an ordinary edit is raised only where a cache lies beside or
 * above it. A held change always counts, and with every second of its job, which may have run
 * other versions than the last one.
 */
export function raisePastCaches(
  states: States,
  plan: Map<string, MaybeEntry>,
  rules: CacheRules,
): void {
  const times = new SourceTimes(states, plan);
  for (const side of ['here', 'there'] as const) {
    const isNearCache = cacheCheck(rules.excluded[side]);
    const pathsBySecond = mistakableFiles(states[side], plan, rules, isNearCache);
    const earliestFirst = [...pathsBySecond].sort(([one], [other]) => one - other);
    for (const [endUs, paths] of earliestFirst) times.raise(paths, endUs);
  }
}

/** Returns a test of whether a cache lies beside or above a path. Few rounds ever use it. */
function cacheCheck(excluded: ReadonlyMap<string, ExclusionReason>): (path: string) => boolean {
  let foldersWithCache: ReadonlySet<string> | undefined;
  return (path) => {
    foldersWithCache ??= new Set(pathsWhere(excluded, (why) => why === 'cache').map(folderOf));
    return ['', ...foldersAbove(path)].some((folder) => foldersWithCache?.has(folder));
  };
}

/** Groups the files to raise by the end of the second in which their old version was written. */
function mistakableFiles(
  entries: Entries,
  plan: Plan,
  rules: CacheRules,
  isNearCache: (path: string) => boolean,
): Map<number, string[]> {
  const pathsBySecond = new Map<number, string[]>();
  for (const [path, planned] of plan) {
    const old = fileOf(entries.get(path));
    if (old === undefined || planned?.kind !== 'file' || hasSameContent(planned, old)) continue;

    const endUs = nextSecond(old.timeUs) - 1;
    if (planned.timeUs > endUs || old.timeUs >= rules.limitUs) continue;

    const isHeld = rules.held.has(path);
    const startUs = startOfSecond(isHeld ? Math.min(old.timeUs, rules.jobsSinceUs) : old.timeUs);
    if (planned.timeUs < startUs) continue;
    if (isHeld || (planned.size === old.size && isNearCache(path)))
      append(pathsBySecond, endUs, path);
  }
  return pathsBySecond;
}

/**
 * Returns the time of the newest product among `entries` that is older than `limitUs`, or 0 if
 * there is none.
 */
export function newestProduct(
  states: States,
  entries: ReadonlyMap<string, MaybeEntry>,
  limitUs: number,
  except?: ReadonlyMap<string, MaybeEntry>,
): number {
  let newest = 0;
  for (const [path, entry] of entries) {
    const timeUs = !isProductEntry(entry) ? 0 : timeOf(entry);
    if (timeUs <= newest || timeUs >= limitUs || except?.has(path) === true) continue;
    if (!isSource(states, path) && mayBeBuilt(path)) newest = timeUs;
  }
  return newest;
}

function raiseAlone(plan: Map<string, MaybeEntry>, path: string, aboveUs: number): void {
  const entry = fileOf(plan.get(path));
  if (entry !== undefined && aboveUs > 0 && entry.timeUs < nextSecond(aboveUs))
    plan.set(path, { ...entry, timeUs: nextSecond(aboveUs) });
}

/**
 * While the clocks are apart, an endpoint gives files from the future its own time. Sources that
 * are newer than all products which come with them get its next second, since they are not built yet.
 * @param clock `newestPlacedUs` is the latest time that the endpoint has given a file in this round
 * @returns the latest time that a file may get
 */
export function latestTimes(
  placings: readonly { readonly path: string; readonly entry?: MaybeEntry }[],
  clock: { readonly nowUs: number; readonly newestPlacedUs: number },
): (entry: FileEntry) => number {
  const products = placings.filter(({ path, entry }) => isProductEntry(entry) && mayBeBuilt(path));
  const newestProductUs = largestOf(products.map(({ entry }) => timeOf(entry)));

  const builtUs = Math.max(clock.nowUs, clock.newestPlacedUs);
  const unbuiltUs = Math.max(builtUs, nextSecond(clock.nowUs));
  return (entry) =>
    isProductEntry(entry) || entry.timeUs <= newestProductUs ? builtUs : unbuiltUs;
}

/**
 * Finds ignored files written here that may really be sources, since sources beside them share
 * their extension. If such a file (`config.h`) were not raised, what a running job built from its
 * old content would look up to date.
 */
function ignoredSources(
  { here, ignoredRootOf }: States,
  incoming: readonly IncomingFile[],
): string[] {
  const edits = pathsOf(incoming.filter(({ isLocalEdit, isWritten }) => isLocalEdit && isWritten));
  const ignoredEdits = edits.filter((path) => ignoredRootOf(path) === path);
  const keysOfSources = new Set(
    ignoredEdits.length === 0
      ? []
      : pathsWhere(here, (entry) => !isProductEntry(entry)).map(siblingKey),
  );
  return ignoredEdits.filter(
    (path) => siblingKey(path) !== null && keysOfSources.has(siblingKey(path)),
  );
}

const pathsOf = (files: readonly IncomingFile[]): string[] => files.map(({ path }) => path);

/**
 * The sources and products that one endpoint gets from the other, except files that only got an old
 * time.
 */
function incomingFiles(
  states: States,
  plan: ReadonlyMap<string, MaybeEntry>,
  rules: TimeRules,
): IncomingFile[] {
  const incoming: IncomingFile[] = [];
  for (const [path, entry] of plan) {
    if (entry?.kind !== 'file') continue;
    if (!isSource(states, path) && !mayBeBuilt(path)) continue;
    const side = sideThatProvides(states, path, entry);
    if (side === null) continue;

    const isWritten = side === 'both' || rules.isWritten(path, side);
    const hasNewContent = !hasSameContent(entry, states.agreed.get(path));
    const isLocalEdit = side === 'here' && rules.isLocalEdit(path);
    if (isWritten || hasNewContent)
      incoming.push({
        path,
        side,
        isSource: isSource(states, path),
        isWritten,
        hasNewContent,
        isLocalEdit,
      });
  }
  return incoming;
}

/** Where a planned file comes from; null if it is the agreed one, or both endpoints have it. */
function sideThatProvides(
  { agreed, here, there }: States,
  path: string,
  planned: FileEntry,
): IncomingFile['side'] | null {
  if (hasSameContentAndTime(planned, agreed.get(path))) return null;

  const isHere = hasSameContentAndTime(planned, here.get(path));
  const isThere = hasSameContentAndTime(planned, there.get(path));
  if (isHere && isThere) return null;
  if (isHere) return 'here';
  return isThere ? 'there' : 'both';
}

const hasSameContentAndTime = (one: MaybeEntry, other: MaybeEntry): boolean =>
  hasSameContent(one, other) && timeOf(one) === timeOf(other);

export class SourceTimes {
  readonly #states: States;
  readonly #plan: Map<string, MaybeEntry>;

  constructor(states: States, plan: Map<string, MaybeEntry>) {
    this.#states = states;
    this.#plan = plan;
  }

  /**
   * Raises these sources to the second after `aboveUs`. Newer sources move along in their order,
   * except those that stay.
   */
  raise(paths: readonly string[], aboveUs: number, stays?: (path: string) => boolean): void {
    if (aboveUs === 0) return;
    let oldestUs = Number.POSITIVE_INFINITY;
    for (const path of paths)
      oldestUs = Math.min(oldestUs, this.#sourceAt(path)?.timeUs ?? oldestUs);
    if (oldestUs >= nextSecond(aboveUs)) return;

    const newer = this.#all().filter(([path, { timeUs }]) => timeUs >= oldestUs && !stays?.(path));
    const raised = pushedFrom(
      nextSecond(aboveUs),
      newer.map(([, { timeUs }]) => timeUs),
    );
    for (const [path, entry] of newer) {
      const timeUs = raised.get(entry.timeUs);
      if (timeUs !== undefined) this.#plan.set(path, { ...entry, timeUs });
    }
  }

  /** The sources of a later second than all of these; none if none of these is a source. */
  newerThanAll(paths: readonly string[]): string[] {
    const newestUs = largestOf(paths.map((path) => timeOf(this.#sourceAt(path))));
    if (newestUs === 0) return [];

    const newer = this.#all().filter(([, { timeUs }]) => timeUs >= nextSecond(newestUs));
    return newer.map(([path]) => path);
  }

  /**
   * For each deleted source, finds one with the same folder and extension. Raising it forces a
   * relink. It is one that changes anyway, or else the oldest: a recent one may be generated, and
   * would then hide an edit of what it is made from.
   */
  siblings(gone: readonly string[]): string[] {
    const keys = new Set(gone.map(siblingKey).filter((key) => key !== null));
    const chosen = new Map<string, { readonly path: string; readonly rank: number }>();
    for (const [path, { timeUs }] of keys.size === 0 ? [] : this.#all()) {
      const key = siblingKey(path) ?? '';
      const rank = this.#plan.has(path) ? -Infinity : timeUs;
      if (keys.has(key) && rank < (chosen.get(key)?.rank ?? Infinity))
        chosen.set(key, { path, rank });
    }
    return [...chosen.values()].map(({ path }) => path);
  }

  #all(): (readonly [path: string, entry: FileEntry])[] {
    const paths = new Set([...this.#states.agreed.keys(), ...this.#plan.keys()]);
    return [...paths].flatMap((path) => {
      const entry = this.#sourceAt(path);
      return entry === undefined ? [] : [[path, entry] as const];
    });
  }

  /**
   * A source's entry after the round. Undefined if the endpoints differ in it and the plan leaves
   * it alone.
   */
  #sourceAt(path: string): FileEntry | undefined {
    const { agreed, here, there, ignoredRootOf } = this.#states;
    const isPlanned = this.#plan.has(path);
    const entry = fileOf(isPlanned ? this.#plan.get(path) : here.get(path));
    if (entry === undefined || ignoredRootOf(path) !== null) return undefined;
    if (isPlanned) return entry;

    const isInSync =
      hasSameContentAndTime(entry, agreed.get(path)) &&
      hasSameContentAndTime(entry, there.get(path));
    return isInSync ? entry : undefined;
  }
}

/** Maps each time that has to move to its new one, so that all keep their order from `firstUs` on. */
function pushedFrom(firstUs: number, times: readonly number[]): Map<number, number> {
  const pushed = new Map<number, number>();
  for (const timeUs of [...new Set(times)].sort((one, other) => one - other)) {
    const freeUs = firstUs + pushed.size;
    if (timeUs >= freeUs) break;
    pushed.set(timeUs, freeUs);
  }
  return pushed;
}

/**
 * Returns a key that files with the same folder and extension share, or null for a file without an
 * extension, and for an editor's, such as `.#main.c`.
 */
function siblingKey(path: string): string | null {
  const name = nameOf(path);
  const dot = name.lastIndexOf('.');
  return dot <= 0 || isEditorsCopy(name) ? null : `${folderOf(path)}/${name.slice(dot)}`;
}
