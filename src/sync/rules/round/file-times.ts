// Chooses the modification times of synced files. Files keep their times, but `make` takes a
// product for up to date if it is newer than its sources: if `a.c` is edited here at 10:00 and
// `a.o` is built there at 10:01 from the old text, `a.o` would never be rebuilt. So such a source
// is "raised": it gets a time just after every product that was made without it. All times are
// microseconds since 1970. An entry's `top` is its topmost ignored folder; sources have none.
import type { Entries, ExclusionReason } from '../../../protocol/sync/file-entry.ts';
import { folderOf, nameOf } from '../../../protocol/sync/tree-path.ts';
import { append } from '../../../util/index.ts';
import {
  type EndpointName,
  fileOf,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  largestOf,
  type MaybeEntry,
  pathsWhere,
  roleOf,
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

export interface TimeRules {
  /** The time of each side's newest product that this round does not carry; 0 if there is none. */
  readonly newestUnsyncedUs: Readonly<Record<EndpointName, number>>;
  /**
   * Later times are disregarded. This is now plus AHEAD_US_MAX, by the clock of the endpoint that
   * is ahead.
   */
  readonly limitUs: number;
  /**
   * Whether the file was written since the last round, and did not come with an old time from `mv`
   * or `tar`.
   */
  readonly isWritten: (path: string, side: EndpointName) => boolean;
  /** Whether the file here was made by a person or a command here. */
  readonly isLocalEdit: (path: string) => boolean;
  /** Paths whose change is reverted in the tree, since the change is held on the shelf. */
  readonly held: ReadonlySet<string>;
  /** Sources that an earlier round was to raise above all products, and could not. */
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
  readonly isWritten: boolean;
  readonly isNew: boolean;
  readonly isLocalEdit: boolean;
}

/**
 * Makes changed sources newer than the products built without them. Newer sources are raised too,
 * to keep the order.
 * @returns the sources that were to be raised above all products
 */
export function raiseSources(
  states: States,
  plan: Map<string, MaybeEntry>,
  rules: TimeRules,
): readonly string[] {
  const { agreed, here, there } = states;
  // A tree that has never had files has built nothing.
  const incoming = agreed.size + there.size === 0 ? [] : incomingFiles(states, plan, rules);
  const times = new SourceTimes(states, plan);
  const newestOf = (files: readonly IncomingFile[]): number =>
    largestOf(
      files.map(({ path }) => timeOf(plan.get(path))).filter((timeUs) => timeUs < rules.limitUs),
    );
  const builtThereUs = newestOf(
    incoming.filter(({ side, isSource }) => side === 'there' && !isSource),
  );
  for (const path of builtThereUs === 0 ? [] : ignoredSources(states, incoming))
    raiseAlone(plan, path, builtThereUs);
  // A source that was written since the last round is older than an agreed product only where the
  // clocks differ.
  const agreedUs = incoming.some(({ isSource }) => isSource)
    ? newestProduct(states, agreed, rules.limitUs, plan)
    : 0;
  for (const side of ['there', 'both', 'here'] as const) {
    const others = incoming.filter((one) => one.side !== side || side === 'both');
    const newestUnsyncedUs = [
      side === 'here' ? 0 : rules.newestUnsyncedUs.here,
      side === 'there' ? 0 : rules.newestUnsyncedUs.there,
    ];
    const topUs = Math.max(
      newestOf(others.filter(({ isSource }) => !isSource)),
      ...newestUnsyncedUs,
    );
    const sources = incoming.filter((one) => one.side === side && one.isSource);
    for (const { path, isWritten } of sources) if (!isWritten) raiseAlone(plan, path, topUs);
    const written = sources.filter(({ isWritten }) => isWritten);
    times.raise(pathsOf(written), topUs);
    times.raise(pathsOf(written.filter(({ isNew }) => isNew)), agreedUs);
    // A file that git does not ignore may have been generated there from what a person has edited
    // meanwhile.
    const generated = others.filter(({ isNew, isSource }) => isNew && isSource);
    const edits = written.filter(({ isNew, isLocalEdit }) => isNew && isLocalEdit);
    times.raise(pathsOf(edits), newestOf(generated), new Set(pathsOf(generated)));
  }
  const builtOn = new Set(incoming.filter(({ isSource }) => !isSource).map(({ side }) => side));
  const wasBuiltWithout = (path: string): boolean =>
    rules.newestUnsyncedUs.here + rules.newestUnsyncedUs.there > 0 ||
    builtOn.has(here.has(path) ? 'here' : 'there');
  const gone = pathsWhere(plan, (entry, path) => {
    if (entry !== undefined || states.ignoredRootOf(path) !== null) return false;
    const wasSource = isFileOrLink(here.get(path)) || isFileOrLink(there.get(path));
    return wasSource && (rules.held.has(path) || wasBuiltWithout(path));
  });
  const stillToRaise = [
    ...rules.stillToRaise,
    ...[...rules.held].filter((path) => plan.has(path)),
    ...times.siblings(gone),
  ];
  if (stillToRaise.length + rules.sentDuringJobs.length === 0) return [];
  const thereUs = Math.max(
    newestProduct(states, there, rules.limitUs),
    rules.newestUnsyncedUs.there,
  );
  times.raise(
    stillToRaise,
    Math.max(thereUs, newestProduct(states, here, rules.limitUs), rules.newestUnsyncedUs.here),
  );
  times.raise(rules.sentDuringJobs, thereUs);
  return stillToRaise;
}

// Python's `__pycache__`, and caches like it, take a source for unchanged if it has its old size
// and its time is in the same whole second. They stay on their side, so no round replaces them.
// Instead, the new content gets a later second.

const SECOND_US = 1_000_000;
const startOfSecond = (timeUs: number): number => Math.floor(timeUs / SECOND_US) * SECOND_US;

/** The last microsecond of the second in which this time lies. */
export const endOfSecond = (timeUs: number): number => startOfSecond(timeUs) + SECOND_US - 1;

interface CacheRules extends Pick<TimeRules, 'limitUs' | 'held'> {
  /** What each side's scan leaves out, which includes its caches. */
  readonly excluded: Readonly<Record<EndpointName, ReadonlyMap<string, ExclusionReason>>>;
  /** When the oldest job in the tree began; Infinity if there is none. */
  readonly jobsSinceUs: number;
}

/**
 * Raises the sources that a cache could mistake for the version that they replace. The round then
 * waits for that second to begin, so an ordinary edit is raised only where a cache lies beside or
 * above it. A withdrawn change always counts, and with every second of its job, which may have run
 * other versions than the last one.
 */
export function raisePastCaches(
  states: States,
  plan: Map<string, MaybeEntry>,
  rules: CacheRules,
): void {
  const times = new SourceTimes(states, plan);
  for (const side of ['here', 'there'] as const) {
    let cached: ReadonlySet<string> | undefined;
    const isCached = (path: string): boolean => {
      const folders = (cached ??= new Set(
        pathsWhere(rules.excluded[side], (why) => why === 'cache').map(folderOf),
      ));
      return ['', ...foldersAbove(path)].some((folder) => folders.has(folder));
    };
    const pathsByEnd = new Map<number, string[]>();
    for (const [path, planned] of plan) {
      const old = fileOf(states[side].get(path));
      if (
        old === undefined ||
        planned?.kind !== 'file' ||
        planned === old ||
        hasSameContent(planned, old)
      )
        continue;
      const endUs = endOfSecond(old.timeUs);
      if (planned.timeUs > endUs || old.timeUs >= rules.limitUs) continue;
      const isMistakable = rules.held.has(path)
        ? planned.timeUs >= startOfSecond(Math.min(old.timeUs, rules.jobsSinceUs))
        : planned.timeUs >= startOfSecond(old.timeUs) &&
          planned.size === old.size &&
          isCached(path);
      if (isMistakable) append(pathsByEnd, endUs, path);
    }
    for (const [endUs, paths] of [...pathsByEnd].sort(([one], [other]) => one - other))
      times.raise(paths, endUs);
  }
}

/**
 * Returns the time of the newest product among `entries` that is older than `limitUs`, or 0 if
 * there is none.
 */
export function newestProduct(
  states: States,
  entries: Entries,
  limitUs: number,
  except?: ReadonlyMap<string, MaybeEntry>,
): number {
  let newest = 0;
  for (const [path, entry] of entries) {
    const timeUs = entry.top === undefined ? 0 : timeOf(entry);
    if (timeUs <= newest || timeUs >= limitUs || except?.has(path) === true) continue;
    if (roleOf(states, path) === 'product') newest = timeUs;
  }
  return newest;
}

function raiseAlone(plan: Map<string, MaybeEntry>, path: string, topUs: number): void {
  const entry = fileOf(plan.get(path));
  if (entry !== undefined && topUs > 0 && entry.timeUs <= topUs)
    plan.set(path, { ...entry, timeUs: topUs + 1 });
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
  const written = edits.filter((path) => ignoredRootOf(path) === path);
  const kinds = new Set(
    written.length === 0 ? [] : pathsWhere(here, ({ top }) => top === undefined).map(siblingKey),
  );
  return written.filter((path) => siblingKey(path) !== null && kinds.has(siblingKey(path)));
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
    const role = entry?.kind === 'file' ? roleOf(states, path) : 'log';
    if (role === 'log') continue;
    const old = states.agreed.get(path);
    const mine = states.here.get(path);
    const theirs = states.there.get(path);
    const isAs = (one: MaybeEntry): boolean =>
      hasSameContent(entry, one) && timeOf(entry) === timeOf(one);
    if (isAs(old) || (isAs(mine) && isAs(theirs))) continue;
    const side = isAs(mine) ? 'here' : isAs(theirs) ? 'there' : 'both';
    const isWritten = side === 'both' || rules.isWritten(path, side);
    const isNew = !hasSameContent(entry, old);
    const isLocalEdit = side === 'here' && rules.isLocalEdit(path);
    if (isWritten || isNew)
      incoming.push({ path, side, isSource: role === 'source', isWritten, isNew, isLocalEdit });
  }
  return incoming;
}

