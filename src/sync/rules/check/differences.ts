import { firstThatFit, textOfBytes } from '../../../util/index.ts';
import type {
  DifferenceReason,
  DiskState,
  ReportedDifference,
  TreeCheck,
} from '../../../protocol/sync/check.ts';
import { foldersAbove } from '../round/path-states.ts';

const DIFFERENCES_LISTED_MAX = 200;
/** An answer of the daemon must fit into one frame, also with the trees of many nodes. */
const PATH_CHARS_LISTED_MAX = 16 * 1024;

export type DiskStates = ReadonlyMap<string, DiskState>;

export interface BothDisks {
  readonly here: DiskStates;
  readonly there: DiskStates;
}

export interface Difference {
  readonly path: string;
  readonly here: DiskState | undefined;
  readonly there: DiskState | undefined;
}

export interface Explanation {
  readonly reason: DifferenceReason;
  /** The folder above the path to which the reason applies as a whole, if there is one. */
  readonly folder?: string;
}

export interface Judgement {
  readonly explanation: Explanation | null;
  /** Without an explanation: what the engine of rounds has claimed, and what does not hold. */
  readonly disproved?: Explanation;
}

export type JudgedDifference = Difference & Judgement;

interface Secrets {
  /** They have another mode there on purpose, so only their content is compared. */
  readonly sent: ReadonlySet<string>;
  /** They should not be there at all, so they count even if they are alike. */
  readonly leftThere: ReadonlySet<string>;
}

/** Only the content of these files decides whether they differ. */
export function filesOfEqualSize(here: DiskStates, there: DiskStates): string[] {
  return [...here.keys()].filter((path) => {
    const mine = here.get(path);
    const theirs = there.get(path);
    return mine?.kind === 'file' && theirs?.kind === 'file' && mine.size === theirs.size;
  });
}

export function differencesOf({ here, there }: BothDisks, secrets: Secrets): Difference[] {
  const isAlike = (one: Difference): boolean =>
    hasEqualContent(one.here, one.there) && (secrets.sent.has(one.path) || hasEqualMode(one));
  const paths = [...new Set([...here.keys(), ...there.keys()])].sort();
  return paths
    .map((path) => ({ path, here: here.get(path), there: there.get(path) }))
    .filter((one) => !isAlike(one) || secrets.leftThere.has(one.path));
}

export function hasEqualContent(one: DiskState | undefined, other: DiskState | undefined): boolean {
  if (one?.kind === 'file')
    return other?.kind === 'file' && typeof one.hash === 'string' && one.hash === other.hash;
  if (one?.kind === 'link') return other?.kind === 'link' && one.target === other.target;
  return one?.kind === other?.kind && one?.kind !== 'unreadable';
}

const hasEqualMode = ({ here, there }: Difference): boolean => modeOf(here) === modeOf(there);

const modeOf = (state: DiskState | undefined): number | null =>
  state && 'mode' in state ? state.mode : null;

const isFolderOfOneSide = ({ here, there }: Difference): boolean =>
  (here?.kind === 'folder' && there === undefined) ||
  (there?.kind === 'folder' && here === undefined);

/**
 * Drops the folders that one side has only because of what lies in them. Their contents tell the
 * reason, and stand for them.
 */
export function withoutMereContainers(all: readonly JudgedDifference[]): JudgedDifference[] {
  const containers = new Set(all.flatMap(({ path }) => foldersAbove(path)));
  return all.filter(
    (one) => one.explanation !== null || !isFolderOfOneSide(one) || !containers.has(one.path),
  );
}

/**
 * Joins the differences below a folder that have one reason, if that reason or one side covers the
 * whole folder.
 */
export function summaryOf(
  all: readonly JudgedDifference[],
  inGit: readonly ReportedDifference[],
  filesAlike: number,
): TreeCheck {
  const foldersOfOneSide = new Set(all.filter(isFolderOfOneSide).map(({ path }) => path));
  const topFolderOfOneSide = (path: string): string | undefined =>
    foldersAbove(path).findLast((at) => foldersOfOneSide.has(at));

  const sums = new Map<string, ReportedDifference>();
  for (const one of withoutMereContainers(all)) {
    const reason = one.explanation?.reason ?? null;
    const folderOfReason = (one.explanation ?? one.disproved)?.folder;
    const path = folderOfReason ?? topFolderOfOneSide(one.path) ?? one.path;
    const key = `${reason}\0${path}`;
    sums.set(
      key,
      addedTo(sums.get(key), {
        ...sizeOf(one),
        path: textOfBytes(path),
        side: sideOf(one.here !== undefined, one.there !== undefined),
        reason,
        ...(one.disproved && { disproved: one.disproved.reason }),
      }),
    );
  }

  const reported = [...sums.values(), ...inGit];
  const unexplained = reported.filter(({ reason }) => reason === null);
  const explained = reported.filter(({ reason }) => reason !== null);
  // A project may have hundreds of caches, which must not crowd out the rest.
  const cachesLast = explained.toSorted(
    (one, other) => Number(isCache(one)) - Number(isCache(other)),
  );

  const differences = firstThatFit(
    [...unexplained, ...cachesLast].slice(0, DIFFERENCES_LISTED_MAX),
    PATH_CHARS_LISTED_MAX,
    ({ path }) => path.length,
  );
  return {
    files_alike: filesAlike,
    differences,
    more: reported.length - differences.length,
    unexplained: unexplained.length,
  };
}

const isCache = ({ reason }: ReportedDifference): boolean => reason === 'cache';

export function sideOf(isHere: boolean, isThere: boolean): ReportedDifference['side'] {
  if (!isThere) return 'here';
  return isHere ? 'both' : 'there';
}

function sizeOf({ here, there }: Difference): Pick<ReportedDifference, 'files' | 'bytes'> {
  const states = [here, there].filter((state) => state !== undefined);
  const isFolder = states.every(({ kind }) => kind === 'folder' || kind === 'repository');
  const sizes = states.map((state) => (state.kind === 'file' ? state.size : 0));
  return { files: isFolder ? 0 : 1, bytes: Math.max(...sizes) };
}

function addedTo(sum: ReportedDifference | undefined, one: ReportedDifference): ReportedDifference {
  if (sum === undefined) return one;
  const side = sum.side === one.side ? one.side : 'both';
  return { ...one, side, files: sum.files + one.files, bytes: sum.bytes + one.bytes };
}
