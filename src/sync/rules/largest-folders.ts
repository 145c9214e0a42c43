import { folderOf, shownPath } from '../../protocol/sync/tree-path.ts';
import { addCount, formatSize, MIB, formatCount, settingRemedy, sumOf } from '../../util/index.ts';

const SHOWN_MAX = 10;
/** Deeper folders count towards the one above them at this depth. */
const DEPTH_MAX = 2;

interface Weighed {
  readonly path: string;
  readonly weight: number;
}

/**
 * Finds the folders that make a project large, the largest first. No file counts in two of them.
 */
export function largestFolders(files: Iterable<Weighed>): Weighed[] {
  const weights = new Map<string, number>();
  for (const { path, weight } of files) {
    const folder = folderOf(path).split('/', DEPTH_MAX).join('/');
    addCount(weights, folder, weight);
  }
  const folders = [...weights].map(([path, weight]) => ({ path, weight }));
  return folders.toSorted(heaviestFirst).slice(0, SHOWN_MAX);
}

const heaviestFirst = (one: Weighed, other: Weighed): number =>
  other.weight - one.weight || (one.path < other.path ? -1 : 1);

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
  const all = ofAll(sumOf(files, ({ weight }) => weight));
  const shown = ({ path, weight }: Weighed): string =>
    `${shownPath(path) || 'the root itself'} (${ofFolder(weight)})`;
  const largest = largestFolders(files).map(shown);
  return `the project has ${all}, more than the ${ofMax(max)} of workspaces.${limit}; nothing was sent. Its largest folders: ${largest.join(', ')}. Leave some out (.meshworkignore, --exclude), or raise the limit with ${settingRemedy(`workspaces.${limit} N`)}.`;
}