/**
 * Reads and raises the times that sources will have after a round. It writes new times into the
 * plan.
 */
export class SourceTimes {
  readonly #states: States;
  readonly #plan: Map<string, MaybeEntry>;

  constructor(states: States, plan: Map<string, MaybeEntry>) {
    this.#states = states;
    this.#plan = plan;
  }

  /**
   * Raises these sources above `topUs`. Newer sources move along in their order, except those that
   * `stay`.
   */
  raise(paths: readonly string[], topUs: number, stay: ReadonlySet<string> = new Set()): void {
    if (topUs === 0) return;
    let oldestUs = Number.POSITIVE_INFINITY;
    for (const path of paths)
      oldestUs = Math.min(oldestUs, this.#sourceAt(path)?.timeUs ?? oldestUs);
    if (oldestUs > topUs) return;
    const moved = this.#all().filter(
      ([path, { timeUs }]) => timeUs >= oldestUs && timeUs <= topUs && !stay.has(path),
    );
    const order = [...new Set(moved.map(([, { timeUs }]) => timeUs))].sort(
      (one, other) => one - other,
    );
    const raised = new Map(order.map((timeUs, at) => [timeUs, topUs + 1 + at]));
    for (const [path, entry] of moved)
      this.#plan.set(path, { ...entry, timeUs: raised.get(entry.timeUs) ?? topUs });
  }

