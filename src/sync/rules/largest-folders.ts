import { shownPath } from '../../protocol/sync/tree-path.ts';
import { formatSize, MIB, formatCount } from '../../util/index.ts';

const SHOWN_MAX = 10;

interface Weighed {
  readonly path: string;
  readonly weight: number;
}

interface Folder extends Weighed {
  weight: number;
  readonly below: Map<string, Folder>;
}

/**
 * Finds the folders that make a project large, the largest first. No file counts in two of them.
 */
export function largestFolders(files: Iterable<Weighed>): Weighed[] {
  const root: Folder = { path: '', weight: 0, below: new Map() };
  for (const file of files) addFile(root, file);

  let shown = [root];
  let toSplit: Folder | undefined = root;
  while (toSplit !== undefined) {
    const next: Folder[] = [...shown.toSpliced(shown.indexOf(toSplit), 1), ...splitUp(toSplit)];
    // Stop splitting when the list gets long: one folder's name says more than its many small
    // subfolders.
    if (toSplit !== root && (next.length > 2 * SHOWN_MAX || shown.length >= SHOWN_MAX)) break;
    shown = next.toSorted(heaviestFirst);
    toSplit = shown.find(({ below }) => below.size > 0);
  }

  return shown.slice(0, SHOWN_MAX).map(({ path, weight }) => ({ path, weight }));
}

const heaviestFirst = (one: Weighed, other: Weighed): number =>
  other.weight - one.weight || (one.path < other.path ? -1 : 1);

/** A folder's subfolders, and the folder itself with the weight of only its own files. */
function splitUp({ path, weight, below }: Folder): Folder[] {
  const subfolders = [...below.values()];
  const ownWeight = subfolders.reduce((rest, subfolder) => rest - subfolder.weight, weight);
  return ownWeight > 0
    ? [...subfolders, { path, weight: ownWeight, below: new Map() }]
    : subfolders;
}

/** Adds a file's weight to the root and to each folder above the file. */
function addFile(root: Folder, { path, weight }: Weighed): void {
  let folder = root;
  for (let slash = path.indexOf('/'); ; slash = path.indexOf('/', slash + 1)) {
    folder.weight += weight;
    if (slash === -1) return;

    const nextPath = path.slice(0, slash);
    const next = folder.below.get(nextPath) ?? { path: nextPath, weight: 0, below: new Map() };
    folder.below.set(nextPath, next);
    folder = next;
  }
}

const mib = (bytes: number): string => `${formatCount(Math.ceil(bytes / MIB))} MiB`;

/** How the message about each limit words the project's total, the limit, and a folder's share. */
const LIMITS = {
  files_max: {
    ofAll: (count: number): string => `${formatCount(count)} files`,
    ofMax: formatCount,
    ofFolder: formatCount,
  },
  project_bytes_max: { ofAll: mib, ofMax: mib, ofFolder: formatSize },
};

/**
 * The message for a project that is beyond a limit.
 * @param files weighed in the unit of that limit
 */
export function whyTooLarge(
  files: readonly Weighed[],
  limit: keyof typeof LIMITS,
  max: number,
): string {
  const { ofAll, ofMax, ofFolder } = LIMITS[limit];
  const all = ofAll(files.reduce((sum, { weight }) => sum + weight, 0));
  const shown = ({ path, weight }: Weighed): string =>
    `${shownPath(path) || 'the root itself'} (${ofFolder(weight)})`;
  const largest = largestFolders(files).map(shown);
  return `the project has ${all}, more than the ${ofMax(max)} of workspaces.${limit}; nothing was sent. Its largest folders: ${largest.join(', ')}. Leave some out (.meshworkignore, --exclude), or raise that setting.`;
}