  /**
   * For each deleted source, finds the newest one with the same folder and extension. Raising it
   * forces a relink.
   */
  siblings(gone: readonly string[]): string[] {
    const kinds = new Set(gone.map(siblingKey).filter((kind) => kind !== null));
    const newest = new Map<string, readonly [string, number]>();
    for (const [path, { timeUs }] of kinds.size === 0 ? [] : this.#all()) {
      const kind = siblingKey(path) ?? '';
      if (kinds.has(kind) && timeUs >= (newest.get(kind)?.[1] ?? 0))
        newest.set(kind, [path, timeUs]);
    }
    return [...newest.values()].map(([path]) => path);
  }

  #all() {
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
  #sourceAt(path: string) {
    const { agreed, here, there, ignoredRootOf } = this.#states;
    const isPlanned = this.#plan.has(path);
    const entry = fileOf(isPlanned ? this.#plan.get(path) : here.get(path));
    if (entry === undefined || ignoredRootOf(path) !== null) return undefined;
    const isAlike = (one: MaybeEntry): boolean =>
      hasSameContent(one, entry) && timeOf(one) === entry.timeUs;
    return isPlanned || (isAlike(agreed.get(path)) && isAlike(there.get(path))) ? entry : undefined;
  }
}

/**
 * Returns a key that files with the same folder and extension share, or null for a file without an
 * extension.
 */
function siblingKey(path: string): string | null {
  const name = nameOf(path);
  const dot = name.lastIndexOf('.');
  return dot <= 0 ? null : `${folderOf(path)}/${name.slice(dot)}`;
}
